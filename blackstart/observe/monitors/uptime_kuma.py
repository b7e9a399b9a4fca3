"""Read Uptime Kuma's ``/metrics``.

It has no timestamps. A test changes a monitor's response time or uptime, so a change between two
reads proves a test after the first of them.
"""

import time
from collections import defaultdict

from blackstart.observe.monitors.labels import (
    KUMA_TYPES_WITHOUT_HOST,
    Labels,
    clean,
    hosts_in,
    identity,
    parse_metric,
    split_endpoint,
)
from blackstart.observe.monitors.model import (
    Alert,
    AlertRule,
    MonitorCheck,
    MonitorClientProtocol,
    MonitorSnapshot,
)

DEFAULT_INTERVAL_S = 60.0
_DOWN, _UP, _MAINTENANCE = 0, 1, 3
_URL_TYPES = ("http", "keyword", "json-query", "real-browser", "websocket-upgrade")


def read_snapshot(
    client: MonitorClientProtocol, previous: MonitorSnapshot | None, _since: float
) -> MonitorSnapshot:
    """Read the server, and continue the samples of the ``previous`` read."""
    sent_at, text = time.time(), client.get({"": "/metrics"})[""]
    if "# TYPE monitor_status " not in text:
        raise ValueError("monitor_status is missing")
    values: dict[str, list[float]] = defaultdict(list)
    for labels, value in parse_metric(text, r"monitor_(?:status|response_time\w*|uptime_ratio)"):
        values[_monitor_id(labels)].append(value)
    snapshot = MonitorSnapshot(
        server=client.server, at=sent_at, fired=[*previous.fired] if previous else []
    )
    for labels, status in parse_metric(text, "monitor_status"):
        check = _check(labels, status, revision=repr(values[_monitor_id(labels)]))
        earlier = previous.checks.get(check.check) if previous else None
        check.samples = earlier.samples if earlier else ()
        if earlier is None or earlier.revision != check.revision:
            check.samples += ((previous.at if previous else 0.0, status == _UP),)
        elif status == _DOWN and max(values[check.check]) <= 0:
            # Version 1 reports no uptime, so nothing changes while a monitor is down.
            check.samples += ((max(sent_at - DEFAULT_INTERVAL_S, check.samples[-1][0]), False),)
        if status == _DOWN and earlier and earlier.reason != check.reason:
            alert = Alert(id=check.check, name=check.name, since=sent_at, is_firing=True)
            alert.check, alert.hosts = check.check, check.hosts
            snapshot.fired.append(alert)
        snapshot.checks[check.check] = check
        snapshot.rules.append(AlertRule(name=check.name, detects_outage=True, sources=[check]))
    return snapshot


def _monitor_id(labels: Labels) -> str:
    return identity({key: value for key, value in labels.items() if key.startswith("monitor_")})


def _check(labels: Labels, status: float, revision: str) -> MonitorCheck:
    # A monitor keeps the fields of the types that it had earlier, and unset ones are "null".
    fields = {key: value for key, value in labels.items() if value not in ("null", "undefined")}
    if labels["monitor_type"] in KUMA_TYPES_WITHOUT_HOST:
        host, port = "", 0
    elif labels["monitor_type"] in _URL_TYPES:
        host, port = split_endpoint(fields.get("monitor_url", ""))
    else:
        host, port = fields.get("monitor_hostname", ""), int(fields.get("monitor_port") or 0)
    return MonitorCheck(
        check=_monitor_id(labels),
        name=clean(labels["monitor_name"]),
        hosts=hosts_in(host),
        port=port,
        is_paused=status == _MAINTENANCE,
        reason=f"its {clean(labels['monitor_type'])} test fails" if status == _DOWN else "",
        revision=revision,
    )
