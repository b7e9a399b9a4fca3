"""Use the owner's monitors as a drill's evidence, and test whether they raise an alert."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from contextlib import ExitStack
from dataclasses import replace
from datetime import UTC, datetime
from math import inf

from blackstart.drills.engine.log import DrillLogWriter
from blackstart.drills.engine.silences import AlertSilencer
from blackstart.drills.faults.base import FaultPlan
from blackstart.drills.invariants.came_back import HostStatesAroundFault
from blackstart.drills.safety.options import ProgressMessage, ProgressMessageKind
from blackstart.drivers.base import SiteDrivers
from blackstart.drivers.time import wait_for
from blackstart.model.faults.table import kind_of
from blackstart.model.outages.impact import impact
from blackstart.model.results.monitor_results import INVARIANT, STEP, MonitoringComparison
from blackstart.model.results.verdict import Judgement, Verdict
from blackstart.model.snapshots.facts import SiteFacts
from blackstart.model.values.text import join_with_and
from blackstart.observe.hoststate.causes import owner_of
from blackstart.observe.monitors.alerting import OutageScope, judge_alerting
from blackstart.observe.monitors.baseline import MonitoringBaseline, take_baseline
from blackstart.observe.monitors.compare import HostRegression, OutageTimes
from blackstart.observe.monitors.model import MonitorSnapshot
from blackstart.observe.monitors.reader import MonitorReader
from blackstart.observe.monitors.waiting import wait_for_monitors

POLL_S = 5.0
SILENCE_MARGIN_S = 300.0


def monitors_of(
    site: SiteDrivers, log: DrillLogWriter, plans: Sequence[FaultPlan], facts: SiteFacts
) -> DrillMonitoringReader | None:
    """Return a drill's monitors, and say what the drill means for them; ``None`` without any."""
    reader: MonitorReader | None = site.monitors
    if reader is None or site.twin or kind_of(plans[0].fault).beside:
        return None
    if not (servers := reader.servers()) and not site.inventory.monitors.silence:
        return None
    machines = {*reader.inventory.nodes, *reader.inventory.guests}
    affected, down = dict[str, None](), dict[str, None]()
    for plan in plans:
        kind, hosts = kind_of(plan.fault), impact(plan, reader.inventory, facts).hosts
        affected |= dict.fromkeys(name for name in (plan.target, *hosts) if name in machines)
        if plan.nodes_down or kind.reboots or kind.stops_guest:
            down |= dict.fromkeys(hosts)
    stopped = {(plan.target, key) for plan in plans for key in plan.stopped_services}
    lost = [own for own in servers if own.machine in down or (own.machine, own.unit) in stopped]
    services = sorted(key for _, key in stopped)
    downtime = OutageScope([*affected] or [plans[0].target], [*down], services, servers=lost)
    monitors = DrillMonitoringReader(site, reader, log, downtime)
    for text in monitors.describe_plan():
        log.note(ProgressMessage(text, ProgressMessageKind.NOTICE))
    return monitors


