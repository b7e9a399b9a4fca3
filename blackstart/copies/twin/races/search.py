"""Decide the next boot from the results so far: cover all pairs, trace losses, and try fixes.

One boot can do all three, for different consumers. Nothing here reads a twin or a clock.

If no drop-in can fix a race, as between two containers, its consumer is not tested against further
providers.
"""

from collections import Counter
from dataclasses import dataclass, field, replace

from blackstart.copies.twin.races import planner
from blackstart.copies.twin.races.fixes import propose_fixes
from blackstart.copies.twin.races.model import (
    DelayedBootPlan,
    DelayedBootResult,
    DependentServiceFailure,
    Pair,
    ServiceDependencyGraph,
    StartupRaceFix,
)
from blackstart.copies.twin.races.planner import BootDelayRequest
from blackstart.observe.hoststate.changes import join_first_names

SPARE_ROUNDS = 3
"""The boots for pairs without a known dependency, once every provider has been held."""
MOST_ROUNDS = 24
MOST_ATTEMPTS = 2
"""How often a question is asked whose boot does not answer it."""


@dataclass(slots=True)
class StartupRaceInvestigation:
    """A lost consumer, from its first failure to the test of its fix.

    Attributes:
        suspects: The providers among which one causes the failure.
        suspended: All that were late when it failed. Their pairs wait until the case is closed.
        is_confirmed: Whether the failure is known to follow from a delay.
        provider: The suspect that was found responsible.
        fixes: The candidates, of which the first ``failed_fixes`` did not help.
        is_isolated: Whether its boots hold nothing else, and its errors decide nothing.
        is_masked: Whether another fix has ordered it after a suspect, which may be the cause.
    """

    consumer: str
    failure: DependentServiceFailure
    suspects: frozenset[str]
    suspended: set[str] = field(default_factory=set)
    is_confirmed: bool = False
    provider: str = ""
    fixes: tuple[StartupRaceFix, ...] = ()
    failed_fixes: int = 0
    is_fixed: bool = False
    is_isolated: bool = False
    is_masked: bool = False
    attempts: int = 0

    @property
    def fix(self) -> StartupRaceFix | None:
        """The fix that has helped, or is tried next."""
        return next(iter(self.fixes[self.failed_fixes :]), None)


