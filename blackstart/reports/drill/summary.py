"""Builds ``summary.json``, the result of a drill, purely from the files in its directory.

An interrupted drill is ``unproven``, and its reason says where it stopped and whether a fault may
still be active.
"""

from collections.abc import Callable, Iterable
from datetime import UTC, datetime
from operator import not_
from pathlib import Path
from typing import Annotated, Any

from pydantic import (
    BaseModel,
    BeforeValidator,
    ConfigDict,
    Field,
    SerializerFunctionWrapHandler,
    ValidationError,
    model_serializer,
)

from blackstart.drills.safety.journal import (
    IN_MEMORY,
    recorded_verdict,
)
from blackstart.drills.safety.journal_steps import (
    BlockAfterBoot,
    CustomInvariants,
    DhcpObserved,
    DrillEnd,
    DrillJudged,
    DrillRebooting,
    DrillsCombined,
    FactsCompared,
    FaultActive,
    FaultInactive,
    FaultInjected,
    FaultInjecting,
    FaultStopped,
    ForecastMade,
    ForecastScored,
    GuardAnswer,
    HostsCompared,
    MonitorsCompared,
    PhaseBegin,
    PhaseEnd,
    RebootTimed,
    RevertProven,
    ServicesTimed,
    WorkloadsMeasured,
)
from blackstart.drills.safety.open_faults import open_plans_in
from blackstart.drills.safety.scenario_id import ScenarioId
from blackstart.model.faults.strength import FaultStrength
from blackstart.model.outages.memory_samples import MemoryPressureImpact
from blackstart.model.outages.reboot_times import RebootTimes
from blackstart.model.outages.service_outages import HostOutages, Measure
from blackstart.model.results import (
    host_comparison,
)
from blackstart.model.results.dhcp_results import DhcpServerResult
from blackstart.model.results.monitor_results import AlertingResult, MonitoringComparison
from blackstart.model.results.multi_drill import MultiDrillResult
from blackstart.model.results.pending_reboot import PendingReboot
from blackstart.model.results.reasons import EngineVerdictReason
from blackstart.model.results.verdict import Judgement, Verdict, worst
from blackstart.model.results.workloads import WorkloadResult
from blackstart.model.site.site_kind import SiteKind
from blackstart.model.values.durations import format_duration
from blackstart.predict.forecast.model import Forecast, ForecastScore
from blackstart.reports.drill.recovery_times import (
    FaultHoldDuration,
    GuestRecovery,
    ProbeOutcome,
    guest_recovery_times,
    summarise_probes,
)
lazy from blackstart.model.repairs.stored import migrate_fixes
lazy from blackstart.reports.drill.causes import root_causes_first
lazy from blackstart.reports.drill.directory import RecordedDrill, read_directory
lazy from blackstart.reports.drill.memory_curve import memory_curve_of
lazy from blackstart.reports.drill.migration import (
    mark_not_applicable,
    migrate_comparison,
    migrate_judgement,
)
lazy from blackstart.runtime.permissions import write_private

FILE_NAME = "summary.json"


class SummaryRecord(BaseModel):
    """Base of every part of a summary."""

    model_config = ConfigDict(frozen=True, extra="forbid", populate_by_name=True, defer_build=True)


class DrillPhase(SummaryRecord):
    """One phase of a drill, in seconds on its clock; ``ended_at`` is ``None`` if unfinished."""

    phase: str
    began_at: float
    ended_at: float | None


class FaultMilestones(SummaryRecord):
    """The milestones of a fault, in seconds on the drill's clock; ``None`` if not reached.

    ``recovered_at`` is when the last affected subject or compared service recovered for good.
    """

    injected_at: float | None
    active_at: float | None
    reverted_at: float | None
    recovered_at: float | None


class ChangedFact(SummaryRecord):
    """A fact that a drill changed, and the user's reason for tolerating that, if any."""

    path: str
    before: str
    after: str
    klass: str = Field(alias="class")
    tolerated: str | None

    @property
    def result(self) -> str:
        """How the change counts: ``expected``, ``tolerated`` or ``unexpected``."""
        if self.klass == "expected":
            return "expected"
        return "unexpected" if self.tolerated is None else "tolerated"


