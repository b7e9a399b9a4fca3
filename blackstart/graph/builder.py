"""Builds a boot graph step by step; a part or link that is added twice counts once."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field
from functools import cached_property

from blackstart.model.boot_graph import BootGraph, Link, LinkKind, Part, PartKind, Unknown
from blackstart.model.cause import Cause
from blackstart.model.circumstances import HighAvailability
from blackstart.model.facts import SiteFacts
from blackstart.model.families import canonical
from blackstart.model.host_boot import FstabLine, HostBootFacts
from blackstart.model.inventory import Inventory
from blackstart.model.observed import Observed
from blackstart.model.proxmox_facts import ProxmoxFacts, StoreDefinition
from blackstart.model.redundancy import etcd_members
from blackstart.model.subjects import mounts_asked

# --- The inputs of the boot graph: inventory, facts, and facts for checks only.

NOT_READ = "not read"


@dataclass(frozen=True, slots=True)
class HostNames:
    """How a host resolves names: first by its own table (hosts(5)), then by its resolvers.

    ``table`` maps names to file and line, ``resolvers`` are addresses.
    """

    table: Observed[dict[str, str]]
    resolvers: Observed[tuple[str, ...]]


@dataclass(frozen=True, slots=True)
class BootInputs:
    """Everything that the graph is built from; missing facts become unknown parts.

    ``fstab`` and ``names`` are by host. ``high_availability`` is ``None`` without a cluster.
    """

    inventory: Inventory
    facts: SiteFacts
    fstab: Mapping[str, Observed[tuple[FstabLine, ...]]]
    names: Mapping[str, HostNames]
    stores: Observed[tuple[StoreDefinition, ...]]
    high_availability: Observed[HighAvailability] | None = None


def boot_inputs(
    inventory: Inventory,
    facts: SiteFacts,
    boots: Mapping[str, HostBootFacts],
    proxmox: ProxmoxFacts | None,
) -> BootInputs:
    """Selects the inputs from the facts of a site."""
    unasked: Observed[tuple[StoreDefinition, ...]] = Observed(
        source="api GET storage", error=NOT_READ
    )
    return BootInputs(
        inventory=inventory,
        facts=facts,
        fstab={host: boot.fstab for host, boot in boots.items()},
        names={host: _names(boot) for host, boot in boots.items()},
        stores=proxmox.stores if proxmox is not None else unasked,
        high_availability=proxmox.high_availability if proxmox is not None else None,
    )


def _names(boot: HostBootFacts) -> HostNames:
    read = boot.hosts_file
    lines = reversed(read.value or ())  # the first line with a name takes precedence
    table = {name.lower(): line.where for line in lines for name in line.names}
    value = table if read.value is not None else None
    return HostNames(
        table=Observed(source=read.source, value=value, error=read.error, because=read.because),
        resolvers=boot.resolvers,
    )


# --- Builds a boot graph step by step; a part or link that is added twice counts once.


def part_id(kind: PartKind, name: str) -> str:
    """``KIND/NAME``, the same as the subject's name where there is one."""
    return f"{kind}/{name}"


@dataclass
class Growing:
    """Collects parts, links and gaps. ``given`` is what the graph is built from."""

    given: BootInputs
    _parts: dict[str, Part] = field(default_factory=dict)
    _links: dict[tuple[str, str, LinkKind], Link] = field(default_factory=dict)
    _unknown: list[Unknown] = field(default_factory=list)

    def has(self, part: str) -> bool:
        """Whether the part exists already."""
        return part in self._parts

    def part(self, part: Part) -> str:
        """Add a part unless it exists; returns its id."""
        self._parts.setdefault(part.id, part)
        return part.id

    def link(self, link: Link) -> None:
        """Add a link unless it exists."""
        self._links.setdefault((link.before, link.after, link.kind), link)

    def needs(self, after: str, before: str, why: str, *evidence: str) -> None:
        """Add a link of kind ``needs``."""
        kind = LinkKind.NEEDS
        self.link(Link(before=before, after=after, kind=kind, why=why, evidence=evidence))

    def unknown(self, part: str, what: str, source: str, because: Cause | None = None) -> None:
        """Record an unreadable fact about a part."""
        self._unknown.append(Unknown(part=part, what=what, source=source, because=because))

    @cached_property
    def mounts(self) -> dict[tuple[str, str], str]:
        """Names of the declared mounts, by host and path."""
        found: dict[tuple[str, str], str] = {}
        for name, mount in mounts_asked(self.given.inventory).items():
            found.setdefault((mount.host, mount.path), name)
        return found

    def outside(self, name: str) -> str:
        """A part that the inventory does not declare; it is assumed to be up."""
        kind = PartKind.OUTSIDE
        return self.part(Part(id=part_id(kind, name), kind=kind, label=name))

    def at_address(self, address: str) -> tuple[str, str | None]:
        """The machine or guest at an address, and the inventory's key that says so."""
        address = canonical(address)
        kind, name = self._declared.get(address, (None, ""))
        if kind is None:
            return self.outside(address), None
        return part_id(kind, name), f"inventory: {kind}s.{name}.address {address}"

    @cached_property
    def _declared(self) -> dict[str, tuple[PartKind, str]]:
        """The machine or guest at each declared address; the first one counts."""
        inventory, found = self.given.inventory, dict[str, tuple[PartKind, str]]()
        for kind, declared in (
            (PartKind.NODE, inventory.nodes),
            (PartKind.GUEST, inventory.guests),
        ):
            for name, item in declared.items():
                found.setdefault(str(item.address), (kind, name))
        return found

    def whole(self) -> BootGraph:
        """The graph. A guest that is meant to be off never starts, nor does what needs it."""
        needed = {end for link in self._links.values() for end in (link.before, link.after)}
        needed -= self._parts.keys()
        for name in self.given.inventory.guests:
            guest = part_id(PartKind.GUEST, name)
            if guest in needed:
                self.part(
                    Part(
                        id=guest,
                        kind=PartKind.GUEST,
                        label=name,
                        host=self.given.inventory.guests[name].node,
                        guest=name,
                        never="the inventory declares this guest as not running",
                        evidence=(f"inventory: guests.{name}.running",),
                    )
                )
        return BootGraph(
            etcd=etcd_members(self.given.facts.k3s),
            site=self.given.inventory.site,
            parts=tuple(self._parts.values()),
            links=tuple(self._links.values()),
            unknown=tuple(dict.fromkeys(self._unknown)),
        )
