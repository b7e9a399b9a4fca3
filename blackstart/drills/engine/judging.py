"""Judge a drill. ``DrillLogWriter.close`` takes the worst judgement of all phases as its verdict.

One failure makes it FAIL: a failed invariant, measurement or assertion, a loss on a host, a target
that did not heal by itself, or an unconfirmed undo. Otherwise, it is UNPROVEN if it has no
judgement, or one that is unproven. Examples are an error, Ctrl-C, a halt, a fault without effect,
an outage outside the blast radius, lost output, and a scenario without an invariant. So it passes
only if every judgement is a pass.
"""

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from datetime import UTC, datetime

from blackstart.drills.engine.context import DrillContext, FaultEnding
from blackstart.drills.engine.host_states import DrillHostStates
from blackstart.drills.engine.log import DrillLogWriter
from blackstart.drills.engine.measurements.base import Measurement
from blackstart.drills.engine.measurements.dhcp_servers import restarts_dhcp_or_maas
from blackstart.drills.engine.measurements.leases import stops_dhcp
from blackstart.drills.engine.scenario_errors import is_failure, is_interruption, judge_error
from blackstart.drills.invariants.addresses_stable import AddressesStableInvariant
from blackstart.drills.invariants.base import DrillEvidence, Invariant, StateComparingInvariant
from blackstart.drills.invariants.blast_radius import outages_outside_radius
from blackstart.drills.invariants.came_back import HostStatesAroundFault, judge_hosts
from blackstart.drills.invariants.findings import explain_missing_targets
from blackstart.drills.invariants.moved_addresses import AddressLosses, find_address_losses
from blackstart.drills.invariants.never_down import never_all_down
from blackstart.drills.invariants.no_oom_kills import NoOomKillsInvariant
from blackstart.drills.invariants.nothing_else_changed import (
    differences_after_drill,
    nothing_else_changed,
)
from blackstart.drills.invariants.rows import (
    HostComparisonResult,
    explain_nothing_to_judge,
    hosts_in_row,
    judge_row,
)
from blackstart.drills.safety.journal_steps import CustomInvariants, FactsCompared, HostsCompared
from blackstart.drivers.base import SiteDrivers
from blackstart.errors import describe_error
from blackstart.model.results.host_comparison import HostStateDiff
from blackstart.model.results.reasons import EngineVerdictReason
from blackstart.model.results.verdict import Judgement, Verdict, worst
from blackstart.model.site.without_ssh import WATCHED_ONLY, nodes_without_login
from blackstart.model.snapshots.differences import FactDifference, apply_tolerances
from blackstart.model.values.durations import format_duration


def find_ending(drill: DrillContext) -> FaultEnding:
    """Return how the fault ended, from the judgements that were recorded until the revert."""
    if not drill.is_injected:
        return FaultEnding.NOT_INJECTED
    problems = [
        problem
        for problem in drill.log.verdicts
        if problem.verdict is not Verdict.PASS and problem.name != EngineVerdictReason.LEFT_BEHIND
        if not _is_one_service_down(drill, problem)
    ]
    if not problems:
        return FaultEnding.COMPLETED
    failed_assertion = (EngineVerdictReason.SCENARIO, Verdict.FAIL)
    if all((problem.name, problem.verdict) == failed_assertion for problem in problems):
        return FaultEnding.ASSERTION_FAILED
    return FaultEnding.ABORTED


def _is_one_service_down(drill: DrillContext, problem: Judgement) -> bool:
    """Return whether MAAS or dnsmasq has lost a service, which must not hide their other ones."""
    reasons = (EngineVerdictReason.NOT_HEALED, EngineVerdictReason.NOT_REVERTED)
    is_down = problem.verdict is Verdict.FAIL and problem.name in reasons
    serves_dhcp = restarts_dhcp_or_maas(drill.plan) or stops_dhcp(drill.site.inventory, drill.plan)
    return is_down and problem.target == drill.plan.target and serves_dhcp


