"""Compute what an operation takes down. Checks, guards, plans and the forecast all use this."""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field
from typing import NamedTuple, Protocol

from blackstart.model.site.inventory import Inventory
from blackstart.model.values.ip_addresses import endpoint_parts
lazy from blackstart.model.outages.operation import PlannedOperation
lazy from blackstart.model.outages.subjects import host_of_subject
lazy from blackstart.model.site.placement import with_placement
lazy from blackstart.model.snapshots.facts import SiteFacts


class DisruptiveOperation(Protocol):
    """An operation that lists what it stops, such as the plan of a fault."""

    @property
    def nodes_down(self) -> Sequence[str]:
        """The nodes that go down, and take their guests with them."""

    @property
    def blast_radius(self) -> Sequence[str]:
        """The other hosts and subjects that may go down."""


class SimpleDisruptiveOperation(NamedTuple):
    """The simplest ``DisruptiveOperation``."""

    nodes_down: Sequence[str] = ()
    blast_radius: Sequence[str] = ()


@dataclass(frozen=True, slots=True)
class OperationImpact:
    """What an operation takes down.

    Attributes:
        inventory: The inventory, with each guest on the node where it was observed.
        subjects: The operation's own list, which may name services such as ``dns/dns1``.
    """

    inventory: Inventory = field(repr=False)
    nodes: tuple[str, ...]
    guests: tuple[str, ...]
    subjects: tuple[str, ...] = ()

    @property
    def hosts(self) -> tuple[str, ...]:
        """The nodes, followed by the guests."""
        return (*self.nodes, *self.guests)

    def includes(self, subject: str) -> bool:
        """Return whether a subject, such as ``service/web``, goes down.

        A mount also goes down with its server.
        """
        kind, _, name = subject.partition("/")
        if subject in self.subjects:
            return True
        if kind == "mount" and self.inventory.mounts[name].server in self.hosts:
            return True
        return host_of_subject(self.inventory, subject) in self.hosts


def impact(
    operation: PlannedOperation | DisruptiveOperation,
    inventory: Inventory,
    facts: SiteFacts | None = None,
) -> OperationImpact:
    """Return what an operation takes down, with each guest where ``facts`` have observed it.

    Undeclared guests count if the census has added them to the inventory.
    """
    if isinstance(operation, PlannedOperation):
        operation = SimpleDisruptiveOperation(
            (operation.node,) if operation.node else (*inventory.nodes,)
        )
    placed = with_observed_placement(inventory, facts)
    listed = {name.removeprefix("node/").removeprefix("guest/") for name in operation.blast_radius}
    down = operation.nodes_down

    def goes_down(name: str) -> bool:
        guest = placed.guests[name]
        if guest.node in down:
            observed = facts.guests.get(name) if facts else None
            is_running = observed is not None and observed.status.value == "running"
            return guest.running or is_running or name in listed
        has_left = inventory.guests[name].node in down
        return name in listed and not has_left

    return OperationImpact(
        placed,
        nodes=tuple(name for name in inventory.nodes if name in down or name in listed),
        guests=tuple(filter(goes_down, placed.guests)),
        subjects=tuple(operation.blast_radius),
    )


def with_observed_placement(inventory: Inventory, facts: SiteFacts | None) -> Inventory:
    """Return the inventory with each guest on the node that the facts have for it."""
    observed = facts.guests.items() if facts else ()
    return with_placement(
        inventory, {name: guest.node.value for name, guest in observed if guest.node.value}
    )


def scope_of(act: PlannedOperation | None, inventory: Inventory) -> frozenset[str] | None:
    """Return the names whose findings concern an operation; ``None`` for the whole site.

    A node's reboot concerns its guests, also the stopped ones, their services and its mounts. That
    of a NAS also concerns its clients' mounts. Every operation concerns the site itself.
    """
    if act is None or act.node is None:
        return None
    hosts = {act.node, *inventory.guests_of(act.node)}
    return frozenset({inventory.site, *hosts, *_names_hosted_on(hosts, inventory)})


def _names_hosted_on(hosts: set[str], inventory: Inventory) -> Iterator[str]:
    """Yield the names of these hosts' services, projects, certificates, servers and mounts."""
    servers = inventory.dns.servers if inventory.dns else {}
    for carried in (inventory.services, inventory.compose, servers, inventory.dhcp):
        yield from (name for name, part in carried.items() if part.host in hosts)
    yield from (name for name, served in inventory.certificates.items() if served.guest in hosts)
    machines = inventory.guests | inventory.nodes
    addresses = {str(machine.address) for name, machine in machines.items() if name in hosts}
    for server in inventory.k3s.servers if inventory.k3s else ():
        if ":" in server and endpoint_parts(server)[0] in addresses:
            yield server
    for name, mount in inventory.mounts.items():
        if {mount.host, mount.server} & hosts:
            yield name
