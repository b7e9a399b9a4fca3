"""Facts from the Proxmox VE API that decide a cluster's next boot.

Only checks read these facts; drills do not compare them. Sizes are in bytes, and times in seconds
since the epoch.
"""

from typing import Any

from blackstart.model.results.cause import FindingRootCause, offline_node_cause
from blackstart.model.snapshots.precondition_facts import HaManagerState
from blackstart.model.values.observed import Observed, Record, stored_keys

_OPENED = frozenset({"images", "rootdir", "iso", "snippets"})
VOTING_QDEVICE_STATES = ("", "Connected")
"""The states in which a quorum device provides its vote."""


class ProxmoxStorageConfig(Record):
    """A storage as ``storage.cfg`` defines it; empty ``nodes`` means every node.

    ``mountpoint`` is the directory that must be mounted before the storage is used
    (``is_mountpoint``). ``key`` is whether it encrypts with a key that the cluster holds, and
    ``grows`` whether its images are thin-provisioned.
    """

    name: str
    kind: str
    content: tuple[str, ...] = ()
    nodes: tuple[str, ...] = ()
    disabled: bool = False
    shared: bool = False
    path: str | None = None
    servers: tuple[str, ...] = ()
    mountpoint: str | None = None
    key: bool = False
    grows: bool = True

    @property
    def is_opened_by_starts(self) -> bool:
        """Whether guests may need this storage to start, unlike one for backups or templates."""
        return not self.content or not _OPENED.isdisjoint(self.content)


class ProxmoxStorageState(Record):
    """The current state of a storage on one node; all sizes are 0 if the node cannot use it.

    ``active`` is ``None`` if it is unknown: the node did not answer, and the server of this network
    storage may have died since the cluster last heard from it.
    """

    name: str
    kind: str
    content: tuple[str, ...]
    enabled: bool
    active: bool | None
    total: int
    used: int
    available: int

    @property
    def share_used(self) -> float:
        """The used fraction, from 0 to 1; 0 for a storage that reports no size."""
        return self.used / self.total if self.total else 0.0


class ProxmoxVolume(Record):
    """A volume in a storage; ``verified`` is the backup server's result, ``ok`` or ``failed``.

    ``size`` is in bytes, as the storage lists it.
    """

    volid: str
    content: str
    vmid: int | None = None
    made_at: float | None = None
    verified: str | None = None
    size: int | None = None


class NodeMemory(Record):
    """A node's memory; ``merged`` is what KSM saves now, and has to merge again after a boot."""

    total: int
    used: int
    merged: int


class NodeCertificate(Record):
    """A certificate file of a node."""

    file: str
    expires_at: float | None


class ProxmoxNodeService(Record):
    """A systemd unit of a node: ``enabled`` is its state for the next boot, ``active`` its state
    now.
    """

    name: str
    enabled: str
    active: str


class ZfsPool(Record):
    """A ZFS pool and its health (zpoolconcepts(7))."""

    name: str
    health: str


class LvmThinPool(Record):
    """An LVM thin pool, with the used fractions of its data and metadata."""

    name: str
    used: float
    metadata_used: float


class ReplicationJob(Record):
    """A replication job as its source node reports it; ``next_sync`` is when it is due."""

    id: str
    last_sync: float
    failures: int
    error: str
    next_sync: float = 0.0
    target: str = ""


class ProxmoxResourceMapping(Record):
    """A resource mapping on one node, with the ``problems`` that Proxmox VE reports for it.

    ``nodes`` are the other nodes that have the mapping.
    """

    id: str
    problems: tuple[str, ...]
    nodes: tuple[str, ...] = ()


class HypervisorFacts(Record):
    """The facts about one Proxmox VE node, read from the API."""

    model_config = stored_keys(
        storages="stores",
        mapped_devices="mappings",
        etc_hosts_names="host_names",
        qemu_machine_versions="machines",
        zfs_pools="pools",
    )

    storages: Observed[tuple[ProxmoxStorageState, ...]]
    """The state of each storage on this node."""
    memory: Observed[NodeMemory]
    """The node's memory."""
    certificates: Observed[tuple[NodeCertificate, ...]]
    """The node's certificate files."""
    clock_ahead_s: Observed[float]
    """Seconds by which the node's clock is ahead of the local one."""
    services: Observed[tuple[ProxmoxNodeService, ...]]
    """The node's systemd units."""
    zfs_pools: Observed[tuple[ZfsPool, ...]]
    """The node's ZFS pools."""
    thin_pools: Observed[tuple[LvmThinPool, ...]]
    """The node's LVM thin pools."""
    replication: Observed[tuple[ReplicationJob, ...]]
    """The replication jobs of which this node is the source."""
    mapped_devices: Observed[dict[str, tuple[ProxmoxResourceMapping, ...]]]
    """Mapped devices by kind (``pci``, ``usb``, ``dir``); only kinds that a guest uses."""
    etc_hosts_names: Observed[tuple[str, ...]]
    """The names in the node's ``/etc/hosts``; read only if a storage gives its server by name."""
    qemu_machine_versions: Observed[tuple[str, ...]]
    """The machine versions that the node's QEMU supports; read only if a guest pins one."""


class ProxmoxGuest(Record):
    """A guest of the cluster, declared or not; ``used`` is its memory in bytes, if reported."""

    kind: str
    vmid: int
    node: str
    running: bool
    template: bool
    pool: str | None = None
    used: int | None = None

    @property
    def path(self) -> str:
        """The guest's API path below its node, such as ``qemu/100``."""
        return f"{self.kind}/{self.vmid}"

    @property
    def sid(self) -> str:
        """The guest's high-availability id, such as ``vm:100``."""
        return f"{'vm' if self.kind == 'qemu' else 'ct'}:{self.vmid}"


