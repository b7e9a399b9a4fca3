"""The inputs of the boot graph, and a builder that collects its parts and links."""

from collections.abc import Mapping
from dataclasses import dataclass, field
from functools import cached_property

from blackstart.model.hypervisors.proxmox_facts import ProxmoxFacts, ProxmoxStorageConfig
from blackstart.model.network.address_map import AddressEvidenceKind, address_map
from blackstart.model.outages.boot_graph import (
    BootComponent,
    BootDependency,
    BootDependencyKind,
    BootGraph,
    BootGraphPartKind,
    UnknownBootFact,
)
from blackstart.model.outages.subjects import mounts_to_probe
from blackstart.model.results.cause import FindingRootCause
from blackstart.model.site.inventory import Inventory
from blackstart.model.snapshots.cluster import ClusterMemberHealth
from blackstart.model.snapshots.facts import SiteFacts
from blackstart.model.snapshots.precondition_facts import HaManagerState
from blackstart.model.values.ip_addresses import canonical_address
from blackstart.model.values.observed import Observed, propagate_unknown
from blackstart.observe.clusters.kinds.etcd import k3s_cluster
lazy from blackstart.model.hosts.boot import FstabLine, HostBootFacts

# --- Inputs.

NOT_READ = "not read"


@dataclass(frozen=True, slots=True)
class HostNameResolution:
    """How a host resolves names: first from its hosts(5) file, then through its DNS servers.

    ``table`` maps each name to its file and line; ``resolvers`` are IP addresses.
    """

    table: Observed[dict[str, str]]
    resolvers: Observed[tuple[str, ...]]


# A dataclass evaluates its annotations. These aliases keep the imports lazy.
type _Fstab = Observed[tuple[FstabLine, ...]]
type _Storages = Observed[tuple[ProxmoxStorageConfig, ...]]


@dataclass(frozen=True, slots=True)
class BootGraphInputs:
    """Everything that the graph is built from; missing facts become unknown parts.

    ``fstab`` and ``names`` are keyed by host. ``high_availability`` is ``None`` without a cluster.
    """

    inventory: Inventory
    facts: SiteFacts
    fstab: Mapping[str, _Fstab]
    names: Mapping[str, HostNameResolution]
    stores: _Storages
    high_availability: Observed[HaManagerState] | None = None


def boot_inputs(
    inventory: Inventory,
    facts: SiteFacts,
    boots: Mapping[str, HostBootFacts],
    proxmox: ProxmoxFacts | None,
) -> BootGraphInputs:
    """Select the boot graph's inputs from the facts of a site."""
    unasked: Observed[tuple[ProxmoxStorageConfig, ...]] = Observed(
        source="api GET storage", error=NOT_READ
    )
    ha = proxmox.high_availability if proxmox is not None else None
    if proxmox is not None and ha is not None and ha.value and proxmox.ha_shutdown_policy.value:
        known = ha.value.model_copy(update={"shutdown_policy": proxmox.ha_shutdown_policy.value})
        ha = ha.model_copy(update={"value": known})
    return BootGraphInputs(
        inventory=inventory,
        facts=facts,
        fstab={host: boot.fstab for host, boot in boots.items()},
        names={host: _name_resolution(boot) for host, boot in boots.items()},
        stores=proxmox.storages if proxmox is not None else unasked,
        high_availability=ha,
    )


def _name_resolution(boot: HostBootFacts) -> HostNameResolution:
    read = boot.hosts_file
    lines = reversed(read.value or ())  # the first line with a name takes precedence
    table = {name.lower(): line.where for line in lines for name in line.names}
    value = table if read.value is not None else None
    return HostNameResolution(
        table=Observed(source=read.source, value=value, error=read.error, because=read.because),
        resolvers=boot.resolvers,
    )


# --- The builder.


def part_id(kind: BootGraphPartKind, name: str) -> str:
    """Return the id ``KIND/NAME``, which equals the name of the probed subject if there is one."""
    return f"{kind}/{name}"


