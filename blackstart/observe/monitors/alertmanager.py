"""Read Alertmanager's routing and counters, and create and end a drill's silence."""

import json
import re
import time
from collections import defaultdict
from collections.abc import Iterable
from datetime import UTC, datetime
from urllib.parse import quote

from blackstart.observe.monitors.labels import clean, metric_total, parse_metric
from blackstart.observe.monitors.model import (
    AlertmanagerAlert,
    MonitorClientProtocol,
    MonitorSnapshot,
)
lazy from blackstart.observe.monitors.promql import parse_seconds

_COUNTERS = {
    "attempts": "alertmanager_notifications_total",
    "requests": "alertmanager_notification_requests_total",
    # ``notifications_failed_total`` rises only after minutes of retries.
    "failures": "alertmanager_notification_requests_failed_total",
}


def read_snapshot(
    client: MonitorClientProtocol, _previous: MonitorSnapshot | None, _since: float
) -> MonitorSnapshot:
    """Read the server. Its configuration has the receivers' URLs, so only names are kept."""
    bodies = client.get(
        {"status": "/api/v2/status", "metrics": "/metrics", "alerts": "/api/v2/alerts"}
    )
    configuration = json.loads(bodies["status"])["config"]["original"]
    counters: dict[tuple[str, str], int] = defaultdict(int)
    for name, metric in _COUNTERS.items():
        for labels, value in parse_metric(bodies["metrics"], metric):
            counters[name, clean(labels["integration"])] += int(value)

    def longest_setting_s(setting: str, default_s: float) -> float:
        settings = re.findall(rf"(?m)^( +)(?:- )?{setting}: (\w+)$", configuration)
        is_set_at_root = any(len(indent) == 2 for indent, _ in settings)
        return max(
            [0.0 if is_set_at_root else default_s, *(parse_seconds(text) for _, text in settings)]
        )

    return MonitorSnapshot(
        server=client.server,
        at=time.time(),
        started_at=metric_total(bodies["metrics"], "process_start_time_seconds"),
        counters=dict(counters),
        routings=[
            AlertmanagerAlert(
                clean(alert["labels"].get("alertname", "")),
                alert["labels"].get("instance", ""),
                tuple(clean(receiver["name"]) for receiver in alert["receivers"]),
                _describe_suppression(alert["status"]),
            )
            for alert in json.loads(bodies["alerts"])
        ],
        # Alertmanager writes this YAML itself, always in the same layout.
        integrations={
            clean(name.strip("'\"")): tuple(re.findall(r"(?m)^  (\w+)_configs:", body))
            for name, body in re.findall(r"(?m)^- name: (.+)\n((?: .*\n|\n)*)", configuration)
        },
        group_wait_s=longest_setting_s("group_wait", MonitorSnapshot.group_wait_s),
        group_interval_s=longest_setting_s("group_interval", MonitorSnapshot.group_interval_s),
    )


def _describe_suppression(status: dict[str, object]) -> str:
    causes = {"silencedBy": "a silence", "inhibitedBy": "another alert", "mutedBy": "a mute time"}
    return next((cause for key, cause in causes.items() if status.get(key)), "")


def create_silence(
    client: MonitorClientProtocol,
    author: str,
    comment: str,
    instances: Iterable[str],
    ends_at: float,
) -> str:
    """Silence the alerts of exactly these instances, and return the silence's ID."""
    escaped = (re.sub(r"[\\.+*?()|\[\]{}^$]", r"\\\g<0>", name) for name in sorted(instances))
    silence = {
        "matchers": [{"name": "instance", "value": "|".join(escaped), "isRegex": True}],
        # Alertmanager moves a start in the past to the present on its own clock.
        "startsAt": datetime.fromtimestamp(time.time() - 3600, UTC).isoformat(),
        "endsAt": datetime.fromtimestamp(ends_at, UTC).isoformat(),
        "createdBy": author,
        "comment": comment,
    }
    return clean(json.loads(client.send("POST", "/api/v2/silences", silence))["silenceID"])


def end_silences(client: MonitorClientProtocol, author: str) -> list[str]:
    """End an author's silences, also one whose ID a crash has lost, and return their IDs."""
    silences = json.loads(client.get({"": "/api/v2/silences"})[""])
    active = [
        silence["id"]
        for silence in silences
        if silence["createdBy"] == author and silence["status"]["state"] != "expired"
    ]
    for silence_id in active:
        client.send("DELETE", f"/api/v2/silence/{quote(silence_id, safe='')}")
    return [*map(clean, active)]
