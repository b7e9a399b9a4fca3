"""Compare a delayed boot with an ordinary one, and name the consumers that did not recover.

A service that keeps running and only logs a new error is a possible race. That blocks nothing, and
closes no earlier finding.
"""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace

from blackstart.copies.twin.blame.examiner import clean
from blackstart.copies.twin.comparison import MachineBaseline
from blackstart.copies.twin.loss import GUESTS, RESEMBLES, TwinLimitation, TwinRegression
from blackstart.copies.twin.races.holds import BootEventLog
from blackstart.copies.twin.races.model import (
    DelayedBootPlan,
    DelayedBootResult,
    DependentServiceFailure,
)
from blackstart.model.hosts.races import NAMES
from blackstart.model.hosts.units import mount_unit
from blackstart.observe.hoststate.behaviour.errors import new_errors
from blackstart.observe.hoststate.changes import ANY_CONTAINER, join_first_names
from blackstart.observe.hoststate.diagnosing.assessment import EVIDENCE_LINES, RecoveryAssessment
from blackstart.observe.hoststate.losses import logs
from blackstart.observe.hoststate.losses.grouping import owner_of
from blackstart.observe.hoststate.model import HostState
from blackstart.observe.hoststate.startup.dependencies import mount_holding, name_servers
from blackstart.observe.hoststate.startup.symptoms import suspects_of
from blackstart.runtime.redaction import quote_log

_STARTED_PARTS = ("units", "user_units", "containers", "podman")
_STILL_RUNS = TwinLimitation(
    "the service still runs, and may or may not have recovered", minor=True
)


@dataclass(frozen=True, slots=True)
class UndelayedBootBaseline:
    """A twin's last boot without a delay. What that has lost is not the result of a race.

    Attributes:
        known: The keys of its losses.
        warnings: The keys of its warnings.
        stopped: The units and containers that did not run.
    """

    baseline: MachineBaseline
    known: frozenset[tuple[str, str]]
    stopped: frozenset[str]
    warnings: frozenset[str]

    @classmethod
    def of(
        cls, baseline: MachineBaseline, twin: HostState, losses: Iterable[TwinRegression]
    ) -> UndelayedBootBaseline:
        """Describe the boot that led to the state ``twin``, and to these losses."""
        # What the shutdown has killed is a result of the previous round.
        # A delayed boot does not read the kernel modules.
        baseline = replace(baseline, omit=(*baseline.omit, "killed", "modules"))
        old, new = baseline.state.behaviour.value, twin.behaviour.value
        if old is not None and new is not None:
            self_contained = frozenset(
                owner
                for owner in old.services.keys() & new.services.keys()
                if all(
                    error.category != "network" for error in new_errors(old, new, owner).values()
                )
            )
            baseline = replace(baseline, self_contained=self_contained)
        compared, result = baseline.compare(twin)
        known = [*losses, *compared]
        warnings = frozenset(problem.key for problem in result.warnings)
        problems = (problem for loss in known for problem in (loss.problem, *loss.consequences))
        stopped = {
            owner_of(problem) for problem in problems if problem and problem.part in _STARTED_PARTS
        }
        return cls(
            baseline, frozenset(loss.key for loss in known), frozenset(stopped - {""}), warnings
        )

    def is_new(self, loss: TwinRegression) -> bool:
        """Return whether a delay may have caused a loss."""
        is_minor = loss.lack is not None and loss.lack.minor
        return not (is_minor or loss.key in self.known or consumer_of(loss) in self.stopped)

    def suspicions(
        self, plan: DelayedBootPlan, result: RecoveryAssessment
    ) -> Iterator[TwinRegression]:
        """Yield a non-blocking result for each behaviour warning that only a delayed boot has."""
        held = join_first_names(sorted(plan.held))
        for problem in result.warnings:
            if problem.part == "behaviour" and problem.key not in self.warnings:
                text = logs.explain(problem, (), result.before, result.after)
                text = f"in a boot that delayed {held}, {text}"
                yield TwinRegression(RESEMBLES, owner_of(problem), text, lack=_STILL_RUNS)


def consumer_of(loss: TwinRegression) -> str:
    """Return the unit or container that has a loss, if there is one."""
    owner = owner_of(loss.problem) if loss.problem and loss.check != GUESTS else ""
    return "" if owner == ANY_CONTAINER else owner


def observe(
    plan: DelayedBootPlan,
    journal: BootEventLog,
    losses: Sequence[TwinRegression],
    log: Mapping[str, Sequence[str]],
    state: HostState,
) -> DelayedBootResult:
    """Combine the order of a boot with its new losses; ``log`` has the lost consumers' messages."""
    topology, failures = journal.topology, {}
    lost = {unit: (f"{unit} has failed", False) for unit in journal.marked("rescued")}
    for loss in sorted(losses, key=lambda loss: loss.lack is not None):
        if consumer := consumer_of(loss):
            lost.setdefault(consumer, (clean(loss.text), loss.lack is not None))
    for consumer, (text, is_inconclusive) in lost.items():
        lines = [*map(clean, log.get(consumer, ()))]
        failures[consumer] = DependentServiceFailure(
            ": ".join(filter(None, (text, quote_log(logs.best_line(lines))))),
            tuple(lines[-EVIDENCE_LINES:]),
            journal.gave_up_s(consumer),
            is_inconclusive,
            journal.released_at - (journal.started_at(consumer, is_lost=True) or 0),
            _mentioned(lines, consumer, state).union(
                *(_needed(loss, state) for loss in losses if consumer_of(loss) == consumer)
            ),
        )
    names = {*topology.consumers, *journal.timeline.attempts, *failures}
    affected = {owner_of(problem) for loss in losses for problem in loss.consequences}
    return DelayedBootResult(
        late=frozenset(filter(journal.is_late, topology.delayed_by(plan.held))),
        early=frozenset(name for name in names if journal.is_early(name, is_lost=name in failures)),
        waiting=frozenset(filter(journal.is_waiting, names)),
        failures=failures,
        affected=frozenset(affected - failures.keys()),
        other_losses=tuple(clean(loss.text) for loss in losses if not consumer_of(loss)),
    )


def _needed(loss: TwinRegression, state: HostState) -> Iterator[str]:
    """Yield the peers and mounts that a loss is about."""
    for need in loss.problem.needs if loss.problem else ():
        point = mount_holding(need.removeprefix("path "), state) if need.startswith("path ") else ""
        yield mount_unit(point) if point else need


def _mentioned(log: Sequence[str], consumer: str, state: HostState) -> frozenset[str]:
    names = {suspect.provider for line in log for suspect in suspects_of(line, consumer, state)}
    return frozenset(names.union(name_servers(state)) if NAMES in names else names)
