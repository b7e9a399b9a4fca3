"""Read Prometheus: its targets, probes, rules and alerts, in a fixed number of requests."""

from __future__ import annotations

import json
import math
import time
from collections import defaultdict
from collections.abc import Iterator
from dataclasses import asdict
from datetime import datetime
from itertools import pairwise
from typing import Any
from urllib.parse import parse_qs, urlencode

from blackstart.observe.monitors import promql
from blackstart.observe.monitors.labels import (
    LOOPBACK,
    Labels,
    clean,
    hosts_in,
    identity,
    metric_total,
    split_endpoint,
)
from blackstart.observe.monitors.model import (
    Alert,
    AlertRule,
    MetricOrigin,
    MonitorCheck,
    MonitorClientProtocol,
    MonitorSnapshot,
)
from blackstart.runtime.redaction import without_secrets

Json = dict[str, Any]
MIN_HISTORY_S, MAX_HISTORY_S = 600, 3600
CRITICAL = ("critical", "crit", "page", "emergency", "fatal", "disaster")
_HOST_LABELS = ("host", "hostname", "node", "nodename", "monitor_hostname", "monitor_url")
_SELECTOR_LABEL = "blackstart_selector"


def read(
    client: MonitorClientProtocol, _previous: MonitorSnapshot | None, since: float
) -> MonitorSnapshot:
    """Read the server. Only a range query returns the times at which samples were taken."""
    sent_at = time.time()
    window_s = round(min(max(sent_at - since + 60, MIN_HISTORY_S), MAX_HISTORY_S))
    bodies = client.get(
        {
            "time": _query("time()"),
            "targets": "/api/v1/targets?state=active",
            "samples": _query(f'{{__name__=~"up|probe_success"}}[{window_s}s]'),
            "details": _query(
                '{__name__=~"node_uname_info|probe_http_status_code|probe_failed_due_to_regex"}'
            ),
            "rules": "/api/v1/rules",
            "fired": _query(f'ALERTS{{alertstate="firing"}}[{window_s}s]'),
            "metrics": "/metrics",
        }
    )
    metrics, now = bodies.pop("metrics"), time.time()
    data = {key: json.loads(body)["data"] for key, body in bodies.items()}
    server_time = float(data["time"]["result"][0])
    parser = _PrometheusReplyParser(
        data, offset_s=min(max(server_time, sent_at), now) - server_time
    )
    return MonitorSnapshot(
        server=client.server,
        at=now,
        started_at=metric_total(metrics, "process_start_time_seconds") + parser.offset_s,
        checks=parser.checks,
        alerts=[*parser.alerts()],
        fired=[*parser.fired()],
        rules=parser.rules(client),
        counters={
            (name, ""): int(metric_total(metrics, f"prometheus_notifications_{name}"))
            for name in ("errors_total", "alertmanagers_discovered")
        },
    )


def _query(expression: str) -> str:
    return f"/api/v1/query?{urlencode({'query': expression})}"


def _job_and_instance(labels: Labels) -> tuple[str, str]:
    return labels.get("job", ""), labels.get("instance", "")


