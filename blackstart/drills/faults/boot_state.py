"""Reads which boot a node is in. The kernel generates a new boot ID at every boot (random(4))."""

from dataclasses import dataclass

from blackstart.drivers.base import SiteDrivers
from blackstart.errors import DriverError, Rejected
from blackstart.linux.systemd import NO_SYSTEMD
from blackstart.pace import paced

LOOK = "cat /proc/sys/kernel/random/boot_id; systemctl is-system-running"
COMMAND_TIMEOUT_S = paced(10.0)
BITE_WINDOW_S = paced(30.0)
"""Seconds after a reboot command at which a node that still runs has certainly ignored it."""
_NOT_FOUND = 127


class NoSystemdError(Rejected):
    """The node has another init system than systemd."""


@dataclass(frozen=True, slots=True)
class BootStatus:
    """A node's boot ID, and the system state that ``systemctl is-system-running`` reports."""

    boot_id: str
    state: str

    @property
    def has_finished_booting(self) -> bool:
        """Whether the boot has finished, even ``degraded``. Without systemd, a login suffices."""
        return self.state in {"running", "degraded", NO_SYSTEMD}


def read_boot(site: SiteDrivers, node: str, *, needs_systemd: bool = True) -> BootStatus:
    """Read a node's boot ID and system state over ssh. Raises ``DriverError`` if that fails."""
    result = site.runner.run(node, LOOK, timeout_s=COMMAND_TIMEOUT_S)
    lines = result.stdout.split()
    if result.exit_code == _NOT_FOUND:
        lines.append(NO_SYSTEMD)
    if len(lines) != 2:
        raise Rejected(f"{node}: {LOOK!r} failed: {result.describe_failure()}")
    if needs_systemd and lines[1] == NO_SYSTEMD:
        raise NoSystemdError(f"{node} does not run systemd, which this fault needs")
    return BootStatus(boot_id=lines[0], state=lines[1])


def try_read_boot(site: SiteDrivers, node: str, *, needs_systemd: bool = True) -> BootStatus | None:
    """Read a node's boot ID and system state, or drop its connection and return ``None``."""
    try:
        return read_boot(site, node, needs_systemd=needs_systemd)
    except DriverError:
        site.runner.forget(node)
        return None
