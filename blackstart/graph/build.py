"""Builds the boot graph from inventory and facts."""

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

# --- Services in the boot graph: DNS, DHCP, Compose projects, declared services.


def add_served(grow: Growing) -> None:
    """Every declared server, project and service, on its guest or machine."""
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
    """The address or name of a service's endpoint."""
    if service.tcp is not None:
        return endpoint_parts(service.tcp)[0]
    return urlsplit(service.http or "").hostname or ""


@dataclass(frozen=True, slots=True)
class _Carried:
    """The part on which something runs, and the evidence."""

    part: str
    evidence: tuple[str, ...]


def _by(grow: Growing, key: str, guest: str | None, address: str) -> _Carried:
    """The guest or node named in the inventory entry, else the machine with its address."""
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
    """Evidence for a guest's node."""
    facts = grow.given.facts.guests.get(guest)
    if facts is not None and facts.node.value is not None:
        return (f"{facts.node.source}: {guest} is on {facts.node.value}",)
    return (f"inventory: guests.{guest}.node {grow.given.inventory.guests[guest].node}",)


def node_of(grow: Growing, guest: str) -> str:
    """The guest's present node; the declared one when that is unknown."""
    facts = grow.given.facts.guests.get(guest)
    seen = facts.node.value if facts else None
    return seen or grow.given.inventory.guests[guest].node


# --- Builds the boot graph from inventory and facts.


def boot_graph(given: BootInputs) -> BootGraph:
    """What waits for what after a cold start of the whole site, each link with its evidence.

    A pure function. Unknown parts are in ``unknown``, never left out.
    """
    grow = Growing(given)
    add_hosts(grow)
    add_guests(grow)
    add_served(grow)
    return grow.whole()
