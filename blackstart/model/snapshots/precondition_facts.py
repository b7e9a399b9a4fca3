"""State for preconditions: running tasks, storage damage, and the machine that runs blackstart.

It is read once before a drill or a planned operation, and not compared afterwards.
"""

from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from enum import StrEnum
from ipaddress import IPv4Network, IPv6Network
from pathlib import PurePath

from pydantic import Field

from blackstart.model.snapshots.facts import Observed, Record
from blackstart.model.values.ip_addresses import Ip
lazy from blackstart.model.repairs.proxmox import clear_ha_error

MIGRATIONS = frozenset({"qmigrate", "vzmigrate"})
"""The kinds of task that move a guest to another node."""


class RunningProxmoxTask(Record):
    """A running Proxmox VE task; ``subject`` is a vmid or empty.

    ``target`` is the node of a migration or the storage of a backup, if that is known.
    """

    kind: str
    node: str
    subject: str
    user: str
    target: str = ""


class JobInterruptionEffect(StrEnum):
    """What a reboot does to a piece of work."""

    RESUMABLE = "resumable"
    """It continues or starts again later, as a scrub does."""
    LOCAL = "local"
    """A reboot of its host leaves it half done, as with an upgrade."""
    TRANSFER = "transfer"
    """A reboot of its host, or of the other end, aborts it, as with a backup."""
    INHIBITOR = "inhibitor"
    """It has asked systemd to block a shutdown of its host, and concerns nothing else."""


class RunningHostJob(Record):
    """Work that is running on a host. ``peers`` are the addresses that it is connected to."""

    name: str
    text: str
    kind: JobInterruptionEffect
    peers: tuple[str, ...] = ()


@dataclass(frozen=True, slots=True)
class SiteActivity:
    """The cluster's tasks, the work on each host, and the status of each declared UPS."""

    tasks: Observed[tuple[RunningProxmoxTask, ...]]
    work: Mapping[str, Observed[tuple[RunningHostJob, ...]]]
    ups: Mapping[str, Observed[str]]


class NodeStorage(Record):
    """A storage that is enabled on a node, and whether the node can use it now."""

    node: str
    name: str
    active: bool


class HaManagedGuest(Record):
    """A guest that Proxmox VE's high availability manages; ``sid`` is like ``vm:100``.

    ``requested`` is the configured state and ``state`` the current one (ha-manager(1)).
    """

    sid: str
    node: str
    state: str
    requested: str = "started"

    @property
    def vmid(self) -> int:
        """The guest's id, which is unique in the cluster."""
        return int(self.sid.partition(":")[2])

    @property
    def blocking_ha_state(self) -> str | None:
        """The HA state that prevents this guest from being started, or ``None``.

        It is ``stopped``, ``disabled`` or ``error``; the last needs manual action.
        """
        if self.requested in ("stopped", "disabled"):
            return self.requested
        return self.state if self.state == "error" else None


def restart_after_ha_error_command(sid: str) -> str:
    """Return the commands that start a guest whose HA state is ``error``."""
    return clear_ha_error(sid)


MOVES_NO_GUEST = ("conditional", "freeze", "failover")
"""HA shutdown policies that move no guest while the node that shuts down still votes."""


class HaManagerState(Record):
    """The state of ``ha-manager``; ``maintenance`` lists the nodes in maintenance mode.

    ``idle`` are the nodes whose local resource manager has no watchdog open. ``shutdown_policy`` is
    empty if it was not read. ``replicas`` has the node that holds a replica of each replicated
    guest, by VMID; it is ``None`` if the replication jobs could not be read.
    """

    managed: tuple[HaManagedGuest, ...]
    maintenance: tuple[str, ...]
    disarmed: bool
    idle: tuple[str, ...] = ()
    shutdown_policy: str = ""
    master: str = ""
    replicas: dict[int, str] | None = Field(default_factory=dict)

    def are_idle(self, nodes: Iterable[str]) -> bool:
        """Return whether these nodes have no HA guests and no open watchdog.

        Such nodes do not reset (fence) themselves when they lose quorum. That includes the HA
        master, which closes its own watchdog when it loses its lock (pve-ha-manager, CRM.pm).
        """
        return {*nodes} <= {*self.idle} - {item.node for item in self.managed}


class MemoryCapacity(Record):
    """Memory of a node in bytes."""

    total: int
    used: int

    @property
    def free(self) -> int:
        """The unused memory in bytes."""
        return max(self.total - self.used, 0)


class ClusterMemory(Record):
    """The memory of each online node, and each guest's maximum memory in bytes by its HA id."""

    nodes: dict[str, MemoryCapacity]
    guests: dict[str, int]


class GuestRuntimeStatus(Record):
    """A guest's state according to its hypervisor: running or not, uptime, and memory in bytes."""

    running: bool
    uptime_s: float
    memory: int


class NewestFile(Record):
    """The newest non-empty file below a directory; ``age_s`` is by its host's clock."""

    path: str
    age_s: float


class StorageHealth(Record):
    """Damage found in a host's RAID arrays and pools; ``seen`` says how each kind was examined."""

    damage: tuple[str, ...]
    seen: tuple[str, ...]


class LocalRoute(Record):
    """A route of the local machine; ``gateway`` is ``None`` for a directly connected network."""

    network: IPv4Network | IPv6Network
    gateway: Ip | None
    metric: int


class LocalMount(Record):
    """A mount of the local machine; ``server`` is set for a network file system."""

    path: str
    server: str | None


class LocalMachineFacts(Record):
    """The machine that runs blackstart: its kernel's boot id, network settings and mounts."""

    boot_id: str
    addresses: tuple[Ip, ...]
    routes: tuple[LocalRoute, ...]
    resolvers: tuple[str, ...]
    mounts: tuple[LocalMount, ...]

    def server_of(self, path: PurePath) -> str | None:
        """Return the server of the mount that contains a path; ``None`` for a local file system.

        Raises ``LookupError`` if no mount contains it.
        """
        holding = [mount for mount in self.mounts if path.is_relative_to(mount.path)]
        if not holding:
            raise LookupError(f"no mount on this machine contains {path}")
        # Of two mounts at one place the later one is on top (mount(8)); max() keeps the first.
        return max(reversed(holding), key=lambda mount: len(PurePath(mount.path).parts)).server

    def gateway_to(self, address: Ip) -> Ip | None:
        """Return the first hop towards an address; ``None`` if it is directly connected.

        Raises ``LookupError`` if there is no route to it.
        """
        if address in self.addresses or address.is_loopback:
            return None
        fitting = [route for route in self.routes if address in route.network]
        if not fitting:
            raise LookupError(f"this machine has no route to {address}")
        best = max(fitting, key=lambda route: (route.network.prefixlen, -route.metric))
        return best.gateway
