"""Read the past drills of a site, grouped by scenario and target."""

import os
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from datetime import UTC, date, datetime, timedelta
from itertools import pairwise
from operator import not_
from pathlib import Path
lazy from statistics import median

from pydantic import Field, ValidationError

from blackstart.drills.safety import journal
from blackstart.drills.safety.drill_cache import PerDrillResultCache
from blackstart.drills.safety.scenario_id import ScenarioId
from blackstart.model.faults.strength import FaultStrength
from blackstart.model.faults.table import kind_of
from blackstart.model.outages.service_outages import HostOutages, Measure
from blackstart.model.results.reasons import EngineVerdictReason, with_plain_name
from blackstart.model.results.verdict import Verdict, worst
from blackstart.model.results.workloads import WorkloadResult
from blackstart.model.site.inventory import Inventory
from blackstart.model.site.site_kind import SiteKind
from blackstart.model.values.observed import Record
from blackstart.predict.forecast.model import ForecastCalibration, ForecastScore
from blackstart.reports.drill.twin_drills import twin_drill_directories
from blackstart.reports.history.running import find_running_drill
from blackstart.runtime.redaction import mask_record
lazy from blackstart.predict.forecast.scoring import summarise_accuracy
lazy from blackstart.reports.drill.facts import facts_of
lazy from blackstart.reports.drill.previous_times import is_effective_real_drill, recovery_times_of
lazy from blackstart.reports.drill.summary import DrillSummary, stored_summary
lazy from blackstart.runtime.permissions import private_directory, private_file

# --- Scheduled runs that never started, and so left no drill behind.
#
# Each is a line of JSON in ``missed``, beside the directory of drills.


class MissedScheduledRun(Record):
    """A scheduled run that did not start; ``seen`` is when it was noticed."""

    schedule: str
    seen: datetime
    why: str


def missed_runs_file(drills: Path, site: str) -> Path:
    """Return the path of a site's missed runs."""
    return drills.absolute().parent / "missed" / f"{site}.jsonl"


def note_missed(drills: Path, site: str, run: MissedScheduledRun) -> None:
    """Record a missed run. Raises ``OSError``."""
    file = missed_runs_file(drills, site)
    private_directory(file.parent)
    with file.open("a") as held:
        private_file(held.fileno(), file.parent)
        held.write(f"{mask_record(run.model_dump_json())}\n")
        held.flush()
        os.fsync(held.fileno())


def missed_runs(drills: Path, site: str) -> tuple[MissedScheduledRun, ...]:
    """Return the missed runs, oldest first, skipping damaged lines."""
    found: list[MissedScheduledRun] = []
    try:
        lines = missed_runs_file(drills, site).read_text(errors="replace").splitlines()
    except OSError:
        return ()
    for line in lines:
        try:
            found.append(MissedScheduledRun.model_validate_json(line))
        except ValidationError:
            continue
    return tuple(found)


# --- Whether recoveries got slower or flaky, beyond their usual spread.
#
# A recovery is slower when it took longer than the median of those before it, by a quarter, by four
# robust standard deviations (1.4826 times the median absolute deviation) and by 5 s: all three.
# With three recoveries before it and a spread of 8% that is wrong in fewer than 1 of 100 cases.
# Slower recoveries are excluded from the baseline, until five in a row become the new baseline.

LEAST, MOST = 3, 20
"""The minimum and the maximum number of recoveries in the baseline."""
LASTING = 5
"""This many slower recoveries in a row become the new baseline."""
SHARE, DEVIATIONS, FLOOR_S = 0.25, 4.0, 5.0
ROBUST = 1.4826
RECENT = 10
"""The number of drills that are examined for flakiness."""


class RecoverySlowdown(Record):
    """A subject whose last recovery took longer than usual, in seconds."""

    subject: str
    took_s: float
    usual_s: float


def slower_than_usual(recoveries: Sequence[Mapping[str, float]]) -> tuple[RecoverySlowdown, ...]:
    """Return the subjects whose latest recovery took longer than usual, the worst first.

    ``recoveries`` has the seconds by subject for each drill, oldest first.
    """
    if not recoveries:
        return ()
    *earlier, newest = recoveries
    found: list[RecoverySlowdown] = []
    for name, took_s in newest.items():
        known = _baseline_recovery_times([item[name] for item in earlier if name in item])
        if len(known) >= LEAST and took_s > _slow_recovery_threshold(known):
            found.append(
                RecoverySlowdown(subject=name, took_s=took_s, usual_s=round(median(known), 3))
            )
    return tuple(sorted(found, key=lambda item: item.usual_s - item.took_s))