class DrillMonitoringReader:
    """Reads the monitors before, during and after one fault."""

    def __init__(
        self, site: SiteDrivers, reader: MonitorReader, log: DrillLogWriter, downtime: OutageScope
    ) -> None:
        self._site, self._reader, self._log, self.downtime = site, reader, log, downtime
        self._servers = reader.servers()
        self._baseline: MonitoringBaseline | None = None
        self._reads: list[MonitorSnapshot] = []
        self._polling = ExitStack()
        self.silences = AlertSilencer(reader, log)
        self.results = MonitoringComparison()

    def describe_plan(self) -> Iterator[str]:
        """Say who may be notified, and which monitors go down."""
        notifying, hint = self._servers, ""
        if self._site.inventory.monitors.silence:
            machines = join_with_and(self.downtime.affected)
            yield f"the drill silences {machines} in Alertmanager; other alerts may notify you"
            notifying = [server for server in notifying if server.kind == "uptime-kuma"]
        elif any(server.kind == "alertmanager" for server in notifying):
            hint = "; to silence Alertmanager, add to the inventory: monitors: {silence: true}"
        if notifying:
            yield f"this drill may notify you through {join_with_and(map(str, notifying))}{hint}"
        if lost := join_with_and(map(str, self.downtime.servers)):
            yield f"{lost} will go down too, and can send no alert meanwhile"

    def start(self, hosts: Mapping[str, HostStatesAroundFault], longest_s: float) -> None:
        """Take the baseline, create any silence, and begin to poll. Raises ``Refusal``."""
        reader, affected = self._reader, self.downtime.affected
        reader.states = {name: record.before for name, record in hosts.items() if record.before}
        self._reads = reader.read(self._servers)
        if self._site.inventory.monitors.silence:
            ends_at = self._site.clock.wall() + longest_s + SILENCE_MARGIN_S
            self.silences.create(self._reads, affected, ends_at)
        self._baseline = take_baseline(
            self._reads, affected, reader.inventory, reader.machine_states, reader.confirmed
        )
        stopped = [
            key
            for server in self._baseline.servers
            for key, expected in server.expected.items()
            if expected.machine in affected and expected.owner in self.downtime.services
        ]
        self.downtime = replace(self.downtime, checks=stopped)
        # Only Prometheus keeps a history.
        readable = (read.server for read in self._reads if not read.error)
        polled = [
            own for own in readable if own.kind != "prometheus" and own not in self.downtime.servers
        ]

        def poll() -> None:
            self._reads.extend(reader.read(polled, [*self._reads]))

        self._polling.enter_context(self._site.every(POLL_S, poll))

    def wait(self, outage: OutageTimes, hosts: Mapping[str, HostStatesAroundFault]) -> None:
        """Wait for the monitors to agree, and set ``results``. Raises ``DrillAborted``."""
        assert self._baseline is not None
        clock = self._site.clock
        outage = replace(
            outage, losses=[*self._losses(hosts)], tolerate=self._site.inventory.tolerate
        )
        if outage.losses or any(own.before and not own.after for own in hosts.values()):
            self.silences.end()
        results, snapshots = wait_for_monitors(
            self._reader,
            self._baseline,
            outage,
            clock=clock,
            report=lambda text: self._log.note(ProgressMessage(text, ProgressMessageKind.WAITING)),
            previous=[*self._reads],
        )
        self._reads.extend(snapshots)

        def poll_is_alerting_known() -> bool | None:
            _, due_at = judge_alerting([*self._reads], self.downtime, outage)
            return clock.wall() >= min(due_at, outage.deadline) or None

        if results.verdict is not Verdict.FAIL:
            wait_for(clock, poll_is_alerting_known, bound_s=inf)
        self._polling.close()
        if results.verdict is Verdict.FAIL:
            self.silences.end()
        self._reader.confirmed = {
            key
            for server in self._baseline.servers
            for key, own in server.expected.items()
            if own.is_steady
        }
        self._record(results, outage)

    def report_early_failure(self, began_at: float) -> None:
        """Report only the alerting, for a drill that has failed before any recovery."""
        now = self._site.clock.wall()
        servers = (server for server in self._servers if server not in self.downtime.servers)
        self._reads.extend(self._reader.read(servers, [*self._reads], began_at))
        self._record(MonitoringComparison(), OutageTimes(began_at, began_at, now, now))

    def _record(self, results: MonitoringComparison, outage: OutageTimes) -> None:
        alerting, _ = judge_alerting([*self._reads], self.downtime, outage)
        self.results = results.model_copy(update={"alerting": alerting})
        self._log.write(STEP, **self.results.model_dump(mode="json"))

    def _losses(self, hosts: Mapping[str, HostStatesAroundFault]) -> Iterator[HostRegression]:
        today = datetime.fromtimestamp(self._site.clock.wall(), UTC).date()
        for name, record in hosts.items():
            assessment = record.assess(self._site.inventory, name, today)
            for loss in assessment.losses if assessment else ():
                problems = (loss.problem, *loss.consequences)
                keys = {
                    key for own in problems if not own.inner for key in (own.subject, owner_of(own))
                }
                if loss.status.verdict(Verdict.FAIL) is Verdict.FAIL:
                    yield HostRegression(name, loss.path, keys)

    def with_results(
        self, hosts: Mapping[str, HostStatesAroundFault]
    ) -> dict[str, HostStatesAroundFault]:
        """Return the hosts' records, so that each loss names the probes that it explains."""
        return {name: replace(record, monitors=self.results) for name, record in hosts.items()}

    def judgements(self) -> Iterator[Judgement]:
        """Yield a judgement for each problem, and a pass for each machine without one."""
        for item in self.results.problems:
            evidence = (f"if it is intended, add to `tolerate:` the path '{item.path}'",)
            yield Judgement(
                name=INVARIANT,
                target=item.machine,
                verdict=item.verdict,
                reason=item.text,
                evidence=evidence,
                path=item.path,
            )
        failing = {item.machine for item in self.results.items if item.verdict is not Verdict.PASS}
        for machine in (name for name in self.results.machines if name not in failing):
            reason = "your monitoring shows no new problem"
            yield Judgement(name=INVARIANT, target=machine, verdict=Verdict.PASS, reason=reason)

    def close(self) -> None:
        """Stop polling, and end the silences."""
        self._polling.close()
        self.silences.end()
