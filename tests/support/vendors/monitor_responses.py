"""Scripted responses of the monitors' APIs, on a virtual clock. Times count from the fault."""

import json
import re
from dataclasses import dataclass, field
from datetime import UTC, datetime
from math import inf
from types import SimpleNamespace
from urllib.parse import unquote_plus

from blackstart.observe.monitors.alerting import OutageScope, judge_alerting
from blackstart.observe.monitors.baseline import take_baseline
from blackstart.observe.monitors.compare import OutageTimes
from blackstart.observe.monitors.reader import MonitorReader
from blackstart.observe.monitors.waiting import wait_for_monitors
from tests.support.servers.monitor_servers import inventory_with

CONFIGURATION = """route:
  receiver: phone
receivers:
- name: nobody
- name: phone
  webhook_configs:
  - url: http://127.0.0.1/hidden
templates: []
"""


def declared(*kinds, host="mon", **keys):
    return {
        "discover": False,
        "servers": {kind: {"kind": kind, "host": host} for kind in kinds},
        **keys,
    }


def within(spans, at):
    return any(start <= at < end for start, end in spans)


@dataclass
class Target:
    """``down`` has the spans in which scrapes fail; only a probe has ``red`` spans."""

    job: str
    instance: str
    down: tuple = ()
    red: tuple | None = None
    interval: int = 15
    listed: tuple = ((-inf, inf),)

    @property
    def labels(self):
        return {"job": self.job, "instance": self.instance}


@dataclass
class Rule:
    """Its alert about ``target`` is ``active`` in these spans; without one it selects nothing."""

    name: str
    query: str
    target: Target | None
    active: tuple = ()
    delay: int = 60
    severity: str = "critical"

    @property
    def labels(self):
        own = self.target.labels if self.target else {}
        return {"alertname": self.name, "severity": self.severity, **own}

    def fires(self, at):
        return within([(start + self.delay, end) for start, end in self.active], at)


class VirtualClock:
    now = 1_900_000_000.0

    def wall(self):
        return self.now

    def sleep(self, seconds):
        self.now += seconds