class RealAndEmulatedParts(SummaryRecord):
    """Descriptions of the site's real components and of its emulated stand-ins."""

    real: tuple[str, ...] = ()
    stand_in: tuple[str, ...] = ()


class DrillSummary(SummaryRecord):
    """The result of a drill, as stored in ``summary.json``. Durations are in seconds.

    Attributes:
        scenario: The test's name or, if the site's record has another test of that name, its ID.
        test: The node ID that pytest gave the test; ``test_id`` is the one within the project.
        run_id: The ID that all drills of one pytest run share.
        started: The start time, in ISO 8601 and UTC.
        complete: Whether the drill and its test ran to their end.
        awaits_test: Whether the block has ended, but the test is still running or was killed.
        not_run: Why the test ended before any fault, if it did.
        several: The result of the whole test, if that ran several drills.
        user_code: Whether the run had a test, fixture or hook that the user wrote.
        custom_invariants: The names of the judgements that the user's invariants made.
        block_after_boot: The machines that had booted again before the block ran the user's code.
        refused: The reasons of the guards that refused the drill; if any, nothing was changed.
        proof: The evidence that the fault took effect, or that it did not.
        compared: Whether the facts before and after were compared.
        open_faults: The faults that may not have been reverted.
        rescue: The commands with which to examine those faults.
        simulated: Whether the site existed only in memory, so that nothing real was tested.
        not_permitted: For a simulated drill, why guards would have refused a real one.
        twin: Whether the drill ran on twins, so that it shows neither hardware nor timing.
        stop_s: The time from the shutdown command until the target was off.
        forecast: The forecast that was made before the fault.
        score: How accurate that forecast was.
        hosts: What was compared on each host, and what differed.
        measure: What the recovery time covers; without the key, only the probes.
        services: The outage of each compared service, by host.
        strength: The values of the fault's parameters.
        fault_duration_s: The measured time from the injection to the undo, or without power.
        memory: What a fault that filled memory did to its host and to the response times.
        monitors: What the owner's monitoring showed, and whether it raised an alert.
        workloads: The lost writes and failed requests of each workload and canary.
        reboot: How long a rebooted node took to shut down and to boot.
        pending_reboot: The updates that awaited the drill's reboot, with ``--if-reboot-pending``.
        dhcp: The lease time, the renewals and the warnings of each declared DHCP server.
        slowness: The factor by which the scenario's budget was scaled.
        scaled_inventory: Whether the inventory's limits were scaled by that factor too.
        headline: The ``DrillFacts``, for other programs. blackstart never reads them back.
    """

    id: str
    scenario: str
    test: str
    site: str
    targets: tuple[str, ...]
    fault: str
    verdict: Verdict
    reason: str
    started: str
    began_at: float
    duration_s: float
    budget_s: float
    complete: bool
    plan_only: bool
    refused: tuple[str, ...]
    proof: str | None
    marks: FaultMilestones
    phases: tuple[DrillPhase, ...]
    invariants: tuple[Judgement, ...]
    guests: tuple[GuestRecovery, ...]
    probes: tuple[ProbeOutcome, ...]
    compared: bool
    differences: tuple[ChangedFact, ...]
    parts: RealAndEmulatedParts
    environment: dict[str, str]
    open_faults: tuple[str, ...]
    rescue: tuple[str, ...]
    simulated: bool = False
    not_permitted: tuple[str, ...] = ()
    twin: bool = False
    stop_s: float | None = None
    forecast: Forecast | None = None
    score: ForecastScore | None = None
    hosts: tuple[host_comparison.HostStateDiff, ...] = ()
    measure: Measure = "probes"
    services: tuple[HostOutages, ...] = ()
    strength: FaultStrength = FaultStrength()
    fault_duration_s: float | None = None
    memory: MemoryPressureImpact | None = None
    monitors: MonitoringComparison | None = None
    test_id: str = Field(default="", exclude_if=not_)
    run_id: str = Field(default="", exclude_if=not_)
    awaits_test: bool = Field(default=False, exclude_if=not_)
    not_run: str = Field(default="", exclude_if=not_)
    several: MultiDrillResult | None = Field(default=None, exclude_if=not_)
    user_code: bool = Field(default=False, exclude_if=not_)
    custom_invariants: tuple[str, ...] = Field(default=(), exclude_if=not_)
    block_after_boot: tuple[str, ...] = Field(default=(), exclude_if=not_)
    workloads: tuple[WorkloadResult, ...] = Field(default=(), exclude_if=not_)
    dhcp: tuple[DhcpServerResult, ...] = Field(default=(), exclude_if=not_)
    reboot: RebootTimes | None = Field(default=None, exclude_if=not_)
    pending_reboot: PendingReboot | None = Field(default=None, exclude_if=not_)
    slowness: float = Field(default=1.0, exclude_if=lambda factor: factor == 1)
    scaled_inventory: bool = Field(default=False, exclude_if=not_)
    headline: Annotated[dict[str, object] | None, BeforeValidator(lambda _: None)] = Field(
        default=None, exclude_if=not_
    )
    format: int = Field(default=1, exclude_if=lambda number: number == 1)

    @model_serializer(mode="wrap")
    def _omit_unused_new_fields(self, write: SerializerFunctionWrapHandler) -> dict[str, Any]:
        """Omit unused new fields, so that earlier versions can still read the summary."""
        written: dict[str, Any] = write(self)
        if not self.simulated:
            del written["simulated"], written["not_permitted"]
        if not self.hosts:
            del written["hosts"]
        if self.measure == "probes":
            del written["measure"], written["services"]
        if not self.twin:
            del written["twin"]
        if not self.strength.qualifies_result:
            del written["strength"]
        for name in ("stop_s", "forecast", "score", "fault_duration_s", "memory", "monitors"):
            if getattr(self, name) is None:
                del written[name]
        return written

    @property
    def identity(self) -> ScenarioId | None:
        """The identity of the drill's test, if it was recorded."""
        return ScenarioId.parse(self.test_id, self.test)

    @property
    def decided_in(self) -> str:
        """The drill that stands for the test, which is this one unless the test had several."""
        return self.several.decided_in if self.several else self.id

    @property
    def has_inherited_verdict(self) -> bool:
        """Whether the verdict comes from another drill of the same test."""
        return any(item.name == EngineVerdictReason.SAME_TEST for item in self.invariants)

    @property
    def alerting(self) -> AlertingResult:
        """Whether and when an alert fired; empty if the site has no monitor."""
        return (self.monitors and self.monitors.alerting) or AlertingResult()

    @property
    def kind(self) -> SiteKind:
        """Where the drill ran."""
        if self.twin:
            return SiteKind.TWIN
        return SiteKind.SIMULATED if self.simulated else SiteKind.REAL

    @property
    def formatted_start_time(self) -> str:
        """The start time for display, such as ``2026-01-01 00:00:00 UTC``."""
        return self.started.replace("T", " ").replace("+00:00", " UTC")

    @property
    def formatted_strength(self) -> str:
        """The fault's parameters and its measured length, or ``""`` if it has no parameters."""
        if self.fault_duration_s is None:
            return self.strength.describe()
        return f"{self.strength.describe()}; it lasted {format_duration(self.fault_duration_s)}"

    def judgements_with(self, verdict: Verdict) -> tuple[Judgement, ...]:
        """Return the judgements that have the given verdict."""
        return tuple(item for item in self.invariants if item.verdict is verdict)


