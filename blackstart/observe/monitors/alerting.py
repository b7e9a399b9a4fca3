"""Decide whether an outage would have reached the owner, without any I/O."""

from collections import Counter
from collections.abc import Collection, Iterator, Sequence
from dataclasses import dataclass, field
from itertools import pairwise

from blackstart.model.results.monitor_results import AlertingResult
from blackstart.model.values.durations import format_duration_compact
from blackstart.model.values.text import count, join_first, join_with_and
from blackstart.observe.monitors.compare import OutageTimes
from blackstart.observe.monitors.model import (
    Alert,
    AlertRule,
    MetricOrigin,
    MonitoringServer,
    MonitorSnapshot,
)

SEND_S = 10.0
"""How long a notification may take once it is due."""


def _duration(seconds: float) -> str:
    return format_duration_compact(round(seconds))


@dataclass(frozen=True)
class OutageScope:
    """What a fault took down.

    Attributes:
        machines: The machines that went down as a whole.
        services: The services that were stopped on others, and ``checks`` those that watch them.
        servers: The monitors among both.
    """

    affected: Collection[str]
    machines: Collection[str] = ()
    services: Collection[str] = ()
    checks: Collection[str] = ()
    servers: Collection[MonitoringServer] = ()


def judge_alerting(
    reads: Sequence[MonitorSnapshot], downtime: OutageScope, outage: OutageTimes
) -> tuple[AlertingResult, float]:
    """Judge all reads of a drill; also return until when a notification is worth waiting for."""
    history: dict[MonitoringServer, list[MonitorSnapshot]] = {}
    for snapshot in sorted(reads, key=lambda snapshot: snapshot.at):
        if not snapshot.error:
            history.setdefault(snapshot.server, []).append(snapshot)
    judge = _AlertingEvaluator(history, downtime, outage)
    return judge.run(), judge.due_at


