"""Find which services of a site depend on which, from the observed connections."""

from collections import defaultdict
from collections.abc import Mapping

from blackstart.model.site.inventory import Inventory
from blackstart.observe.hoststate.model import HostState
from blackstart.observe.hoststate.startup.clients import find_clients, machines_of
from blackstart.observe.hoststate.startup.dependencies import dependencies_of
from blackstart.observe.services.model import key_of

Clients = Mapping[tuple[str, str], list[str]]
"""The names of a service's clients, by its host and its key."""


def clients_by_service(inventory: Inventory, states: Mapping[str, HostState]) -> Clients:
    """Return the clients of each service, on its own host and on all others."""
    machines = machines_of(inventory, states)
    clients: defaultdict[tuple[str, str], list[str]] = defaultdict(list)

    def key_on(host: str, owner: str) -> str:
        # A host state keys a container of Compose by its project and service, not by its name.
        containers = machines[host].state.engines.value if host in machines else None
        container = (containers or {}).get(owner.removeprefix("container "))
        return key_of(container.name, "container") if container else owner

    def name_on(host: str, owner: str) -> str:
        return key_on(host, owner).removeprefix("container ").removesuffix(".service")

    for host, machine in machines.items():
        for use in dependencies_of(machine.state):
            clients[host, key_on(host, use.provider)].append(name_on(host, use.consumer))
    for client in find_clients(inventory, machines):
        server, use = client.server, client.dependency
        name = f"{name_on(client.host, use.consumer)} on {client.host}"
        clients[server, key_on(server, use.provider)].append(name)
    return dict(clients)


def count_dependents(clients: Clients, host: str, key: str) -> int:
    """Count a service's clients, their clients and so on. A database outranks its application."""
    found: set[tuple[str, str]] = set()
    pending = [(host, key)]
    while pending:
        server = pending.pop()
        for client in clients.get(server, ()):
            name, _, client_host = client.partition(" on ")
            client_host = client_host or server[0]
            keys = {(client_host, f"{name}.service"), (client_host, key_of(name, "container"))}
            if (client_host, name) not in found and (host, key) not in keys:
                found.add((client_host, name))
                pending += keys
    return len(found)
