"""Apply the owner's monitors to ``verify``: before an operation, after it, and to open findings."""

from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass, field
from datetime import timedelta
from typing import Any

from blackstart.drivers.base import SiteDrivers
from blackstart.model.outages.impact import SimpleDisruptiveOperation, impact
from blackstart.model.outages.operation import UPGRADE
from blackstart.model.results.finding import (
    CAME_BACK,
    Finding,
    FindingImpact,
    FindingOrigin,
    Severity,
    is_critical_failure,
)
from blackstart.model.results.monitor_results import (
    CHECK,
    NO_CRITICAL_ALERT,
    READABLE,
    STAYS_UP,
    MonitoringComparison,
)
from blackstart.model.results.verdict import Verdict
from blackstart.model.results.verify_result import ObservedBoot
from blackstart.model.site.consent_hint import accept_command
from blackstart.model.snapshots.differences import tolerates
from blackstart.model.values.text import join_with_and
from blackstart.observe.hoststate.waiting.waiter import boot_budget_s
from blackstart.observe.monitors.baseline import MonitoringBaseline, critical_alerts, take_baseline
from blackstart.observe.monitors.model import MonitorSnapshot
from blackstart.observe.monitors.reader import MonitorReader
from blackstart.observe.monitors.waiting import wait_for_monitors
from blackstart.verify.verification.observation import HostObservationRequest, HostObservations
from blackstart.verify.verification.reboots import STARTUP_S
from blackstart.verify.verification.stops import excuse
from blackstart.verify.verification.stored_states import MonitorBaseline, StoredHostRecord
lazy from blackstart.observe.monitors.compare import (
    ATTRIBUTABLE_S,
    HostRegression,
    OutageTimes,
    compare,
    works_now,
)

UNPLANNED_OUTAGE_S = 600.0
_CLAIMS = {
    CHECK: (FindingImpact.BOOT, "After an outage, your monitoring shows no new problem."),
    NO_CRITICAL_ALERT: (
        FindingImpact.BOOT,
        "No critical alert is firing about a machine that goes down.",
    ),
    READABLE: (FindingImpact.VISIBILITY, "Each monitor that is declared or found can be read."),
    STAYS_UP: (FindingImpact.VISIBILITY, "Your monitoring keeps running during the operation."),
}


def with_monitors(
    site: SiteDrivers,
    request: HostObservationRequest,
    seen: HostObservations,
    report: Callable[[str], None],
) -> HostObservations:
    """Add the monitors' findings to a run, and their baselines to the hosts' memories."""
    reader: MonitorReader | None = site.monitors
    if reader is None or not (request.memories or request.upgraded or request.operation):
        return seen
    reader.states = {host: observed.state for host, observed in seen.hosts.items()}
    reader.skipped = seen.errors.keys()
    return _MonitoringVerifier(
        site, reader, request, seen, report, reader.read(reader.servers())
    ).run()


def _finding(check: str, target: str, verdict: Verdict, problem: str = "", **more: Any) -> Finding:
    breaks, claim = _CLAIMS[check]
    more.setdefault("severity", Severity.CRITICAL)
    return Finding(
        check=check,
        target=target,
        verdict=verdict,
        breaks=breaks,
        claim=claim,
        problem=problem,
        **more,
    )