def _baseline_recovery_times(times: Sequence[float]) -> list[float]:
    usual: list[float] = []
    slow: list[float] = []
    for took_s in times:
        if len(usual) >= LEAST and took_s > _slow_recovery_threshold(usual):
            slow.append(took_s)
            if len(slow) == LASTING:
                usual = slow
                slow = []
        else:
            usual = [*usual, took_s][-MOST:]
            slow = []
    return usual


def _slow_recovery_threshold(known: Sequence[float]) -> float:
    usual_s = median(known)
    deviation_s = ROBUST * median(abs(item - usual_s) for item in known)
    return usual_s + max(SHARE * usual_s, DEVIATIONS * deviation_s, FLOOR_S)


def is_flaky(verdicts: Sequence[Verdict]) -> bool:
    """Return whether the last 10 drills with a result include a fail, a pass and another fail."""
    decided = [item for item in verdicts if item is not Verdict.UNPROVEN][-RECENT:]
    if Verdict.FAIL not in decided:
        return False
    since = decided[decided.index(Verdict.FAIL) :]
    return Verdict.PASS in since and Verdict.FAIL in since[since.index(Verdict.PASS) :]


# --- The history of a site.

MISSED = timedelta(days=90)
"""How long a missed run is reported."""
PERIODS, IN_A_PERIOD = 4, 5
NODE = "node/"


class DrillHistoryEntry(Record):
    """One past drill in a site's history.

    - ``back_s``: the seconds until each affected subject had recovered.
    - ``recovery_s``: the longest of those; ``None`` if one did not recover or none was measured.
    - ``no_time_reason``: why a drill that passed has no ``recovery_s``.
    - ``budget_s``: the recovery time objective (RTO).
    - ``hosts``: the nodes that the fault was injected into.
    - ``went_down``: those of them that had a measured outage.
    - ``open_faults``: the faults whose revert is not confirmed.
    - ``measure``: what ``recovery_s`` covers; times of different measures are not comparable.
    - ``services``: the outage of each compared service, by host.
    - ``strength``: the values of the fault's parameters.
    - ``refused``: whether a guard refused it, so that nothing was changed.
    - ``refusals``: the guards' reasons.
    - ``inventory_budget_s``: the shorter budget from the inventory that applied instead, if any.
    - ``alert_s``: the seconds until the owner's monitoring raised an alert, if it did.
    - ``not_run``: whether its test ended before any fault.
    - ``decided_in``: the drill that stands for its test, if that is another one.
    - ``inherited``: whether its verdict comes from that drill.
    - ``workloads``: the lost writes and failed requests of each workload.
    """

    drill: str
    started: datetime
    verdict: Verdict
    reason: str
    recovery_s: float | None
    back_s: dict[str, float]
    budget_s: float
    no_time_reason: str = Field(default="", exclude_if=not_)
    hosts: tuple[str, ...] = ()
    went_down: tuple[str, ...] = ()
    simulated: bool = False
    open_faults: tuple[str, ...] = ()
    measure: Measure = "probes"
    services: tuple[HostOutages, ...] = ()
    strength: FaultStrength = Field(
        default=FaultStrength(), exclude_if=lambda strength: not strength.qualifies_result
    )
    refused: bool = Field(default=False, exclude_if=lambda refused: not refused)
    refusals: tuple[str, ...] = Field(default=(), exclude_if=not_)
    alert_s: float | None = Field(default=None, exclude_if=lambda value: value is None)
    inventory_budget_s: float | None = Field(default=None, exclude_if=lambda value: value is None)
    not_run: bool = Field(default=False, exclude_if=not_)
    decided_in: str = Field(default="", exclude_if=not_)
    inherited: bool = Field(default=False, exclude_if=not_)
    workloads: tuple[WorkloadResult, ...] = Field(default=(), exclude_if=not_)

    @property
    def drill_with_cause(self) -> str:
        """The drill whose findings explain this verdict."""
        return self.decided_in if self.inherited else self.drill

    @property
    def applied_budget_s(self) -> float:
        """The budget after which the drill stopped waiting, or would have stopped."""
        return self.inventory_budget_s or self.budget_s

    @property
    def qualified_reason(self) -> str:
        """The reason for the verdict, after the fault's strength if it has one."""
        strength, reason = self.strength.describe(), with_plain_name(self.reason)
        return f"with {strength}: {reason}" if strength else reason

    def disproves(self, failure: DrillHistoryEntry) -> bool:
        """Return whether this drill passed, and was at least as strong as a failed one."""
        return self.verdict is Verdict.PASS and self.strength.covers(failure.strength)


