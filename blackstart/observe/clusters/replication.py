"""What the kinds of replicated databases share: a primary role, and replicas that follow it.

Each server reports itself, its source and the replicas that are connected to it. A server without
peers is dormant, so it counts only if another machine names it, or if it was a member before.
"""

import glob
from collections.abc import Iterable
from dataclasses import dataclass, field

from blackstart.drivers.sections import ScriptSection, ShellScriptFile, shell_section
from blackstart.model.snapshots.cluster import (
    Cluster,
    ClusterDefect,
    ClusterMember,
    ClusterMemberHealth,
    ClusterVisibilityGap,
    FailoverResource,
)
from blackstart.model.values.ip_addresses import address_or_none
from blackstart.observe.clusters.owners import FUNCTIONS, ServerScriptOutput

PRIMARY = "primary"
FAILOVER = "failover"
"""The key of the defect that a failover in progress is."""
MAX_LAG_S = 60
"""A replica that is further behind is catching up. Less is the ordinary lag of a busy server."""
_SH = ShellScriptFile(__file__)


def replication_section(name: str, script: str) -> ScriptSection:
    """Build a kind's section, which may call the functions in ``replication.sh``."""
    return shell_section(name, 20, FUNCTIONS + _SH("functions") + script)


def split_servers(lines: Iterable[str]) -> list[ServerScriptOutput]:
    """Split a section's output at each ``server`` line."""
    servers: list[ServerScriptOutput] = []
    for line in filter(None, lines):
        if line.startswith("server "):
            servers.append(ServerScriptOutput())
        servers[-1].add(line)
    return [server for server in servers if not server.location.is_foreign]


def peer(
    address: str, health: ClusterMemberHealth, problem: str = "", instance: str = ""
) -> ClusterMember:
    """Return another server, as this one sees it."""
    address = address.removeprefix("::ffff:")
    return ClusterMember(addresses=(address,), instance=instance, health=health, problem=problem)


def instance_at(port: str, default: str) -> str:
    """Return the ``instance`` of a server, which is empty at its engine's default port."""
    return "" if port in ("", default) else f"port {port}"


@dataclass(eq=False)
class ReplicationMember:
    """One server's part in a replication.

    Attributes:
        engine: Its name in messages, and in the ``databases`` part of a host's state.
        name: The ``name`` of its cluster.
        default_port: The port that ``instance`` omits; empty if its peers do not report ports.
        sources: The servers that it replicates from; those that it is connected to are healthy.
        replicas: The servers that replicate from it now.
        is_followed: Whether it counts as a member even if none of its replicas can be identified.
        is_read_only: Whether it refuses writes.
        needed: How many servers a write needs, including the primary.
        details: Further fields of its ``ClusterMember``.
    """

    output: ServerScriptOutput
    engine: str
    name: str = ""
    instance: str = ""
    default_port: str = ""
    health: ClusterMemberHealth = ClusterMemberHealth.UNKNOWN
    problem: str = ""
    is_primary: bool = False
    is_followed: bool = False
    is_read_only: bool = False
    sources: list[ClusterMember] = field(default_factory=list)
    replicas: list[ClusterMember] = field(default_factory=list)
    needed: int = 1
    retry_s: float = 0.0
    defects: list[ClusterDefect] = field(default_factory=list)
    blindspot: ClusterVisibilityGap | None = None
    details: dict[str, object] = field(default_factory=dict)

    def report(self, health: ClusterMemberHealth, problem: str) -> None:
        """Record a problem, unless a more severe one is known. ``UNKNOWN`` means unconfirmed."""
        if self.health is not ClusterMemberHealth.UNHEALTHY:
            self.health, self.problem = health, problem

    @property
    def published(self) -> set[str]:
        """The ``instance`` for each port of the machine that leads to the server's container."""
        ports = (word.partition("=")[2] for word in self.output.last("published").split())
        return {self.default_port and instance_at(port, self.default_port) for port in ports}

    @property
    def member(self) -> ClusterMember:
        """The server as a member of its cluster."""
        return ClusterMember(
            is_local=True,
            instance=self.instance,
            health=self.health,
            is_unconfirmed=self.health is ClusterMemberHealth.UNKNOWN and bool(self.problem),
            problem=self.problem,
            fix=self.output.log_command,
            retry_s=self.retry_s,
            holds=(PRIMARY,) if self.is_primary else (),
            units=self.output.services,
        ).model_copy(update=self.details)

    @property
    def role_items(self) -> tuple[str, ...]:
        """The patterns of the host's items that depend on the server's role."""
        if not (owner := glob.escape(self.output.owner)):
            return ()
        behaviour = f"behaviour/{owner.removeprefix('container ')}"
        items = [f"databases/{owner} {self.engine}#read-only"]
        for source in self.sources:
            address = address_or_none(source.addresses[0]) or "*"
            items += (f"{behaviour}/connections/{address}:*", f"{behaviour}/files/*relay*")
        return tuple(items)

    def as_cluster(self, kind: str) -> Cluster:
        """Return the server's report on its cluster."""
        peers = (*self.sources, *self.replicas)
        role = FailoverResource(
            name=PRIMARY,
            title=f"the primary role of {self.engine}",
            host_items=self.role_items,
            fix="choose one server as the primary, and back up any other that has accepted writes "
            "before you make it a replica again",
            has_remote_holder=any(
                source.health is ClusterMemberHealth.HEALTHY for source in self.sources
            ),
        )
        read_only = ClusterDefect(
            key="read-only",
            text=f"the primary of {self.engine} refuses writes",
            fix=self.output.log_command,
            machine="localhost",
        )
        refusals = [read_only] if self.is_primary and self.is_read_only else []
        return Cluster(
            kind=kind,
            name=self.name,
            title=f"the replication of {self.engine}",
            noun=f"{self.engine} on",
            members=(self.member, *peers),
            needed=self.needed,
            resources=(role,),
            defects=(*self.defects, *refusals),
            blindspots=(self.blindspot,) if self.blindspot else (),
            is_dormant=not (peers or self.is_followed),
            failover_managers=tuple(self.output.all("manager")),
        )


def describe_lag(size: int) -> str:
    """Return the problem of a replica that has this many bytes left to apply."""
    return f"is catching up, and is {max(size, 0) / (1 << 20):.1f} MiB behind"
