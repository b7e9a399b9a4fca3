"""States of a small server, and of twins that differ from it."""

from blackstart.copies.twin.comparison import MachineBaseline
from blackstart.model.site.inventory import Inventory
from blackstart.model.values.observed import Observed, unknown_fact
from blackstart.observe.hoststate.model import (
    AddressInterfaceInfo,
    HostState,
    KernelModules,
    ListeningPort,
    ListeningPorts,
    MountedFilesystemState,
    OsVersion,
    SystemdState,
    SystemdUnit,
)
from tests.support.copies import twin_host

RUNNING = SystemdUnit(active="active", sub="running", file="enabled", age_s=500)
FAILED = SystemdUnit(active="failed", sub="failed", file="enabled")
DEAD = SystemdUnit(active="inactive", sub="dead", file="enabled")
UNITS = {"nginx.service": RUNNING, "cron.service": RUNNING}
LISTENERS = {"80/tcp": ListeningPort(program="nginx", unit="nginx.service")}
MOUNTS = {"/": MountedFilesystemState(source="/dev/vda1", type="ext4")}
SITE = {"site": "home", "domain": "lan", "nodes": {"nas": {"address": twin_host.ADDRESS}}}


def snapshot(units=UNITS, listeners=LISTENERS, state="running", boot_id="host", **changes):
    """Return a state with these parts. One that is ``None`` could not be read."""
    values = {
        "system": OsVersion(kernel="6.1.0", boot_id=boot_id),
        "modules": KernelModules(),
        "units": None if units is None else SystemdState(state=state, units=units, age_s=5000),
        "ports": ListeningPorts(listeners=listeners),
        "containers": {},
        "addresses": {"192.0.2.10/24": AddressInterfaceInfo(name="eth0")},
        "routes": {"default via 192.0.2.1": "eth0"},
        "mounts": MOUNTS,
        "podman": {},
    }

    def observed(name, value):
        error = "it does not run systemd" if name == "units" else "exit 1"
        return (
            unknown_fact("test", error) if value is None else Observed(source="test", value=value)
        )

    parts = {name: observed(name, value) for name, value in (values | changes).items()}
    return HostState(**parts, runs_systemd=units is not None)


def baseline(state=None, **inventory):
    return MachineBaseline(
        "nas", state or snapshot(), twin_host.host(), Inventory.model_validate(SITE | inventory)
    )