def summarise(directory: Path) -> DrillSummary:
    """Summarise a drill's directory.

    Raises ``JournalError`` when its journal is missing or damaged before the last line.
    """
    return summary_of(read_directory(directory))


def stored_summary(directory: Path) -> DrillSummary:
    """Read a drill's ``summary.json``, or rebuild it from the journal if it is missing or invalid.

    Raises the same errors as ``summarise``.
    """
    try:
        return _migrated(DrillSummary.model_validate_json((directory / FILE_NAME).read_bytes()))
    except FileNotFoundError, ValidationError:
        return summarise(directory)


def summary_of(recorded: RecordedDrill) -> DrillSummary:
    """Summarise a drill whose directory has already been read."""
    return _migrated(verbatim_summary(recorded))


def _migrated(summary: DrillSummary) -> DrillSummary:
    if summary.format < 3:
        invariants = tuple(map(mark_not_applicable, summary.invariants))
        summary = summary.model_copy(update={"invariants": invariants})
    if summary.format > 1:
        return summary
    update = {
        "reason": migrate_fixes(summary.reason),
        "invariants": tuple(map(migrate_judgement, summary.invariants)),
        "hosts": tuple(map(migrate_comparison, summary.hosts)),
    }
    return summary.model_copy(update=update)


def verbatim_summary(recorded: RecordedDrill) -> DrillSummary:
    """Summarise a drill in the format of its journal, as an evidence pack needs it."""
    journal, begin, last = recorded.journal, recorded.begin_entry, recorded.last_drill_entry
    injected_at = recorded.time_of_step(FaultInjecting) or recorded.time_of_step(FaultInjected)
    seen_until = _probes_stopped_at(recorded)
    outcomes = summarise_probes(recorded.series, injected_at, seen_until)
    open_now = open_plans_in(recorded.journal)
    held = FaultHoldDuration(recorded.held_s, recorded.plan.blast_radius)
    recoveries = guest_recovery_times(
        recorded.series, recorded.subjects, injected_at, seen_until, held
    )
    if recorded.kind is SiteKind.TWIN:
        recoveries = tuple(map(_without_budget_verdict, recoveries))
    services = tuple(
        _with_host_outage(host, outcomes, injected_at or 0.0)
        for host in journal.first_or_default(ServicesTimed).hosts
    )
    values = recorded.strength
    curve = memory_curve_of(recorded)
    monitors, several = journal.first(MonitorsCompared), journal.last(DrillsCombined)
    effects = (step for step in journal.steps if isinstance(step, FaultActive | FaultInactive))
    return DrillSummary(
        format=begin.format,
        id=recorded.directory.name,
        scenario=begin.scenario,
        test=begin.scenario if begin.test is None else begin.test,
        test_id=begin.test_id,
        run_id=begin.run_id,
        awaits_test=recorded.end_entry is None and bool(recorded.journal.first(DrillJudged)),
        not_run=journal.first_or_default(DrillEnd).not_run,
        several=several.result if several else None,
        user_code=begin.user_code,
        custom_invariants=tuple(
            name for step in journal.all(CustomInvariants) for name in step.names
        ),
        block_after_boot=tuple(journal.first_or_default(BlockAfterBoot).targets),
        workloads=tuple(journal.first_or_default(WorkloadsMeasured).workloads),
        dhcp=tuple(journal.first_or_default(DhcpObserved).servers),
        reboot=_read_or_none(journal.first(RebootTimed), lambda step: step.times),
        pending_reboot=begin.pending_reboot,
        site=recorded.site,
        targets=tuple(begin.targets),
        fault=begin.fault,
        verdict=recorded_verdict(recorded.journal),
        reason=_explain_verdict(recorded, outcomes),
        started=datetime.fromtimestamp(begin.wall, UTC).isoformat(timespec="seconds"),
        began_at=begin.at,
        duration_s=round(last.at - begin.at, 3),
        budget_s=begin.budget_s,
        slowness=begin.slowness,
        scaled_inventory=begin.scaled_inventory,
        complete=recorded.end_entry is not None,
        plan_only=_is_plan_only(recorded),
        refused=_refusal_reasons(recorded),
        proof=next((step.proof for step in effects), None),
        marks=FaultMilestones(
            injected_at=injected_at,
            active_at=recorded.time_of_step(FaultActive),
            reverted_at=recorded.time_of_step(RevertProven),
            recovered_at=_last_recovery_time(outcomes, services, injected_at or 0.0),
        ),
        phases=_read_phases(recorded),
        invariants=recorded.judgements,
        guests=recoveries,
        probes=outcomes,
        compared=bool(journal.first(FactsCompared)),
        differences=_non_volatile_changes(recorded),
        hosts=tuple(journal.first_or_default(HostsCompared).hosts),
        measure="services" if services else "probes",
        services=services,
        strength=values,
        fault_duration_s=(held.seconds or None) if values.values else None,
        memory=None if curve is None else curve.impact(),
        monitors=monitors.comparison if monitors else None,
        parts=RealAndEmulatedParts.model_validate(begin.parts),
        environment=_drill_environment(recorded),
        open_faults=tuple(f"{plan.fault} on {plan.target}" for plan in open_now),
        rescue=tuple(recorded.plan.rescue),
        simulated=recorded.kind is SiteKind.SIMULATED,
        twin=recorded.kind is SiteKind.TWIN,
        not_permitted=_refusals_waived_in_simulation(recorded),
        stop_s=journal.first_or_default(FaultStopped).stop_s,
        forecast=_read_or_none(journal.first(ForecastMade), lambda step: step.forecast),
        score=_read_or_none(
            journal.first(ForecastScored), lambda step: ForecastScore(returns=step.returns)
        ),
    )


