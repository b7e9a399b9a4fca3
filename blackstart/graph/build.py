"""Build the boot graph from the inventory and the facts."""

from __future__ import annotations

from dataclasses import dataclass
from urllib.parse import urlsplit

from blackstart.graph.builder import BootInputs, Growing, part_id
from blackstart.graph.guests import add_guests, dhcp_servers
from blackstart.graph.hosts import add_hosts, behind
from blackstart.model.boot_graph import BootGraph, Part, PartKind
from blackstart.model.families import endpoint_parts
from blackstart.model.inventory import Service
from blackstart.model.subjects import subject

# --- Services: DNS, DHCP, Compose projects and declared services.


def add_served(grow: Growing) -> None:
    """Add every declared DNS server, DHCP server, Compose project and service to the graph."""
    inventory = grow.given.inventory
    for name, server in (inventory.dns.servers if inventory.dns else {}).items():
        carried = _by(grow, f"inventory: dns.servers.{name}", server.guest, str(server.address))
        _served(grow, PartKind.DNS, name, carried)
    for name, dhcp in inventory.dhcp.items():
        carried = _by(grow, f"inventory: dhcp.{name}", dhcp.guest, str(dhcp.address))
        _served(grow, PartKind.DHCP, name, carried)
    for part, key in dhcp_servers(grow).items():
        if not grow.has(part):
            name = part.partition("/")[2]
            _served(grow, PartKind.DHCP, name, _by(grow, key, name, ""))
    for name, project in inventory.compose.items():
        carried = _by(grow, f"inventory: compose.{name}", project.guest, "")
        _served(grow, PartKind.COMPOSE, name, carried)
    for name, service in inventory.services.items():
        carried = _by(grow, f"inventory: services.{name}", service.guest, _address(service))
        _served(grow, PartKind.SERVICE, name, carried)


def _address(service: Service) -> str:
    """Return the address or host name of a service's endpoint."""
    if service.tcp is not None:
        return endpoint_parts(service.tcp)[0]
    return urlsplit(service.http or "").hostname or ""


@dataclass(frozen=True, slots=True)
class _Carried:
    """The graph part that a service runs on, with the evidence for that."""

    part: str
    evidence: tuple[str, ...]


def _by(grow: Growing, key: str, guest: str | None, address: str) -> _Carried:
    """Return the guest or node named in an inventory entry, or else the machine at ``address``."""
    if guest in grow.given.inventory.nodes:
        return _Carried(subject("node", guest), (f"{key}.guest {guest}",))
    if guest is not None:
        return _Carried(subject("guest", guest), (f"{key}.guest {guest}", *_where(grow, guest)))
    part, known = behind(grow, address)
    return _Carried(part, (key, *([known] if known else [])))


def _served(grow: Growing, kind: PartKind, name: str, carried: _Carried) -> None:
    on, _, carrier = carried.part.partition("/")
    host, guest = None, None
    if on == PartKind.NODE:
        host = carrier
    elif on == PartKind.GUEST:
        guest, host = carrier, node_of(grow, carrier)
    part = grow.part(Part(id=part_id(kind, name), kind=kind, label=name, host=host, guest=guest))
    grow.needs(part, carried.part, "runs on it", *carried.evidence)


def _where(grow: Growing, guest: str) -> tuple[str, ...]:
    """Return the evidence for which node a guest is on."""
    facts = grow.given.facts.guests.get(guest)
    if facts is not None and facts.node.value is not None:
        return (f"{facts.node.source}: {guest} is on {facts.node.value}",)
    return (f"inventory: guests.{guest}.node {grow.given.inventory.guests[guest].node}",)


def node_of(grow: Growing, guest: str) -> str:
    """Return the guest's current node, or its declared node if that is unknown."""
    facts = grow.given.facts.guests.get(guest)
    seen = facts.node.value if facts else None
    return seen or grow.given.inventory.guests[guest].node


# --- Entry point.


def boot_graph(given: BootInputs) -> BootGraph:
    """Build the graph of what waits for what after a cold start, with evidence for each link.

    This is a pure function. Anything that could not be read is listed in ``unknown``.
    """
    grow = Growing(given)
    add_hosts(grow)
    add_guests(grow)
    add_served(grow)
    return grow.whole()
