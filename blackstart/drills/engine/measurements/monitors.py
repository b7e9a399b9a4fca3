"""Use the owner's monitors as a drill's evidence, and test whether they raise an alert."""

from collections.abc import Iterator, Sequence
from contextlib import ExitStack
from dataclasses import dataclass, field, replace
from datetime import UTC, datetime
from math import inf

from blackstart.drills.engine.context import DrillContext, FaultEnding
from blackstart.drills.engine.measurements.base import Measurement, Recovery
from blackstart.drills.engine.measurements.service_outages import ServiceOutageRecorder
from blackstart.drills.invariants.base import DrillEvidence
from blackstart.drills.safety.journal_steps import MonitorsCompared
from blackstart.drivers.time import wait_for
from blackstart.model.faults.table import kind_of
from blackstart.model.outages.impact import impact
from blackstart.model.results.monitor_results import INVARIANT, MonitoringComparison
from blackstart.model.results.verdict import Judgement, Verdict
from blackstart.model.values.text import join_with_and
from blackstart.observe.monitors.alerting import OutageScope, judge_alerting
from blackstart.observe.monitors.baseline import MonitoringBaseline, take_baseline
from blackstart.observe.monitors.compare import HostRegression, OutageTimes
from blackstart.observe.monitors.model import MonitoringServer, MonitorSnapshot
lazy from blackstart.drills.engine.measurements.silences import AlertSilencer
lazy from blackstart.observe.hoststate.losses.grouping import owner_of
lazy from blackstart.observe.monitors.reader import MonitorReader
lazy from blackstart.observe.monitors.waiting import wait_for_monitors

POLL_S = 5.0
SILENCE_MARGIN_S = 300.0


def _outage_scope(
    drill: DrillContext, reader: MonitorReader, servers: Sequence[MonitoringServer]
) -> OutageScope:
    """Return the machines, services and monitors that a drill's faults take down."""
    machines = {*reader.inventory.nodes, *reader.inventory.guests}
    affected: dict[str, None] = {}
    down: dict[str, None] = {}
    for plan in drill.plans:
        kind = kind_of(plan.fault)
        hosts = impact(plan, reader.inventory, drill.before).hosts
        affected |= dict.fromkeys(name for name in (plan.target, *hosts) if name in machines)
        if plan.nodes_down or kind.reboots or kind.stops_guest:
            down |= dict.fromkeys(hosts)
    stopped = {(plan.target, key) for plan in drill.plans for key in plan.stopped_services}
    lost = [
        server
        for server in servers
        if server.machine in down or (server.machine, server.unit) in stopped
    ]
    services = sorted(key for _, key in stopped)
    return OutageScope([*affected] or [drill.plan.target], [*down], services, servers=lost)


# A dataclass evaluates its annotations. These aliases keep the imports lazy.
type _Reader = MonitorReader
type _Silencer = AlertSilencer


