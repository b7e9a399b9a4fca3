"""Find what each service of a host uses: other services, mounts and addresses."""

import re
from collections.abc import Iterator

from blackstart.model.hosts.races import NETWORK, DependencyKind, ObservedDependency
from blackstart.model.hosts.units import mount_unit
from blackstart.observe.hoststate.agent.mounts import is_below
from blackstart.observe.hoststate.kubernetes.model import ENGINE
from blackstart.observe.hoststate.model import AddressInterfaceInfo, HostState
from blackstart.observe.hoststate.subjects.owners import may_be_stopped

_INTERFACE_UNITS = {
    r"tailscale\d+": r"tailscaled",
    r"zt\w+": r"zerotier-one",
    r"wt\d+": r"netbird",
    r"nebula\d+": r"nebula(@.+)?",
    r"(tun|tap)\d+": r"openvpn(-client|-server)?@.+",
    r"docker\d+|br-[0-9a-f]{12}": r"docker|snap\.docker\.dockerd",
    r"virbr\d+": r"libvirtd|virtnetworkd",
    r"(incus|lx[cd])br\d+": r"incus|lxd|lxc-net",
}
"""The services that create interfaces, by the default names of those."""
_SYSTEM_MOUNTS = ("/", "/usr")
_EVERY_ADDRESS = {"0.0.0.0", "::"}  # noqa: S104


def dependencies_of(state: HostState) -> list[ObservedDependency]:
    """Return one dependency for each pair of a lasting service and a provider on its host."""
    pairs: dict[tuple[str, str], ObservedDependency] = {}
    uses = {
        DependencyKind.CONNECTION: _connections,
        DependencyKind.MOUNT: _mounts,
        DependencyKind.ADDRESS: _addresses,
    }
    for use, find in uses.items():
        for consumer, provider, detail in find(state):
            if consumer != provider and is_lasting_service(consumer, state):
                dependency = ObservedDependency(
                    consumer=consumer, provider=provider, use=use, detail=detail
                )
                pairs.setdefault((consumer, provider), dependency)
    return [pairs[pair] for pair in sorted(pairs)]


def address_providers(state: HostState) -> dict[str, str]:
    """Map each address of a host to the service that adds it, such as a VPN, or to ``NETWORK``."""
    units = state.units.value.units if state.units.value else {}
    active = [name for name, unit in units.items() if unit.is_up]
    return {
        address.partition("/")[0]: _creator_of(interface, active)
        for address, interface in (state.addresses.value or {}).items()
    }


def port_owners(state: HostState) -> dict[str, str]:
    """Map each listening port of a host, such as ``53/udp``, to its service or container."""
    listeners = state.ports.value.listeners if state.ports.value else {}
    owners = {port: listener.unit for port, listener in listeners.items()}
    services = state.behaviour.value.services if state.behaviour.value else {}
    for key, container in (state.engines.value or {}).items():
        owner = f"container {key}"
        if owner in services and not container.addresses:  # it may use the host's network
            shared = (port for port in services[owner].listeners if port in listeners)
            owners |= {port: owner for port in shared if not is_service(owners[port])}
        for inner, bindings in container.published.items():
            transport = inner.partition("/")[2] or "tcp"
            owners |= {f"{port}/{transport}": owner for _, port in bindings}
    return {port: owner for port, owner in owners.items() if is_service(owner)}


def name_servers(state: HostState) -> list[str]:
    """Return the services and containers that answer DNS queries on a host."""
    services = state.behaviour.value.services if state.behaviour.value else {}
    owners = {owner for owner, service in services.items() if "53/udp" in service.listeners}
    return sorted({*owners, port_owners(state).get("53/udp", "")} - {""})


def mount_holding(path: str, state: HostState) -> str:
    """Return the mount point of the data file system that holds a path, or nothing."""
    mounts = state.mounts.value or {}
    point = max((point for point in mounts if is_below(path, point)), key=len, default="/")
    return "" if point in _SYSTEM_MOUNTS or mounts[point].type == "tmpfs" else point


def is_service(owner: str) -> bool:
    """Return whether the owner of a process is a service or a container, and not a session."""
    return owner.startswith("container ") or owner.endswith(".service")


def is_lasting_service(owner: str, state: HostState) -> bool:
    """Return whether a service is meant to keep running. No unit can order a pod's start."""
    container = (state.engines.value or {}).get(owner.removeprefix("container "))
    is_pod = container is not None and container.engine == ENGINE
    return is_service(owner) and not (is_pod or may_be_stopped(state, owner))


def _creator_of(interface: AddressInterfaceInfo, units: list[str]) -> str:
    patterns = [rf"(a?wg-quick|tinc|openvpn(-client|-server)?)@{re.escape(interface.name)}"]
    patterns += (
        unit for name, unit in _INTERFACE_UNITS.items() if re.fullmatch(name, interface.name)
    )
    for pattern in patterns:
        matches = [unit for unit in units if re.fullmatch(rf"({pattern})\.service", unit)]
        if len(matches) == 1:
            return matches[0]
    return NETWORK


def _connections(state: HostState) -> Iterator[tuple[str, str, str]]:
    services = state.behaviour.value.services if state.behaviour.value else {}
    for owner, service in services.items():
        for connection in service.connections.values():
            if is_service(connection.peer):
                endpoint = f"port {connection.port}" if connection.port else connection.address
                yield owner, connection.peer, endpoint


def _mounts(state: HostState) -> Iterator[tuple[str, str, str]]:
    for owner, path in _used_paths(state):
        if point := mount_holding(path, state):
            yield owner, mount_unit(point), point


def _used_paths(state: HostState) -> Iterator[tuple[str, str]]:
    """Yield the paths of the host that each service holds open or is configured with."""
    services = state.behaviour.value.services if state.behaviour.value else {}
    for owner, service in services.items():
        if not owner.startswith("container "):
            yield from ((owner, path) for path in service.files if path.startswith("/"))
    for directory in (state.directories.value or {}).values():
        path = directory.source if directory.owner.startswith("container ") else directory.path
        if path and not directory.unused:
            yield directory.owner, path


def _addresses(state: HostState) -> Iterator[tuple[str, str, str]]:
    providers, owners = address_providers(state), port_owners(state)
    listeners = state.ports.value.listeners if state.ports.value else {}
    bound = [
        (owners[port], address)
        for port, listener in listeners.items()
        if port in owners and _EVERY_ADDRESS.isdisjoint(listener.addresses)
        if port not in ("68/udp", "546/udp")  # a DHCP client provides its address
        for address in listener.addresses
    ]
    for key, container in (state.engines.value or {}).items():
        for bindings in container.published.values():
            bound += ((f"container {key}", address) for address, _ in bindings)
    for owner, address in bound:
        if address in providers:
            yield owner, providers[address], address
