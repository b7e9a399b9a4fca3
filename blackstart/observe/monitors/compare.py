"""Compare the monitors after an outage with their baseline, without any I/O."""

from collections import Counter
from collections.abc import Collection, Iterable, Sequence
from dataclasses import dataclass, field
from datetime import UTC, datetime

from blackstart.model.results.monitor_results import MonitoringComparison, UnhealthyMonitorItem
from blackstart.model.results.verdict import Verdict
from blackstart.model.site.inventory import Tolerance
from blackstart.model.snapshots.differences import is_tolerated
from blackstart.model.values.durations import format_duration_compact as duration
from blackstart.observe.hoststate.changes import StateRegression
from blackstart.observe.monitors.baseline import (
    HealthyMonitorTarget,
    MonitoringBaseline,
    MonitoringServerBaseline,
    describe_alert,
)
from blackstart.observe.monitors.model import (
    Alert,
    AlertRule,
    MonitorCheck,
    MonitorSnapshot,
    path_of,
)
lazy from blackstart.observe.hoststate.comparing.tolerances import find_tolerance

UNTIMED_WAIT_S = 70.0
"""How long a server without timestamps is watched at least; its default interval is 60 s."""
RETRY_S = 30.0
"""How long a server that did not go down may fail to answer or to scrape."""
STARTUP_S = 60.0
"""How long a server that has started may take to list its targets and rules."""
ATTRIBUTABLE_S = 1800.0
"""An alert that begins later than this after a recovery is not blamed on the outage."""


@dataclass(frozen=True)
class HostRegression:
    """A loss that a host's comparison has found; ``keys`` are its items and their owners."""

    machine: str
    path: str
    keys: Collection[str] = ()

    def explains(self, expected: HealthyMonitorTarget) -> bool:
        """Return whether it is the loss of a check's service, port or guest."""
        own = {expected.owner, f"{expected.port}/tcp"} - {""}
        if self.machine == expected.machine and not own.isdisjoint(self.keys):
            return True
        guest, _, item = self.path.partition("/guests/")[2].partition("/")
        is_same = item in ("", "boot") or item.partition("/")[2] in own
        return guest == expected.machine and is_same


@dataclass(frozen=True)
class OutageTimes:
    """When an outage began, when its machines were back, and when their budget ends.

    Recovery times count from ``origin``.
    """

    began_at: float
    origin: float
    recovered_at: float
    deadline: float
    losses: Sequence[HostRegression] = ()
    tolerate: Sequence[Tolerance] = ()


def compare(
    before: MonitoringBaseline, after: Iterable[MonitorSnapshot], outage: OutageTimes
) -> tuple[MonitoringComparison, list[str]]:
    """Return the results so far, and what a later read within the budget could still decide."""
    totals, snapshots = (
        _MonitorComparisonTotals(),
        {str(snapshot.server): snapshot for snapshot in after},
    )
    for baseline in before.servers:
        snapshot = snapshots.get(str(baseline.server)) or MonitorSnapshot(
            server=baseline.server, at=0.0
        )
        _MonitorSnapshotComparer(before, baseline, snapshot, outage, totals).run()
    results = MonitoringComparison(
        machines=tuple(sorted(totals.machines)),
        green=totals.green,
        last=max(totals.returns, key=lambda entry: entry[1], default=None),
        items=tuple(dict.fromkeys(totals.items)),
        warnings=tuple(dict.fromkeys(totals.warnings)),
        gaps=tuple(dict.fromkeys(totals.gaps)),
        untested=tuple(sorted(totals.untested)),
    )
    return results, totals.awaited


@dataclass
class _MonitorComparisonTotals:
    green: int = 0
    machines: set[str] = field(default_factory=set)
    returns: list[tuple[str, float]] = field(default_factory=list)
    items: list[UnhealthyMonitorItem] = field(default_factory=list)
    warnings: list[str] = field(default_factory=list)
    gaps: list[str] = field(default_factory=list)
    untested: set[str] = field(default_factory=set)
    awaited: list[str] = field(default_factory=list)