def open_failures(attempts: Sequence[DrillHistoryEntry]) -> list[DrillHistoryEntry]:
    """Return the failed drills that no later pass disproves. Both lists have the oldest first."""
    failures: list[DrillHistoryEntry] = []
    for attempt in attempts:
        failures = [failure for failure in failures if not attempt.disproves(failure)]
        if attempt.verdict is Verdict.FAIL:
            failures.append(attempt)
    return failures


class ScenarioHistory(Record):
    """All drills of one scenario on the same targets, the oldest first.

    ``slower`` says which recoveries of the last drill with a result took longer than usual.
    """

    scenario: str
    fault: str
    targets: tuple[str, ...]
    attempts: tuple[DrillHistoryEntry, ...]
    slower: tuple[RecoverySlowdown, ...] = ()
    flaky: bool = False

    @property
    def newest_drill(self) -> DrillHistoryEntry:
        """The newest drill."""
        return self.attempts[-1]

    @property
    def newest_decided_drill(self) -> DrillHistoryEntry:
        """The newest drill that passed or failed; without one, the newest drill."""
        found = [item for item in self.attempts if item.verdict is not Verdict.UNPROVEN]
        return found[-1] if found else self.newest_drill

    @property
    def deciding_drill(self) -> DrillHistoryEntry:
        """The newest failure that no pass has disproved, or else ``newest_decided_drill``."""
        failures = open_failures(self.attempts)
        return failures[-1] if failures else self.newest_decided_drill

    @property
    def reported_drill(self) -> DrillHistoryEntry:
        """The newest drill, unless that is a pass which is weaker than an open failure."""
        newest = self.newest_drill
        return self.deciding_drill if newest.verdict is Verdict.PASS else newest

    @property
    def comparable_attempts(self) -> tuple[DrillHistoryEntry, ...]:
        """The drills that have a recovery time of the same measure and strength as the latest."""
        timed = [item for item in self.attempts if item.recovery_s is not None]
        return tuple(
            item
            for item in timed
            if item.measure == timed[-1].measure and item.strength.matches(timed[-1].strength)
        )

    @property
    def last_passed_at(self) -> datetime | None:
        """When the scenario last passed."""
        passed = [item.started for item in self.attempts if item.verdict is Verdict.PASS]
        return passed[-1] if passed else None

    @property
    def verdict(self) -> Verdict:
        """The verdict of the reported drill, or fail if recovery has become slower or flaky."""
        return Verdict.FAIL if self.slower or self.flaky else self.reported_drill.verdict


class UntestedFault(Record):
    """A fault to which a target has opted in, and which was never drilled on it."""

    target: str
    fault: str


class ForecastedDrill(Record):
    """A drill whose recovery times could be compared with their forecast."""

    drill: str
    started: datetime
    score: ForecastScore


class ForecastAccuracyPeriod(Record):
    """The accuracy of the forecasts over consecutive drills."""

    first: datetime
    last: datetime
    result: ForecastCalibration

    @classmethod
    def from_drills(cls, drills: Sequence[ForecastedDrill]) -> ForecastAccuracyPeriod:
        """Summarise one or more drills, given oldest first."""
        result = summarise_accuracy(item.score for item in drills)
        return cls(first=drills[0].started, last=drills[-1].started, result=result)


