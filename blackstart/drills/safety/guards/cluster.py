"""Guards on how the rest of a Proxmox VE cluster would react: quorum, failover and fencing."""

from blackstart.drills.safety.guards.base import (
    GuardResult,
    SafetyGuardApproval,
    SafetyGuardContext,
    unreadable_refusal,
)
from blackstart.drills.safety.guards.redundancy import refuse_if_degraded, rulings_for_fault
from blackstart.errors import Rejected
from blackstart.model.faults.table import kind_of
from blackstart.model.hypervisors.guest_ids import proxmox_cluster_members
from blackstart.model.hypervisors.high_availability import (
    Stop,
    active_ha_guests,
    guests_failing_over,
    place_guests_by_memory,
    replica_failover_harm_and_fix,
    why_survivors_would_not_fence,
)
from blackstart.model.snapshots.precondition_facts import HaManagerState
from blackstart.observe.clusters.kinds import proxmox
from blackstart.observe.clusters.merge import locate
from blackstart.observe.clusters.rules import (
    MemberLossOutcome,
    MemberLossVerdict,
    can_lose,
    members_on_machines,
)
lazy from blackstart.model.repairs.proxmox import set_ha_maintenance

GIB = 1 << 30


class QuorumSurvivesGuard:
    """Requires that the remaining nodes keep quorum when the fault takes votes away."""

    name = proxmox.GUARD

    def refuse(self, request: SafetyGuardContext) -> GuardResult:
        """Refuse if the cluster lacks quorum, a node is offline, or too few votes would remain."""
        if kind_of(request.plan.fault).takes_all_down:
            return None  # no other node remains
        if not request.members_down:  # corosync or the QDevice may still stop
            return refuse_if_degraded(rulings_for_fault(request, self.name))
        return self._refuse_if_incomplete(request) or self._check_remaining_votes(request)

    def _check_remaining_votes(self, request: SafetyGuardContext) -> GuardResult:
        ruling = _rule_on_votes(request, request.members_down)
        if ruling is None:
            return SafetyGuardApproval("the cluster has no other voting node")
        if ruling.outcome is MemberLossOutcome.SAFE:
            return SafetyGuardApproval(ruling.text)
        if ruling.outcome is MemberLossOutcome.NOT_REDUNDANT:
            return (
                f"{ruling.text}; add a quorum device on another machine, or another node; or "
                f"accept that no guest can start meanwhile with --waive {self.name}=REASON"
            )
        return f"{ruling.text}; {ruling.fix}"

    def _refuse_if_incomplete(self, request: SafetyGuardContext) -> str | None:
        status = request.facts.proxmox_cluster
        if status is None:
            return "could not determine whether the cluster has quorum"
        for fact in (status.quorate, status.online):
            if not fact.known:
                return unreadable_refusal("whether the cluster has quorum", fact)
        if not status.quorate.value:
            return "the cluster has no quorum now"
        members = {*proxmox_cluster_members(request.site.inventory)} - {*request.members_down}
        if away := members - {*(status.online.value or ())}:
            return f"{', '.join(sorted(away))} is already offline"
        for count in (status.votes, status.quorum):
            if not count.known:
                return unreadable_refusal("the cluster's votes", count)
        return None


def _rule_on_votes(request: SafetyGuardContext, nodes: tuple[str, ...]) -> MemberLossVerdict | None:
    """Decide whether quorum survives without these nodes; ``None`` if there is no cluster.

    Raises ``Rejected`` if the votes cannot be read.
    """
    status = request.facts.proxmox_cluster
    if status is not None and status.votes.value == 1:
        return None
    cluster = proxmox.proxmox_cluster_of_node(request.clusters, nodes[0])
    if cluster is None:
        if status is None or not status.online.known:
            raise Rejected("could not determine the cluster's votes")
        votes = request.site.cluster.votes()
        if votes.value is None:
            raise Rejected(unreadable_refusal("the cluster's votes", votes))
        cluster = locate(request.site.inventory, proxmox.cluster_from_api(status, votes.value))
    if missing := {*nodes} - {*cluster.hosts}:
        raise Rejected(f"no quorum votes are listed for {', '.join(sorted(missing))}")
    return can_lose(cluster, members_on_machines(cluster, {*nodes, *request.expected_down}))


class FailoverMemoryGuard:
    """Requires enough free memory on the remaining nodes for the guests that fail over."""

    name = "survivor-memory"

    def refuse(self, request: SafetyGuardContext) -> GuardResult:
        """Refuse if a guest that would fail over fits on no remaining node."""
        down = set(request.members_down)
        if not down:
            return SafetyGuardApproval("no Proxmox node goes down")
        ha = request.site.cluster.high_availability()
        if ha.value is None:
            return unreadable_refusal("which guests fail over", ha)
        moving = [guest.sid for guest in active_ha_guests(ha.value, down)]
        if not moving:
            return SafetyGuardApproval("no guest fails over")
        if kind_of(request.plan.fault).takes_all_down:
            return SafetyGuardApproval("no node is left to fail over to")
        return self._check_failover_fits(request, moving)

    def _check_failover_fits(self, request: SafetyGuardContext, moving: list[str]) -> GuardResult:
        """Refuse unless the guests fit at their maximum size into the memory that is free now."""
        memory = request.site.cluster.memory()
        if memory.value is None:
            return unreadable_refusal("the free memory of the surviving nodes", memory)
        sizes, nodes = memory.value.guests, memory.value.nodes
        if unknown := [sid for sid in moving if sid not in sizes]:
            return (
                f"could not read the memory size of {', '.join(unknown)} (needs the VM.Audit "
                "privilege)"
            )
        free = {node: nodes[node].free for node in nodes if node not in request.members_down}
        for sid, best, room in place_guests_by_memory({sid: sizes[sid] for sid in moving}, free):
            left = f"{best} has only {room / GIB:.1f} GiB free" if best else "no node remains"
            return (
                f"{sid} needs {sizes[sid] / GIB:.1f} GiB to fail over, but {left}; free some "
                "memory, or take the guest out of HA for the drill"
            )
        return SafetyGuardApproval(
            f"the surviving nodes have enough memory for the {len(moving)} guests that fail over"
        )


