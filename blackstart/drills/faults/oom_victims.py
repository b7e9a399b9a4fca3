"""The services and containers that the OOM killer may end on a host without guests.

Which one the kernel picks is unknown in advance, so the undo covers all that were running.
"""

import re
from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from typing import Annotated, Literal

from pydantic import Field, TypeAdapter, ValidationError

from blackstart.drills.faults.memory_fill import WORKLOAD_GROUPS
from blackstart.drills.faults.memory_readings import IN_A_CONTAINER, read_oom_kills
from blackstart.drills.faults.oom_restart import RestartKilledServicesStep
from blackstart.drills.faults.service_processes import read_processes
from blackstart.drivers.base import SiteDrivers
from blackstart.errors import Rejected
from blackstart.linux.systemd import parse_blocks
from blackstart.linux.virtualisation import SHARES_KERNEL
from blackstart.model.faults.steps import PATIENCE_S, UndoStep
from blackstart.model.faults.undo import ENGINE_RUNS, Unit
from blackstart.pace import paced
lazy from blackstart.linux.cgroups import locate
lazy from blackstart.model.values.shell import to_shell

LOOK_TIMEOUT_S = paced(60.0)
ContainerId = Annotated[str, Field(pattern=r"^[0-9a-f]{12,64}$")]
_UNIT: TypeAdapter[str] = TypeAdapter(Unit)

_WORKLOAD = re.compile("|".join(f"/{it.replace('*', '[0-9]+')}/" for it in WORKLOAD_GROUPS))

RUNNING = f"""\
! {SHARES_KERNEL} || echo obstacle container
[ -r /sys/fs/cgroup/system.slice/memory.events ] || echo obstacle cgroups
grep -qsE '^(qemu-system|qemu-kvm|kvm$|lxc-start|libvirt_lxc)' /proc/[0-9]*/comm &&
    echo obstacle guests
if {ENGINE_RUNS}; then
    docker ps --no-trunc --format 'container {{{{.ID}}}} {{{{.Names}}}}' || exit
fi
echo
systemctl show --state=running --property=Id,Type,UnitFileState,TriggeredBy '*.service'"""
"""A script that prints obstacles to the drill, the running containers and the running services."""
_OBSTACLES = {
    "container": (
        "it is a container, so the memory of the machine around it would run out; " + IN_A_CONTAINER
    ),
    "cgroups": (
        "its kernel does not report OOM kills per service; that needs cgroup v2 with the memory "
        "controller (on a Raspberry Pi, add cgroup_enable=memory to cmdline.txt)"
    ),
    "guests": (
        "it runs virtual machines or system containers, which the drill could not start again; "
        "declare its hypervisor with `api:`"
    ),
}


class StartKilledServicesStep(UndoStep):
    """Undo step: start the listed services that have failed, and containers that have stopped.

    A service that ended cleanly, as an idle one does, is left alone, as is a removed container.
    ``RestartKilledServicesStep`` covers those that the kernel's log names, however they ended.
    """

    is_replaced_by_reboot = True
    kind: Literal["start-killed"] = "start-killed"
    units: Annotated[tuple[Unit, ...], Field(min_length=1)]
    containers: tuple[ContainerId, ...] = ()

    @property
    def _list_failed(self) -> str:
        return (
            "systemctl list-units --failed --plain --no-legend -- "
            f"{_quote_all(self.units)} | cut -d' ' -f1"
        )

    @property
    def _stopped_filter(self) -> str:
        filters = " ".join(f"--filter id={it[:12]}" for it in self.containers)
        return f"--filter status=exited {filters}"

    @property
    def _list_stopped(self) -> str:
        return f"docker ps --quiet {self._stopped_filter}"

    def list_crashed_command(self) -> str:
        """Return the command that prints the failed services, and containers that crashed."""
        command = self._list_failed
        if self.containers:
            command += (
                f"; ! {{ {ENGINE_RUNS}; }} || docker ps {self._stopped_filter} "
                "--format '{{.Names}} {{.Status}}' | awk '$3 != \"(0)\" { print $1 }'"
            )
        return command

    def command(self) -> str:
        """Return the command that starts them; a slow start continues in the background."""
        patiently = f"timeout --foreground {PATIENCE_S}"
        command = (
            f'u=$({self._list_failed}); [ -z "$u" ] || '
            f"{{ systemctl reset-failed -- $u; {patiently} systemctl start -- $u; }}"
        )
        if self.containers:
            command += f'; c=$({self._list_stopped}); [ -z "$c" ] || docker start $c'
        return f"{command}; true"

    def proof(self) -> str:
        """Return a test that none of the services has failed, and no container has stopped."""
        proof = f'u=$({self._list_failed}) && [ -z "$u" ]'
        if self.containers:
            proof += f' && c=$({self._list_stopped}) && [ -z "$c" ]'
        return proof


