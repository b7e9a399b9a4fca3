"""Explain that a fault could not be planned because its target does not run systemd."""

from collections.abc import Iterable

from blackstart.drills.faults.base import Fault
from blackstart.drills.faults.boot_state import try_read_boot
from blackstart.drivers.base import SiteDrivers
from blackstart.errors import Refusal
from blackstart.linux.systemd import NO_SYSTEMD
from blackstart.model.faults.table import kind_of


def require_systemd(site: SiteDrivers, faults: Iterable[Fault]) -> None:
    """Raise ``Refusal`` if a fault runs commands on a target that has another init system."""
    for fault in faults:
        kind = kind_of(fault.name)
        is_machine = fault.target in site.inventory.nodes | site.inventory.guests
        if not (is_machine and kind.needs_login) or kind.stops_guest or site.simulated:
            continue
        boot = try_read_boot(site, fault.target, needs_systemd=False)
        if boot is not None and boot.state == NO_SYSTEMD:
            use = "to confirm the boot" if kind.reboots else "for the dead-man timer that undoes it"
            reason = f"{fault.target} does not run systemd, which {fault.name} needs {use}"
            raise Refusal([f"{reason}; drill a reboot instead"])