def split_into_periods(drills: Sequence[ForecastedDrill]) -> tuple[ForecastAccuracyPeriod, ...]:
    """Split the drills into at most four similar periods of at least five drills."""
    count = min(PERIODS, len(drills) // IN_A_PERIOD)
    ends = [len(drills) * number // count for number in range(1, count + 1)]
    return tuple(
        ForecastAccuracyPeriod.from_drills(drills[start:end]) for start, end in pairwise([0, *ends])
    )


class DrillHistory(Record):
    """A site's past drills, grouped by scenario and target.

    ``unreadable`` names the drills that cannot be read, and why. ``missed`` has the scheduled runs
    of the last 90 days that never began. ``forecasts``, oldest first, record blackstart's own
    accuracy and do not affect the site's verdict. Neither do ``twins``, the twin drills, which have
    no recovery times. The drill that is ``running`` is in no other field.
    """

    site: str
    lines: tuple[ScenarioHistory, ...]
    undrilled: tuple[UntestedFault, ...]
    unreadable: tuple[str, ...]
    missed: tuple[MissedScheduledRun, ...] = ()
    forecasts: tuple[ForecastedDrill, ...] = ()
    twins: tuple[ScenarioHistory, ...] = ()
    running: str = ""

    @property
    def failed_twins(self) -> tuple[ScenarioHistory, ...]:
        """The scenarios that failed on twins, unless a twin or real drill has disproved that."""
        real = {(line.scenario, line.targets): line.attempts for line in self.lines}

        def is_open(line: ScenarioHistory, failure: DrillHistoryEntry) -> bool:
            attempts = real.get((line.scenario, line.targets), ())
            return not any(
                item.started > failure.started and item.disproves(failure) for item in attempts
            )

        return tuple(
            line
            for line in self.twins
            if any(is_open(line, failure) for failure in open_failures(line.attempts))
        )

    @property
    def verdict(self) -> Verdict:
        """The worst verdict of any scenario; unproven if no drill exists or one is unreadable."""
        verdicts = {line.verdict for line in self.lines}
        if self.unreadable:
            verdicts.add(Verdict.UNPROVEN)
        return worst(verdicts)


class StoredDrill(Record):
    """A drill with what is needed to place it in a history, whatever the inventory says today."""

    site: str
    scenario: str
    fault: str
    targets: tuple[str, ...]
    attempt: DrillHistoryEntry
    duration_s: float
    plan_only: bool
    is_effective: bool
    probed_nodes: tuple[str, ...]
    nodes_down: tuple[str, ...]
    score: ForecastScore | None
    identity: ScenarioId | None = None
    run_id: str = ""


def read_stored_drill(directory: Path) -> StoredDrill:
    """Read one drill. Raises one of ``READ_ERRORS`` if it is damaged."""
    summary = stored_summary(directory)
    is_injected = summary.marks.injected_at is not None
    probes = [probe for probe in summary.probes if probe.subject.startswith(NODE)]
    down = (probe for probe in probes if probe.outage is not None and probe.distrusted is None)
    return StoredDrill(
        site=summary.site,
        scenario=summary.scenario,
        fault=summary.fault,
        targets=summary.targets,
        attempt=_attempt_from_summary(summary, directory),
        duration_s=summary.duration_s,
        plan_only=summary.plan_only,
        is_effective=is_effective_real_drill(summary),
        probed_nodes=tuple(probe.subject.removeprefix(NODE) for probe in probes if is_injected),
        nodes_down=tuple(probe.subject.removeprefix(NODE) for probe in down),
        score=summary.score,
        identity=summary.identity,
        run_id=summary.run_id,
    )


STORED_DRILLS = {
    kind: PerDrillResultCache(f"history-{kind}", StoredDrill, read_stored_drill)
    for kind in SiteKind
}


def history(inventory: Inventory, drills: Path, today: date) -> DrillHistory:
    """Read the past drills of a site, and find the consents valid today that no drill has used."""
    running = find_running_drill(drills, inventory.site)
    directories = (path.parent for path in journal.journals(drills) if path.parent != running)
    stored = STORED_DRILLS[SiteKind.REAL].read(directories)
    twins = STORED_DRILLS[SiteKind.TWIN].read(twin_drill_directories(drills))
    found = drills_of_site(stored.values(), inventory.site)
    twin_lines = group_by_scenario(drills_of_site(twins.values(), inventory.site), inventory.nodes)
    return DrillHistory(
        site=inventory.site,
        lines=tuple(group_by_scenario(found, inventory.nodes)),
        undrilled=tuple(_find_undrilled_consents(inventory, found, today)),
        unreadable=tuple(
            f"{path}: {error}" for path, error in stored.items() if isinstance(error, Exception)
        ),
        missed=tuple(
            it for it in missed_runs(drills, inventory.site) if today - it.seen.date() <= MISSED
        ),
        forecasts=tuple(
            ForecastedDrill(
                drill=drill.attempt.drill, started=drill.attempt.started, score=drill.score
            )
            for drill in found
            if drill.score is not None and drill.score.scored_count
        ),
        twins=tuple(line.model_copy(update={"flaky": False}) for line in twin_lines),
        running=running.name if running else "",
    )


def drills_of_site(stored: Iterable[StoredDrill | Exception], site: str) -> list[StoredDrill]:
    """Return a site's readable drills without the plans, oldest first."""
    readable = (drill for drill in stored if isinstance(drill, StoredDrill))
    own = (drill for drill in readable if drill.site == site and not drill.plan_only)
    return sorted(own, key=lambda drill: drill.attempt.started)


def _attempt_from_summary(summary: DrillSummary, directory: Path) -> DrillHistoryEntry:
    """Convert a summary. A twin drill has no recovery times, and its faults end with it."""
    comeback = None if summary.twin else recovery_times_of(summary, directory)
    back_s = comeback.back_s if comeback is not None else {}
    facts = facts_of(summary, directory)
    took_s, budget = facts.recovery_s, facts.budget
    not_booted = (
        item.target for item in summary.invariants if item.name == EngineVerdictReason.FIRST_BOOT
    )
    is_untimed = took_s is None and summary.verdict is Verdict.PASS and not summary.twin
    return DrillHistoryEntry(
        drill=summary.id,
        started=datetime.fromisoformat(summary.started).astimezone(UTC),
        verdict=summary.verdict,
        reason=summary.reason,
        recovery_s=took_s,
        no_time_reason=facts.no_time_reason if is_untimed else "",
        back_s=back_s,
        budget_s=summary.budget_s,
        hosts=tuple(not_booted) if summary.marks.injected_at is None else summary.targets,
        simulated=summary.simulated,
        open_faults=() if summary.twin else summary.open_faults,
        measure=summary.measure,
        services=summary.services,
        strength=summary.strength,
        refused=bool(summary.refused),
        refusals=summary.refused,
        alert_s=summary.alerting.fired_s,
        inventory_budget_s=budget.seconds if budget.key else None,
        not_run=bool(summary.not_run),
        decided_in="" if summary.decided_in == summary.id else summary.decided_in,
        inherited=summary.has_inherited_verdict,
        workloads=() if summary.twin else summary.workloads,
    )


def _attempt_on(drill: StoredDrill, nodes: Collection[str]) -> DrillHistoryEntry:
    """Return a drill with those of ``nodes`` that got its fault, or whose twin failed to start.

    A site-wide fault counts only if the node was probed, since it may have been added later.
    """
    if drill.attempt.inherited:  # its hosts came back, but its test proves nothing for them
        return drill.attempt.model_copy(update={"hosts": ()})
    probed = drill.probed_nodes if kind_of(drill.fault).takes_all_down else ()
    hosts = tuple(node for node in nodes if node in (*drill.attempt.hosts, *probed))
    went_down = tuple(host for host in hosts if host in drill.nodes_down)
    return drill.attempt.model_copy(update={"hosts": hosts, "went_down": went_down})


def group_by_scenario(
    drills: Iterable[StoredDrill], nodes: Collection[str] = ()
) -> Iterator[ScenarioHistory]:
    """Group a site's drills, given oldest first, by scenario and target."""
    named = list(_with_current_names(list(drills)))
    grouped: dict[tuple[str, str, tuple[str, ...]], list[DrillHistoryEntry]] = {
        (name, drill.fault, drill.targets): [] for name, drill in named if not drill.attempt.not_run
    }
    for name, drill in named:
        # A test that was not run may not know its targets, so it counts for all of them.
        keys = [key for key in grouped if key[0] == name] if drill.attempt.not_run else []
        for key in keys or [(name, drill.fault, drill.targets)]:
            grouped.setdefault(key, []).append(_attempt_on(drill, nodes))
    for key, attempt in _unreached_targets(named):
        grouped[key] = sorted([*grouped[key], attempt], key=lambda entry: entry.started)
    for (scenario, fault, targets), own in sorted(grouped.items()):
        decided = [item for item in own if item.verdict is not Verdict.UNPROVEN]
        yield ScenarioHistory(
            scenario=scenario,
            fault=fault,
            targets=targets,
            attempts=tuple(own),
            slower=_find_slower(decided),
            flaky=has_flaky_pass(decided[-RECENT:]),
        )


def _unreached_targets(
    named: Iterable[tuple[str, StoredDrill]],
) -> Iterator[tuple[tuple[str, str, tuple[str, ...]], DrillHistoryEntry]]:
    """Yield an entry for each target that a test with several drills ended before reaching."""
    tests: dict[tuple[str, str], list[StoredDrill]] = {}
    for name, drill in named:
        if not drill.attempt.not_run:
            deciding = drill.attempt.decided_in or drill.attempt.drill
            tests.setdefault((name, deciding), []).append(drill)
    earlier: dict[str, set[tuple[str, tuple[str, ...]]]] = {}
    for (name, _), drills in tests.items():
        reached = {(drill.fault, drill.targets) for drill in drills}
        last = drills[-1].attempt
        expected = earlier.get(name, set())
        has_passed = any(drill.attempt.verdict is Verdict.PASS for drill in drills)
        if has_passed or not reached < expected:
            earlier[name] = reached
            continue
        entry = DrillHistoryEntry(
            drill=last.drill,
            started=last.started,
            verdict=Verdict.UNPROVEN,
            reason=f"not run, because the test ended earlier: {last.reason}",
            recovery_s=None,
            back_s={},
            budget_s=last.budget_s,
            not_run=True,
            refused=last.refused,
        )
        yield from (((name, *key), entry) for key in expected - reached)


def _with_current_names(drills: Sequence[StoredDrill]) -> Iterator[tuple[str, StoredDrill]]:
    """Yield each drill with its scenario's name. In format 1, several tests could share a name."""
    by_node_id = {
        drill.scenario: drill.identity
        for drill in drills
        if drill.identity and drill.scenario == drill.identity.node_id
    }
    for drill in drills:
        names = (
            name
            for name, identity in by_node_id.items()
            if drill.identity and identity.matches(drill.identity)
        )
        yield next(names, drill.scenario), drill


def has_flaky_pass(attempts: Sequence[DrillHistoryEntry]) -> bool:
    """Return whether a pass lies between two failures that were no stronger than it."""
    return any(
        is_flaky(
            [
                item.verdict
                for item in attempts
                if item is passed or (item.verdict is Verdict.FAIL and passed.disproves(item))
            ]
        )
        for passed in attempts
    )


def _find_slower(attempts: Sequence[DrillHistoryEntry]) -> tuple[RecoverySlowdown, ...]:
    """Return what was slower in the newest drill than in those of the same strength.

    A host's services are a subject of their own, so drills that timed only probes are no baseline
    for them. Their lower bound counts, because a long pause between two reads is no regression.
    """
    if not attempts:
        return ()
    newest = attempts[-1]
    earlier = [item for item in attempts[:-1] if item.strength.matches(newest.strength)]
    at_least = {
        host.subject: round(max(it.lower_s for it in host.services) - host.excluded_s, 3)
        for host in newest.services
        if host.subject in newest.back_s
    }
    return slower_than_usual([*(item.back_s for item in earlier), newest.back_s | at_least])


def _find_undrilled_consents(
    inventory: Inventory, found: Iterable[StoredDrill], today: date
) -> Iterator[UntestedFault]:
    """Yield the unused consents. The target of a site-wide fault is the site."""
    real = [drill for drill in found if drill.is_effective]
    done = {(target, drill.fault) for drill in real for target in drill.targets}
    for target in (*inventory.nodes, *inventory.guests):
        for fault, consent in inventory.may_break(target).items():
            scope = inventory.site if kind_of(fault).takes_all_down else target
            is_due = consent.until >= today and kind_of(fault).has_drill
            if is_due and (scope, fault) not in done:
                yield UntestedFault(target=target, fault=fault)
