"""A site as a device of Home Assistant: discovery messages and one state, for an MQTT broker."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from datetime import date
from typing import Any

from blackstart.model.inventory import Inventory
from blackstart.model.verdict import Verdict
from blackstart.monitoring.metrics import DECISIONS, Decided
from blackstart.reports.findings.book import Book
from blackstart.reports.findings.table import overdue
from blackstart.reports.history.record import History

DISCOVERY = "homeassistant"
"""The prefix under which Home Assistant looks for devices, unless it is configured otherwise."""
Text = dict[str, Any]
ENTITIES: Mapping[str, tuple[str, str, Text]] = {
    "problem": ("binary_sensor", "Needs a look", {"device_class": "problem"}),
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
"""By its key in the state: the kind of entity, its name, and what else Home Assistant asks."""


def messages(
    inventory: Inventory, history: History, book: Book, decided: Decided | None, today: date
) -> Mapping[str, Text]:
    """All messages by topic, the discovery first."""
    state = _state(inventory, history, book, decided, today)
    topic = f"blackstart/{inventory.site}/state"
    return {**dict(_discovery(inventory.site, topic)), topic: state}


def _discovery(site: str, topic: str) -> Iterator[tuple[str, Text]]:
    node = f"blackstart_{site}"
    for key, (kind, name, more) in ENTITIES.items():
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


def _state(
    inventory: Inventory, history: History, book: Book, decided: Decided | None, today: date
) -> Text:
    """``None`` is an unknown state there."""
    last = max((line.last for line in history.lines), key=lambda it: it.started, default=None)
    passed = max((line.proven for line in history.lines if line.proven), default=None)
    late = len(overdue(book, inventory, today))
    no_go = decided is not None and decided.decision == "no-go"
    wrong = late > 0 or no_go or history.verdict is Verdict.FAIL
    return {
        "problem": "ON" if wrong else "OFF",
        "drill": last.verdict.value if last else None,
        "reason": last.reason if last else None,
        "recovery": last.recovery_s if last else None,
        "passed": passed.isoformat() if passed else None,
        "verify": decided.decision if decided else None,
        "overdue": late,
    }
