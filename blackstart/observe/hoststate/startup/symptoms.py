"""Decide from an error message which providers a service may have been missing."""

import re
from collections.abc import Iterator
from contextlib import suppress
from dataclasses import dataclass
from ipaddress import ip_address

from blackstart.model.hosts.races import NAMES, NETWORK, DependencyKind
from blackstart.model.hosts.units import mount_unit
from blackstart.observe.hoststate.agent.behaviour_processes import generalise
from blackstart.observe.hoststate.behaviour.connections import is_remote
from blackstart.observe.hoststate.behaviour.templates import category_of
from blackstart.observe.hoststate.model import HostState
from blackstart.observe.hoststate.startup.dependencies import (
    address_providers,
    dependencies_of,
    mount_holding,
    port_owners,
)

_NO_ADDRESS = re.compile(r"(?i)can(not|'t) assign requested|address not available|EADDRNOTAVAIL")
_NO_ROUTE = re.compile(r"(?i)network (is )?unreachable|ENETUNREACH")
_NO_NAME = re.compile(
    r"(?i)name resolution|service not known|host not found|no such host|unknown ?host|bad address '"
    r"|resolve (host|address)|translate host name|getaddrinfo|EAI_AGAIN|lookup \S+ on "
)
_NO_LISTENER = re.compile(r"(?i)connection ?refused|ECONNREFUSED|(to|not|n't) connect")
_PATH = re.compile(r"(?<![\w/])(?:/[\w.@+-]*[\w@+-])+")
_ADDRESS = re.compile(r"\d+(?:\.\d+){3}|(?<![\w:])[0-9a-f]*(?::[0-9a-f]*){2,7}")
_ENDPOINT = re.compile(
    r"([a-z][\w.-]*|\d+(?:\.\d+){3}|(?<![\w:])[0-9a-f]*:[0-9a-f:]+(?=[])'\"]))"
    r"(?:\]?:|[\"')]*,? port[ =]|', |(?<=[\dt])/)(\d{2,5})\b"
)
"""Matches ``host:80``, ``host port 80``, Python's ``('host', 80)`` and Bash's ``host/80``."""
_SOURCE_FILE = re.compile(r"\.(py|js|ts|go|rs|rb|java|php|c|cc|cpp|conf)$")


@dataclass(frozen=True, slots=True)
class SuspectedDependency:
    """A provider that fits a symptom.

    ``missing`` is what the error proves it had not set up, and ``address`` is where it was sought.
    """

    provider: str
    missing: str = ""
    address: str = ""


def suspects_of(line: str, consumer: str, state: HostState) -> list[SuspectedDependency]:
    """Return the providers whose absence fits an error. ``state`` is from when all was well."""
    if _NO_ADDRESS.search(line):
        return _address_owners(line, consumer, state)
    if _NO_NAME.search(line):
        return [SuspectedDependency(NAMES)]
    if _NO_ROUTE.search(line):
        return [SuspectedDependency(NETWORK)]
    if _NO_LISTENER.search(line) and category_of(line) != "access":
        return _servers(line, consumer, state)
    if category_of(line) in ("missing", "access"):
        points = dict.fromkeys(mount_holding(path, state) for path in _PATH.findall(line))
        mounts = [SuspectedDependency(mount_unit(point)) for point in points if point]
        return _socket_owners(line, state) or mounts
    return []


def _observed(consumer: str, use: DependencyKind, state: HostState) -> list[SuspectedDependency]:
    own = (it for it in dependencies_of(state) if (it.consumer, it.use) == (consumer, use))
    return [SuspectedDependency(dependency.provider) for dependency in own]


def _address_owners(line: str, consumer: str, state: HostState) -> list[SuspectedDependency]:
    providers = address_providers(state)
    if named := [*_addresses_in(line)]:
        own = filter(providers.__contains__, named)
        return [SuspectedDependency(providers[address], f"address {address}") for address in own]
    return _observed(consumer, DependencyKind.ADDRESS, state)


def _addresses_in(line: str) -> Iterator[str]:
    for text in _ADDRESS.findall(line):
        with suppress(ValueError):
            yield str(ip_address(text))


def _socket_owners(line: str, state: HostState) -> list[SuspectedDependency]:
    paths = {generalise(path).removeprefix("/var") for path in _PATH.findall(line)}
    services = state.behaviour.value.services if state.behaviour.value else {}
    return [
        SuspectedDependency(owner)
        for owner, service in services.items()
        if any(listener.removeprefix("/var") in paths for listener in service.listeners)
    ]


def _servers(line: str, consumer: str, state: HostState) -> list[SuspectedDependency]:
    """Return the servers that an error names or, if it names none, all those of its service."""
    endpoints = [pair for pair in _ENDPOINT.findall(line) if not _SOURCE_FILE.search(pair[0])]
    if endpoints or re.search(r"\.sock\b|/run/|://", line):
        servers = (_server_at(host, port, consumer, state) for host, port in endpoints)
        return [*_socket_owners(line, state), *dict.fromkeys(filter(None, servers))]
    service = state.behaviour.value.services.get(consumer) if state.behaviour.value else None
    if service is None or any(map(is_remote, service.connections.values())):
        return []
    if named := {*_addresses_in(line)}:
        used = (link for link in service.connections.values() if link.address in named)
        return [SuspectedDependency(link.peer, address=link.address) for link in used if link.peer]
    return _observed(consumer, DependencyKind.CONNECTION, state)


def _server_at(host: str, port: str, consumer: str, state: HostState) -> SuspectedDependency | None:
    service = state.behaviour.value.services.get(consumer) if state.behaviour.value else None
    address = "127.0.0.1" if host == "localhost" else host
    for connection in service.connections.values() if service else ():
        names = (connection.address, re.split("[ /]", connection.peer)[-1])
        if connection.peer and str(connection.port) == port and address in names:
            return SuspectedDependency(connection.peer, f"port {port}", address)
    listener = state.ports.value.listeners.get(f"{port}/tcp") if state.ports.value else None
    owner = port_owners(state).get(f"{port}/tcp")
    loopback = () if consumer.startswith("container ") else ("127.0.0.1", "::1")
    if not (listener and owner and address in (*loopback, *address_providers(state))):
        return None
    wildcards = ("::",) if ":" in address else ("::", "0.0.0.0")  # noqa: S104
    listens = not {address, *wildcards}.isdisjoint(listener.addresses)
    return SuspectedDependency(owner, f"port {port}") if listens else None
