"""The records of redundancy: clusters, their members, and what moves between the members.

A cluster is any group whose members back each other up, from the nodes of Proxmox VE to the disks
of a mirror. These records name no vendor; ``blackstart.observe.clusters`` fills and judges them.
"""

from collections.abc import Collection
from enum import StrEnum
from fnmatch import fnmatchcase

from pydantic import Field, TypeAdapter

from blackstart.model.faults.service_target import service_key
from blackstart.model.results.fix_record import RecordWithFix
from blackstart.model.values.observed import Record

_DOCKER_UNITS = frozenset({"docker.service", "snap.docker.dockerd.service"})


class ClusterMemberHealth(StrEnum):
    """Whether a member does its part. The values are ordered from the least to the most severe."""

    UNKNOWN = "unknown"
    HEALTHY = "healthy"
    RECOVERING = "recovering"
    """It is catching up, and needs nothing but time."""
    UNHEALTHY = "unhealthy"


class ClusterMember(RecordWithFix):
    """One member of a cluster, as one machine sees it or as all of them do.

    A machine that is cut off from its cluster reports only itself as unhealthy, and its peers as
    ``UNKNOWN``, because the most severe report about a member wins.

    Attributes:
        name: The cluster's name for the member's machine, if it has one.
        instance: Distinguishes the members on one machine, such as ``osd.2`` or a disk's slot.
            It is one of the ``units`` where nothing else does.
        noun: Replaces the cluster's ``noun`` for a member of another sort, such as an arbiter.
        addresses: The addresses and host names at which its peers reach it.
        is_local: Whether it runs on the machine that reports it.
        host: Its node or guest in the inventory. ``merge`` finds it; empty if there is none.
        is_unconfirmed: Whether its health is ``UNKNOWN`` although it was seen, with its resources,
            because nothing shows that it could take over.
        problem: Unless it is healthy, the rest of a sentence: "does not answer". That of a
            recovering member shows the progress.
        fix: A command to run on the member's machine.
        retry_s: If it is unhealthy, the longest that it waits before it tries again by itself.
        holds: The names of the resources that it has now.
        units: The units and containers that provide it, by their ``service_key``.
        running: All services that run on its machine, if some may follow a resource.
        settings: Values on which all members must agree. They are never secrets.
        entries: How many entries it holds that neither expire nor may be evicted, if that is known.
        copies: The titles of the volumes of which it has a healthy replica, by key. A defect with
            the same key is about that volume.
        hazard: If its restart would harm the other members, the rest of a sentence about that.
        hazard_fix: The remedy for the ``hazard``.
        awaited_peers: If its machine starts no guests until it has quorum, the ``instance`` or else
            the ``name`` of each member that it does not reach.
        force_quorum: The command that would end that wait without them. It is never a ``fix``.
    """

    name: str = ""
    instance: str = ""
    noun: str = ""
    addresses: tuple[str, ...] = ()
    is_local: bool = False
    host: str = ""
    health: ClusterMemberHealth
    is_unconfirmed: bool = False
    problem: str = ""
    fix: str = ""
    retry_s: float = 0.0
    votes: int = 1
    holds: tuple[str, ...] = ()
    units: tuple[str, ...] = ()
    running: tuple[str, ...] = ()
    settings: dict[str, str] = Field(default_factory=dict)
    entries: int | None = None
    copies: dict[str, str] = Field(default_factory=dict)
    hazard: str = ""
    hazard_fix: str = ""
    awaited_peers: tuple[str, ...] = ()
    force_quorum: str = ""

    @property
    def machine(self) -> str:
        """The best name for the member's machine."""
        return self.host or self.name or next(iter(self.addresses), "")

    @property
    def is_impaired(self) -> bool:
        """Whether it is known not to do its part now."""
        return self.health in (ClusterMemberHealth.RECOVERING, ClusterMemberHealth.UNHEALTHY)

    @property
    def is_unread(self) -> bool:
        """Whether neither its health nor its resources are known."""
        return self.health is ClusterMemberHealth.UNKNOWN and not self.is_unconfirmed

    def as_unconfirmed(self, problem: str, fix: str) -> ClusterMember:
        """Return a copy that does not count as healthy. The ``fix`` produces the evidence."""
        update = {
            "health": ClusterMemberHealth.UNKNOWN,
            "is_unconfirmed": True,
            "problem": problem,
            "fix": fix,
        }
        return self.model_copy(update=update)

    def runs_in(self, *engines: str) -> bool:
        """Return whether it runs in a container of one of these engines."""
        prefixes = tuple(service_key("", engine) for engine in engines)
        return any(unit.startswith(prefixes) for unit in self.units)

    def stops_with(self, services: Collection[str]) -> bool:
        """Return whether it goes down with one of these services of its machine."""
        if self.runs_in("docker") and not _DOCKER_UNITS.isdisjoint(services):
            return True
        return any(fnmatchcase(service, unit) for service in services for unit in self.units)

    def is_same_as(self, other: ClusterMember) -> bool:
        """Return whether two reports about one cluster describe the same member."""
        is_same_instance = self.instance == other.instance
        if self.host and other.host:
            is_same_service = self.instance in other.units or other.instance in self.units
            return self.host == other.host and (is_same_instance or is_same_service)
        if not (is_same_instance or self.instance in self.units or other.instance in other.units):
            return False
        return not ({self.name, *self.addresses} - {""}).isdisjoint({other.name, *other.addresses})


