"""Recognise a cold start that waits for quorum because too few machines are on. This is pure."""

from collections.abc import Collection
from dataclasses import dataclass

from blackstart.model.snapshots.cluster import Cluster, ClusterMember, ClusterMemberHealth
from blackstart.model.values.text import join_with_and


@dataclass(frozen=True, slots=True)
class QuorumWaitStatus:
    """The members whose guests wait, the ``absent`` nodes, and the ``votes`` that are present."""

    cluster: Cluster
    waiting: tuple[ClusterMember, ...]
    absent: tuple[ClusterMember, ...]
    votes: int

    def describe(self, *, with_dns: bool = False) -> str:
        """Return the cause and its remedy; ``with_dns`` if the resolvers are among the guests."""
        guests = "guests, and so DNS," if with_dns else "guests"
        return (
            f"{guests} wait for quorum: start {self._machines_to_start} ({self.waiting[0].machine} "
            f"has {self.votes} of the {self.cluster.needed} votes it needs)"
        )

    @property
    def fix(self) -> str:
        """The remedy that cannot split the cluster."""
        return f"start {self._machines_to_start}; the guests then start by themselves"

    @property
    def last_resort(self) -> str:
        """A sentence on forcing quorum, with the condition under which that is safe."""
        names, node = join_with_and(member.machine for member in self.absent), self.waiting[0]
        return (
            f"A node that is already on needs its cluster link checked. Only if {names} "
            f"{'is' if len(self.absent) == 1 else 'are'} certainly off, you can force quorum with "
            f"`{node.force_quorum}` on {node.machine}; otherwise a guest could run twice."
        )

    @property
    def _machines_to_start(self) -> str:
        names = [member.machine for member in self.absent]
        if all(self.votes + member.votes >= self.cluster.needed for member in self.absent):
            return " or ".join(names)
        return join_with_and(names)


def find_quorum_wait(
    cluster: Cluster, unreachable: Collection[str] = ()
) -> QuorumWaitStatus | None:
    """Return the wait for quorum, if starting machines would end it.

    There is none if the missing members are running, or may have quorum among themselves: the
    waiting member is then cut off. ``unreachable`` are names and addresses that do not respond.
    """
    waiting = [member for member in cluster.members if member.is_impaired and member.awaited_peers]
    if not waiting:
        return None
    awaited = waiting[0].awaited_peers
    missing = [peer for peer in cluster.members if (peer.instance or peer.name) in awaited]
    running = {viewer.name for viewer in cluster.viewers}
    absent = [peer for peer in missing if not peer.instance and peer.host not in running]
    votes = sum(member.votes for member in cluster.members if member not in missing)
    votes_elsewhere = sum(
        peer.votes
        for peer in missing
        if peer.health is not ClusterMemberHealth.UNHEALTHY
        and {peer.machine, *peer.addresses}.isdisjoint(unreachable)
    )
    if absent and votes_elsewhere < cluster.needed <= votes + sum(peer.votes for peer in absent):
        return QuorumWaitStatus(cluster, tuple(waiting), tuple(absent), votes)
    return None