def judge_drill(
    drill: DrillContext,
    measurements: Sequence[Measurement],
    invariants: Sequence[Invariant],
    evidence: DrillEvidence,
) -> None:
    """Judge the invariants, the hosts and the measurements, as far as the fault's ending allows."""
    for measurement in measurements:
        evidence = measurement.add_evidence(evidence)
    evaluator = InvariantEvaluator(drill.site, drill.log)
    if drill.ending is FaultEnding.COMPLETED and AddressesStableInvariant() in invariants:
        evaluator = replace(evaluator, address_losses=find_address_losses(evidence))
    for measurement in measurements:
        if drill.ending in measurement.judged_endings and measurement.is_judged_first:
            evaluator.report_judgements(measurement.judge(evidence))
    if drill.ending is FaultEnding.COMPLETED:
        evaluator.judge(invariants, evidence, drill.hosts.records)
    elif drill.ending is FaultEnding.ASSERTION_FAILED:
        # Another invariant may depend on the fault's full length.
        evaluator.judge_site(harm_invariants(invariants), evidence, drill.hosts.records)
    elif drill.ending is FaultEnding.ABORTED:
        evaluator.judge_harm(invariants, evidence)
        evaluator.judge_hosts_after_early_end(drill.hosts)
    for measurement in measurements:
        if drill.ending in measurement.judged_endings and not measurement.is_judged_first:
            evaluator.report_judgements(measurement.judge(evidence))
    if drill.ending is FaultEnding.COMPLETED:
        _judge_unrecovered(drill)
        drill.follow_ups.judge_ineffective_faults()
    evaluator.report_judgements(drill.follow_ups.judge_failed_faults())


def _judge_unrecovered(drill: DrillContext) -> None:
    """Make the drill unproven if everything has passed, but a probed subject did not recover."""
    if not drill.log.has_problem:
        for name in drill.unrecovered:
            reason = (
                f"{name} had not been healthy for the required time when the drill stopped waiting"
            )
            drill.log.record_unproven(EngineVerdictReason.NOT_RECOVERED, name, reason)


