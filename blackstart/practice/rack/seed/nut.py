"""NUT on the machines: the NAS is the primary of the UPS, the hypervisors are secondaries."""

import hashlib
from pathlib import Path

from blackstart.practice.rack.seed import base, files
from blackstart.practice.rack.topology import UPS, RackMachine, RackTopology

FINAL_DELAY_S = {"primary": 40, "secondary": 5}
"""NUT's FINALDELAY for each role; the NAS waits until its clients have unmounted its shares."""
# An emulated machine may pause for long, and its clock jumps when it wakes from a saved state.
SERVER = "LISTEN 0.0.0.0 3493\nMAXAGE 1000000\n"


def configure_nut(topology: RackTopology, machine: RackMachine, secrets: Path, root: Path) -> None:
    """Configure NUT on a machine, if the topology has a UPS."""
    if topology.ups is None:
        return
    primary = machine.name == topology.ups
    role = "primary" if primary else "secondary"
    server = "localhost" if primary else topology.machine(topology.ups).address
    etc = root / "etc/nut"
    files.copy_packaged_tree("nut", root)
    base.write(etc / "nut.conf", f"MODE={'netserver' if primary else 'netclient'}\n")
    base.write(
        etc / "upsmon.conf",
        f"MONITOR {UPS}@{server} 1 {role} {_password(secrets, role)} {role}\n"
        'SHUTDOWNCMD "/sbin/shutdown -h +0"\n'
        "POWERDOWNFLAG /etc/killpower\n"
        f"FINALDELAY {FINAL_DELAY_S[role]}\n"
        "OFFDURATION -1\n",
        mode=0o640,
    )
    base.enable_unit(root, "nut.target")
    base.enable_unit(root, "nut-monitor.service", target="nut.target")
    base.enable_unit(root, "ups-running.service")
    base.enable_unit(root, "ups-stopping.service", target="shutdown.target")
    if primary:
        _configure_primary(topology, secrets, root)


def _configure_primary(topology: RackTopology, secrets: Path, root: Path) -> None:
    etc = root / "etc/nut"
    files.copy_packaged_tree("nut-primary", root)
    base.write(
        etc / "ups.conf",
        "driverpath = /usr/lib/blackstart-rack/ups\n\n"
        f"[{UPS}]\n    driver = dummy-ups\n    port = {UPS}@{topology.controller}\n",
    )
    base.write(etc / "upsd.conf", SERVER)
    users = (
        f"[{role}]\n    password = {_password(secrets, role)}\n    upsmon {role}\n"
        for role in FINAL_DELAY_S
    )
    base.write(etc / "upsd.users", "".join(users), mode=0o640)
    for unit in ("nut-server.service", "nut-driver.target"):
        base.enable_unit(root, unit, target="nut.target")
    wants = root / "etc/systemd/system/nut-driver.target.wants"
    wants.mkdir()
    (wants / f"nut-driver@{UPS}.service").symlink_to("/usr/lib/systemd/system/nut-driver@.service")


def _password(secrets: Path, role: str) -> str:
    return hashlib.sha256((secrets / "bmc-password").read_bytes() + role.encode()).hexdigest()[:24]
