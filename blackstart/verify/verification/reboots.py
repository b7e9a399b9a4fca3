"""Store a host's state, and judge each reboot against the state from before it.

When a host has a new boot ID, its latest stored state becomes a ``PreRebootBaseline``. Each run
compares the host with every open baseline: the first comparison gives the verdict on the reboot,
and later ones report what is still missing. ``losses.py`` decides when a baseline is discarded.
"""

import time
from collections.abc import Callable, Collection, Iterable, Mapping
from contextlib import suppress
from dataclasses import dataclass, field, replace
from datetime import UTC, datetime, timedelta
from functools import cached_property, partial
from math import inf

from blackstart.drills.safety import journal
from blackstart.drills.safety.journal_steps import FaultInjecting
from blackstart.errors import JournalError
from blackstart.model.repairs.display import fix_lines
from blackstart.model.results.coverage import ComparisonCoverage
from blackstart.model.results.finding import CAME_BACK, Finding
from blackstart.model.results.sudo import for_login_of
from blackstart.model.results.verdict import Verdict
from blackstart.model.results.verify_result import ObservedBoot
from blackstart.model.site.inventory import Inventory
from blackstart.observe.hoststate.changes import StateRegression
from blackstart.observe.hoststate.changes_builder import rules_for
from blackstart.observe.hoststate.comparing.compare import without_variation
from blackstart.observe.hoststate.diagnosing.assessment import RecoveryAssessment, assess
from blackstart.observe.hoststate.diagnosing.boot_causes import read_causes
from blackstart.observe.hoststate.diagnosing.resolver_losses import DnsRegression, dns_losses
from blackstart.observe.hoststate.model import LONGEST_BOOT_S, HostState
from blackstart.observe.hoststate.reading.host_reader import PAUSE_S, HostStateReader
from blackstart.observe.hoststate.subjects.restarts import SLOWEST_LOOP_S
from blackstart.observe.hoststate.waiting.blocked_services import lost_subjects
from blackstart.observe.hoststate.waiting.outage_times import TimedHostRead, time_boot
from blackstart.observe.hoststate.waiting.wait_policy import RecoveryWaitPolicy
from blackstart.observe.hoststate.waiting.waiter import HostRecoveryWaiter, boot_budget_s
from blackstart.pace import paced
from blackstart.runtime.directories import DRILLS, site_path
from blackstart.runtime.echoes import LEFT_OUT
from blackstart.runtime.redaction import without_log_lines
from blackstart.ui.progress import NOTICE
from blackstart.verify.verification import losses, stops
from blackstart.verify.verification.boot_summary import judge_boot, started_late
from blackstart.verify.verification.current_boot import CurrentBoot, read_boot
from blackstart.verify.verification.losses import CONFIRM_AFTER, UNREAD_FOR
from blackstart.verify.verification.moved_guests import with_departed_guests
from blackstart.verify.verification.observation import HostObservation, came_back_finding
from blackstart.verify.verification.previous_boot import (
    PreviousBoot,
    read_change_times,
    read_previous_boot,
)
from blackstart.verify.verification.removals import with_side_effects
from blackstart.verify.verification.services import service_names
from blackstart.verify.verification.stored_states import (
    DrillVerdict,
    HostStateSnapshot,
    PreRebootBaseline,
    StoredHostRecord,
)
from blackstart.verify.verification.updates import UpdateJudge

STARTUP_S = paced(120.0)
"""How long after a boot a plain run waits for services; ``--after`` waits for the whole budget."""
UNATTENDED_STARTUP_S = paced(210.0)
"""The same for the watch, which should notify within five minutes of a boot, and only once."""


def startup_s(*, is_unattended: bool) -> float:
    """Return how long after a boot a run waits for services, unless it was asked to wait."""
    return UNATTENDED_STARTUP_S if is_unattended else STARTUP_S