class PendingGuestConfigChange(Record):
    """What the next start of a guest would change; ``None`` means no entry."""

    key: str
    now: str | None
    then: str | None


class GuestNextStartConfig(Record):
    """The configuration of a guest's next start (pending changes applied), and what is pending."""

    config: Observed[dict[str, str]]
    pending: Observed[tuple[PendingGuestConfigChange, ...]]
    start_error: Observed[str] | None = None
    """For a guest that is off: the error of its last start, or empty if that succeeded."""


class QuorumDevice(Record):
    """The cluster's quorum device, with the ``state`` and ``algorithm`` that it reports.

    ``host`` is the address or name of the machine that runs its daemon; empty if not reported.
    """

    state: str
    algorithm: str
    host: str = ""


class ClusterVotes(Record):
    """Votes by node, and the quorum device (``None``: there is none).

    ``links`` are each node's corosync addresses, as written.
    """

    nodes: dict[str, int]
    device: QuorumDevice | None
    links: dict[str, tuple[str, ...]]


class BackupJob(Record):
    """A job of ``jobs.cfg``; ``pool`` and ``node`` restrict it, empty means no restriction."""

    id: str
    enabled: bool
    everything: bool
    vmids: tuple[int, ...] = ()
    excluded: tuple[int, ...] = ()
    pool: str = ""
    node: str = ""
    store: str = ""
    repeats_missed: bool = False

    def covers(self, guest: ProxmoxGuest) -> bool:
        """Return whether the job includes a guest, regardless of whether the job is enabled."""
        if self.node and self.node != guest.node:
            return False
        if self.pool:
            return guest.pool == self.pool
        if self.vmids:
            return guest.vmid in self.vmids
        return self.everything and guest.vmid not in self.excluded


class ProxmoxFacts(Record):
    """The facts about the Proxmox VE cluster, read from its API."""

    model_config = stored_keys(
        token_id="who",  # noqa: S106 - not a password
        next_start_configs="plans",
        storages="stores",
        volumes_by_storage="content",
        backup_jobs="jobs",
        vmids_without_backup_job="uncovered",
        paths_hidden_from_token="hidden",  # noqa: S106
        token_privileges="rights",  # noqa: S106
        grant_command="grant",
        ha_shutdown_policy="shutdown_policy",
    )

    token_id: str
    """The API token that was used (``USER@REALM!ID``)."""
    taken_at: float
    """When the facts were read, in seconds since the epoch."""
    hypervisors: dict[str, HypervisorFacts]
    """Every node, by its name."""
    guests: Observed[tuple[ProxmoxGuest, ...]]
    """Every guest of the cluster, declared or not."""
    next_start_configs: dict[str, GuestNextStartConfig]
    """The configuration of each guest's next start, by ``ProxmoxGuest.path`` (``qemu/100``)."""
    storages: Observed[tuple[ProxmoxStorageConfig, ...]]
    """The storages, as ``storage.cfg`` defines them."""
    volumes_by_storage: dict[str, Observed[tuple[ProxmoxVolume, ...]]]
    """The volumes in each active storage, by ``NODE/STORAGE``."""
    online: Observed[dict[str, bool]]
    """Whether each node is up."""
    votes: Observed[ClusterVotes]
    """The votes of each node, and the quorum device."""
    high_availability: Observed[HaManagerState]
    """The state of high availability, and the guests that it manages."""
    ha_shutdown_policy: Observed[str]
    """What high availability does with guests when their node shuts down (``migrate`` ...)."""
    backup_jobs: Observed[tuple[BackupJob, ...]]
    """The backup jobs."""
    vmids_without_backup_job: Observed[tuple[int, ...]]
    """Ids of the guests that no backup job covers."""
    disabled_replication: Observed[tuple[str, ...]]
    """Replication jobs that are switched off."""
    paths_hidden_from_token: Observed[dict[str, str]]
    """The paths that are hidden from the token although their siblings are not, each with the
    command that grants access.
    """
    token_privileges: dict[str, Observed[tuple[str, ...]]]
    """The token's privileges by path; read where a filtered list could hide something."""
    grant_command: str = ""
    """The one command that grants the token whatever ``token_privileges`` lacks."""


_KEYED = ("hypervisors", "next_start_configs", "volumes_by_storage", "token_privileges")


def unknown_proxmox_facts(
    who: str, taken_at: float, source: str, error: str, because: FindingRootCause | None = None
) -> ProxmoxFacts:
    """Return the facts of a cluster that could not be read, each with this source and error."""
    facts: dict[str, Any] = {
        name: Observed[Any](source=source, error=error, because=because)
        for name in ProxmoxFacts.model_fields
        if name not in (*_KEYED, "token_id", "taken_at", "grant_command")
    }
    empty: dict[str, Any] = {name: {} for name in _KEYED}
    return ProxmoxFacts(token_id=who, taken_at=taken_at, **empty, **facts)


def offline_node_facts(source: str, node: str) -> HypervisorFacts:
    """Return the facts of an offline node, all of which are unknown."""
    nothing = Observed[Any](
        source=source, error=f"{node} is offline", because=offline_node_cause(node)
    )
    return HypervisorFacts(**dict.fromkeys(HypervisorFacts.model_fields, nothing))