@dataclass
class BootGraphBuilder:
    """Collects the parts, links and unknowns of a boot graph, ignoring duplicates."""

    given: BootGraphInputs
    _parts: dict[str, BootComponent] = field(default_factory=dict)
    _links: dict[tuple[str, str, BootDependencyKind], BootDependency] = field(default_factory=dict)
    _unknown: list[UnknownBootFact] = field(default_factory=list)

    def has_part(self, part: str) -> bool:
        """Return whether the part has been added."""
        return part in self._parts

    def add_part(self, part: BootComponent) -> str:
        """Add a part unless it exists, and return its id."""
        self._parts.setdefault(part.id, part)
        return part.id

    def add_link(self, link: BootDependency) -> None:
        """Add a link unless it exists."""
        self._links.setdefault((link.before, link.after, link.kind), link)

    def add_dependency(self, after: str, before: str, why: str, *evidence: str) -> None:
        """Record that ``after`` cannot work without ``before``."""
        kind = BootDependencyKind.NEEDS
        self.add_link(
            BootDependency(before=before, after=after, kind=kind, why=why, evidence=evidence)
        )

    def record_unknown(
        self, part: str, what: str, source: str, because: FindingRootCause | None = None
    ) -> None:
        """Record that a fact about a part could not be read."""
        self._unknown.append(UnknownBootFact(part=part, what=what, source=source, because=because))

    @cached_property
    def mounts(self) -> dict[tuple[str, str], str]:
        """Return the names of the declared mounts, keyed by host and path."""
        found: dict[tuple[str, str], str] = {}
        for name, mount in mounts_to_probe(self.given.inventory).items():
            found.setdefault((mount.host, mount.path), name)
        return found

    def add_external_machine(self, name: str) -> str:
        """Add a part for a machine outside the inventory, assumed to be up; return its id."""
        kind = BootGraphPartKind.OUTSIDE
        return self.add_part(BootComponent(id=part_id(kind, name), kind=kind, label=name))

    def find_part_at_address(self, address: str) -> tuple[str, str | None]:
        """Return the part id of the node or guest at an address, and the evidence."""
        address = canonical_address(address)
        inventory = self.given.inventory
        machines = address_map(inventory)
        name = machines.machine_at(address) or ""
        if name not in inventory.nodes and name not in inventory.guests:
            return self.add_external_machine(address), None
        kind = BootGraphPartKind.NODE if name in inventory.nodes else BootGraphPartKind.GUEST
        if machines.source_of(address) in (
            AddressEvidenceKind.REPORTED,
            AddressEvidenceKind.NEIGHBOUR,
        ):
            return part_id(kind, name), f"{name} was seen at {address}"
        return part_id(kind, name), f"inventory: {kind}s.{name}.address {address}"

    def build(self) -> BootGraph:
        """Return the finished graph.

        A guest that is declared as not running never starts, and neither does anything that needs
        it.
        """
        needed = {end for link in self._links.values() for end in (link.before, link.after)}
        needed -= self._parts.keys()
        for name in self.given.inventory.guests:
            guest = part_id(BootGraphPartKind.GUEST, name)
            if guest in needed:
                self.add_part(
                    BootComponent(
                        id=guest,
                        kind=BootGraphPartKind.GUEST,
                        label=name,
                        host=self.given.inventory.guests[name].node,
                        guest=name,
                        never="the inventory declares this guest as not running",
                        evidence=(f"inventory: guests.{name}.running",),
                    )
                )
        return BootGraph(
            etcd=self._etcd_servers(),
            site=self.given.inventory.site,
            parts=tuple(self._parts.values()),
            links=tuple(self._links.values()),
            unknown=tuple(dict.fromkeys(self._unknown)),
        )

    def _etcd_servers(self) -> Observed[tuple[str, ...]] | None:
        """Return the declared k3s servers that run etcd, or ``None`` if one's role is unknown."""
        if (k3s := self.given.facts.k3s) is None:
            return None
        if (cluster := k3s_cluster(self.given.inventory, self.given.facts)) is None:
            return propagate_unknown(k3s.nodes)
        if any(member.health is ClusterMemberHealth.UNKNOWN for member in cluster.members):
            return None
        names = tuple(member.name for member in cluster.members if member.name in k3s.servers)
        return Observed(source=k3s.nodes.source, value=names)