@dataclass
class _BaselineComparer:
    """Compares a host's states with one baseline.

    Attributes:
        baseline: It is updated with the services that the owner stopped or removed on purpose.
        older: The open baselines of earlier reboots.
        previous_boot: What the host's journal says about its last shutdown.
        readings: The reads of the wait for recovery, from which outages are computed.
    """

    observer: HostObserver
    baseline: PreRebootBaseline
    older: Collection[PreRebootBaseline] = ()
    previous_boot: PreviousBoot = field(default_factory=PreviousBoot)
    readings: list[TimedHostRead] = field(default_factory=list)
    _examined_losses: set[str] | None = None

    def __call__(self, after: HostState) -> RecoveryAssessment:
        """Compare a state with the baseline, and excuse the owner's deliberate stops."""
        result = self._assess(after)
        lost = {key for loss in losses.new_losses(result, self.baseline) for key in loss.keys}
        # The first comparison always reads the journal, to learn whether the shutdown was clean.
        needs_journal = bool(lost) or not self.baseline.is_judged
        if not needs_journal or lost == self._examined_losses:
            return result
        self._examined_losses = None if result.changes.pending else lost
        self._record_deliberate_stops(result, lost, self._boot_ended_at(after))
        return self._assess(after)

    def _record_deliberate_stops(
        self, result: RecoveryAssessment, lost: Collection[str], boot_ended_at: float
    ) -> None:
        """Read the journals, and add the losses that the owner has caused to the baseline."""
        baseline = self.baseline
        runner = self.observer.reader.runner
        problems = [problem for problem in result.changes.lost if problem.key in lost]
        journal = read_previous_boot(runner, result.host, result.before, problems, boot_ended_at)
        self.previous_boot = journal

        packages = baseline.packages | {
            key: removal.package for key, removal in journal.removals.items() if removal.is_named
        }
        stopped = {*baseline.stopped, *packages}
        stopped |= {*stops.read_stops_in_guests(runner, result, problems, boot_ended_at)}
        stopped |= {problem.key for problem in problems if journal.excuses(problem, result.before)}
        # An on-demand unit is not a loss itself, but its port may be.
        stopped |= {f"units/{name}" for name in journal.units}
        # Stopping a service that the reboot had already lost does not excuse that loss.
        stopped -= {*(baseline.missing or ())}

        update: dict[str, object] = {"stopped": tuple(sorted(stopped)), "packages": packages}
        if not baseline.is_judged and baseline.beside is None:
            update["is_unclean"] = journal.clean is False
            update["interrupted_jobs"] = journal.interrupted_jobs
        self.baseline = baseline.model_copy(update=update)

    def _boot_ended_at(self, after: HostState) -> float:
        """Return the end of the boot by the host's clock; a later stop may be deliberate."""
        observer = self.observer
        if self.baseline.snapshot.boot_id == observer.boot.id:
            return self.baseline.snapshot.state.taken_at
        budget = timedelta(seconds=boot_budget_s(observer.inventory, observer.reader.host))
        return after.taken_at - _age_s(self.baseline.judged_at or observer.boot.at + budget)

    def _assess(self, after: HostState) -> RecoveryAssessment:
        """Return the differences from the baseline for which its reboot is responsible."""
        inventory = self.observer.inventory
        host = self.observer.reader.host
        now = datetime.now(UTC)
        rules = rules_for(inventory, host, self.observer.peers)
        rules = replace(rules, recent_drills=recent_drills(inventory.site, now.timestamp()))
        result = assess(
            host,
            self.baseline.snapshot.state,
            after,
            replace(rules, allows_stops=True, interrupted_jobs=self.baseline.interrupted_jobs),
            tolerate=(*inventory.tolerate, *stops.excuse(host, self.baseline.stopped)),
            today=now.date(),
        )
        result = with_side_effects(result, self.previous_boot.removals)
        result = losses.without_repairs(result, self.older)
        return losses.without_later_changes(result, self.baseline, now)


@dataclass
class _ComparisonResults:
    """The results of comparing a host with all its baselines.

    Attributes:
        boot: The verdict on the host's latest reboot.
        drill: The verdict of the last drill in which the host may have booted.
        open_baselines: The baselines that the next run must compare again.
        accepted: The losses that the owner has accepted in this run.
        neighbour_coverage: What was compared here for the reboot of each other host.
        moves: The guests that have moved because of each of those reboots.
    """

    boot: ObservedBoot | None
    drill: DrillVerdict | None
    open_baselines: list[PreRebootBaseline] = field(default_factory=list)
    findings: dict[tuple[str, ...], Finding] = field(default_factory=dict)
    accepted: list[StateRegression] = field(default_factory=list)
    neighbour_coverage: dict[str, ComparisonCoverage] = field(default_factory=dict)
    moves: dict[str, tuple[str, ...]] = field(default_factory=dict)
    dns_losses: list[DnsRegression] = field(default_factory=list)
    lost_subjects: list[str] = field(default_factory=list)

    def add(self, findings: Iterable[Finding]) -> None:
        """Add findings; an item that several reboots have lost is reported once."""
        for finding in findings:
            self.findings[finding.check, finding.path or finding.problem] = finding

    @property
    def has_recovery_finding(self) -> bool:
        """Return whether any loss or unproven item has been reported."""
        return any(finding.check == CAME_BACK for finding in self.findings.values())

    @property
    def is_starting(self) -> bool:
        """Return whether a reboot could not be judged yet."""
        return not all(baseline.is_judged for baseline in self.open_baselines)

    @property
    def has_open_loss(self) -> bool:
        """Return whether one of the host's own reboots has lost something that is still missing."""
        return any(baseline.missing and not baseline.beside for baseline in self.open_baselines)


