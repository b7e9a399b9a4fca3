"""Build the MQTT messages that present a site as a Home Assistant device."""

from collections.abc import Iterator, Mapping
from datetime import UTC, date, datetime
from typing import Any

from blackstart.model.results.verdict import Verdict
from blackstart.model.site.inventory import Inventory
from blackstart.reports.findings.store import FindingStore
from blackstart.reports.findings.table import open_critical_findings, overdue_findings
from blackstart.reports.history.record import DrillHistory
from blackstart.runtime.redaction import without_log_lines
from blackstart.verify.automation.metrics import DECISIONS, LatestGoNoGoDecision
from blackstart.verify.automation.watch.state import DECISION_WORDS, WatchState

DISCOVERY = "homeassistant"
"""Home Assistant's default topic prefix for MQTT discovery."""
Payload = dict[str, Any]
ENTITIES: Mapping[str, tuple[str, str, Payload]] = {
    "problem": ("binary_sensor", "Needs attention", {"device_class": "problem"}),
    "drill": (
        "sensor",
        "Last drill",
        {"device_class": "enum", "options": [it.value for it in Verdict]},
    ),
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
    "twin_drill": ("sensor", "Last twin drill", ENTITIES["drill"][2]),
}
"""The additional entity of a site that has twin drills."""


def messages(  # noqa: PLR0913 - one parameter per source of results
    inventory: Inventory,
    history: DrillHistory,
    book: FindingStore,
    decided: LatestGoNoGoDecision | None,
    today: date,
    *,
    watch: WatchState | None = None,
    standing: DrillHistory | None = None,
) -> Mapping[str, Payload]:
    """Return the payloads by topic: the discovery messages first, then the state.

    ``standing`` has the drills that still count for the site's status; by default, all do.
    """
    state = _state_payload(inventory, history, book, decided, today)
    if any(line.slower or line.flaky for line in (standing or history).lines):
        state["problem"] = "ON"
    state |= dict.fromkeys(WATCH_ENTITIES)  # they remain in Home Assistant after watch disable
    entities = dict(ENTITIES)
    if history.twins:
        entities |= TWIN_ENTITIES
    if watch is not None:
        entities |= WATCH_ENTITIES
        state["watch"] = DECISION_WORDS[watch.verdict or Verdict.UNPROVEN]
        state["watch_deadline"] = watch.deadline.isoformat() if watch.deadline else None
        if watch.verdict is Verdict.FAIL or watch.list_malfunctions(datetime.now(UTC)):
            state["problem"] = "ON"
    topic = f"blackstart/{inventory.site}/state"
    return {**dict(_discovery_messages(inventory.site, topic, entities)), topic: state}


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


def _state_payload(
    inventory: Inventory,
    history: DrillHistory,
    book: FindingStore,
    decided: LatestGoNoGoDecision | None,
    today: date,
) -> Payload:
    """Return the value of each entity; Home Assistant shows ``None`` as unknown."""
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
        "drill": last.verdict.value if last else None,
        "reason": without_log_lines(last.reason) if last else None,
        "recovery": last.recovery_s if last else None,
        "passed": passed.isoformat() if passed else None,
        "verify": decided.decision if decided else None,
        "overdue": late,
        "twin_drill": twin.verdict.value if twin else None,
    }