def _without_budget_verdict(guest: GuestRecovery) -> GuestRecovery:
    """Return the recovery of a twin's guest, which neither meets nor misses the real budget."""
    if guest.recovery_s is None or guest.recovery_s.upper_s is None:
        return guest
    return guest.model_copy(
        update={"within": None, "note": "recovered; no budget applies to a twin"}
    )


def _read_or_none[S, T](step: S | None, read: Callable[[S], T]) -> T | None:
    """Read a step's record; ``None`` if the step is missing or from another version."""
    try:
        return None if step is None else read(step)
    except ValidationError, KeyError:
        return None


def write_summary(directory: Path, summary: DrillSummary | None = None) -> None:
    """Write ``summary.json`` next to the journal, atomically.

    Passing ``summary`` saves reading the directory again.
    """
    told = summary or summarise(directory)
    write_private(directory / FILE_NAME, told.model_dump_json(indent=1, by_alias=True) + "\n")


def _probes_stopped_at(recorded: RecordedDrill) -> float:
    """Return when the probes stopped: at the start of the ``judge`` phase, or the drill's end."""
    judged = [span.began_at for span in _read_phases(recorded) if span.phase == "judge"]
    return judged[0] if judged else recorded.last_drill_entry.at


def _read_phases(recorded: RecordedDrill) -> tuple[DrillPhase, ...]:
    open_phases: dict[str, float] = {}
    found: list[DrillPhase] = []
    for entry in recorded.drill_entries:
        if isinstance(entry, PhaseBegin):
            open_phases[entry.phase] = entry.at
        elif isinstance(entry, PhaseEnd):
            name = entry.phase
            began = open_phases.pop(name, entry.at)
            found.append(DrillPhase(phase=name, began_at=began, ended_at=entry.at))
    found += [
        DrillPhase(phase=name, began_at=at, ended_at=None) for name, at in open_phases.items()
    ]
    return tuple(sorted(found, key=lambda span: span.began_at))