@dataclass
class DrillMonitoringReader(Measurement):
    """Reads the monitors before, during and after one fault, if the site has any."""

    judged_endings = (FaultEnding.COMPLETED, FaultEnding.ABORTED)

    service_outages: ServiceOutageRecorder
    results: MonitoringComparison = field(default_factory=MonitoringComparison)
    _is_active: bool = False
    _reader: _Reader = field(init=False)
    _scope: OutageScope = field(init=False)
    _silences: _Silencer = field(init=False)
    _servers: list[MonitoringServer] = field(default_factory=list)
    _baseline: MonitoringBaseline | None = None
    _reads: list[MonitorSnapshot] = field(default_factory=list)
    _polling: ExitStack = field(default_factory=ExitStack)

    def on_approved(self) -> None:
        """Find the monitors, and say who may be notified and which monitors go down."""
        site = self.site
        if site.monitors is None or site.twin or kind_of(self.drill.plan.fault).beside:
            return
        self._reader = site.monitors
        self._servers = self._reader.servers()
        self._is_active = bool(self._servers or site.inventory.monitors.silence)
        if self._is_active:
            self._silences = AlertSilencer(self._reader, self.log)
            self._scope = _outage_scope(self.drill, self._reader, self._servers)
            for text in self._notices():
                self.log.notice(text)

    def _notices(self) -> Iterator[str]:
        notifying = self._servers
        hint = ""
        if self.site.inventory.monitors.silence:
            machines = join_with_and(self._scope.affected)
            yield f"the drill silences {machines} in Alertmanager; other alerts may notify you"
            notifying = [server for server in notifying if server.kind == "uptime-kuma"]
        elif any(server.kind == "alertmanager" for server in notifying):
            hint = "; to silence Alertmanager, add to the inventory: monitors: {silence: true}"
        if notifying:
            yield f"this drill may notify you through {join_with_and(map(str, notifying))}{hint}"
        if lost := join_with_and(map(str, self._scope.servers)):
            yield f"{lost} will go down too, and can send no alert meanwhile"

    def start(self) -> None:
        """Take the baseline, create any silence, and begin to poll. Raises ``Refusal``."""
        if not self._is_active:
            return
        drill = self.drill
        reader = self._reader
        affected = self._scope.affected
        reader.states = drill.hosts.baselines
        self._reads = reader.read(self._servers)
        if self.site.inventory.monitors.silence:
            held_s = max(drill.min_duration_s, drill.block_duration.certain_s)
            longest_s = held_s + drill.plan.planned_downtime_s + drill.options.budget_s
            ends_at = self.site.clock.wall() + longest_s + SILENCE_MARGIN_S
            self._silences.create(self._reads, affected, ends_at)
        self._baseline = take_baseline(
            self._reads, affected, reader.inventory, reader.machine_states, reader.confirmed
        )
        stopped = [
            key
            for server in self._baseline.servers
            for key, expected in server.expected.items()
            if expected.machine in affected and expected.owner in self._scope.services
        ]
        self._scope = replace(self._scope, checks=stopped)
        # Only Prometheus keeps a history.
        readable = (read.server for read in self._reads if not read.error)
        polled = [
            server
            for server in readable
            if server.kind != "prometheus" and server not in self._scope.servers
        ]

        def poll() -> None:
            self._reads.extend(reader.read(polled, [*self._reads]))

        self._polling.enter_context(self.site.every(POLL_S, poll))

    def on_probe_wait_end(self) -> None:
        """End the silences at once if the site has not recovered, so that the owner is alerted."""
        if self._is_active and (self.drill.unrecovered or not self.drill.ending.awaits_recovery):
            self._silences.end()

    def wait(self, recovery: Recovery) -> None:
        """Wait for the monitors to agree, and set ``results``. Raises ``DrillAborted``."""
        if not self._is_active:
            return
        drill = self.drill
        deadlines = recovery.machine_deadlines
        affected = (deadlines[name] for name in self._scope.affected if name in deadlines)
        probes_back_at = drill.recovery_ended_at - self.site.inventory.hold
        services_back_at = drill.began_at + self.service_outages.last_return_s
        to_wall = drill.began_wall - drill.began_at
        outage = OutageTimes(
            began_at=drill.began_wall,
            origin=recovery.counted_from + to_wall,
            recovered_at=max(recovery.counted_from, probes_back_at, services_back_at) + to_wall,
            deadline=min(max(affected, default=inf), recovery.deadline) + to_wall,
            losses=[*self._losses()],
            tolerate=self.site.inventory.tolerate,
        )
        self._wait_for_agreement(outage)
        if drill.ending is FaultEnding.COMPLETED:
            drill.hosts.add_monitoring(self.results)

    def _wait_for_agreement(self, outage: OutageTimes) -> None:
        assert self._baseline is not None
        clock = self.site.clock
        records = self.drill.hosts.records.values()
        if outage.losses or any(record.before and not record.after for record in records):
            self._silences.end()
        results, snapshots = wait_for_monitors(
            self._reader,
            self._baseline,
            outage,
            clock=clock,
            report=self.log.waiting,
            previous=[*self._reads],
        )
        self._reads.extend(snapshots)

        def poll_is_alerting_known() -> bool | None:
            _, due_at = judge_alerting([*self._reads], self._scope, outage)
            return clock.wall() >= min(due_at, outage.deadline) or None

        if results.verdict is not Verdict.FAIL:
            wait_for(clock, poll_is_alerting_known, bound_s=inf)
        self._polling.close()
        if results.verdict is Verdict.FAIL:
            self._silences.end()
        self._reader.confirmed = {
            key
            for server in self._baseline.servers
            for key, expected in server.expected.items()
            if expected.is_steady
        }
        self._record(results, outage)

    def _report_alerting(self) -> None:
        began_at = self.drill.began_wall
        now = self.site.clock.wall()
        servers = (server for server in self._servers if server not in self._scope.servers)
        self._reads.extend(self._reader.read(servers, [*self._reads], began_at))
        self._record(MonitoringComparison(), OutageTimes(began_at, began_at, now, now))

    def _record(self, results: MonitoringComparison, outage: OutageTimes) -> None:
        alerting, _ = judge_alerting([*self._reads], self._scope, outage)
        self.results = results.model_copy(update={"alerting": alerting})
        MonitorsCompared(comparison=self.results).write_to(self.log)

    def _losses(self) -> Iterator[HostRegression]:
        today = datetime.fromtimestamp(self.site.clock.wall(), UTC).date()
        for name, record in self.drill.hosts.records.items():
            assessment = record.assess(self.site.inventory, name, today)
            for loss in assessment.losses if assessment else ():
                problems = (loss.problem, *loss.consequences)
                keys = {
                    key
                    for problem in problems
                    if not problem.inner
                    for key in (problem.subject, owner_of(problem))
                }
                if loss.status.verdict(Verdict.FAIL) is Verdict.FAIL:
                    yield HostRegression(name, loss.path, keys)

    def add_evidence(self, evidence: DrillEvidence) -> DrillEvidence:
        """Add whether and when an alert was raised."""
        return replace(evidence, alerting=self.results.alerting)

    def judge(self, evidence: DrillEvidence) -> Iterator[Judgement]:
        """Judge each machine. If the drill was aborted and has failed, only report the alerting."""
        if not self._is_active:
            return
        if self.drill.ending is FaultEnding.COMPLETED:
            yield from self._judge_machines()
        elif any(judgement.verdict is Verdict.FAIL for judgement in self.log.verdicts):
            self._report_alerting()

    def _judge_machines(self) -> Iterator[Judgement]:
        for result in self.results.problems:
            evidence = (f"if it is intended, add to `tolerate:` the path '{result.path}'",)
            yield Judgement(
                name=INVARIANT,
                target=result.machine,
                verdict=result.verdict,
                reason=result.text,
                evidence=evidence,
                path=result.path,
            )
        failing = {
            result.machine for result in self.results.items if result.verdict is not Verdict.PASS
        }
        for machine in (name for name in self.results.machines if name not in failing):
            reason = "your monitoring shows no new problem"
            yield Judgement(name=INVARIANT, target=machine, verdict=Verdict.PASS, reason=reason)

    def close(self) -> None:
        """Stop polling, and end the silences."""
        self._polling.close()
        if self._is_active:
            self._silences.end()