def _quote_all(units: Iterable[str]) -> str:
    return " ".join(to_shell(t"{unit}") for unit in units)


@dataclass(frozen=True, slots=True)
class RunningWorkloads:
    """A host's running services, and the names of its running Docker containers by id.

    ``on_demand`` are the services that start when they are next needed, not when they end.
    """

    units: tuple[str, ...]
    on_demand: tuple[str, ...]
    containers: dict[str, str]

    @property
    def undo(self) -> StartKilledServicesStep:
        """The step that starts any of them that was killed and did not return."""
        return StartKilledServicesStep(units=self.units, containers=tuple(self.containers))

    def plan_restart(self, site: SiteDrivers, host: str) -> RestartKilledServicesStep:
        """Return the step that brings back any process of theirs that is killed from now on.

        Raises ``DriverError``.
        """
        table, kernel = read_processes(site, host), read_oom_kills(site, host)
        units = (unit for unit in self.units if unit not in self.on_demand)
        expected = [entry for unit in units for entry in table.expected("unit", unit, unit)]
        for container, name in self.containers.items():
            expected += table.expected("container", name.partition(",")[0], container[:12])
        return RestartKilledServicesStep(
            boot_id=kernel.boot_id,
            newest=kernel.newest,
            uptime_s=table.uptime_s,
            expected=tuple(expected),
        )


def read_workloads(site: SiteDrivers, host: str, *, until_oom: bool = True) -> RunningWorkloads:
    """Read what the OOM killer could end. Raises ``DriverError``.

    With ``until_oom``, raises ``Rejected`` if the host's memory must not be filled until a kill.
    """
    result = site.runner.run(host, RUNNING, timeout_s=LOOK_TIMEOUT_S)
    if not result.ok:
        raise Rejected(
            f"{host}: the running services could not be listed: {result.describe_failure()}"
        )
    containers = {}
    for kind, first, *rest in (it.split() for it in result.stdout.splitlines() if " " in it):
        if kind == "obstacle" and until_oom:
            raise Rejected(f"the memory of {host} cannot be filled: {_OBSTACLES[first]}")
        if kind == "container":
            containers[first] = " ".join(rest)
    blocks = parse_blocks(result.stdout.splitlines())
    units = {unit["Id"]: unit for unit in blocks if _is_startable(unit.get("Id", ""))}
    if not units:
        raise Rejected(f"{host} has no running service for the OOM killer to kill")
    on_demand = sorted(name for name, unit in units.items() if _starts_on_demand(unit))
    return RunningWorkloads(tuple(sorted(units)), tuple(on_demand), containers)


def _starts_on_demand(unit: Mapping[str, str]) -> bool:
    is_activated = unit["Type"] == "dbus" or ".socket" in unit.get("TriggeredBy", "")
    return unit["Id"].startswith("user@") or (
        is_activated and unit["UnitFileState"] in ("static", "indirect")
    )


def _is_startable(unit: str) -> bool:
    try:
        return not _UNIT.validate_python(unit).startswith("blackstart-")
    except ValidationError:
        return False


def victim_of(group: str, units: Iterable[str], containers: dict[str, str]) -> str | None:
    """Return the service or container id that a cgroup belongs to; ``None`` for a login session.

    For a service or container that is not listed, return the cgroup's own name.
    """
    if not _WORKLOAD.match(group):
        return None
    group = group.replace(r"\x5c", "\\")  # /dev/kmsg escapes backslashes
    if container := next((container for container in containers if container in group), None):
        return container
    location = locate(group)
    if location.is_foreign:
        return group
    return location.unit if location.unit in units else group.rpartition("/")[2]