@dataclass
class _MonitoringVerifier:
    site: SiteDrivers
    reader: MonitorReader
    request: HostObservationRequest
    seen: HostObservations
    report: Callable[[str], None]
    snapshots: list[MonitorSnapshot]
    findings: list[Finding] = field(default_factory=list)
    results: list[MonitoringComparison] = field(default_factory=list)

    def run(self) -> HostObservations:
        memories = {host: self._observe(host, own.memory) for host, own in self.seen.hosts.items()}
        for baseline in self.request.upgraded:
            self._judge_upgrade(baseline)
        hosts = {
            host: own.model_copy(
                update={
                    "memory": memories[host],
                    "findings": tuple(map(self._joined, own.findings)),
                }
            )
            for host, own in self.seen.hosts.items()
        }
        # A guest with a login is judged by itself, and also with its node.
        judged = {(own.target, own.path or own.problem): own for own in reversed(self.findings)}
        findings = (*judged.values(), *self._retest(), *self._readability(), *self._preconditions())
        return self.seen.model_copy(
            update={"hosts": hosts, "findings": (*self.seen.findings, *findings)}
        )

    def _observe(self, host: str, memory: StoredHostRecord) -> StoredHostRecord:
        """Judge a host's new boot, and renew its baseline unless that is still needed."""
        kept, boot, request = memory.monitors, memory.boot, self.request
        if memory.is_starting or memory.latest is None:
            return memory
        is_upgrade = request.operation is not None and request.operation.kind == UPGRADE
        is_planned, plan = is_upgrade or host in request.planned, memory.valid_plan(request.began)
        boot_id = memory.latest.boot_id
        if kept and kept.boot_id == boot_id and plan and plan.boot_id == boot_id and not is_planned:
            return memory
        if kept and boot and kept.boot_id != boot.boot_id == boot_id and not boot.drill:
            results = self._judge_boot(kept.baseline, boot, was_planned=plan is not None)
            if results is None:
                return memory
            memory = memory.model_copy(update={"boot": _with_results(boot, results)})
            is_recent = (request.began - boot.at).total_seconds() < ATTRIBUTABLE_S
            if results.verdict is Verdict.UNPROVEN and is_recent and not is_planned:
                return memory
        if not self.snapshots:
            return memory.model_copy(update={"monitors": None, "monitors_before_upgrade": None})
        inventory = self.reader.inventory
        affected = impact(SimpleDisruptiveOperation((host,), (host,)), inventory).hosts
        baseline = take_baseline(self.snapshots, affected, inventory, self.reader.machine_states)
        update: dict[str, Any] = {"monitors": MonitorBaseline(boot_id=boot_id, baseline=baseline)}
        if is_upgrade:
            update["monitors_before_upgrade"] = baseline
        return memory.model_copy(update=update)

    def _outage(
        self, baseline: MonitoringBaseline, began_at: float, origin: float, recovered_at: float
    ) -> OutageTimes:
        inventory = self.reader.inventory
        machines = {*inventory.nodes, *inventory.guests}.intersection(baseline.affected)
        deadline = origin + max((boot_budget_s(inventory, name) for name in machines), default=0.0)
        tolerate, losses = [*inventory.tolerate], []
        for host, observed in self.seen.hosts.items():
            tolerate += (own for good in observed.memory.good for own in excuse(host, good.stopped))
            for loss in filter(is_critical_failure, observed.findings):
                if loss.check != CAME_BACK or not loss.path:
                    continue
                if loss.accepted_by(inventory.accept, self.request.began.date()):
                    tolerate += excuse(host, [loss.path.removeprefix(f"hosts/{host}/")])
                else:
                    keys = {*loss.affected, *(f"container {name}" for name in loss.affected)}
                    losses.append(HostRegression(host, loss.path, keys))
        return OutageTimes(began_at, origin, recovered_at, deadline, losses, tolerate)

    def _judge_boot(
        self, baseline: MonitoringBaseline, boot: ObservedBoot, *, was_planned: bool
    ) -> MonitoringComparison | None:
        """Compare the monitors after a boot; ``None`` if a later run must do that."""
        booted_at, now, request = boot.at.timestamp(), self.site.clock.wall(), self.request
        times = [
            own.upper_s for own in (boot.outages.services if boot.outages else ()) if own.upper_s
        ]
        latest = max(request.began.timestamp(), booted_at)
        recovered_at = (
            min(booted_at + max(times), now) if times else min(latest, booted_at + STARTUP_S)
        )
        # Without a plan, the baseline may be too old to blame everything since then on the boot.
        began_at = baseline.at if was_planned else max(baseline.at, booted_at - UNPLANNED_OUTAGE_S)
        outage = self._outage(baseline, began_at, booted_at, recovered_at)
        baseline = self._still_wanted(baseline)
        if not (request.awaited or request.is_unattended or request.operation):
            servers = [own.server for own in baseline.servers if not own.problem]
            awaited = compare(
                baseline, self.reader.read(servers, self.snapshots, began_at), outage
            )[1]
            if awaited and now < outage.deadline:
                text = f"{boot.host} has just booted; a later run will wait for {awaited[0]}"
                self.findings.append(
                    _finding(CHECK, boot.host, Verdict.UNPROVEN, text, severity=Severity.WARNING)
                )
                return None
        return self._wait(baseline, outage, FindingOrigin.CHECK)

    def _judge_upgrade(self, baseline: MonitoringBaseline) -> None:
        began = self.request.began.timestamp()
        outage = self._outage(baseline, baseline.at, began, began)
        results = self._wait(self._still_wanted(baseline), outage, FindingOrigin.UPGRADE)
        for verdict, texts in ((Verdict.FAIL, results.warnings), (Verdict.UNPROVEN, results.gaps)):
            self.findings += (
                _finding(
                    CHECK,
                    self.site.inventory.site,
                    verdict,
                    text,
                    severity=Severity.WARNING,
                    origin=FindingOrigin.UPGRADE,
                )
                for text in texts
            )

    def _still_wanted(self, baseline: MonitoringBaseline) -> MonitoringBaseline:
        """Remove the servers that the inventory has dropped or turned off since."""
        inventory = self.reader.inventory
        machines = {*inventory.nodes, *inventory.guests} if inventory.monitors.discover else ()
        servers = (
            own
            for own in baseline.servers
            if own.server.entry in inventory.monitors.servers
            or (not own.server.entry and own.server.machine in machines)
        )
        return baseline.model_copy(update={"servers": tuple(servers)})

    def _wait(
        self, baseline: MonitoringBaseline, outage: OutageTimes, origin: FindingOrigin
    ) -> MonitoringComparison:
        results, snapshots = wait_for_monitors(
            self.reader,
            baseline,
            outage,
            clock=self.site.clock,
            report=self.report,
            previous=self.snapshots,
        )
        self.snapshots = [*{str(own.server): own for own in (*self.snapshots, *snapshots)}.values()]
        self.results.append(results)
        is_gate = bool(self.request.awaited or self.request.upgraded)
        for item in results.problems:
            has_failed = item.verdict is Verdict.FAIL
            finding = _finding(
                CHECK,
                item.machine,
                item.verdict,
                item.text,
                severity=Severity.CRITICAL if has_failed or is_gate else Severity.WARNING,
                evidence=(f"if it is intended, add to `tolerate:` the path '{item.path}'",),
                fix="repair what your monitoring reports, then verify again" if has_failed else "",
                items=(item.name,),
                path=item.path if has_failed else None,
                touches=baseline.affected,
                origin=origin,
            )
            self.findings.append(finding)
        return results

    def _joined(self, loss: Finding) -> Finding:
        effects = max(
            (own.describe_effects(loss.path) for own in self.results), key=len, default=""
        )
        return loss.model_copy(update={"problem": loss.problem + effects})

    def _retest(self) -> Iterator[Finding]:
        """Repeat the open findings that still fail, and pass the machines that have none left."""
        reported, now = {own.path for own in self.findings}, self.site.clock.wall()
        failing = {own.target for own in self.findings}
        for finding in self.request.open_monitor_findings:
            path = finding.path or ""
            is_excused = path in self.request.accepted or tolerates(self.site.inventory, now, path)
            if not (path in reported or is_excused or works_now(path, self.snapshots)):
                failing.add(finding.target)
                yield finding
        tested = {own.target for own in self.request.open_monitor_findings}
        tested.update(machine for own in self.results for machine in own.machines)
        yield from (_finding(CHECK, machine, Verdict.PASS) for machine in sorted(tested - failing))

    def _readability(self) -> Iterator[Finding]:
        reported = {own.problem for own in self.findings} | {
            gap for own in self.results for gap in own.gaps
        }
        for snapshot in self.snapshots:
            if snapshot.error and snapshot.problem not in reported:
                yield _finding(
                    READABLE,
                    snapshot.server.entry or snapshot.server.machine,
                    Verdict.UNPROVEN,
                    snapshot.problem,
                    severity=Severity.CRITICAL if snapshot.is_required else Severity.WARNING,
                    touches=(self.site.inventory.site,),
                )

    def _preconditions(self) -> Iterator[Finding]:
        if (operation := self.request.operation) is None:
            return
        down: Sequence[str] = impact(operation, self.reader.inventory).hosts
        for machine, name, text in critical_alerts(self.snapshots, down):
            accept = accept_command(NO_CRITICAL_ALERT, machine, [name], timedelta(days=1))
            fix = f"repair its cause; if this maintenance is the repair, run: {accept}"
            yield _finding(NO_CRITICAL_ALERT, machine, Verdict.FAIL, text, items=(name,), fix=fix)
        if lost := [own.server for own in self.snapshots if own.server.machine in down]:
            text = (
                f"{join_with_and(map(str, lost))} will go down too, and can send no alert meanwhile"
            )
            yield _finding(STAYS_UP, lost[0].machine, Verdict.FAIL, text, severity=Severity.WARNING)


def _with_results(boot: ObservedBoot, results: MonitoringComparison) -> ObservedBoot:
    update: dict[str, Any] = {"monitors": results}
    if failed := [item.name for item in results.problems if item.verdict is Verdict.FAIL]:
        text = f"; your monitoring reports {join_with_and(dict.fromkeys(failed))}"
        update |= {"verdict": Verdict.FAIL, "summary": boot.summary + text}
    return boot.model_copy(update=update)
