"""Read Prometheus: its targets, probes, rules and alerts, in a fixed number of requests.

If relabelling drops or renames ``probe_success``, only the scrape of the prober is judged, and not
the result of its probe.
"""

import json
import math
import time
from collections import defaultdict
from collections.abc import Iterator
from dataclasses import asdict
from datetime import datetime
from itertools import pairwise
from statistics import median_low
from typing import Any
from urllib.parse import parse_qs, urlencode

from blackstart.observe.monitors.labels import (
    KUMA_TYPES_WITHOUT_HOST,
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
lazy from blackstart.observe.monitors import promql

Json = dict[str, Any]
MIN_HISTORY_S, MAX_HISTORY_S = 600, 3600
REMOTE_DELAY_S = 60.0
"""How late a sample may arrive through remote write or federation."""
CRITICAL = ("critical", "crit", "page", "emergency", "fatal", "disaster")
_HOST_LABELS = ("host", "hostname", "node", "nodename", "monitor_hostname", "monitor_url")
_SELECTOR_LABEL = "blackstart_selector"


def read_snapshot(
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


def _named_hosts(labels: Labels) -> list[str]:
    """Return the hosts in a series' labels, other than that of its ``instance``."""
    names = ["exported_instance", *_HOST_LABELS]
    if labels.get("monitor_type") in KUMA_TYPES_WITHOUT_HOST:
        names = [name for name in names if not name.startswith("monitor_")]
    hosts = hosts_in(*(labels.get(name, "") for name in names))
    return [host for host in hosts if host not in LOOPBACK]


def _probed_endpoint(target: Json) -> str:
    """Return the endpoint that a target's exporter is asked to test, if there is one."""
    url: str = target["scrapeUrl"]
    return parse_qs(url.partition("?")[2]).get("target", [""])[0]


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
        targets = data["targets"]["activeTargets"] or []
        probes, without_target = self._assign_probes(targets)
        for target, own_probes in zip(targets, probes, strict=True):
            self._add_check(target["labels"], self._check(target, own_probes))
        for series in without_target:
            self._add_probe_without_target(series)
        self._rules = [
            (group, rule) for group in data["rules"]["groups"] for rule in group["rules"]
        ]

    def _time(self, text: str) -> float:
        return max(datetime.fromisoformat(text).timestamp() + self.offset_s, 0.0)

    def _add_check(self, labels: Labels, check: MonitorCheck) -> None:
        self.checks[check.check] = check
        for key in ("job", "instance"):
            self._targets[key, labels.get(key)].append((labels, check))

    def _select(self, labels: Labels, metric: str) -> list[Json]:
        """Return the series of a metric whose labels agree with these."""
        wanted = {**labels, "__name__": metric}
        return [
            series
            for series in self._series[_job_and_instance(labels)]
            if all(series["metric"].get(key, value) == value for key, value in wanted.items())
        ]

    def _samples(self, *selected: Json) -> dict[float, float]:
        """Return the lowest value of these series at each time."""
        lowest: dict[float, float] = {}
        for series in selected:
            for at, value in series.get("values") or [series["value"]]:
                lowest[at] = min(float(value), lowest.get(at, math.inf))
        return {at + self.offset_s: value for at, value in lowest.items()}

    def _values(self, labels: Labels, metric: str) -> dict[float, float]:
        """Return the samples of a metric that one target has produced, by time."""
        return self._samples(*self._select(labels, metric))

    def _assign_probes(self, targets: list[Json]) -> tuple[list[list[Json]], list[Json]]:
        """Return the ``probe_success`` series of each target, and those that belong to none.

        ``metric_relabel_configs`` may rewrite their labels, but not those of ``up``. Such a series
        is matched by its timestamps, because each target is scraped at its own offset.
        """
        probes = [self._select(target["labels"], "probe_success") for target in targets]
        scrapes: dict[int, dict[float, float]] = {}
        for index, (target, matches) in enumerate(zip(targets, probes, strict=True)):
            if _probed_endpoint(target):
                scrapes[index] = self._values(target["labels"], "up")
            elif len(matches) > 1 or (matches and "exported_instance" in matches[0]["metric"]):
                matches.clear()  # the target relays other probers' results, as in federation
        assigned = {id(series) for matches in probes for series in matches}
        without_target = []
        for series in self._data["samples"]["result"]:
            if series["metric"]["__name__"] == "probe_success" and id(series) not in assigned:
                times = self._samples(series).keys()
                candidates = [
                    probes[index]
                    for index, scraped in scrapes.items()
                    if times <= scraped.keys() and times.isdisjoint(self._samples(*probes[index]))
                ]
                if len(candidates) == 1:
                    candidates[0].append(series)
                else:
                    without_target.append(series)
        return probes, without_target

    def _add_probe_without_target(self, series: Json) -> None:
        """Add a probe that is known only by its series, unless that has ended."""
        labels = {key: value for key, value in series["metric"].items() if key != "__name__"}
        results = self._samples(series)
        intervals = [later - earlier for earlier, later in pairwise(results)]
        interval_s = median_low(intervals) if intervals else None
        age_s = float(self._data["time"]["result"][0]) + self.offset_s - max(results)
        if interval_s and age_s > 2 * interval_s + REMOTE_DELAY_S:
            return
        job, instance = _job_and_instance(labels)
        subject = labels.get("exported_instance", instance)
        host, port = split_endpoint(subject)
        check = MonitorCheck(
            check=identity(labels),
            name=f"{clean(job)} {clean(subject)}",
            instance=instance,
            # A loopback address is that of the prober, whose machine is unknown.
            hosts=hosts_in("" if host in LOOPBACK else host, *_named_hosts(labels)),
            port=port,
            samples=tuple((at, bool(value)) for at, value in results.items()),
            interval_s=interval_s,
            reason=self._probe_reason(labels),
        )
        self._add_check(labels, check)

    def _check(self, target: Json, probes: list[Json]) -> MonitorCheck:
        labels, url = target["labels"], target["scrapeUrl"].partition("?")[0]
        job, instance = _job_and_instance(labels)
        subject = _probed_endpoint(target) or url
        scrapes, results = self._values(labels, "up"), self._samples(*probes)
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
            interval_s=promql.parse_seconds(target.get("scrapeInterval", "1m")),
            reason=clean(target["lastError"])
            or self._probe_reason(probes[-1]["metric"] if probes else labels),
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
        named = _named_hosts(labels)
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
        kept = ",".join(("job", "instance", "exported_instance", "monitor_type", *_HOST_LABELS))
        query = " or ".join(
            f'label_replace({selector},"{_SELECTOR_LABEL}","{number}","","")'
            for number, (selector, _) in enumerate(users)
        )
        body = client.get({"": _query(f"count by ({kept},{_SELECTOR_LABEL}) ({query})")})[""]
        for series in json.loads(body)["data"]["result"]:
            source = self._source(series["metric"])
            for rule in users[int(series["metric"][_SELECTOR_LABEL])][1]:
                rule.sources.append(source)
