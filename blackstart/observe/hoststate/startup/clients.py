"""Find the services that use another machine of the site."""

import re
from collections.abc import Collection, Iterator, Mapping
from dataclasses import dataclass

from blackstart.model.hosts import fstab
from blackstart.model.hosts.races import DependencyKind, ObservedDependency
from blackstart.model.site.hosting import node_of
from blackstart.model.site.inventory import Inventory
from blackstart.observe.hoststate.behaviour.connections import is_remote
from blackstart.observe.hoststate.behaviour.site_addresses import site_map
from blackstart.observe.hoststate.changes_builder import display_name
from blackstart.observe.hoststate.model import HostState
from blackstart.observe.hoststate.startup.dependencies import (
    dependencies_of,
    is_lasting_service,
    port_owners,
)

_UPSTREAM = re.compile(r"(?:(\w+)://)?(?:\[([0-9a-f:]+)\]|([\w.-]+))(?::(\d+))?")


@dataclass(frozen=True, slots=True)
class MachineWithState:
    """A host or guest with its state; ``node`` is the node that it is, or runs on."""

    node: str
    state: HostState


@dataclass(frozen=True, slots=True)
class DependentService:
    """A service on ``host`` that uses ``server``. An unknown provider is empty."""

    host: str
    server: str
    dependency: ObservedDependency

    def describe(self, target: str = "") -> str:
        """Return "heating on app uses mosquitto", with the server unless that is the target."""
        use = self.dependency
        provider = display_name(use.provider) if use.provider else use.detail
        where = "" if self.server == target else f" on {self.server}"
        return f"{display_name(use.consumer)} on {self.host} uses {provider}{where}"


def machines_of(
    inventory: Inventory, states: Mapping[str, HostState]
) -> dict[str, MachineWithState]:
    """Return the hosts that were read, and the guests that were read through them."""
    addresses = site_map(inventory, states)
    machines = {
        host: MachineWithState(node_of(inventory, host), state) for host, state in states.items()
    }
    for host, state in states.items():
        for key, inside in state.guest_states.items():
            names = filter(None, map(addresses.machine_at, inside.uplink_addresses))
            machines.setdefault(
                next(names, f"{key} of {host}"), MachineWithState(machines[host].node, inside)
            )
    return machines


def find_clients(
    inventory: Inventory, machines: Mapping[str, MachineWithState]
) -> list[DependentService]:
    """Return each connection, proxied request and network mount that leads to another machine."""
    servers = site_map(inventory, {name: machine.state for name, machine in machines.items()})
    owners = {name: port_owners(machine.state) for name, machine in machines.items()}
    clients: dict[tuple[str, ...], DependentService] = {}
    for host, machine in machines.items():
        for consumer, address, port, share in _remote_uses(machine.state):
            server = servers.machine_at(address, host) or host
            if server != host and is_lasting_service(consumer, machine.state):
                dependency = ObservedDependency(
                    consumer=consumer,
                    provider=owners.get(server, {}).get(f"{port}/tcp", ""),
                    use=DependencyKind.MOUNT if share else DependencyKind.CONNECTION,
                    detail=share or f"port {port}",
                )
                key = host, consumer, server, dependency.provider or dependency.detail
                clients.setdefault(key, DependentService(host, server, dependency))
    return [clients[key] for key in sorted(clients)]


def clients_of(
    targets: Collection[str], inventory: Inventory, states: Mapping[str, HostState]
) -> list[DependentService]:
    """Return the services on other machines that use these machines or their guests."""
    machines, addresses = machines_of(inventory, states), site_map(inventory, states)

    def goes_down(name: str) -> bool:
        node = machines[name].node if name in machines else addresses.node_of(name)
        return name in targets or node in targets

    clients = find_clients(inventory, machines)
    return [client for client in clients if goes_down(client.server) and not goes_down(client.host)]


def _remote_uses(state: HostState) -> Iterator[tuple[str, str, int, str]]:
    """Yield a service, the address or name that it uses, and the port or else the share."""
    services = state.behaviour.value.services if state.behaviour.value else {}
    for owner, service in services.items():
        for connection in filter(is_remote, service.connections.values()):
            yield owner, connection.address, connection.port, ""
    for exchange in (state.answers.value or {}).values():
        question = exchange.question
        for match in filter(None, map(_UPSTREAM.match, question.upstreams)):
            scheme, ipv6, name, port = match.groups()
            if ipv6 or "." in name:  # a plain name may be that of a container
                usual = 443 if scheme == "https" else 80
                yield question.owner, ipv6 or name, int(port or usual), ""
    for dependency in dependencies_of(state):
        if dependency.use is DependencyKind.MOUNT:
            mount = (state.mounts.value or {})[dependency.detail]
            if server := fstab.server_in(mount.source, mount.type):
                yield dependency.consumer, server, 0, mount.source
