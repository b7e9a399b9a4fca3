"""Build the MQTT messages that present a site as a Home Assistant device."""

from collections.abc import Iterator, Mapping
from typing import Any

from blackstart.model.results.verdict import Verdict
from blackstart.reports.findings.table import open_critical_findings, overdue_findings
from blackstart.reports.history.proofs import ProofState
from blackstart.reports.history.status import StoredSiteStatus
from blackstart.runtime.redaction import without_log_lines
from blackstart.verify.automation.metrics import DECISIONS, LatestGoNoGoDecision
from blackstart.verify.automation.watch.state import DECISION_WORDS, WatchState

DISCOVERY = "homeassistant"
"""Home Assistant's default topic prefix for MQTT discovery."""
Payload = dict[str, Any]
_VERDICT_SENSOR = {"device_class": "enum", "options": [verdict.value for verdict in Verdict]}
_NEEDS_ATTENTION = (ProofState.FLAKY, ProofState.SLOWER, ProofState.CLOSED, ProofState.EXPIRED)
ENTITIES: Mapping[str, tuple[str, str, Payload]] = {
    "problem": ("binary_sensor", "Needs attention", {"device_class": "problem"}),
    "status": ("sensor", "Status", _VERDICT_SENSOR),
    "drill": ("sensor", "Last drill", _VERDICT_SENSOR),
    "recovery": (
        "sensor",
        "Last recovery",
        {"device_class": "duration", "unit_of_measurement": "s"},
    ),
    "passed": ("sensor", "Last drill that passed", {"device_class": "timestamp"}),
    "verify": ("sensor", "Last verify", {"device_class": "enum", "options": list(DECISIONS)}),
    "overdue": ("sensor", "Findings overdue", {"state_class": "measurement"}),
}
"""The platform, display name and further configuration of each entity, by its state key."""
WATCH_ENTITIES: Mapping[str, tuple[str, str, Payload]] = {
    "watch": ("sensor", "Nightly watch", {"device_class": "enum", "options": list(DECISIONS)}),
    "watch_deadline": ("sensor", "Watch deadline", {"device_class": "timestamp"}),
}
"""The additional entities of a site that has a nightly watch."""
TWIN_ENTITIES: Mapping[str, tuple[str, str, Payload]] = {
    "twin_drill": ("sensor", "Last twin drill", _VERDICT_SENSOR),
}
"""The additional entity of a site that has twin drills."""


def messages(
    status: StoredSiteStatus, decided: LatestGoNoGoDecision | None, watch: WatchState | None
) -> Mapping[str, Payload]:
    """Return the payloads by topic: the discovery messages first, then the state."""
    site, state = status.inventory.site, _state_payload(status, decided)
    if any(proof.state in _NEEDS_ATTENTION for proof in status.proofs):
        state["problem"] = "ON"
    state |= dict.fromkeys(WATCH_ENTITIES)  # they remain in Home Assistant after watch disable
    entities = dict(ENTITIES)
    if status.history.twins:
        entities |= TWIN_ENTITIES
    if watch is not None:
        entities |= WATCH_ENTITIES
        state["watch"] = DECISION_WORDS[watch.verdict or Verdict.UNPROVEN]
        state["watch_deadline"] = watch.deadline.isoformat() if watch.deadline else None
        if watch.verdict is Verdict.FAIL or watch.list_malfunctions(status.now):
            state["problem"] = "ON"
    topic = f"blackstart/{site}/state"
    return {**dict(_discovery_messages(site, topic, entities)), topic: state}


def _discovery_messages(
    site: str, topic: str, entities: Mapping[str, tuple[str, str, Payload]]
) -> Iterator[tuple[str, Payload]]:
    node = f"blackstart_{site}"
    for key, (kind, name, more) in entities.items():
        yield (
            f"{DISCOVERY}/{kind}/{node}/{key}/config",
            {
                "name": name,
                "unique_id": f"{node}_{key}",
                "state_topic": topic,
                "value_template": f"{{{{ value_json.{key} }}}}",
                "device": {"identifiers": [node], "name": f"blackstart {site}"},
                "origin": {"name": "blackstart"},
                **more,
                **({"json_attributes_topic": topic} if key == "problem" else {}),
            },
        )


def _state_payload(status: StoredSiteStatus, decided: LatestGoNoGoDecision | None) -> Payload:
    """Return the value of each entity; Home Assistant shows ``None`` as unknown."""
    inventory, history, book, today = status.inventory, status.history, status.book, status.today
    last = max(
        (line.newest_drill for line in history.lines), key=lambda it: it.started, default=None
    )
    passed = max(
        (line.last_passed_at for line in history.lines if line.last_passed_at), default=None
    )
    late = len(overdue_findings(book, inventory, today))
    no_go = decided is not None and decided.decision == "no-go"
    twin = max(
        (line.newest_drill for line in history.twins), key=lambda it: it.started, default=None
    )
    has_problem = late > 0 or no_go or bool(open_critical_findings(book, inventory, today))
    return {
        "problem": "ON" if has_problem else "OFF",
        "status": status.headline.verdict.value,
        "drill": last.verdict.value if last else None,
        "reason": without_log_lines(last.reason) if last else None,
        "recovery": last.recovery_s if last else None,
        "passed": passed.isoformat() if passed else None,
        "verify": decided.decision if decided else None,
        "overdue": late,
        "twin_drill": twin.verdict.value if twin else None,
    }