class FailoverResource(Record):
    """Something that moves between members, such as an address or the role of the primary.

    Attributes:
        title: Its name in a sentence, such as "the address 192.0.2.53".
        maximum: The most holders that it may have; more are a split brain.
        address: The IP address at which clients reach its holder, if it has one.
        takeover_s: How long a standby needs to take it over; ``None`` if none does so by itself.
        host_items: Patterns of what moves with it; see ``StateRegression.matches``.
        has_remote_holder: Whether a member has evidence that another machine holds it.
    """

    name: str
    title: str
    minimum: int = 1
    maximum: int = 1
    address: str = ""
    takeover_s: float | None = None
    host_items: tuple[str, ...] = ()
    fix: str = ""
    has_remote_holder: bool = False


class ClusterDefect(RecordWithFix):
    """Damage that is not the health of one member, such as a link that is down.

    Attributes:
        key: Identifies it across reads.
        text: A complete clause. That of a recovering defect shows the progress.
        machine: The name or address of the machine that it concerns, if there is just one.
        is_recovering: Whether the cluster is repairing it by itself.
        is_deliberate: Whether the owner has set it for maintenance, and the ``fix`` unsets it.
        reduces_redundancy: Whether healthy members lack data or work meanwhile, so that counting
            them proves nothing.
        missing_copies: How many replicas a volume lacks. If that grows, the damage is new.
    """

    key: str
    text: str
    fix: str = ""
    machine: str = ""
    is_recovering: bool = False
    is_deliberate: bool = False
    reduces_redundancy: bool = False
    missing_copies: int = 0


class OkToStopResult(Record):
    """The vendor's own answer to whether a machine's members may stop, which replaces counting.

    ``is_safe`` is ``None`` if there was no answer. ``merge`` sets ``host`` to the machine that was
    asked.
    """

    is_safe: bool | None
    reason: str = ""
    host: str = ""


class ClusterVisibilityGap(Record):
    """What could not be seen of a cluster, and how to change that. It never blocks by itself."""

    text: str
    fix: str = ""


class ClusterReportOrigin(Record):
    """A node or guest that has reported on a cluster, and the boot in which it did."""

    name: str
    boot_id: str = ""


