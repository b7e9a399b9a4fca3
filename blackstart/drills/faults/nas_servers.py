"""Find the systemd units that a NAS fault must stop to end the service of NFS or SMB."""

import re

from blackstart.drills.faults.base import FaultPlan
from blackstart.drills.faults.on_host import LOOK_TIMEOUT_S
from blackstart.drivers.base import SiteDrivers
from blackstart.errors import Rejected
from blackstart.linux.systemd import parse_blocks
from blackstart.model.faults.changes import StopUnitStep
from blackstart.model.faults.steps import Answers, SimulatedHostProtocol
lazy from blackstart.drills.faults.units import stop_steps_for_unit

NFS_UNITS = ("nfs-server.service", "nfs-kernel-server.service")
SMB_UNITS = ("smbd.service", "smb.service", "ksmbd.service")
DOMAIN_CONTROLLERS = ("samba-ad-dc.service", "samba.service")
"""Samba as an Active Directory domain controller, which serves SMB from the same unit."""
_LOGIN_UNIT = re.compile(
    r"(sshd?|dropbear|winbindd?|sssd.*|nslcd|nscd|dbus.*|systemd-logind|tailscaled)\.\w+"
)


def _state_query(units: tuple[str, ...]) -> str:
    """Return a command that shows units. Some names are aliases, so ``Id`` gives the real one."""
    return f"systemctl show --property=Id,ActiveState {' '.join(units)}"


def _active_units(site: SiteDrivers, host: str, units: tuple[str, ...]) -> list[str]:
    command = _state_query(units)
    result = site.runner.run(host, command, timeout_s=LOOK_TIMEOUT_S)
    if not result.ok:
        raise Rejected(f"{host}: {command!r} failed: {result.describe_failure()}")
    states = parse_blocks(result.stdout.splitlines())
    return list(dict.fromkeys(unit["Id"] for unit in states if unit.get("ActiveState") == "active"))


def nfs_stop_steps(site: SiteDrivers, host: str) -> tuple[StopUnitStep, ...]:
    """Return the steps that stop the NFS server and the helpers bound to it, such as mountd.

    Raises ``DriverError``.
    """
    active = _active_units(site, host, NFS_UNITS)
    if not active:
        raise Rejected(
            f"{host} has no active NFS server unit ({_state_query(NFS_UNITS)}); use the fault "
            "nas-block, which does not need one"
        )
    return stop_steps_for_unit(site, host, active[0])


def server_units(plan: FaultPlan) -> list[str]:
    """Return the file servers among the units that a plan stops."""
    return [unit for unit in (*NFS_UNITS, *SMB_UNITS) if unit in plan.stopped_units]


def smb_stop_steps(site: SiteDrivers, host: str) -> tuple[StopUnitStep, ...]:
    """Return the steps that stop Samba or ksmbd with their sockets, which ends every session.

    Raises ``Rejected`` if that would affect logins, or another ``DriverError``.
    """
    active = _active_units(site, host, (*SMB_UNITS, *DOMAIN_CONTROLLERS))
    remedy = "use the fault nas-block, which stops no unit, or remove smb from `protocols:`"
    if controller := next((unit for unit in active if unit in DOMAIN_CONTROLLERS), None):
        raise Rejected(
            f"{host} serves SMB from the domain controller {controller}, and stopping it would "
            f"also stop the domain's logins, Kerberos and DNS; {remedy}"
        )
    if not active:
        raise Rejected(f"{host} has no active SMB server unit ({', '.join(SMB_UNITS)}); {remedy}")
    steps = tuple(step for unit in active for step in stop_steps_for_unit(site, host, unit))
    for step in steps:
        if _LOGIN_UNIT.fullmatch(step.unit) or step.cuts_network():
            raise Rejected(
                f"{host}: {step.unit} would stop with the SMB server, and logins may need it; "
                f"{remedy}"
            )
    return steps


def _simulated_state(host: SimulatedHostProtocol, unit: str) -> str:
    return f"Id={unit}\nActiveState={'active' if host.active(unit) else 'inactive'}\n"


ANSWERS: Answers = {
    _state_query(NFS_UNITS): lambda host: _simulated_state(host, NFS_UNITS[0]),
    _state_query((*SMB_UNITS, *DOMAIN_CONTROLLERS)): lambda host: _simulated_state(
        host, SMB_UNITS[0]
    ),
}
