"""The rack's ``quick`` topology: a hypervisor in a container, whose drills take about a minute."""

from __future__ import annotations

import shlex
from collections.abc import Mapping
from pathlib import Path

from blackstart.practice.rack.demo.drills import QUICK_INVENTORY
from blackstart.practice.replay.rack_control import inventory_with_changes
from tests.support.paths import ROOT
from tests.support.rack.command import on

NODE, GUEST = "pve1", "docker1"
APP_URL = "http://10.77.0.60:8080/"
APP_UNIT = """\
[Service]
ExecStart=/usr/bin/busybox httpd -f -p 8080 -h /opt/web/data
[Install]
WantedBy=multi-user.target
"""
BUDGET = "60s"
"""About twice the time of a reboot. A drill waits this long for what does not come back."""
BUDGETED = ("guests/maas", f"guests/{GUEST}", "dns/servers/maas", "dhcp/maas", "services/web")
APP = {"services/app": {"http": APP_URL, "guest": GUEST, "budget": BUDGET}}
"""The inventory's entry for the service that ``install_app`` adds."""


def write_inventory(directory: Path, changes: Mapping[str, object] | None = None) -> Path:
    """Write the topology's inventory with short budgets and further changes, by their paths."""
    values = {"hold": "3s", "settle": "10s", "dead_man": "20s"}
    values |= {f"nodes/{NODE}/boot_budget": BUDGET}
    values |= {f"{path}/budget": BUDGET for path in BUDGETED}
    return inventory_with_changes(ROOT / QUICK_INVENTORY, values | dict(changes or {}), directory)


def guest_consents(*faults: str) -> dict[str, object]:
    """Return the change of the inventory that permits these faults on the guest."""
    return {f"guests/{GUEST}/may_break": {fault: {"until": "2099-12-31"} for fault in faults}}


def install_app() -> None:
    """Enable and start a web server in the guest, as ``app.service``."""
    write = f"printf %s {shlex.quote(APP_UNIT)} >/etc/systemd/system/app.service"
    on(GUEST, f"{write} && systemctl enable --now app.service && sync")