@dataclass
class _MonitorSnapshotComparer:
    site: MonitoringBaseline
    before: MonitoringServerBaseline
    after: MonitorSnapshot
    outage: OutageTimes
    totals: _MonitorComparisonTotals
    _not_green: set[str] = field(default_factory=set)

    def run(self) -> None:
        self.totals.untested.update(self.before.failing)
        if self.before.problem or self.after.error:
            self._report_unread()
            return
        self.totals.machines.update(own.machine for own in self.before.expected.values())
        for key, expected in self.before.expected.items():
            self._compare_check(expected, self.after.checks.get(key) or self._successor(expected))
        self._warn_of_other_checks()
        for rule in self.after.rules if self.after.server.kind == "prometheus" else ():
            self._await_evaluation(rule)
        # An alert may return with other labels, such as a new device name.
        active = {alert.id for alert in self.after.alerts}
        ended = Counter(path for key, path in self.before.alerts.items() if key not in active)
        for alert in self.after.alerts:
            if alert.id not in self.before.alerts:
                path = path_of(self.after.machine_of(alert), alert.name)
                self.totals.untested.add(path)
                ended[path] -= 1
                if ended[path] < 0 and alert.check not in self._not_green:
                    self._judge_new_alert(alert)

    def _await(self, what: str, due_at: float = 0.0, deadline: float | None = None) -> None:
        if max(self.after.at, due_at) < (deadline or self.outage.deadline):
            self.totals.awaited.append(what)

    def _report(self, expected: HealthyMonitorTarget, verdict: Verdict, text: str) -> bool:
        """Add an item, and return whether it is neither tolerated nor explained by a loss."""
        machine, tolerate = expected.machine, self.outage.tolerate
        path, today = (
            path_of(machine, expected.name),
            datetime.fromtimestamp(self.after.at, UTC).date(),
        )
        port = StateRegression(
            part="ports", text="", subject=f"{expected.port}/tcp", owner=expected.owner
        )
        entry = find_tolerance(machine, port, tolerate, today) if expected.port else None
        if is_tolerated(path, tolerate, today) or (entry and today <= entry.until):
            verdict = Verdict.PASS
        cause = next((loss.path for loss in self.outage.losses if loss.explains(expected)), "")
        self.totals.items.append(
            UnhealthyMonitorItem(
                machine=machine,
                name=expected.name,
                path=path,
                verdict=verdict,
                text=text,
                cause=cause,
            )
        )
        return verdict is not Verdict.PASS and not cause

    def _report_unread(self) -> None:
        server, text = self.before.server, self.before.problem or self.after.problem
        if server.kind != "alertmanager" and (self.before.is_required or not self.before.problem):
            self.totals.untested.add("")
        if self.after.is_excluded or not (self.before.is_required or self.before.expected):
            self.totals.gaps.append(text)
            return
        self._report(
            HealthyMonitorTarget(name=str(server), machine=self.site.affected[0]),
            Verdict.UNPROVEN,
            text,
        )
        went_down = server.machine in (*self.site.affected, *self.site.dependents)
        is_recent = self.after.at < self.after.first_read_at + RETRY_S
        if (went_down or is_recent) and not (self.before.problem or self.after.fix):
            self._await(f"{server} to answer")

    def _successor(self, expected: HealthyMonitorTarget) -> MonitorCheck | None:
        """Return a new target of the same job and port; a container's address may change."""
        known, job = {*self.before.expected, *self.before.others}, expected.name.partition(" ")[0]
        successors = [
            check
            for key, check in self.after.checks.items()
            if key not in known
            and (check.name.partition(" ")[0], check.port) == (job, expected.port)
            if check.samples and check.samples[0][0] > self.outage.began_at
        ]
        return min(successors, key=lambda check: bool(check.green_times), default=None)

    def _compare_check(self, expected: HealthyMonitorTarget, check: MonitorCheck | None) -> None:
        outage, name, server = self.outage, expected.name, self.before.server
        sampled_at, is_green = check.samples[-1] if check and check.samples else (0.0, None)
        if check and is_green and sampled_at >= outage.recovered_at:
            self.totals.green += 1
            if check.failures_since(outage.began_at) or self.after.started_at > outage.began_at:
                back_at = next(
                    at for at in check.green_times if at >= min(outage.origin, sampled_at)
                )
                self.totals.returns.append(
                    (name, max(back_at, self.after.started_at, outage.origin) - outage.origin)
                )
            return
        self.totals.untested.add(path_of(expected.machine, name))
        if check is None:
            if self._report(expected, Verdict.UNPROVEN, f"{server} no longer lists {name}"):
                self._await(f"{server} to list {name}")
            return
        self._not_green.add(check.check)
        if check.is_paused:
            self.totals.gaps.append(f"{name}: it is under maintenance in {server}")
        elif sampled_at < outage.recovered_at:
            self._report_stale(expected, check, sampled_at)
        else:
            self._report_red(expected, check)

    def _report_stale(
        self, expected: HealthyMonitorTarget, check: MonitorCheck, sampled_at: float
    ) -> None:
        name, text = expected.name, f"{self.before.server} has no sample since the recovery"
        if check.samples and not check.green_times:
            self.totals.warnings.append(f"{name} is still red, but {text}")
        if check.interval_s is None:
            self.totals.gaps.append(f"{name}: {text}")
            deadline = max(self.outage.deadline, self.after.first_read_at + UNTIMED_WAIT_S)
            self._await(f"a new sample of {name}", deadline=deadline)
            return
        latest = max(sampled_at, self.after.started_at) if check.samples else self.after.at
        if self.after.at > latest + 2 * check.interval_s + RETRY_S:
            self._report(expected, Verdict.UNPROVEN, f"{name}: {text}, although one was due")
        else:
            self.totals.gaps.append(
                f"{name}: {text} (its interval is {duration(check.interval_s)})"
            )
        self._await(f"a new sample of {name}", latest + check.interval_s)

    def _report_red(self, expected: HealthyMonitorTarget, check: MonitorCheck) -> None:
        sampled_at, result = check.samples[-1]
        state = "has no result" if result is None else "is still red"
        elapsed = duration(round(sampled_at - self.outage.recovered_at))
        text = (
            f"the {'probe' if check.is_probe else 'target'} {expected.name} {state} in "
            f"{self.before.server}, {elapsed} after the recovery"
        )
        text += f": {check.reason}" if check.reason else ""
        if not expected.is_steady:
            self.totals.warnings.append(f"{text} (it was not steadily green before)")
            return
        settled_at = max(self.outage.deadline, self.outage.recovered_at)
        if any(is_green and at > settled_at for at, is_green in check.samples):
            self.totals.warnings.append(f"{text} (it was green in between)")
            return
        # A slow monitor's only sample may have met a service that was still starting.
        is_early = sampled_at + STARTUP_S < min(
            self.outage.deadline, self.outage.recovered_at + 2 * STARTUP_S
        )
        verdict = Verdict.UNPROVEN if result is None or is_early else Verdict.FAIL
        if result is False and any(loss.explains(expected) for loss in self.outage.losses):
            verdict = Verdict.FAIL
        if self._report(expected, verdict, text):
            is_slow = (check.interval_s or 0.0) > STARTUP_S
            self._await(
                f"{expected.name} to turn green",
                sampled_at + (check.interval_s or 0.0) if is_slow else 0.0,
            )

    def _warn_of_other_checks(self) -> None:
        """Warn of a check that turned red with the outage, although no dependency is known."""
        for check in filter(None, map(self.after.checks.get, self.before.others)):
            failures = check.failures_since(self.outage.began_at)
            is_red = failures and not (check.green_times or check.is_paused)
            if is_red and failures[0] <= self.outage.recovered_at <= failures[-1]:
                self.totals.warnings.append(
                    f"{check.name} turned red in {self.before.server} during the outage, and "
                    "is still red; it is not known to depend on what went down"
                )

    def _data_returned_at(self, keys: Iterable[str]) -> float:
        """Return when these targets were all scraped again; a failed scrape ends their alerts."""
        recovered_at = self.outage.recovered_at
        checks = filter(None, map(self.after.checks.get, {*keys} & self.before.expected.keys()))
        times = (next((at for at in own.green_times if at >= recovered_at), 0.0) for own in checks)
        return min(max([recovered_at, *times]), max(self.outage.deadline, recovered_at))

    def _await_evaluation(self, rule: AlertRule) -> None:
        """Wait until a rule has seen new samples, and a freshness rule until it can fire."""
        sources = [source for source in rule.sources if source.machine in self.site.affected]
        if not (sources or self.before.expected) or (rule.sources and not sources):
            return
        # A sample has the time at which its scrape began.
        due_at = self._data_returned_at(self.before.expected) + min(rule.interval_s / 5, 2.0)
        if rule.is_freshness and sources:
            due_at = max(due_at, self.outage.recovered_at + (rule.memory_s or 0.0))
        self.totals.machines.update(source.machine for source in sources)
        if rule.evaluated_at >= due_at and not rule.error:
            return
        self.totals.untested.update(path_of(machine, rule.name) for machine in self.site.affected)
        if rule.error:
            self.totals.gaps.append(f"the rule {rule.name}: it cannot be evaluated: {rule.error}")
            return
        if rule.is_freshness and sources:
            limit = duration(rule.memory_s or 0.0)
            self.totals.gaps.append(f"the rule {rule.name}: it can take {limit} to notice a loss")
        else:
            self.totals.gaps.append(f"rules of {self.before.server}: not evaluated on new samples")
        self._await(
            f"an evaluation of {rule.name if rule.is_freshness else 'the rules'}",
            max(due_at, rule.evaluated_at + rule.interval_s),
        )

    def _judge_new_alert(self, alert: Alert) -> None:
        outage, machine = self.outage, self.after.machine_of(alert)
        if not outage.began_at <= alert.since <= outage.recovered_at + ATTRIBUTABLE_S:
            return
        text = f"the new alert {describe_alert(alert, self.before.server)}"
        if machine not in self.site.affected:
            if machine in self.site.dependents or not (machine or alert.hosts):
                self.totals.warnings.append(f"{text}; it does not name an affected machine")
            return
        rules = [rule for rule in self.after.rules if rule.name == alert.name]
        if any(rule.memory_s is None for rule in rules):
            self.totals.warnings.append(f"{text}; the outage itself may explain it")
            return
        memory_s = max(rule.memory_s or 0.0 for rule in rules)
        check, expected = self.after.checks.get(alert.check), self.before.expected.get(alert.check)
        cycle_s = max(rule.interval_s for rule in rules) + ((check and check.interval_s) or 0.0)
        explained_until = self._data_returned_at([alert.check]) + memory_s
        proven_at = max(explained_until, alert.since) + cycle_s
        is_proven = min(rule.evaluated_at for rule in rules) >= proven_at
        if explained_until >= outage.deadline and memory_s and not is_proven:
            self.totals.warnings.append(
                f"{text}; the outage can explain it for {duration(memory_s)}"
            )
        elif expected and not expected.is_steady:
            self.totals.warnings.append(f"{text}; its target was not steadily green before")
        else:
            text += f", {duration(round(self.after.at - outage.recovered_at))} after the recovery"
            text += "" if is_proven else "; the budget ended before it was seen to persist"
            subject = HealthyMonitorTarget(name=alert.name, machine=machine, owner=alert.unit)
            if self._report(subject, Verdict.FAIL if is_proven else Verdict.UNPROVEN, text):
                self._await(f"the alert {alert.name} to end")