@dataclass
class HostObserver:
    """Reads one host in one run, and judges its reboots and updates.

    Attributes:
        is_awaited: Whether this run is the ``--after`` of the host's reboot.
        report: Receives a line of progress during a wait.
        accepted: The paths of the losses that the owner accepts in this run.
        run_began: The time under which the present state is stored.
        is_planned: Whether this run is the ``--before`` of the host's reboot.
        drill_losses: The paths of what the open findings of drills have lost.
    """

    inventory: Inventory
    reader: HostStateReader
    is_awaited: bool = False
    is_unattended: bool = False
    report: Callable[[str], None] = lambda _: None
    accepted: Collection[str] = ()
    peers: Mapping[str, str] = field(default_factory=dict)
    run_began: datetime | None = None
    is_planned: bool = False
    drill_losses: Collection[str] = ()

    @cached_property
    def boot(self) -> CurrentBoot:
        """Return the host's present boot. Raises ``DriverError``."""
        return read_boot(self.reader.runner, self.reader.host)

    def observe(
        self, record: StoredHostRecord, state: HostState | None = None
    ) -> HostObservation | None:
        """Judge the record's open baselines, and read the host's state unless the caller has it.

        Returns ``None`` for a login without root, whose partial view would look like a loss.
        Raises ``DriverError``.
        """
        if not self.boot.is_root:
            return None
        record = record.in_boot(self.boot.id)
        results = _ComparisonResults(record.boot, record.drill)
        unrecovered = [baseline for baseline in record.good if not baseline.is_recovered]
        for index, baseline in enumerate(unrecovered):
            self._judge(baseline, results, older=unrecovered[:index])

        read_at = datetime.now(UTC)
        state = state or self._read_state(record.latest)
        for baseline in record.good:
            if baseline.is_recovered:  # confirming a recovery needs no separate read
                self._judge(baseline, results, state)
        if unrecovered and not results.has_recovery_finding:
            results.add([came_back_finding(self.reader.host, Verdict.PASS)])

        if not (_is_in_transition(state) or results.is_starting):
            record, state = self._judge_updates(record, state, results)
        updated = self._with_latest_state(record, state, read_at).model_copy(
            update={"good": tuple(results.open_baselines), "boot": results.boot, "at": read_at}
        )
        return HostObservation(
            state=state,
            memory=updated,
            findings=tuple(results.findings.values()),
            accepted=tuple(_names_in_checks(results.accepted, record)),
            beside=results.neighbour_coverage,
            moves=results.moves,
            dns_losses=tuple(results.dns_losses),
            lost_subjects=tuple(results.lost_subjects),
            changed_at=read_change_times(self.reader.runner, self.reader.host),
        )

    def _judge_updates(
        self, record: StoredHostRecord, state: HostState, results: _ComparisonResults
    ) -> tuple[StoredHostRecord, HostState]:
        """Add the losses of updates. Return the record, and the state after any wait for those."""
        of_reboots = (finding.path or "" for finding in results.findings.values())
        reported = {*of_reboots, *self.drill_losses}
        judge = UpdateJudge(self.inventory, self.reader, self.report, self.accepted, reported)
        baselines = judge.judge(record.updates, state, partial(self._read_state, record.latest))
        results.add(judge.findings)
        return record.model_copy(update={"updates": baselines}), baselines[-1].state

    def _with_latest_state(
        self, record: StoredHostRecord, state: HostState, read_at: datetime
    ) -> StoredHostRecord:
        """Return the record with this state as the baseline of the next reboot, if it is usable."""
        latest = record.latest
        if _is_usable_baseline(state, latest):
            plan = record.valid_plan(read_at)
            # Guests that were moved away for a planned reboot must still come back after it.
            if latest and plan and plan.boot_id == self.boot.id and not self.is_planned:
                state = with_departed_guests(state, latest.state, self.reader)
            stored_at = self.run_began or read_at
            latest = HostStateSnapshot(at=stored_at, boot_id=self.boot.id, state=state)
        if latest is None:
            return record
        running_since = {
            name: record.services.get(name, read_at) for name in service_names(latest.state)
        }
        return record.model_copy(update={"latest": latest, "services": running_since})

    def _read_state(self, latest: HostStateSnapshot | None) -> HostState:
        """Read the state, and a second time only if something may vary by itself."""
        if latest is not None:
            self.reader.hold_refusals(latest.state)
        first = self.reader.read()
        if latest and not (latest.state.varying or without_variation(latest.state, first).varying):
            return first
        time.sleep(PAUSE_S)
        return self.reader.read_baseline(first)

    def _judge(
        self,
        baseline: PreRebootBaseline,
        results: _ComparisonResults,
        state: HostState | None = None,
        older: Collection[PreRebootBaseline] = (),
    ) -> None:
        """Compare the host with one baseline, and add the outcome to ``results``."""
        comparer = _BaselineComparer(self, baseline, older)
        result, accepted = losses.split_accepted(self._compare(comparer, state), self.accepted)
        baseline = comparer.baseline
        now = datetime.now(UTC)

        if not baseline.is_judged:
            if unfinished := self._unfinished_boot_finding(result, baseline):
                results.open_baselines.append(baseline)
                results.add([unfinished])
                return
            if baseline.suspects is None:
                confirm_at = self._rebooted_at(baseline) + CONFIRM_AFTER
                baseline = baseline.model_copy(update={"confirm_at": confirm_at})

        results.add(losses.loss_findings(result, baseline, now, is_awaited=self.is_awaited))
        results.add(stops.stop_findings(result, baseline))
        results.accepted += accepted
        results.dns_losses += dns_losses(result)
        results.lost_subjects += lost_subjects(self.inventory, result)

        is_now_proven = not accepted and self._proves_unproven_boot(result, baseline, results.boot)
        if not baseline.is_judged or losses.new_losses(result, baseline) or is_now_proven:
            self._record_verdict(result, comparer, results)
        if results.boot is not None and baseline.beside is None:
            results.boot = results.boot.with_accepted(problem.key for problem in accepted)
        if still_open := losses.state_to_keep(baseline, result, now):
            results.open_baselines.append(still_open)

    def _unfinished_boot_finding(
        self, result: RecoveryAssessment, baseline: PreRebootBaseline
    ) -> Finding | None:
        """Return an unproven finding if a service is still starting, and has time left."""
        starting = [loss for loss in result.losses if loss.is_pending]
        if not starting or self._budget_left_s(baseline) <= 1:
            return None
        host = self.reader.host
        text = f"{host} is still starting after a reboot: {starting[0].reason}"
        return came_back_finding(host, Verdict.UNPROVEN, text)

    def _proves_unproven_boot(
        self, result: RecoveryAssessment, baseline: PreRebootBaseline, boot: ObservedBoot | None
    ) -> bool:
        """Return whether everything that left the present boot unproven could be read now."""
        if boot is None or boot.verdict is not Verdict.UNPROVEN or boot.accepted:
            return False
        is_same_boot = boot.boot_id == self.boot.id and boot.state_at == baseline.snapshot.at
        return is_same_boot and bool(baseline.missing) and not result.changes.unread

    def _record_verdict(
        self, result: RecoveryAssessment, comparer: _BaselineComparer, results: _ComparisonResults
    ) -> None:
        """Record the verdict on a reboot, or correct the one that an earlier run has recorded."""
        baseline = comparer.baseline
        if baseline.beside is not None:
            results.neighbour_coverage[baseline.beside.host] = result.coverage
            results.moves[baseline.beside.host] = result.changes.moves
            return
        recorded = results.boot
        if baseline.suspects is not None and recorded and recorded.state_at > baseline.snapshot.at:
            return  # a drill has booted the host again since that reboot
        budget_s = boot_budget_s(self.inventory, result.host)
        boot = judge_boot(
            result.with_warnings_for_login(self.inventory),
            self.boot,
            baseline,
            clean=comparer.previous_boot.clean,
            has_older_loss=results.has_open_loss,
            late=started_late(result.before, result.after, budget_s),
            outages=time_boot(comparer.readings, budget_s),
        )
        if results.drill is not None:
            boot = results.drill.applied_to(boot)
        if recorded is not None and baseline.is_judged:
            corrected = ("verdict", "summary", "brief", "warnings", "coverage", "outages")
            boot = recorded.model_copy(update={name: getattr(boot, name) for name in corrected})
        results.boot = boot

    def _compare(self, comparer: _BaselineComparer, state: HostState | None) -> RecoveryAssessment:
        """Return a comparison with its causes. It waits for a new reboot, or for a new loss."""
        baseline = comparer.baseline
        before = baseline.snapshot.state
        if baseline.is_judged:
            result = comparer(state or self.reader.read(before, last=True))
            if not losses.new_losses(result, baseline):
                return read_causes(self.reader.runner, result)
        policy = self._wait_policy(baseline)
        waiter = HostRecoveryWaiter(
            self.reader, before, comparer, policy, time.monotonic, announce=self._announce_loss
        )
        result = waiter.run(time.sleep, self.report)
        comparer.readings = waiter.readings
        return read_causes(self.reader.runner, result)

    def _announce_loss(self, text: str, fix: str) -> None:
        text = without_log_lines(text).replace(f": {LEFT_OUT}", "")  # the result quotes the log
        self.report(NOTICE + " ".join(text.splitlines()))
        if fix and "\n" not in fix:
            fix = for_login_of(self.reader.host, self.inventory, fix)
            for line in fix_lines(fix):
                self.report(NOTICE + line)

    def _rebooted_at(self, baseline: PreRebootBaseline) -> datetime:
        """Return the time of the baseline's reboot, which may be that of another host."""
        return (baseline.beside or self.boot).at

    def _budget_left_s(self, baseline: PreRebootBaseline) -> float:
        """Return what is left of the boot budget of the host that has rebooted."""
        host = baseline.beside.host if baseline.beside else self.reader.host
        if host not in self.inventory.nodes and host not in self.inventory.guests:
            host = self.reader.host
        return boot_budget_s(self.inventory, host) - _age_s(self._rebooted_at(baseline))

    def _wait_policy(self, baseline: PreRebootBaseline) -> RecoveryWaitPolicy:
        """Return the limits of a wait. Only ``--after`` gives a missing item the whole budget."""
        inventory = self.inventory
        now = time.monotonic()
        if baseline.is_judged:  # the owner may be restarting the service just now
            return RecoveryWaitPolicy(now + STARTUP_S, 0.0, inventory.settle, warm_up_s=0.0)
        warm_up_s = inf
        if not self.is_awaited:
            since_boot_s = _age_s(self._rebooted_at(baseline))
            warm_up_s = startup_s(is_unattended=self.is_unattended) - since_boot_s
        left_s = self._budget_left_s(baseline)
        if not self.is_unattended:
            left_s = min(left_s, warm_up_s)
        return RecoveryWaitPolicy(now + left_s, inventory.hold, inventory.settle, warm_up_s)


