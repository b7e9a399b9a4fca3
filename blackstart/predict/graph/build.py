"""Build the boot graph from the inventory and the facts."""

from dataclasses import dataclass
from urllib.parse import urlsplit

from blackstart.model.outages.boot_graph import BootComponent, BootGraph, BootGraphPartKind
from blackstart.model.outages.subjects import subject
from blackstart.model.site.inventory import Service
from blackstart.model.values.ip_addresses import endpoint_parts
from blackstart.predict.graph.builder import BootGraphBuilder, BootGraphInputs, part_id
from blackstart.predict.graph.guests import add_guests, dhcp_servers
from blackstart.predict.graph.hosts import add_hosts, find_machine_at
lazy from blackstart.predict.graph.observed import ObservedServices, add_observed_services

# --- Services: DNS, DHCP, Compose projects and declared services.


def add_services(builder: BootGraphBuilder) -> None:
    """Add every declared DNS server, DHCP server, Compose project and service to the graph."""
    inventory = builder.given.inventory
    for name, server in (inventory.dns.servers if inventory.dns else {}).items():
        placement = _find_placement(
            builder, f"inventory: dns.servers.{name}", server.host, str(server.address)
        )
        _add_service(builder, BootGraphPartKind.DNS, name, placement)
    for name, dhcp in inventory.dhcp.items():
        placement = _find_placement(
            builder, f"inventory: dhcp.{name}", dhcp.host, str(dhcp.address)
        )
        _add_service(builder, BootGraphPartKind.DHCP, name, placement)
    for part, key in dhcp_servers(builder).items():
        if not builder.has_part(part):
            name = part.partition("/")[2]
            _add_service(
                builder, BootGraphPartKind.DHCP, name, _find_placement(builder, key, name, "")
            )
    for name, project in inventory.compose.items():
        placement = _find_placement(builder, f"inventory: compose.{name}", project.host, "")
        _add_service(builder, BootGraphPartKind.COMPOSE, name, placement)
    for name, service in inventory.services.items():
        placement = _find_placement(
            builder, f"inventory: services.{name}", service.host, _service_address(service)
        )
        _add_service(builder, BootGraphPartKind.SERVICE, name, placement)


def _service_address(service: Service) -> str:
    """Return the address or host name of a service's endpoint."""
    if service.tcp is not None:
        return endpoint_parts(service.tcp)[0]
    return urlsplit(service.http or "").hostname or ""


@dataclass(frozen=True, slots=True)
class _ServicePlacement:
    """The graph part that a service runs on, with the evidence for that."""

    part: str
    evidence: tuple[str, ...]


def _find_placement(
    builder: BootGraphBuilder, key: str, guest: str | None, address: str
) -> _ServicePlacement:
    """Return the guest or node named in an inventory entry, or else the machine at ``address``."""
    if guest in builder.given.inventory.nodes:
        return _ServicePlacement(subject("node", guest), (f"{key}.guest {guest}",))
    if guest is not None:
        return _ServicePlacement(
            subject("guest", guest), (f"{key}.guest {guest}", *_node_evidence(builder, guest))
        )
    part, known = find_machine_at(builder, address)
    return _ServicePlacement(part, (key, *([known] if known else [])))


def _add_service(
    builder: BootGraphBuilder, kind: BootGraphPartKind, name: str, placement: _ServicePlacement
) -> None:
    on, _, carrier = placement.part.partition("/")
    host, guest = None, None
    if on == BootGraphPartKind.NODE:
        host = carrier
    elif on == BootGraphPartKind.GUEST:
        guest, host = carrier, node_of(builder, carrier)
    part = builder.add_part(
        BootComponent(id=part_id(kind, name), kind=kind, label=name, host=host, guest=guest)
    )
    builder.add_dependency(part, placement.part, "runs on it", *placement.evidence)


def _node_evidence(builder: BootGraphBuilder, guest: str) -> tuple[str, ...]:
    """Return the evidence for which node a guest is on."""
    facts = builder.given.facts.guests.get(guest)
    if facts is not None and facts.node.value is not None:
        return (f"{facts.node.source}: {guest} is on {facts.node.value}",)
    return (f"inventory: guests.{guest}.node {builder.given.inventory.guests[guest].node}",)


def node_of(builder: BootGraphBuilder, guest: str) -> str:
    """Return the guest's current node, or its declared node if that is unknown."""
    facts = builder.given.facts.guests.get(guest)
    seen = facts.node.value if facts else None
    return seen or builder.given.inventory.guests[guest].node


# --- Entry point.


def boot_graph(given: BootGraphInputs, observed: ObservedServices | None = None) -> BootGraph:
    """Build the graph of what waits for what after a cold start, with evidence for each link.

    This is a pure function. Anything that could not be read is listed in ``unknown``.
    """
    builder = BootGraphBuilder(given)
    add_hosts(builder)
    add_guests(builder)
    add_services(builder)
    if observed is not None:
        add_observed_services(builder, observed)
    return builder.build()
