"""What guards ask beyond the facts: running tasks, damage, and this machine itself.

Read once before a drill, and not compared afterwards.
"""

from __future__ import annotations

from collections.abc import Iterable
from ipaddress import IPv4Network, IPv6Network
from pathlib import PurePath

from blackstart.model.facts import Record
from blackstart.model.families import Ip


class RunningTask(Record):
    """A task that the hypervisors' API shows as running; ``subject`` is a vmid or empty."""

    kind: str
    node: str
    subject: str
    user: str


class Store(Record):
    """A store that is enabled on a node, and whether the node can use it now."""

    node: str
    name: str
    active: bool


class Managed(Record):
    """A guest that the high-availability stack starts elsewhere: ``vm:100``, ``ct:120``.

    ``requested`` is the state that its owner wants, ``state`` the present one (ha-manager(1)).
    """

    sid: str
    node: str
    state: str
    requested: str = "started"

    @property
    def vmid(self) -> int:
        """The guest's number, which no other guest of the cluster has."""
        return int(self.sid.partition(":")[2])

    @property
    def stays_off(self) -> str | None:
        """Why a guest that is off is not started, in a word; in ``error`` it waits for a person."""
        if self.requested in ("stopped", "disabled"):
            return self.requested
        return self.state if self.state == "error" else None


MOVES_NO_GUEST = ("conditional", "freeze", "failover")
"""Shutdown policies that give the other nodes no guest while the one that goes still votes."""


class HighAvailability(Record):
    """State of ``ha-manager``: ``disarmed`` as a whole, ``maintenance`` by node.

    ``idle`` are the nodes whose local resource manager has no watchdog open. ``shutdown_policy`` is
    empty where it was not read.
    """

    managed: tuple[Managed, ...]
    maintenance: tuple[str, ...]
    disarmed: bool
    idle: tuple[str, ...] = ()
    shutdown_policy: str = ""

    def are_idle(self, nodes: Iterable[str]) -> bool:
        """Whether none of these nodes would reset itself without quorum, as things are now.

        The master closes its own watchdog when it loses its lock (pve-ha-manager, CRM.pm).
        """
        return {*nodes} <= {*self.idle} - {item.node for item in self.managed}


class Capacity(Record):
    """Memory of a node in bytes."""

    total: int
    used: int

    @property
    def free(self) -> int:
        """Bytes that are not used."""
        return max(self.total - self.used, 0)


class Memory(Record):
    """Memory of nodes that are online, and each guest's maximum (bytes, by sid)."""

    nodes: dict[str, Capacity]
    guests: dict[str, int]


class Vitals(Record):
    """A guest now: ``uptime_s`` since its hypervisor started it, memory in bytes as seen there."""

    running: bool
    uptime_s: float
    memory: int


class NewestFile(Record):
    """The newest file below a directory, empty files left out; ``age_s`` by that host's clock."""

    path: str
    age_s: float


class StorageHealth(Record):
    """Damage of a host's arrays and pools; ``seen`` says how each kind was examined."""

    damage: tuple[str, ...]
    seen: tuple[str, ...]


class Route(Record):
    """One route of this machine; ``gateway`` is ``None`` for a directly connected network."""

    network: IPv4Network | IPv6Network
    gateway: Ip | None
    metric: int


class LocalMount(Record):
    """One mount of this machine; ``server`` is set for a network file system."""

    path: str
    server: str | None


class Here(Record):
    """The machine that the harness runs on. ``boot_id`` is that of its kernel."""

    boot_id: str
    addresses: tuple[Ip, ...]
    routes: tuple[Route, ...]
    resolvers: tuple[str, ...]
    mounts: tuple[LocalMount, ...]

    def server_of(self, path: PurePath) -> str | None:
        """The server of the mount that holds a file; ``None`` when it is local.

        Raises ``LookupError`` when no mount holds it.
        """
        holding = [mount for mount in self.mounts if path.is_relative_to(mount.path)]
        if not holding:
            raise LookupError(f"no mount on this machine contains {path}")
        # Of two mounts at one place the later one is on top (mount(8)); max() keeps the first.
        return max(reversed(holding), key=lambda mount: len(PurePath(mount.path).parts)).server

    def gateway_to(self, address: Ip) -> Ip | None:
        """The first hop to an address; ``None`` when it is directly connected.

        Raises ``LookupError`` without a route to it.
        """
        if address in self.addresses:
            return None
        fitting = [route for route in self.routes if address in route.network]
        if not fitting:
            raise LookupError(f"this machine has no route to {address}")
        best = max(fitting, key=lambda route: (route.network.prefixlen, -route.metric))
        return best.gateway