@dataclass
class _AlertingEvaluator:
    history: dict[MonitoringServer, list[MonitorSnapshot]]
    downtime: OutageScope
    outage: OutageTimes
    due_at: float = 0.0
    warnings: list[str] = field(default_factory=list)
    sent_s: float | None = None
    silent_s: float = 0.0

    def run(self) -> AlertingResult:
        began_at = self.outage.began_at
        watchers = [server for server in self.history if server.kind != "alertmanager"]
        down = [*self.downtime.servers]
        down += (own for own in watchers if self.history[own][-1].started_at > began_at)
        watchers = [server for server in watchers if server not in down]
        fired = [(alert, server) for server in watchers for alert in self._fired(server)]
        fired.sort(key=lambda pair: pair[0].since)
        texts = [
            self._describe_firing(server, [alert for alert, own in fired if own == server])
            for server in dict.fromkeys(server for _, server in fired)
        ]
        if down:
            names = join_with_and(dict.fromkeys(map(str, down)))
            self.warnings.append(f"{names} went down too, and could send no alert meanwhile")
        return AlertingResult(
            text="; ".join(texts) or self._explain_no_alert(watchers),
            warnings=tuple(dict.fromkeys(self.warnings)),
            silent_s=self.silent_s,
            fired_s=fired[0][0].since - began_at if fired else None,
            sent_s=self.sent_s,
        )

    def _failures(self, server: MonitoringServer, source: MetricOrigin) -> list[float]:
        check = self.history[server][-1].checks.get(source.check)
        return check.failures_since(self.outage.began_at) if check else []

    def _went_down(self, server: MonitoringServer, source: MetricOrigin) -> bool:
        earlier = self.history[server][0].checks.get(source.check)
        if earlier and earlier.samples and not earlier.green_times:
            return False
        if source.machine in self.downtime.machines or source.check in self.downtime.checks:
            return True
        return source.machine in self.downtime.affected and bool(self._failures(server, source))

    def _covering_rules(self, server: MonitoringServer) -> list[AlertRule]:
        return [
            rule
            for rule in self.history[server][0].rules
            if rule.detects_outage and not rule.error
            if any(self._went_down(server, source) for source in rule.sources)
        ]

    def _fired(self, server: MonitoringServer) -> Iterator[Alert]:
        """Yield the alerts that reported the outage, as opposed to its after-effects."""
        before, after = self.history[server][0], self.history[server][-1]
        known = {alert.id for alert in before.alerts}
        covering = {rule.name for rule in self._covering_rules(server)}
        for alert in after.fired:
            is_affected = alert.machine in self.downtime.affected
            if alert.id in known or alert.since < self.outage.began_at:
                continue
            if alert.name in covering and (is_affected or not alert.hosts):
                yield alert
            elif is_affected and alert.since <= self.outage.recovered_at:
                check = after.checks.get(alert.check)
                if check is None or check.is_probe or not self._went_down(server, check):
                    yield alert

    def _explain_no_alert(self, watchers: Sequence[MonitoringServer]) -> str:
        watchers = [own for own in watchers if self.history[own][-1].at >= self.outage.recovered_at]
        if not watchers:
            return "not tested: no monitor could be read throughout the outage"
        rules = [(rule, server) for server in watchers for rule in self._covering_rules(server)]
        if not rules:
            if not (down := join_first(self.downtime.machines or self.downtime.services, 3)):
                return "not tested: nothing that a rule watches went down"
            self.warnings.append(
                f"no alert rule of {join_with_and(map(str, watchers))} covers {down}, so an "
                "outage of any length would go unreported"
            )
            return "no alert fired"
        rule, server = min(rules, key=lambda pair: pair[0].delay_s + (pair[0].memory_s or 0.0))
        delay_s = rule.delay_s + (rule.memory_s or 0.0)
        length = _duration(self.outage.recovered_at - self.outage.began_at)
        failures = [
            self._failures(server, own) for own in rule.sources if self._went_down(server, own)
        ]
        self.silent_s = max(
            (own[-1] - self.outage.began_at for own in failures if own), default=0.0
        )
        if server.kind != "prometheus":
            return (
                f"not tested: the outage ({length}) ended before {server} marked anything as down"
            )
        red_s = max((times[-1] - times[0] for times in failures if times), default=0.0)
        if red_s <= delay_s + 2 * rule.interval_s:
            return (
                f"not tested: the outage (at most {length}) was too short for {rule.name}, which "
                f"waits {_duration(delay_s)} after a failed sample"
            )
        self.warnings.append(f"the rule {rule.name} did not fire in an outage of {length}")
        return "no alert fired"

    def _describe_firing(self, server: MonitoringServer, alerts: Sequence[Alert]) -> str:
        first, before, after = alerts[0], self.history[server][0], self.history[server][-1]
        when = _duration(first.since - self.outage.began_at)
        if server.kind != "prometheus":
            return f"{server} marked {first.name} as down after {when} (it reports no delivery)"
        routers = [reads for own, reads in self.history.items() if own.kind == "alertmanager"]
        deliveries = [text for reads in routers if (text := self._describe_delivery(reads, alerts))]
        if not deliveries:
            undelivered = f"{first.name} was not delivered: {server}"
            if not after.counters.get(("alertmanagers_discovered", "")):
                self.warnings.append(f"{undelivered} has no Alertmanager")
            elif _increase(before, after)["errors_total", ""]:
                self.warnings.append(f"{undelivered} failed to send alerts to Alertmanager")
            deliveries = [
                "it was not seen in Alertmanager" if routers else "no Alertmanager was read"
            ]
        return "; ".join(dict.fromkeys((f"{first.name} fired after {when}", *deliveries)))

    def _describe_delivery(self, reads: Sequence[MonitorSnapshot], alerts: Sequence[Alert]) -> str:
        """Describe what one Alertmanager did with the alerts; ``""`` if it never had them."""
        keys, name, last = {(own.name, own.instance) for own in alerts}, alerts[0].name, reads[-1]
        seen = [
            (read.at, own)
            for read in reads[1:]
            for own in read.routings
            if (own.name, own.instance) in keys
        ]
        if not seen:
            return ""
        receivers = sorted({receiver for _, routing in seen for receiver in routing.receivers})
        route = f"the receiver {join_with_and(receivers)}"
        integrations = {kind for own in receivers for kind in last.integrations.get(own, ())}
        if not integrations:
            self.warnings.append(f"{name} was not delivered: {route} has no integration")
            return "Alertmanager discarded it"
        if not (active := [at for at, routing in seen if not routing.suppressed_by]):
            return f"{seen[0][1].suppressed_by} kept it from {route}, so delivery was not tested"
        totals, sent = _count_notifications(reads, integrations, active[0])
        if totals["failures"]:
            requests = count(totals["requests"], f"{' or '.join(sorted(integrations))} request")
            self.warnings.append(
                f"delivery failed for {totals['failures']} of {requests} of {last.server}, while "
                f"{name} was routed to {route}; its log has the reason"
            )
        if sent:
            read, kind = sent
            self.sent_s = read.at - self.outage.began_at
            others = (
                own
                for own in (*reads[0].routings, *read.routings)
                if (own.name, own.instance) not in keys
            )
            is_shared = any(
                kind in last.integrations.get(to, ()) for own in others for to in own.receivers
            )
            noun = {"webhook": "a webhook", "email": "an email"}.get(kind, f"a message by {kind}")
            text = f"Alertmanager sent {noun} after {_duration(self.sent_s)}"
            return f"{text}, possibly for another alert" if is_shared else text
        if not totals["failures"]:
            self.due_at = max(self.due_at, active[0] + last.group_wait_s + SEND_S)
            if totals["attempts"]:
                self.warnings.append(f"{name} was not delivered: {route} has not answered")
            elif active[-1] - active[0] > last.group_wait_s + last.group_interval_s + SEND_S:
                self.warnings.append(f"{name} was not delivered: nothing was sent to {route}")
            else:
                return (
                    "delivery was not tested: Alertmanager waits "
                    f"{_duration(last.group_wait_s)} before a "
                    f"first message, and {_duration(last.group_interval_s)} after an earlier one"
                )
        return "Alertmanager delivered nothing"


def _increase(before: MonitorSnapshot, after: MonitorSnapshot) -> Counter[tuple[str, str]]:
    """Return by how much each counter has risen; a restart resets them."""
    earlier = before.counters if abs(after.started_at - before.started_at) < SEND_S else {}
    return Counter(
        {
            key: value - earlier.get(key, 0) if value >= earlier.get(key, 0) else value
            for key, value in after.counters.items()
        }
    )


def _count_notifications(
    reads: Sequence[MonitorSnapshot], integrations: Collection[str], since: float
) -> tuple[Counter[str], tuple[MonitorSnapshot, str] | None]:
    """Return the counters' increase, and the read and integration of the first success."""
    totals, sent = Counter[str](), None
    for before, after in pairwise(reads):
        increase = _increase(before, after)
        for kind in sorted(integrations) if after.at >= since else ():
            totals.update({name: number for (name, own), number in increase.items() if own == kind})
            if sent is None and increase["requests", kind] > increase["failures", kind]:
                sent = after, kind
    return totals, sent