def _refusal_reasons(recorded: RecordedDrill) -> tuple[str, ...]:
    return tuple(recorded.end_entry.refused) if recorded.end_entry else ()


def _refusals_waived_in_simulation(recorded: RecordedDrill) -> tuple[str, ...]:
    waived = (step for step in recorded.journal.all(GuardAnswer) if step.waived == IN_MEMORY)
    return tuple(dict.fromkeys(f"{step.guard}: {step.refusal}" for step in waived))


def _is_plan_only(recorded: RecordedDrill) -> bool:
    return bool(recorded.end_entry and recorded.end_entry.plan_only)


def describe_no_change(*, has_user_code: bool) -> str:
    """Say what a plan or a refused drill has left alone; a user's code may have done anything."""
    return "no fault was injected" if has_user_code else "nothing was changed"


def _explain_verdict(recorded: RecordedDrill, probes: Iterable[ProbeOutcome]) -> str:
    """Return the reason that every view shows for the verdict."""
    verdict = recorded_verdict(recorded.journal)
    if recorded.end_entry is None and verdict is not Verdict.FAIL:
        return _describe_interruption(recorded)
    unchanged = describe_no_change(has_user_code=recorded.begin_entry.user_code)
    if refused := _refusal_reasons(recorded):
        return f"refused, {unchanged}: {'; '.join(refused)}"
    if reason := recorded.journal.first_or_default(DrillEnd).not_run:
        return f"not run, because the test ended before any fault: {reason}"
    if _is_plan_only(recorded):
        return f"only planned, {unchanged}"
    wrong = [item for item in recorded.judgements if item.verdict is verdict]
    if verdict is Verdict.PASS:
        return f"all {sum(not result.not_applicable for result in wrong)} results passed"
    wrong = root_causes_first(wrong, recorded.subjects, probes)
    more = f" (and {len(wrong) - 1} more)" if len(wrong) > 1 else ""
    causes = (f"{item.name} [{item.target}]: {item.problem}{more}" for item in wrong)
    return next(causes, "no invariant was evaluated")