def works_now(path: str, snapshots: Iterable[MonitorSnapshot]) -> bool | None:
    """Return whether the probe or alert of a finding is healthy; ``None`` if that is unknown."""
    machine, results = path.split("/")[1], set[bool | None]()
    for snapshot in snapshots:
        checks = [check for check in snapshot.checks.values() if check.machine == machine]
        for check in checks:
            if path_of(machine, check.name) == path and check.samples and not check.is_paused:
                sampled_at, result = check.samples[-1]
                results.add(result if sampled_at >= snapshot.started_at else None)
        if any(path_of(snapshot.machine_of(own), own.name) == path for own in snapshot.alerts):
            return False
        for rule in snapshot.rules if snapshot.server.kind == "prometheus" else ():
            if path_of(machine, rule.name) == path:
                results.add(_could_fire(rule, machine, checks) or None)
    if False in results:
        return False
    return True if results == {True} else None


def _could_fire(rule: AlertRule, machine: str, checks: Iterable[MonitorCheck]) -> bool:
    """Return whether a rule was evaluated on a machine's data; without any, it is silent too."""
    keys = {source.check for source in rule.sources if source.machine == machine}
    if rule.error or not rule.evaluated_at or (rule.is_freshness and not keys):
        return False
    targets = [own for own in checks if (own.check in keys if keys else not own.is_probe)]
    return all(own.green_times and own.green_times[0] < rule.evaluated_at for own in targets)