class Cluster(Record):
    """A group of members of which ``needed`` votes must be healthy.

    Reports with the same ``kind`` and ``name`` describe one cluster if their ``id`` is the same or,
    where one has none, if they have a member in common.

    Attributes:
        kind: The name of its ``ClusterKind``.
        name: Distinguishes the clusters of one kind on a machine; it may be empty.
        title: Its name in a sentence, such as "etcd" or "the Proxmox VE cluster".
        noun: The words before a member's name, such as "etcd member" or "keepalived on".
        needs_quorum: Whether the members themselves stop working without the ``needed`` votes.
        counts_copies: Whether it needs one of its members' ``copies`` of each volume, not votes.
        is_within_host: Whether all members are parts of one machine, as in a mirror.
        is_dormant: Whether the report comes from a configuration that is not in use. It counts only
            if another machine reports the same cluster.
        is_estimate: Whether the report is inferred from totals. A member's report replaces it.
        lists_all_members: False if a member cannot see its peers.
        consequences: Patterns of a host's losses that follow if its member is impaired.
        failover_managers: The software that a member knows to promote standbys, such as Patroni.
        error: Why a machine that runs a member could not report on the cluster.
    """

    kind: str
    name: str = ""
    id: str = ""
    title: str
    noun: str
    members: tuple[ClusterMember, ...]
    needed: int = 1
    needs_quorum: bool = False
    counts_copies: bool = False
    resources: tuple[FailoverResource, ...] = ()
    defects: tuple[ClusterDefect, ...] = ()
    stop_answers: tuple[OkToStopResult, ...] = ()
    blindspots: tuple[ClusterVisibilityGap, ...] = ()
    is_within_host: bool = False
    is_dormant: bool = False
    is_estimate: bool = False
    lists_all_members: bool = True
    consequences: tuple[str, ...] = ()
    failover_managers: tuple[str, ...] = ()
    error: str = ""
    viewers: tuple[ClusterReportOrigin, ...] = ()

    @property
    def key(self) -> str:
        """Its name in ``accept:`` and ``tolerate:``, such as ``etcd`` or ``ceph/osd``."""
        return f"{self.kind}/{self.name}" if self.name else self.kind

    @property
    def hosts(self) -> tuple[str, ...]:
        """The nodes and guests of the inventory that run a member."""
        return tuple(dict.fromkeys(member.host for member in self.members if member.host))

    def works_with(self, hosts: Collection[str]) -> bool:
        """Return whether the members on these hosts have enough votes, if they are healthy."""
        return sum(member.votes for member in self.members if member.host in hosts) >= self.needed

    def is_same_as(self, other: Cluster) -> bool:
        """Return whether two reports describe the same cluster."""
        if (self.kind, self.name) != (other.kind, other.name):
            return False
        if self.id and other.id:
            return self.id == other.id
        return any(other.find(member) for member in self.members)

    def find(self, member: ClusterMember) -> ClusterMember | None:
        """Return this cluster's record of a member from another report."""
        return next(filter(member.is_same_as, self.members), None)

    def holders(self, resource: FailoverResource) -> tuple[ClusterMember, ...]:
        """Return the members that have a resource now."""
        return tuple(member for member in self.members if resource.name in member.holds)

    def label(self, member: ClusterMember) -> str:
        """Return a member's short name, such as ``pve3`` or ``osd.2 on pve3``."""
        if self.is_within_host or not member.machine:
            return member.instance
        return f"{member.instance} on {member.machine}" if member.instance else member.machine

    def describe(self, member: ClusterMember) -> str:
        """Return what is wrong with a member, as in "etcd member c does not answer"."""
        problem = member.problem or f"is {member.health}"
        return f"{member.noun or self.noun} {self.label(member)} {problem}"


class MachineClusterReport(Record):
    """What one machine reports about the clusters to which it belongs.

    ``names`` are its host name and addresses. With an ``error``, the machine could not be read.
    ``software`` names the further cluster software that it runs; see ``observe.clusters.software``.
    """

    clusters: tuple[Cluster, ...] = ()
    software: tuple[str, ...] = ()
    names: tuple[str, ...] = ()
    boot_id: str = ""
    error: str = ""


class ClusterPrimaryRole(Record):
    """The role of a primary, which the ``managers`` may give to a standby while it is down.

    The ``machines`` are those that can report whether that has happened.
    """

    holder: ClusterMember
    cluster: Cluster
    managers: tuple[str, ...]
    machines: tuple[str, ...]


class HostClusters(Record):
    """The clusters of a host and of the guests that are read with it, which are the ``machines``.

    Each cluster is merged from the views of all its members.
    """

    machines: tuple[str, ...]
    clusters: tuple[Cluster, ...] = ()


CLUSTERS: TypeAdapter[tuple[Cluster, ...]] = TypeAdapter(tuple[Cluster, ...])
"""Serialises the clusters that the checks pass to ``verify``."""