class NoHaFencingGuard:
    """Requires that high availability neither resets a node nor starts a guest's replica."""

    name = "ha-fencing"

    def refuse(self, request: SafetyGuardContext) -> GuardResult:
        """Refuse a fault that may cause fencing, or the failover of a replicated guest."""
        plan = request.plan
        hit = proxmox_cluster_members(request.site.inventory, request.affected_nodes)
        fencing = kind_of(plan.fault).fencing
        if fencing == "never" or not hit:
            return SafetyGuardApproval(
                f"{plan.fault} of {plan.target} cannot cause a node to be fenced"
            )
        status = request.site.cluster.high_availability()
        if (ha := status.value) is None:
            return unreadable_refusal("whether high availability is armed", status)
        if reason := why_survivors_would_not_fence(ha, (), ha.shutdown_policy):
            return SafetyGuardApproval(f"high availability {reason}")
        if refusal := self._refuse_replica_failover(request, ha):
            return refusal
        if fencing == "orderly":
            orderly = f"{plan.target} shuts down cleanly, and the other nodes keep quorum"
            return self._check_survivors(
                request, ha, request.members_down or hit
            ) or SafetyGuardApproval(orderly)
        return (
            self._refuse_armed_watchdog(request, ha, hit)
            or self._check_survivors(request, ha, hit)
            or SafetyGuardApproval(f"{', '.join(sorted(hit))} is in HA maintenance mode")
        )

    def _refuse_replica_failover(
        self, request: SafetyGuardContext, ha: HaManagerState
    ) -> str | None:
        kind, down = kind_of(request.plan.fault), request.members_down
        if kind.takes_all_down:
            return None
        stop: Stop = "power-off" if kind.stays_off else "reboot"
        if kind.fencing != "orderly":
            stop = "crash"
        guests = guests_failing_over(ha, down, stop, ha.shutdown_policy)
        if ha.replicas is None:
            unknown = "could not determine whether the guests that fail over are replicated"
            return f"{unknown} (api GET cluster/replication)" if guests else None
        replicated = {it.sid: ha.replicas[it.vmid] for it in guests if it.vmid in ha.replicas}
        return "; ".join(replica_failover_harm_and_fix(replicated)) if replicated else None

    def _check_survivors(
        self, request: SafetyGuardContext, ha: HaManagerState, lost: tuple[str, ...]
    ) -> GuardResult:
        """Refuse if the other nodes would lose quorum and reset; ``None`` if they keep quorum."""
        if kind_of(request.plan.fault).takes_all_down:
            return None
        ruling = _rule_on_votes(request, lost)
        if ruling is None or ruling.outcome is MemberLossOutcome.SAFE:
            return None
        nodes = (member for member in ruling.cluster.members if not member.instance)
        survivors = {member.name for member in nodes if not member.is_impaired} - {*lost}
        if reason := why_survivors_would_not_fence(ha, survivors, ha.shutdown_policy):
            return SafetyGuardApproval(f"high availability {reason}, so no node will fence itself")
        return (
            f"high availability is armed and manages {len(ha.managed)} guests, so nodes that lose "
            f"quorum will reset themselves: {ruling.text}"
        )

    def _refuse_armed_watchdog(
        self, request: SafetyGuardContext, ha: HaManagerState, hit: tuple[str, ...]
    ) -> str | None:
        """Refuse unless the nodes are in maintenance mode, and have released their watchdogs."""
        fault, kind = request.plan.fault, kind_of(request.plan.fault)
        if node := min({*hit} - {*ha.maintenance}, default=None):
            return (
                f"high availability is armed and manages {len(ha.managed)} guests, so {fault} may "
                f"cause it to fence {node}; run: {set_ha_maintenance(node, enabled=True)}, "
                "and disable maintenance mode afterwards"
            )
        if not kind.takes_all_down and (guests := active_ha_guests(ha, hit)):
            return (
                f"{guests[0].node} is in maintenance mode, but its watchdog stays armed until "
                f"{', '.join(guest.sid for guest in guests)} has left, so {fault} may cause it to "
                "be fenced; wait until ha-manager status lists no guest there"
            )
        if ha.master in hit and not kind.reboots:
            return (
                f"{ha.master} is the HA master, whose watchdog stays armed in maintenance mode, so "
                f"{fault} may cause it to be fenced; to hand that role on, stop pve-ha-crm there, "
                "and start it again after 20 seconds"
            )
        return None
