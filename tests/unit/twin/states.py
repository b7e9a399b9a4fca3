"""Snapshots of a small server, and of twins that differ from it."""

from blackstart.hoststate.model import HostState, Listener, Modules, Ports, System, Unit, Units
from blackstart.model.observed import Observed, unknown_fact
from blackstart.twin.snapshot import Interface, Mount, Snapshot

RUNNING = Unit(active="active", sub="running", file="enabled", age_s=500)
FAILED = Unit(active="failed", sub="failed", file="enabled")
DEAD = Unit(active="inactive", sub="dead", file="enabled")
UNITS = {"nginx.service": RUNNING, "cron.service": RUNNING}
LISTENERS = {"80/tcp": Listener(program="nginx", unit="nginx.service")}
MOUNTS = {"/": Mount("/dev/vda1", "ext4")}


def snapshot(units=UNITS, listeners=LISTENERS, state="running", containers=None, **changes):
    def seen(value):
        return Observed(source="test", value=value)

    no_systemd = unknown_fact("test", "it does not run systemd")
    modules = changes.pop("modules", Modules())
    system = HostState(
        system=seen(System(kernel="6.1.0", boot_id=changes.pop("boot_id", "host"))),
        packages=unknown_fact("test", "not read"),
        files=unknown_fact("test", "not read"),
        modules=seen(modules),
        units=no_systemd if units is None else seen(Units(state=state, units=units, age_s=5000)),
        ports=seen(Ports(listeners=listeners)),
        containers=seen(containers or {}),
    )
    fields = {
        "addresses": {"192.0.2.10/24": Interface("eth0")},
        "routes": {"default via 192.0.2.1": "eth0"},
        "mounts": MOUNTS,
        "podman": {},
    }
    return Snapshot(system, **fields | changes)