def _describe_interruption(recorded: RecordedDrill) -> str:
    if recorded.journal.first(DrillJudged):
        return "the test did not finish: its fault is over, but it is still running or was killed"
    if recorded.journal.first(DrillRebooting) and not recorded.recover_entries:
        return "the drill has rebooted the machine that runs it, and its second half has not ended"
    unfinished = [span.phase for span in _read_phases(recorded) if span.ended_at is None]
    where = f"in phase {unfinished[-1]}, " if unfinished else ""
    last_step = recorded.last_drill_entry.step
    text = f"the drill did not finish: its journal stops {where}after step {last_step}"
    if recorded.journal.torn:
        text += ", in an incomplete line"
    if open_plans_in(recorded.journal):
        text += "; the fault may not have been reverted"
    elif recorded.recover_entries:
        text += "; blackstart recover reverted the fault later"
    failed = worst(item.verdict for item in recorded.judgements) is Verdict.FAIL
    return text + ("; an invariant had already failed" if failed else "")


def _with_host_outage(
    host: HostOutages, outcomes: tuple[ProbeOutcome, ...], injected_at: float
) -> HostOutages:
    """Count a host's services as down from the moment at which the host stopped responding."""
    outages = [
        (outage.lower_s, outage.ended_at - outage.lower_s - injected_at)
        for probe in outcomes
        if probe.subject in (f"node/{host.host}", f"guest/{host.host}") and not probe.distrusted
        for outage in probe.outages
        if outage.ended_at is not None and outage.ended_at > injected_at and outage.lower_s
    ]
    if not outages:
        return host
    down_s = round(max(max(outages)[1], 0.0), 3)
    services = (it.model_copy(update={"down_s": min(it.down_s, down_s)}) for it in host.services)
    return host.model_copy(update={"services": tuple(services)})


def _last_recovery_time(
    outcomes: tuple[ProbeOutcome, ...], services: tuple[HostOutages, ...], injected_at: float
) -> float | None:
    ends = [item.recovered_at for item in outcomes if item.outage is not None]
    ends += [
        None if outage.upper_s is None else injected_at + outage.upper_s
        for host in services
        for outage in host.services
    ]
    known = [at for at in ends if at is not None]
    return max(known) if known and len(known) == len(ends) else None


def _non_volatile_changes(recorded: RecordedDrill) -> tuple[ChangedFact, ...]:
    return tuple(
        ChangedFact.model_validate(
            {"class": item.klass}
            | item.model_dump(include={"path", "before", "after", "tolerated"})
        )
        for item in recorded.differences
        if item.klass != "volatile"
    )


def _drill_environment(recorded: RecordedDrill) -> dict[str, str]:
    environment = recorded.begin_entry.environment
    hosts = recorded.facts_before.hosts if recorded.facts_before else {}
    kernels = {
        f"kernel of {name}": facts.kernel.value
        for name, facts in hosts.items()
        if facts.kernel.value is not None
    }
    return {**kernels, **{key: str(value) for key, value in environment.items()}}