def _age_s(moment: datetime) -> float:
    return (datetime.now(UTC) - moment).total_seconds()


def _names_in_checks(
    problems: Iterable[StateRegression], record: StoredHostRecord
) -> Iterable[str]:
    """Return the names that checks use for these items; a container's key is not its name."""
    container_names = {
        key: container.name
        for baseline in record.good
        for key, container in (baseline.snapshot.state.containers.value or {}).items()
    }
    return (container_names.get(problem.subject, problem.subject) for problem in problems)


def _is_in_transition(state: HostState) -> bool:
    """Return whether a state was read during a boot or a shutdown."""
    if (units := state.units.value) is None:
        return False
    return units.state == "stopping" or (units.booting and units.age_s < LONGEST_BOOT_S)


def _is_usable_baseline(state: HostState, latest: HostStateSnapshot | None) -> bool:
    """Return false during a boot or shutdown, or if a recently readable topic is unreadable."""
    if _is_in_transition(state):
        return False
    if latest is None or datetime.now(UTC) - latest.at > UNREAD_FOR:
        return True
    return state.unread.keys() <= latest.state.unread.keys()


def recent_drills(site: str, now: float) -> tuple[tuple[float, float], ...]:
    """Return how long ago each recent drill injected its fault, and how long ago it ended."""
    spans = []
    for path in site_path(DRILLS).glob(f"*/{journal.FILE_NAME}"):
        with suppress(OSError, JournalError):
            if now - path.stat().st_mtime > SLOWEST_LOOP_S:
                continue
            parsed = journal.read(path)
            injections = parsed.all(FaultInjecting)
            if injections and parsed.begin.site == site:
                spans.append((now - injections[0].wall, now - parsed.entries[-1].wall))
    return tuple(spans)
