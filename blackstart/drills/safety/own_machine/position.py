"""Find where this process runs: on which machine of the inventory, and in which services."""

import os
import shlex
from collections import defaultdict
from dataclasses import dataclass
from pathlib import Path
from typing import NamedTuple

from blackstart.drills.safety.guards.base import SafetyGuardContext
from blackstart.drivers.base import CommandRunner
from blackstart.drivers.sections import ShellScriptFile
from blackstart.errors import Rejected
from blackstart.model.faults.service_target import service_key
from blackstart.model.network.address_map import address_map, parse_ip_address
from blackstart.model.snapshots.facts import HostFacts
from blackstart.model.snapshots.precondition_facts import LocalMachineFacts
from blackstart.model.values.ip_addresses import Ip
from blackstart.pace import paced
lazy from blackstart.linux.cgroups import DOCKER, CgroupOwner, locate

TIMEOUT_S = paced(30.0)
DOCKER_UNITS = ("docker.service", "containerd.service", "snap.docker.dockerd.service")
_SH = ShellScriptFile(__file__)


class OwnMachine(NamedTuple):
    """The node or guest that runs blackstart, and a clause that says how this is known."""

    name: str
    evidence: str


@dataclass(frozen=True, slots=True)
class OwnProcess:
    """This process and its ancestors, as their machine sees them.

    Attributes:
        services: The keys of the units and containers that hold one of them.
        clients: The addresses from which their ssh sessions come.
    """

    is_in_container: bool = False
    services: frozenset[str] = frozenset()
    clients: tuple[str, ...] = ()

    @property
    def is_in_unknown_container(self) -> bool:
        """Whether it runs in a container that neither Docker nor Podman can name, such as a pod."""
        return self.is_in_container and all(key.endswith(".service") for key in self.services)


def find_own_machine(request: SafetyGuardContext, here: LocalMachineFacts) -> OwnMachine | None:
    """Return the machine that runs blackstart, if the fault or its undo affects it."""
    inventory = request.site.inventory
    machines = address_map(inventory, request.facts)
    for name in (*request.affected_nodes, *sorted(request.expected_down)):
        facts = request.facts.hosts.get(name)
        declared = (inventory.nodes.get(name) or inventory.guests[name]).address
        # Two machines may use the same address on private networks, such as a VPN or a bridge.
        is_elsewhere = declared not in here.addresses and _reports(facts, declared)
        for address in () if is_elsewhere else here.addresses:
            if address == declared or machines.machine_at(str(address)) == name:
                return OwnMachine(name, f"blackstart runs on {name} itself ({address})")
        if facts is not None and facts.boot_id.value == here.boot_id:
            return OwnMachine(name, f"blackstart runs in a container of {name} (same kernel)")
    return None


def _reports(facts: HostFacts | None, address: Ip) -> bool:
    """Return whether a host has an address on one of its own interfaces, and not through NAT."""
    interfaces = (facts.addresses.value or {}) if facts is not None else {}
    return any(address in map(parse_ip_address, texts) for texts in interfaces.values())


def read_own_process(runner: CommandRunner, host: str) -> OwnProcess:
    """Find this process on its machine. Raises ``DriverError``, also if it is not there."""
    script = _SH("process", PID=os.getpid(), NAMESPACE=Path("/proc/self/ns/pid").readlink())
    result = runner.run(host, script, timeout_s=TIMEOUT_S)
    values = defaultdict(list)
    for line in result.stdout.splitlines():
        key, _, value = line.partition(" ")
        values[key].append(value)
    if not values["cgroup"]:
        raise Rejected(f"the login on {host} cannot see blackstart's process; it needs root")
    # Unlike ``locate``, this includes the units of a user's own systemd.
    services = {
        name
        for cgroup in values["cgroup"]
        for name in cgroup.split("/")
        if name.endswith(".service")
    }
    for owner in {*map(locate, values["cgroup"])}:
        services.update(_container_services(runner, host, owner))
    return OwnProcess(
        bool(values["container"]), frozenset(services), tuple(dict.fromkeys(values["client"]))
    )


def _container_services(runner: CommandRunner, host: str, owner: CgroupOwner) -> list[str]:
    """Return the key of a cgroup's container, and the units that it stops with."""
    if not owner.container:
        return []
    command = shlex.join([owner.engine, "inspect", "--format", "{{.Name}}", owner.container])
    name = runner.run(host, command, timeout_s=TIMEOUT_S).stdout.strip().removeprefix("/")
    keys = [service_key(name, "docker"), service_key(name, "podman")] if name else []
    return [*keys, *(DOCKER_UNITS if owner.engine == DOCKER else ())]
