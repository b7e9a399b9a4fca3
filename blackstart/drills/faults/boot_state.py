"""Reads which boot a node is in. The kernel generates a new boot ID at every boot (random(4))."""

from __future__ import annotations

from dataclasses import dataclass

from blackstart.drivers.base import SiteDrivers
from blackstart.errors import DriverError, Rejected
from blackstart.pace import paced

LOOK = "cat /proc/sys/kernel/random/boot_id; systemctl is-system-running"
COMMAND_TIMEOUT_S = paced(10.0)
BITE_WINDOW_S = paced(30.0)
"""Seconds after a reboot command at which a node that still runs has certainly ignored it."""


@dataclass(frozen=True, slots=True)
class BootStatus:
    """A node's boot ID, and the system state that ``systemctl is-system-running`` reports."""

    boot_id: str
    state: str

    @property
    def has_finished_booting(self) -> bool:
        """Whether the boot has finished. The state ``degraded`` counts as finished."""
        return self.state in {"running", "degraded"}


def read_boot(site: SiteDrivers, node: str) -> BootStatus:
    """Read a node's boot ID and system state over ssh. Raises ``DriverError`` if that fails."""
    result = site.runner.run(node, LOOK, timeout_s=COMMAND_TIMEOUT_S)
    lines = result.stdout.split()
    if len(lines) != 2:
        raise Rejected(f"{node}: {LOOK!r} failed: {result.describe_failure()}")
    return BootStatus(boot_id=lines[0], state=lines[1])


def try_read_boot(site: SiteDrivers, node: str) -> BootStatus | None:
    """Read a node's boot ID and system state, or drop its connection and return ``None``."""
    try:
        return read_boot(site, node)
    except DriverError:
        site.runner.forget(node)
        return None