class StartupRaceSearch:
    """The state of one host's test. Call ``next_round`` and ``record`` in turn.

    Attributes:
        topology: That of the twin with the present fixes.
        races: The cases whose provider is known.
        survived: The pairs whose consumer recovered without the help of a fix.
        unproven: The reasons why the result is incomplete.
    """

    def __init__(self, topology: ServiceDependencyGraph) -> None:
        self._original = self.topology = topology
        self.pairs = tuple(planner.pairs_to_test(topology))
        self.rounds: list[DelayedBootPlan] = []
        self.races: list[StartupRaceInvestigation] = []
        self.survived: set[Pair] = set()
        self.unproven: list[str] = []
        self._passed: set[Pair] = set()
        self._spare_rounds = SPARE_ROUNDS
        self._stalled: set[str] = set()
        self._recovered: set[str] = set()
        self._abandoned: set[str] = set()
        self._attempts: Counter[Pair] = Counter()
        self._cases: dict[str, StartupRaceInvestigation] = {}
        self._deferred: dict[Pair, frozenset[str]] = {}
        self._asked_pairs: list[Pair] = []
        self._asked_cases: set[str] = set()

    @property
    def confirmed(self) -> list[StartupRaceInvestigation]:
        """The races that the test of their fix can no longer attribute to another provider."""
        return [
            race
            for race in self.races
            if len(race.suspects) == 1 or self._cases.get(race.consumer) is not race
        ]

    @property
    def untested(self) -> list[Pair]:
        """The pairs without a result, apart from those that a fix has put in order."""
        decided = self._passed | {(race.consumer, race.provider) for race in self.races}
        return [
            (consumer, provider)
            for consumer, provider in self.pairs
            if (consumer, provider) not in decided
            if provider in self._original.predecessors(consumer)
            or provider not in self.topology.predecessors(consumer)
        ]

    # --- Planning.

    def next_round(self) -> DelayedBootPlan | None:
        """Return the next boot, or ``None`` if the test is complete."""
        topology = self.topology
        pairs = {
            pair: planner.request_pair(
                topology, pair, alone=self._attempts[pair] > 0 and pair in topology.uses
            )
            for pair in self.untested
            if self._is_pending(pair)
        }
        cases = [self._request(case) for case in self._cases.values()]
        held = {name for earlier in self.rounds for name in earlier.held}
        requests = [pairs[pair] for pair in pairs if planner.is_required(topology, pair)]
        # A consumer that waits for little leaves room for the most other pairs.
        others = sorted(pairs.values(), key=lambda request: len(request.free))
        requests += (request for request in others if not request.held <= held)
        requests += cases
        if not requests and self._spare_rounds:
            requests, self._spare_rounds = others, self._spare_rounds - 1
        if not requests:
            return None
        if len(self.rounds) >= MOST_ROUNDS:
            self.stop(f"the test for races did not finish within {MOST_ROUNDS} boots")
            return None
        plan, granted = planner.pack(topology, [*requests, *others])
        self._asked_pairs = [pair for pair, request in pairs.items() if request in granted]
        self._asked_cases = {request.consumer for request in cases if request in granted}
        self.rounds.append(replace(plan, fixes=self._fixes()))
        return self.rounds[-1]

    def _is_pending(self, pair: Pair) -> bool:
        consumer, provider = pair
        if consumer in self._cases and provider in self._cases[consumer].suspended:
            return False
        if not self._cases.keys().isdisjoint(self._deferred.get(pair, ())):
            return False
        is_retried = pair in self.topology.uses or consumer in self._stalled
        limit = MOST_ATTEMPTS if is_retried else 1
        return consumer not in self._abandoned and self._attempts[pair] < limit

    def _request(self, case: StartupRaceInvestigation) -> BootDelayRequest:
        topology, consumer = self.topology, case.consumer
        if case.provider:
            held, free = frozenset({case.provider}), topology.used_by(consumer)
        elif case.failure.may_be_timeout and not case.is_confirmed:
            first = (
                name for name in case.suspects if topology.blockers(name) & case.suspects == {name}
            )
            held, free = frozenset(first) or case.suspects, frozenset()
        else:
            held = planner.split(topology, case.suspects, self._likely(case))
            cleared = {name for name in topology.providers if (consumer, name) in self._passed}
            on_time = topology.providers.keys() - cleared - topology.delayed_by(held)
            free = frozenset(name for other in on_time for name in topology.blockers(other))
        free |= frozenset(topology.providers) if case.is_isolated else topology.blockers(consumer)
        return BootDelayRequest(consumer, held, free - held, case.failure.may_be_timeout)

    def _likely(self, case: StartupRaceInvestigation) -> frozenset[str]:
        """Return the suspects that a consumer is known to use, or that its log mentions."""
        return (self.topology.used_by(case.consumer) | case.failure.mentions) & case.suspects

    def _fixes(self) -> tuple[StartupRaceFix, ...]:
        return tuple(dict.fromkeys(race.fix for race in self.races if race.fix))

    # --- Results.

    def record(self, boot: DelayedBootResult) -> None:
        """Take the result of the latest round."""
        plan = self.rounds[-1]
        # A consumer of a lost service is judged once that service has its fix.
        failures = {
            name: failure
            for name, failure in boot.failures.items()
            if not any(self._follows_from(name, other) for other in boot.failures)
        } or boot.failures
        judged = {*self.topology.consumers, *self.topology.bystanders, *self._cases}
        for consumer in judged - {*boot.failures, *boot.affected}:
            self._record_recovery(consumer, boot)
        self.unproven += (
            f"the twin's journal does not show that {name} was held back"
            for name in sorted(plan.held - boot.late)
        )
        self.unproven += (f"{_with_late(plan.held)}, {text}" for text in boot.other_losses)
        causes = frozenset(failures) - self._abandoned
        deferred = {*boot.affected, *boot.failures} - {*failures} if causes else set()
        for consumer in sorted({*causes, *self._cases} - deferred):
            case = self._cases.get(consumer)
            if case is not None and case.provider:
                self._judge_fix(case, boot)
            elif consumer in causes:
                self._record_failure(consumer, failures[consumer], boot)
            elif case is not None:
                self._eliminate_suspects(case)
        for consumer in sorted(deferred & self._cases.keys()):  # the causes go first
            self._cases[consumer] = self._cases.pop(consumer)
        for consumer, provider in self._asked_pairs:
            if consumer in deferred:
                self._deferred[consumer, provider] = causes
            elif consumer not in failures or provider not in boot.late:
                self._count_attempt((consumer, provider))
            elif consumer in self._cases:
                self._cases[consumer].suspended.add(provider)

    def record_error(self, reason: str) -> None:
        """Note that the latest round has no result. Its questions are not asked again."""
        self.unproven.append(f"{_with_late(self.rounds[-1].held)}, {reason}")
        self._attempts.update(dict.fromkeys(self._asked_pairs, MOST_ATTEMPTS))
        for consumer in sorted(self._asked_cases):
            self._abandon(self._cases[consumer], "the boot that should confirm it has no result")

    def stop(self, reason: str) -> None:
        """End the test early."""
        self.unproven.append(reason)
        for case in [*self._cases.values()]:
            self._abandon(case, "the test ended before the cause was found")

    def _follows_from(self, consumer: str, other: str) -> bool:
        uses = self.topology.uses
        return (consumer, other) in uses and (other, consumer) not in uses

    def _count_attempt(self, pair: Pair) -> None:
        self._attempts[pair] += 1
        is_missing = pair not in self._passed and planner.is_required(self.topology, pair)
        if is_missing and self._attempts[pair] == MOST_ATTEMPTS:
            self.unproven.append(f"no boot showed whether {pair[0]} recovers if {pair[1]} is late")

    def _record_recovery(self, consumer: str, boot: DelayedBootResult) -> None:
        topology, held = self.topology, self.rounds[-1].held
        self._recovered.add(consumer)
        tested = boot.late if consumer in boot.early else boot.late & topology.blockers(consumer)
        if consumer in boot.waiting and not tested:
            awaited = held if len(held) == 1 else held & topology.used_by(consumer)
            # The first time, the job before it may merely have been slow.
            if len(awaited) == 1 and all(self._attempts[consumer, name] for name in awaited):
                tested = awaited & boot.late
            self._stalled.add(consumer)
        pairs = {(consumer, provider) for provider in tested - {consumer}}
        self._passed |= pairs
        has_fix = any(race.consumer == consumer for race in self.races)
        if not has_fix:
            ordered_by_fix = self._ordered_by_fix(consumer)
            self.survived |= {pair for pair in pairs if pair[1] not in ordered_by_fix}

    def _ordered_by_fix(self, consumer: str) -> frozenset[str]:
        return self.topology.blockers(consumer) - self._original.blockers(consumer)

    def _uncleared(self, consumer: str, providers: frozenset[str]) -> frozenset[str]:
        return frozenset(name for name in providers if (consumer, name) not in self._passed)

    def _record_failure(
        self, consumer: str, failure: DependentServiceFailure, boot: DelayedBootResult
    ) -> None:
        plan, is_repeated = self.rounds[-1], consumer in self._cases
        suspects = self._uncleared(consumer, boot.late - {consumer})
        case = self._cases.setdefault(
            consumer, StartupRaceInvestigation(consumer, failure, suspects)
        )
        case.suspended |= boot.late
        if not suspects:
            case.failure, case.suspended = failure, set(plan.held)
            self._abandon(case, "no single provider explains that")
            return
        is_valid = consumer in boot.early and not failure.is_inconclusive
        is_valid &= consumer in plan.timed or not failure.may_be_timeout
        likely = self._likely(replace(case, failure=failure, suspects=suspects))
        is_explained = is_valid and len(likely) == 1 and not case.is_isolated
        is_explained &= likely <= plan.held & failure.mentions
        is_confirmed = is_valid and (is_repeated or is_explained or failure.is_prompt)
        is_asked = consumer in self._asked_cases
        is_narrower = len(suspects) < len(case.suspects) or (
            is_asked and not case.suspects <= suspects
        )
        if is_explained or is_narrower or (is_confirmed and not case.is_confirmed):
            case.failure, case.suspects, case.is_confirmed = failure, suspects, is_confirmed
        elif is_asked:
            case.attempts += 1
        if is_explained:
            self._attribute(case, *likely)
        else:
            self._conclude(case)

    def _eliminate_suspects(self, case: StartupRaceInvestigation) -> None:
        remaining = self._uncleared(case.consumer, case.suspects)
        if remaining == case.suspects and case.consumer in self._asked_cases:
            case.attempts += 1
        if (case.suspects - remaining) & self._ordered_by_fix(case.consumer):
            case.is_masked, case.is_confirmed = True, False
        case.suspects = remaining
        self._conclude(case)

    def _conclude(self, case: StartupRaceInvestigation) -> None:
        is_excused = case.is_masked or (case.failure.may_be_timeout and not case.is_confirmed)
        if case.is_confirmed and len(case.suspects) == 1:
            self._attribute(case, *case.suspects)
        elif not case.suspects and is_excused:
            del self._cases[case.consumer]
        elif not case.suspects:
            self._abandon(case, "that did not happen again")
        elif case.attempts >= MOST_ATTEMPTS:
            self._abandon(case, "further boots did not prove that the order is the cause")

    def _attribute(self, case: StartupRaceInvestigation, provider: str) -> None:
        case.provider, case.attempts = provider, 0
        case.fixes = propose_fixes(self.topology, case.consumer, provider, case.failure)
        self.races.append(case)
        self._update_fixes(case)

    def _judge_fix(self, case: StartupRaceInvestigation, boot: DelayedBootResult) -> None:
        consumer = case.consumer
        if consumer not in self._asked_cases:
            return
        is_lost = consumer in boot.failures or consumer in boot.affected
        if not is_lost and case.provider in boot.late and (consumer, case.provider) in self._passed:
            case.is_fixed = True
            del self._cases[consumer]
        elif len(self.rounds[-1].held) > 1:
            case.is_isolated = True
            if is_lost and len(case.suspects) > 1:  # its errors may have named the wrong one
                self.races.remove(case)
                self._passed -= {(consumer, name) for name in case.suspects}
                case.provider = ""
                self._update_fixes(case)
        elif is_lost:
            case.failed_fixes += 1
            self._passed.discard((consumer, case.provider))
            self._update_fixes(case)
        else:
            self._abandon(case)

    def _update_fixes(self, case: StartupRaceInvestigation) -> None:
        """Adopt the next fix of a case, or close the case if none is left."""
        if case.failed_fixes and case.fix is None and case.consumer not in self._recovered:
            self.races.remove(case)
            case.provider = ""
        orderings = (pair for fix in self._fixes() for pair in fix.orderings)
        self.topology = self._original.with_orderings(orderings)
        if case.fix is None:
            self._abandon(case, "it failed in every later boot too, whatever the order")

    def _abandon(self, case: StartupRaceInvestigation, reason: str = "") -> None:
        """Stop testing a consumer. Its failure is unproven, unless the provider is known."""
        del self._cases[case.consumer]
        self._abandoned.add(case.consumer)
        if not case.provider:
            late = _with_late(case.suspects or frozenset(case.suspended))
            self.unproven.append(f"{late}, {case.failure.text}; {reason}")


def _with_late(providers: frozenset[str]) -> str:
    return f"in a boot that delayed {join_first_names(sorted(providers), 3)}"
