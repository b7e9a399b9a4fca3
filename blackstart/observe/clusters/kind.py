"""The interface of a kind of cluster."""

from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass

from blackstart.drivers.sections import ScriptSection
from blackstart.model.site.inventory import Inventory
from blackstart.model.snapshots.cluster import (
    Cluster,
    ClusterMember,
    ClusterMemberHealth,
    ClusterVisibilityGap,
    MachineClusterReport,
)
from blackstart.model.snapshots.facts import SiteFacts

Lines = tuple[str, ...]
REDUNDANCY_GUARD = "redundancy"


@dataclass(frozen=True, slots=True)
class ClusterKind:
    """How to find and read one kind of cluster. Each module in ``kinds`` defines one as ``KIND``.

    Attributes:
        name: The ``kind`` of its clusters.
        title: Its name in a message, if a machine's output cannot be parsed.
        detect: A shell condition without external programs, which is true if the machine may be a
            member. ``runs NAME...`` tests for a process. A machine that was a member in an earlier
            state is read regardless, so the sections must work on any host.
        sections: Its read-only commands. A member that is down is a result, and not a failure.
        parse: Builds a machine's reports from the lines of each section. It may raise
            ``ValueError``, ``LookupError`` or ``TypeError`` for unexpected output.
        from_view: Builds reports from what the inventory declares about a machine that was read.
        from_facts: Builds reports from the inventory and from what the site's APIs have answered.
        varying_items: Patterns of a host's items that depend on a role, and so are never a loss;
            see ``StateRegression.matches``.
        ports: The usual ports of the servers to which its sections send requests. The inventory's
            ``compare:`` can forbid those.
        guard: The guard that refuses a drill while such a cluster is degraded.
        failover_managers: The ``MachineClusterReport.software`` that can promote a standby of such
            a cluster.
    """

    name: str
    title: str
    detect: str = ""
    sections: tuple[ScriptSection, ...] = ()
    parse: Callable[[Mapping[str, Lines]], Iterable[Cluster]] = lambda _: ()
    from_view: Callable[[Inventory, str, MachineClusterReport], Iterable[Cluster]] = lambda *_: ()
    from_facts: Callable[[Inventory, SiteFacts], Iterable[Cluster]] = lambda *_: ()
    varying_items: tuple[str, ...] = ()
    ports: tuple[int, ...] = ()
    guard: str = REDUNDANCY_GUARD
    failover_managers: tuple[str, ...] = ()


def unjudged_cluster(
    kind: str, name: str, title: str, gap: ClusterVisibilityGap, units: Lines
) -> Cluster:
    """Return the report of a member that runs on this machine, and whose status is unavailable."""
    return Cluster(
        kind=kind,
        name=name,
        id=name,
        title=title,
        noun=f"{title} on",
        members=(ClusterMember(is_local=True, health=ClusterMemberHealth.UNKNOWN, units=units),),
        lists_all_members=False,
        blindspots=(gap,),
    )
