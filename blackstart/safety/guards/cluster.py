"""Guards on how the rest of the cluster would react: quorum, guest failover and fencing."""

from __future__ import annotations

from blackstart.model.circumstances import MOVES_NO_GUEST, HighAvailability, Managed, Memory
from blackstart.model.facts import ClusterFacts
from blackstart.model.fault_table import kind_of
from blackstart.model.guest_ids import cluster_members
from blackstart.safety.guards.base import GuardResult, Pass, Request, unreadable_refusal
from blackstart.safety.guards.votes import lost_votes

STAYS = frozenset({"stopped", "disabled", "ignored", "error"})
"""The states in which HA does not start a managed guest on another node (ha-manager(1))."""
GIB = 1 << 30


class QuorumSurvives:
    """Requires that the remaining nodes keep quorum when the fault takes nodes down."""

    name = "quorum"

    def refuse(self, request: Request) -> GuardResult:
        """Refuse if the cluster lacks quorum, a node is offline, or too few votes would remain."""
        if not request.members_down:
            return None
        if kind_of(request.plan.fault).takes_all_down:
            return None  # no other node remains
        members = {*cluster_members(request.site.inventory)}
        return self._refuse_if_degraded(request.facts.cluster, members) or check_quorum_after_loss(
            request
        )

    def _refuse_if_degraded(self, cluster: ClusterFacts | None, members: set[str]) -> str | None:
        if cluster is None:
            return "could not determine whether the cluster has quorum"
        for seen in (cluster.quorate, cluster.online):
            if not seen.known:
                return unreadable_refusal("whether the cluster has quorum", seen)
        if not cluster.quorate.value:
            return "the cluster has no quorum now"
        away = members - set(cluster.online.value or ())
        return f"{', '.join(sorted(away))} is already offline" if away else None


def check_quorum_after_loss(request: Request) -> GuardResult:
    """Refuse unless the remaining nodes would have quorum. Raises ``DriverError``."""
    cluster = request.facts.cluster
    if cluster is None:
        return "could not determine the cluster's votes"
    for seen in (cluster.votes, cluster.quorum):
        if not seen.known:
            return unreadable_refusal("the cluster's votes", seen)
    votes, needed = cluster.votes.value or 0, cluster.quorum.value or 0
    if votes == 1:
        return Pass("the cluster has no other voting node")
    lost = lost_votes(request)
    left = votes - sum(lost.values())
    if left >= needed:
        return Pass(f"{left} votes remain and quorum needs {needed}")
    return (
        f"without {', '.join(lost)}, {left} votes would remain and quorum needs {needed}; add a "
        "quorum device on another machine, or another node"
    )


class SurvivorsHaveMemory:
    """Requires enough free memory on the remaining nodes for the guests that fail over."""

    name = "survivor-memory"

    def refuse(self, request: Request) -> GuardResult:
        """Refuse if a guest that would fail over fits on no remaining node."""
        down = set(request.members_down)
        if not down:
            return Pass("no Proxmox node goes down")
        ha = request.site.cluster.high_availability()
        if ha.value is None:
            return unreadable_refusal("which guests fail over", ha)
        moving = tuple(
            item for item in ha.value.managed if item.node in down and item.state not in STAYS
        )
        if not moving:
            return Pass("no guest fails over")
        if kind_of(request.plan.fault).takes_all_down:
            return Pass("no node is left to fail over to")
        memory = request.site.cluster.memory()
        if memory.value is None:
            return unreadable_refusal("the free memory of the surviving nodes", memory)
        return self._check_failover_fits(moving, memory.value, down)

    def _check_failover_fits(
        self, moving: tuple[Managed, ...], memory: Memory, down: set[str]
    ) -> GuardResult:
        """Refuse unless the guests fit when placed largest first on the emptiest node.

        That is the best that a scheduler could do.
        """
        unknown = [item.sid for item in moving if item.sid not in memory.guests]
        if unknown:
            return (
                f"could not read the memory size of {', '.join(unknown)} (needs the VM.Audit "
                "privilege)"
            )
        free = {node: it.free for node, it in memory.nodes.items() if node not in down}
        for item in sorted(moving, key=lambda item: -memory.guests[item.sid]):
            needed = memory.guests[item.sid]
            best = max(free, key=lambda node: free[node], default=None)
            if best is None or free[best] < needed:
                left = (
                    f"{best} has only {free[best] / GIB:.1f} GiB free"
                    if best
                    else "no node remains"
                )
                return (
                    f"{item.sid} needs {needed / GIB:.1f} GiB to fail over, but {left}; free some "
                    "memory, or take the guest out of HA for the drill"
                )
            free[best] -= needed
        return Pass(
            f"the surviving nodes have enough memory for the {len(moving)} guests that fail over"
        )


class NotFenced:
    """Requires that high availability will not react to the fault by fencing (resetting) a node."""

    name = "ha-fencing"

    def refuse(self, request: Request) -> GuardResult:
        """Refuse a fault that may cause fencing while HA manages guests, except in maintenance."""
        plan = request.plan
        hit = {*cluster_members(request.site.inventory, request.affected_nodes)}
        fencing = kind_of(plan.fault).fencing
        if fencing == "never" or not hit:
            return Pass(f"{plan.fault} of {plan.target} cannot cause a node to be fenced")
        ha = request.site.cluster.high_availability()
        if ha.value is None:
            return unreadable_refusal("whether high availability is armed", ha)
        if ha.value.managed and not ha.value.disarmed and fencing == "orderly":
            return self._check_clean_shutdown(request, ha.value)
        return self._check_fencing_risk(ha.value, hit, plan.fault)

    def _check_clean_shutdown(self, request: Request, ha: HighAvailability) -> GuardResult:
        """Refuse a clean shutdown if the remaining nodes would lose quorum and reset themselves.

        Nodes whose high availability is idle do not reset, and neither does the node that shuts
        down, which has closed its watchdog by then.
        """
        left = check_quorum_after_loss(request)
        if not isinstance(left, str):
            return Pass(
                f"{request.plan.target} shuts down cleanly, and the other nodes keep quorum"
            )
        cluster = request.facts.cluster
        online = (cluster.online.value if cluster is not None else None) or ()
        others = sorted({*online} - {*request.members_down})
        if others and ha.are_idle(others) and ha.shutdown_policy in MOVES_NO_GUEST:
            return Pass(
                f"high availability is idle on {', '.join(others)}, so no node will fence itself"
            )
        return (
            f"high availability is armed and manages {len(ha.managed)} guests, so nodes that lose "
            f"quorum will reset themselves: {left}"
        )

    def _check_fencing_risk(self, ha: HighAvailability, hit: set[str], fault: str) -> GuardResult:
        if not ha.managed:
            return Pass("high availability manages no guest")
        if ha.disarmed:
            return Pass("high availability is disarmed")
        spared = set(ha.maintenance)
        if hit <= spared:
            return Pass(f"{', '.join(sorted(hit))} is in HA maintenance mode")
        node = min(hit - spared)
        return (
            f"high availability is armed and manages {len(ha.managed)} guests, so {fault} may "
            f"cause it to fence {node}; run: ha-manager crm-command node-maintenance enable "
            f"{node}, and disable maintenance mode afterwards"
        )