@dataclass(frozen=True, slots=True)
class InvariantEvaluator:
    """Evaluates the invariants of one drill and logs the results."""

    site: SiteDrivers
    log: DrillLogWriter
    address_losses: AddressLosses = field(default_factory=AddressLosses)

    def judge_hosts_after_early_end(self, states: DrillHostStates) -> None:
        """Report damaged file systems and, if the drill has failed anyway, lost logins."""
        has_failed = any(judgement.verdict is Verdict.FAIL for judgement in self.log.verdicts)
        states.read_once()
        self.report_judgements(states.judge_damage())
        if has_failed:
            self.report_judgements(states.judge_lost_logins())

    def report_judgements(self, judgements: Iterable[Judgement]) -> None:
        """Record and display judgements."""
        for judgement in map(self.address_losses.attribute, judgements):
            self.log.record_judgement(judgement)
            self.log.note(
                f"{judgement.verdict} {judgement.name} [{judgement.target}] {judgement.reason}"
            )

    def judge(
        self,
        invariants: Sequence[Invariant],
        evidence: DrillEvidence,
        hosts: Mapping[str, HostStatesAroundFault],
    ) -> None:
        """Call ``judge_site``; without an invariant that applies, the drill is unproven."""
        if not invariants:
            self.log.record_unproven(
                EngineVerdictReason.NO_INVARIANTS,
                evidence.target,
                "the scenario declares no invariant",
            )
        elif any(hosts_in_row(invariant, hosts) for invariant in invariants) and (
            reason := explain_nothing_to_judge(
                invariants, evidence.inventory, evidence.target, hosts
            )
        ):
            self.log.record_unproven(EngineVerdictReason.NO_INVARIANTS, evidence.target, reason)
        self.judge_site(invariants, evidence, hosts)

    def judge_site(
        self,
        invariants: Sequence[Invariant],
        evidence: DrillEvidence,
        hosts: Mapping[str, HostStatesAroundFault],
    ) -> None:
        """Evaluate the invariants, the ``never_down`` groups, the hosts and all other changes."""
        today = datetime.fromtimestamp(self.site.clock.wall(), UTC).date()
        differences = differences_after_drill(evidence)
        noted = apply_tolerances(differences, evidence.inventory.tolerate, today)
        judged = judge_hosts(evidence.inventory, hosts, today, twin=evidence.ran_on_twins)
        noted += tuple(difference for _, table in judged for difference in _as_differences(table))
        tables = [self.address_losses.without_warnings(table) for _, table in judged]
        tables += (
            HostStateDiff(host=node, uncompared=(WATCHED_ONLY,))
            for node in nodes_without_login(evidence.inventory)
        )
        for invariant in invariants:
            if isinstance(invariant, StateComparingInvariant):
                tables += invariant.comparisons
        if tables:
            HostsCompared(hosts=tables).write_to(self.log)
        FactsCompared(differences=[*noted]).write_to(self.log)
        compared = {
            table.host: HostComparisonResult(
                hosts[table.host].before,
                table.coverage,
                worst(result.verdict for result in results),
            )
            for results, table in judged
            if results or table.coverage
        }
        for invariant in self._without_unsimulated(invariants, evidence):
            results = self._evaluate_invariant(invariant, evidence)
            if hosts_in_row(invariant, compared):
                is_undeclared = explain_missing_targets(
                    invariant, evidence.inventory, evidence.target
                )
                results = judge_row(invariant, () if is_undeclared else results, compared)
            self.report_judgements(results)
        for judgements, _ in judged:
            self.report_judgements(judgements)
        for builtin in (never_all_down(), nothing_else_changed(today)):
            self.report_judgements(builtin.judge(evidence))
        for name, seconds in outages_outside_radius(evidence):
            reason = (
                f"{name} is outside the blast radius (what the fault may affect), but "
                "did not respond for "
                f"{format_duration(seconds)} during {evidence.fault} on {evidence.target}"
            )
            self.log.record_unproven(EngineVerdictReason.OUTSIDE_RADIUS, name, reason)

    def _without_unsimulated(
        self, invariants: Sequence[Invariant], evidence: DrillEvidence
    ) -> Sequence[Invariant]:
        """Omit from a simulation the invariants that would find their targets on the real hosts."""
        if not self.site.simulated:
            return invariants
        omitted = [
            invariant
            for invariant in invariants
            if hosts_in_row(invariant, evidence.inventory.nodes)
            and explain_missing_targets(invariant, evidence.inventory, evidence.target)
        ]
        if omitted:
            names = ", ".join(dict.fromkeys(invariant.name for invariant in omitted))
            self.log.notice(
                f"the inventory declares nothing for {names}; only a real drill judges that"
            )
        return [invariant for invariant in invariants if invariant not in omitted]

    def _evaluate_invariant(
        self, invariant: Invariant, evidence: DrillEvidence
    ) -> tuple[Judgement, ...]:
        """Evaluate one invariant. A failed assertion fails; an error or no result is unproven."""
        name = str(getattr(invariant, "name", type(invariant).__name__))
        judged: list[Judgement] = []
        try:
            judged.extend(invariant.judge(evidence))
            problem = "" if judged else "it returned no result"
        except BaseException as error:
            if is_interruption(error):
                raise
            self.log.note_traceback(error)
            problem = "" if is_failure(error) else describe_error(error)
            if is_failure(error):
                # Under the invariant's name, a later pass for another target would not close it.
                failure = judge_error(error, evidence.target)
                judged.append(failure.model_copy(update={"reason": f"{name}: {failure.reason}"}))
        if problem:
            reason = f"the invariant could not be evaluated: {problem}"
            judged.append(
                Judgement(
                    name=name, target=evidence.target, verdict=Verdict.UNPROVEN, reason=reason
                )
            )
        if not type(invariant).__module__.startswith("blackstart."):
            CustomInvariants(names=sorted({judgement.name for judgement in judged})).write_to(
                self.log
            )
        return tuple(judged)

    def judge_harm(self, invariants: Sequence[Invariant], evidence: DrillEvidence) -> None:
        """Evaluate only the invariants that show definite damage, in an aborted drill.

        A guest that was OOM-killed, or a DNS outage, must fail even an aborted drill. For example,
        a hypervisor that runs out of memory may not renew its dead-man timer, which aborts the
        drill.
        """
        for invariant in (*harm_invariants(invariants), never_all_down()):
            results = invariant.judge(evidence)
            self.report_judgements(result for result in results if result.verdict is Verdict.FAIL)


def harm_invariants(invariants: Iterable[Invariant]) -> list[Invariant]:
    """Return the invariants whose failure is definite even if the fault ended early."""
    return [invariant for invariant in invariants if isinstance(invariant, NoOomKillsInvariant)]


def _as_differences(table: HostStateDiff) -> list[FactDifference]:
    """Return a host's losses in the form in which a drill lists the site's other changes."""
    return [
        FactDifference(
            path=row.path,
            before=row.before,
            after=row.after,
            klass="converging",
            tolerated=row.details if row.result == "tolerated" else None,
        )
        for row in table.rows
        if row.result not in ("doubt", "warning")
    ]
