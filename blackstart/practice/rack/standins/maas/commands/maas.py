"""``maas status``: the services of the snap, as its own pebble lists them."""

from __future__ import annotations

import os
import sys
import time
from collections.abc import Iterator
from datetime import datetime

from ..units import (
    DHCPD,
    NAMED,
    RACKD,
    REGIOND,
    SystemdControlProtocol,
    SystemdUnitControl,
    SystemdUnitStatus,
)

USAGE = "usage: maas status"
SERVICES = {
    "agent": RACKD,
    "apiserver": REGIOND,
    "bind9": NAMED,
    "dhcpd": DHCPD,
    "dhcpd6": None,
    "http": REGIOND,
    "ntp": None,
    "proxy": None,
    "rackd": RACKD,
    "regiond": REGIOND,
    "syslog": None,
}
"""The systemd unit behind each service of the snap; ``None`` if the stand-in lacks the service.
"""
HEAD = ("Service", "Startup", "Current", "Since")
_WRITTEN = "%a %Y-%m-%d %H:%M:%S"


def main(arguments: list[str]) -> int:
    """Run ``maas status``. Returns 2 for any other subcommand, and 1 without root."""
    if arguments != ["status"]:
        print(f"{USAGE} (of the vendor's command nothing else is here)", file=sys.stderr)
        return 2
    if os.geteuid() != 0:
        print("maas status: this command must be run as root", file=sys.stderr)
        return 1
    print("\n".join(status_table_lines(SystemdUnitControl(), time.time())))
    return 0


def status_table_lines(units: SystemdControlProtocol, now: float) -> Iterator[str]:
    """Yield the lines of the ``maas status`` table; ``now`` is the current Unix time."""
    states = units.states(REGIOND, RACKD, NAMED, DHCPD)
    rows = [
        HEAD,
        *(
            _service_row(name, unit, states.get(unit or ""), now)
            for name, unit in _sorted_services()
        ),
    ]
    widths = [max(len(row[column]) for row in rows) for column in range(len(HEAD))]
    for row in rows:
        cells = (cell.ljust(width) for cell, width in zip(row, widths, strict=True))
        yield "  ".join(cells).rstrip()


def _sorted_services() -> list[tuple[str, str | None]]:
    return sorted(SERVICES.items())


def _service_row(
    name: str, unit: str | None, state: SystemdUnitStatus | None, now: float
) -> tuple[str, str, str, str]:
    if unit is None:
        return name, "disabled", "inactive", "-"
    current = _pebble_state(state)
    since = _format_since(state.since, now) if state is not None and current == "active" else "-"
    return name, "enabled", current, since


def _pebble_state(state: SystemdUnitStatus | None) -> str:
    """Translate a unit's state into pebble's: active, inactive, backoff or error."""
    if state is None:
        return "error"
    if state.sub == "auto-restart":
        return "backoff"
    return {"active": "active", "failed": "error"}.get(state.active, "inactive")


def _format_since(text: str, now: float) -> str:
    """Format a unit's start time as pebble does: ``today at 10:11 UTC``, or the date."""
    words = text.rpartition(" ")
    try:
        when = datetime.strptime(words[0], _WRITTEN)
    except ValueError:
        return "-"
    zone = words[2]
    days = (datetime.fromtimestamp(now).date() - when.date()).days
    if days == 0:
        return f"today at {when:%H:%M} {zone}"
    return f"yesterday at {when:%H:%M} {zone}" if days == 1 else f"{when:%Y-%m-%d}"