@dataclass
class Stack:
    """``counters`` has the times at which each metric rose, and ``stopped`` spans by server."""

    clock: object = field(default_factory=VirtualClock)
    zero: float = VirtualClock.now
    skew: float = 0.0
    targets: list = field(default_factory=list)
    rules: list = field(default_factory=list)
    counters: dict = field(default_factory=dict)
    stopped: dict = field(default_factory=dict)
    receiver: str = "phone"
    silences: list = field(default_factory=list)
    requests: list = field(default_factory=list)
    names: dict = field(default_factory=dict)
    has_uptime: bool = True

    def install(self, monkeypatch):
        clock = SimpleNamespace(time=lambda: self.now + self.zero)
        for module in ("reader", "prometheus", "alertmanager", "uptime_kuma"):
            monkeypatch.setattr(f"blackstart.observe.monitors.{module}.time", clock)
        monkeypatch.setattr(MonitorReader, "_relay", lambda *_: self.relay)
        return self

    @property
    def now(self):
        return self.clock.wall() - self.zero

    def reader(self, *kinds, **keys):
        return MonitorReader(
            inventory_with(monitors=declared(*kinds or ["prometheus"]), **keys), None
        )

    def compare(self, kind="prometheus", late=0, budget=300, losses=(), **keys):
        """Take a baseline, and wait for the monitors after an outage of ``app``."""
        reader, zero = self.reader(kind, **keys), self.zero
        before = take_baseline(reader.read(reader.servers()), ["app"], reader.inventory, {})
        self.clock.sleep(50 + late)
        outage = OutageTimes(
            zero, zero, zero + 50, zero + budget, losses, reader.inventory.tolerate
        )
        return wait_for_monitors(reader, before, outage, clock=self.clock, report=print)[0]

    def alerting(self, recovered=130, kinds=("prometheus", "alertmanager")):
        reader, reads, zero = self.reader(*kinds), [], self.zero
        while self.now <= recovered + 30:
            reads += reader.read(reader.servers(), reads)
            self.clock.sleep(10)
        outage = OutageTimes(zero, zero, zero + recovered, zero + 300)
        return judge_alerting(reads, OutageScope(["app"], ["app"]), outage)[0]

    def relay(self, request):
        if request["action"] == "resolve":
            return self.names
        if within(self.stopped.get(request["kind"], ()), self.now):
            return {"failed": "Connection refused"}
        self.requests += [(request["method"], path) for path in request["paths"].values()]
        paths = request["paths"].items()
        return {"bodies": {key: self._body(request, unquote_plus(path)) for key, path in paths}}

    def _body(self, request, path):
        if path == "/metrics":
            return (
                self._kuma() if request["kind"] == "uptime-kuma" else self._metrics(request["kind"])
            )
        if request["kind"] == "alertmanager":
            return json.dumps(self._alertmanager(request, path))
        if "targets" in path:
            listed = (own for own in self.targets if within(own.listed, self.now))
            return json.dumps({"data": {"activeTargets": [*map(self._target, listed)]}})
        if "rules" in path:
            return json.dumps(
                {"data": {"groups": [{"interval": 15, "rules": [*map(self._rule, self.rules)]}]}}
            )
        return json.dumps({"data": {"result": [*self._query(path)]}})

    def _ticks(self, interval=15, phase=1):
        ticks = range(phase - interval * (1 + 120 // interval), int(self.now) + 1, interval)
        return [at for at in ticks if not within(self.stopped.get("prometheus", ()), at)]

    def _unix(self, at):
        return self.zero + self.skew + at

    def _date(self, at):
        return datetime.fromtimestamp(self._unix(at), UTC).isoformat()

    def _target(self, target):
        is_probe = target.red is not None
        url = f"localhost:9115/probe?target={target.instance}" if is_probe else target.instance
        fixed = {"health": "unknown", "lastError": "", "scrapeInterval": f"{target.interval}s"}
        return {"labels": target.labels, "scrapeUrl": f"http://{url}", **fixed}

    def _rule(self, rule):
        at = self._ticks(phase=8)[-1]
        alert = {"labels": rule.labels, "state": "firing" if rule.fires(at) else "pending"}
        alerts = [
            alert | {"activeAt": self._date(start)}
            for start, end in rule.active
            if start <= at < end
        ]
        fixed = {"type": "alerting", "name": rule.name, "query": rule.query, "duration": rule.delay}
        return {**fixed, "health": "ok", "lastEvaluation": self._date(at), "alerts": alerts}

    def _query(self, query):
        def series(name, labels, values):
            samples = [(self._unix(at), str(int(value))) for at, value in values]
            return [{"metric": {"__name__": name, **labels}, "values": samples}] if samples else []

        if query.endswith("time()"):
            yield self._unix(self.now)
        for own in self.targets if "up|probe_success" in query else ():
            ticks = [at for at in self._ticks(own.interval) if within(own.listed, at)]
            yield from series("up", own.labels, ((at, not within(own.down, at)) for at in ticks))
            ticks = [at for at in ticks if own.red is not None and not within(own.down, at)]
            yield from series(
                "probe_success", own.labels, ((at, not within(own.red, at)) for at in ticks)
            )
        for rule in self.rules:
            if "ALERTS" in query:
                yield from series(
                    "ALERTS",
                    rule.labels,
                    ((at, 1) for at in self._ticks(phase=8) if rule.fires(at)),
                )
            for selector, label, number in re.findall(r'replace\((.+?),"(\w+)","(\d+)"', query):
                if rule.target and selector in rule.query:
                    yield {"metric": {**rule.target.labels, label: number}}

    def _metrics(self, kind):
        started = max(
            (end for _, end in self.stopped.get(kind, ()) if end <= self.now), default=-999
        )
        lines = [
            f"process_start_time_seconds {self._unix(started)}",
            "prometheus_notifications_alertmanagers_discovered 1",
        ]
        for name, times in self.counters.items():
            total = sum(started <= at <= self.now for at in times)
            lines.append(f'{name}{{integration="webhook"}} {total}')
        return "\n".join(lines)

    def _alertmanager(self, request, path):
        if request["method"] == "POST":
            self.silences.append(
                json.loads(request["body"]) | {"id": "1", "status": {"state": "active"}}
            )
            return {"silenceID": "1"}
        if request["method"] == "DELETE":
            self.silences[:] = [own for own in self.silences if not path.endswith(own["id"])]
        routing = {"receivers": [{"name": self.receiver}], "status": {"silencedBy": self.silences}}
        return {
            "status": {"config": {"original": CONFIGURATION}},
            "alerts": [
                {"labels": own.labels, **routing} for own in self.rules if own.fires(self.now)
            ],
            "silences": self.silences,
        }.get(path.rpartition("/")[2])

    def _kuma(self):
        lines = ["# TYPE monitor_status gauge"]
        for own in (target for target in self.targets if target.red is not None):
            results = [not within(own.red, at) for at in self._ticks(own.interval)]
            labels = f'monitor_name="{own.job}",monitor_type="keyword",monitor_url="{own.instance}"'
            lines.append(f"monitor_status{{{labels}}} {results[-1]:d}")
            lines.append(f"monitor_response_time{{{labels}}} {len(results) if results[-1] else -1}")
            if self.has_uptime:
                lines.append(
                    f'monitor_uptime_ratio{{{labels},window="1d"}} {sum(results) / len(results)}'
                )
        return "\n".join(lines)