class _PrometheusReplyParser:
    """Converts the replies of one read. ``offset_s`` corrects the server's clock."""

    def __init__(self, data: Json, offset_s: float) -> None:
        self._data, self.offset_s = data, offset_s
        self._series: dict[tuple[str, str], list[Json]] = defaultdict(list)
        self._nodenames: dict[str, str] = {}
        for series in (*data["samples"]["result"], *data["details"]["result"]):
            labels = series["metric"]
            self._series[_job_and_instance(labels)].append(series)
            if "nodename" in labels:
                self._nodenames[split_endpoint(labels.get("instance", ""))[0]] = labels["nodename"]
        self.checks: dict[str, MonitorCheck] = {}
        self._targets: dict[tuple[str, str | None], list[tuple[Labels, MonitorCheck]]] = (
            defaultdict(list)
        )
        for target in data["targets"]["activeTargets"] or ():
            labels, check = target["labels"], self._check(target)
            self.checks[check.check] = check
            for key in ("job", "instance"):
                self._targets[key, labels.get(key)].append((labels, check))
        self._rules = [
            (group, rule) for group in data["rules"]["groups"] for rule in group["rules"]
        ]

    def _time(self, text: str) -> float:
        return max(datetime.fromisoformat(text).timestamp() + self.offset_s, 0.0)

    def _values(self, labels: Labels, metric: str) -> dict[float, float]:
        """Return the samples of a metric that one target has produced, by time."""
        return {
            at + self.offset_s: float(value)
            for series in self._series[_job_and_instance(labels)]
            if series["metric"]["__name__"] == metric
            if all(series["metric"].get(key, own) == own for key, own in labels.items())
            for at, value in series.get("values") or [series["value"]]
        }

    def _check(self, target: Json) -> MonitorCheck:
        labels, (url, _, query) = target["labels"], target["scrapeUrl"].partition("?")
        job, instance = _job_and_instance(labels)
        subject = parse_qs(query).get("target", [url])[0]
        scrapes, results = self._values(labels, "up"), self._values(labels, "probe_success")
        is_slow_probe = not scrapes and url.endswith("/probe")
        if not scrapes and target["health"] != "unknown" and not is_slow_probe:
            scrapes = {self._time(target["lastScrape"]): target["health"] == "up"}
        # For a probe, ``up`` describes only the exporter.
        states = {at: bool(value) for at, value in (results or scrapes).items()}
        host, port = split_endpoint(subject)
        if host in LOOPBACK:  # as the exporter sees it
            host = split_endpoint(url)[0]
        named = (*(labels.get(key, "") for key in _HOST_LABELS), self._nodenames.get(host, ""))
        return MonitorCheck(
            check=identity(labels),
            name=f"{clean(job)} {clean(instance)}",
            instance=instance,
            hosts=hosts_in(instance, host, *named) if subject == url else hosts_in(host, *named),
            port=port,
            is_probe=bool(results) or is_slow_probe,
            samples=tuple((at, states.get(at)) for at in sorted(scrapes)),
            interval_s=promql.seconds(target.get("scrapeInterval", "1m")),
            reason=clean(target["lastError"]) or self._probe_reason(labels),
        )

    def _probe_reason(self, labels: Labels) -> str:
        if any(self._values(labels, "probe_failed_due_to_regex").values()):
            return "the response does not have the expected content"
        status = max(self._values(labels, "probe_http_status_code").values(), default=0)
        return f"HTTP {status:.0f}" if status else ""

    def _source(self, labels: Labels) -> MetricOrigin:
        """Find a series' target. One without an instance belongs to its job's only host."""
        instance = labels.get("instance", "")
        key = "instance" if instance else "job"
        checks = [
            check
            for own, check in self._targets[key, labels.get(key)]
            if all(labels.get(name, value) == value for name, value in own.items())
        ]
        hosts = checks[0].hosts if len({check.hosts for check in checks}) == 1 else (instance,)
        values = (labels.get(name, "") for name in ("exported_instance", *_HOST_LABELS))
        named = (host for host in hosts_in(*values) if host not in LOOPBACK)
        check = checks[0].check if len(checks) == 1 else ""
        return MetricOrigin(hosts=hosts_in(*named, *hosts), check=check, instance=instance)

    def _alert(self, labels: Labels, since: float, *, is_firing: bool) -> Alert:
        hidden = ("__name__", "alertname", "alertstate", "severity", "job")
        shown = without_secrets({key: clean(labels[key]) for key in labels if key not in hidden})
        return Alert(
            **asdict(self._source(labels)),
            id=identity(labels),
            name=clean(labels["alertname"]),
            details=clean(", ".join(f"{key}={value}" for key, value in shown.items())),
            unit=clean(labels.get("name", "")),
            since=since,
            is_firing=is_firing,
            is_critical=labels.get("severity", "").lower() in CRITICAL,
        )

    def alerts(self) -> Iterator[Alert]:
        """Yield the pending and firing alerts, whether or not they are silenced."""
        for _, rule in self._rules:
            for alert in rule.get("alerts") or ():
                since = self._time(alert["activeAt"])
                yield self._alert(alert["labels"], since, is_firing=alert["state"] == "firing")

    def fired(self) -> Iterator[Alert]:
        """Yield an alert for each time that one began to fire."""
        intervals = {rule["name"]: group["interval"] for group, rule in self._rules}
        for series in self._data["fired"]["result"]:
            labels = series["metric"]
            for earlier, at in pairwise((0.0, *(at for at, _ in series["values"]))):
                if at - earlier > 1.5 * intervals.get(labels["alertname"], 60):
                    yield self._alert(labels, at + self.offset_s, is_firing=True)

    def rules(self, client: MonitorClientProtocol) -> list[AlertRule]:
        """Return the alerting rules. What they select is queried, since any rule can be healthy."""
        recorded = {
            own["name"]: own["query"] for _, own in self._rules if own["type"] != "alerting"
        }
        rules: list[AlertRule] = []
        users: dict[str, list[AlertRule]] = defaultdict(list)
        for group, own in self._rules:
            if own["type"] != "alerting":
                continue
            query = promql.expand(own["query"], recorded)
            (memory_s, is_freshness), of_outage = (
                promql.memory(query),
                promql.outage_selectors(query),
            )
            is_known = memory_s is not None and math.isfinite(memory_s)
            rule = AlertRule(
                name=clean(own["name"]),
                delay_s=float(own["duration"]),
                interval_s=float(group["interval"]),
                evaluated_at=self._time(own["lastEvaluation"]),
                memory_s=memory_s + own.get("keepFiringFor", 0) if is_known else None,
                is_freshness=is_freshness,
                detects_outage=bool(of_outage),
                error=clean(own.get("lastError", "")),
            )
            rules.append(rule)
            for selector in of_outage or (promql.selectors(query) if is_freshness else ()):
                users[selector].append(rule)
        if users:
            self._add_sources(client, [*users.items()])
        return rules

    def _add_sources(
        self, client: MonitorClientProtocol, users: list[tuple[str, list[AlertRule]]]
    ) -> None:
        kept = ",".join(("job", "instance", "exported_instance", *_HOST_LABELS))
        query = " or ".join(
            f'label_replace({selector},"{_SELECTOR_LABEL}","{number}","","")'
            for number, (selector, _) in enumerate(users)
        )
        body = client.get({"": _query(f"count by ({kept},{_SELECTOR_LABEL}) ({query})")})[""]
        for series in json.loads(body)["data"]["result"]:
            source = self._source(series["metric"])
            for rule in users[int(series["metric"][_SELECTOR_LABEL])][1]:
                rule.sources.append(source)
