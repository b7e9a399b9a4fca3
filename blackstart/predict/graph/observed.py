"""Add the observed dependencies between services to a boot graph."""

from collections.abc import Collection, Mapping
from dataclasses import dataclass, field

from blackstart.model.hosts.races import (
    DependencyKind,
    ObservedDependency,
    StartupRace,
    ToleratedBootDelays,
)
from blackstart.model.hosts.units import mount_unit
from blackstart.model.outages.boot_graph import (
    BootComponent,
    BootDependency,
    BootDependencyKind,
    BootGraphPartKind,
    LateDependencyRisk,
)
from blackstart.observe.hoststate.model import HostState
from blackstart.observe.hoststate.startup.clients import MachineWithState, find_clients, machines_of
from blackstart.observe.hoststate.startup.dependencies import dependencies_of
from blackstart.observe.hoststate.startup.ordering import SystemdUnitOrdering
from blackstart.predict.graph.builder import BootGraphBuilder, part_id
from blackstart.predict.graph.hosts import mount_id

_VERBS = {
    DependencyKind.CONNECTION: "connects to",
    DependencyKind.MOUNT: "has files in",
    DependencyKind.ADDRESS: "listens on",
}


@dataclass(frozen=True, slots=True)
class ObservedServices:
    """What is known about the services of each host.

    Attributes:
        races: The open races of the site's record, of which the inventory has ``accepted`` some.
    """

    states: Mapping[str, HostState]
    orderings: Mapping[str, SystemdUnitOrdering] = field(default_factory=dict)
    tested: Mapping[str, ToleratedBootDelays] = field(default_factory=dict)
    races: Collection[tuple[str, StartupRace]] = ()
    accepted: Collection[tuple[str, StartupRace]] = ()


def add_observed_services(builder: BootGraphBuilder, observed: ObservedServices) -> None:
    """Add a link for each open race, and for each other use of a service, mount or address."""
    inventory = builder.given.inventory
    links = _ServiceEdgeBuilder(builder, machines_of(inventory, observed.states))
    for host, race in observed.races:
        if host in inventory.nodes:
            order = (
                LateDependencyRisk.ACCEPTED
                if (host, race) in observed.accepted
                else LateDependencyRisk.RACE
            )
            ends = links.part(host, race.consumer), links.part(host, race.provider)
            links.add(*ends, order, race.describe(), "a twin lost this race")
    for host, state in observed.states.items():
        for use in dependencies_of(state):
            ends = links.part(host, use.consumer), links.part(host, use.provider)
            order, evidence = _order_of(use, host, observed)
            links.add(*ends, order, _describe(use), evidence)
    for client in find_clients(inventory, links.machines):
        use = client.dependency
        provider = links.part(client.server, use.provider or use.detail)
        consumer, evidence = links.part(client.host, use.consumer), "it is on another machine"
        links.add(consumer, provider, LateDependencyRisk.UNORDERED, _describe(use), evidence)


def _describe(dependency: ObservedDependency) -> str:
    return f"{_VERBS[dependency.use]} {dependency.detail}"


def _order_of(
    use: ObservedDependency, host: str, observed: ObservedServices
) -> tuple[LateDependencyRisk, str]:
    """Return how a dependency is protected, with the evidence."""
    ordering, tested = observed.orderings.get(host), observed.tested.get(host)
    if ordering and ordering.is_ordered(use.consumer, use.provider):
        return LateDependencyRisk.ORDERED, f"{host}: systemctl show -p After"
    if tested and use.consumer in tested.services.get(use.provider, ()):
        return (
            LateDependencyRisk.TESTED,
            f"a twin recovered from a late start on {tested.at:%Y-%m-%d}",
        )
    if ordering is None:
        return LateDependencyRisk.UNKNOWN, "the order of the units could not be read"
    return LateDependencyRisk.UNORDERED, f"{host}: systemctl show -p After"


@dataclass(frozen=True, slots=True)
class _ServiceEdgeBuilder:
    builder: BootGraphBuilder
    machines: Mapping[str, MachineWithState]

    def add(
        self, consumer: str, provider: str, order: LateDependencyRisk, why: str, evidence: str
    ) -> None:
        """Add a link, unless the pair has one."""
        link = BootDependency(
            before=provider,
            after=consumer,
            kind=BootDependencyKind.USES,
            why=why,
            evidence=(evidence,),
            order=order,
        )
        self.builder.add_link(link)

    def part(self, host: str, name: str) -> str:
        """Return the part for a service or provider, and add it if the graph has none."""
        builder, machine = self.builder, self.machines.get(host)
        points = (machine.state.mounts.value or ()) if machine else ()
        label = next((point for point in points if mount_unit(point) == name), name)
        if builder.has_part(mount := mount_id(builder, host, label)):
            return mount
        declared = builder.given.inventory.guests.get(host)
        node = declared.node if declared else machine.node if machine else host
        part = BootComponent(
            id=part_id(BootGraphPartKind.UNIT, f"{host}:{name}"),
            kind=BootGraphPartKind.UNIT,
            label=label.removesuffix(".service"),
            host=node,
            guest=None if host == node else host,
        )
        carriers = part_id(BootGraphPartKind.GUEST, host), part_id(BootGraphPartKind.NODE, node)
        if carrier := next(filter(builder.has_part, carriers), None):
            builder.add_dependency(part.id, carrier, "runs on it", f"the state of {host}")
        return builder.add_part(part)
