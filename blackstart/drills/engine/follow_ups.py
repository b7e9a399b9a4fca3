"""Follow-up faults, such as every guest renewing its lease after a restart of MAAS.

They are planned and checked by the guards together with the first fault, before anything is
changed. Each is injected once the services that it needs respond again. Only a fault that ends by
itself may follow, so that a crash of blackstart leaves nothing to undo. Two exceptions have their
own dead-man timers. A node's lease renewal is completed before the next fault begins. A service
that is restarted without the internet stays open until the end, and its undo lifts the cut first.
"""

from collections.abc import Callable, Iterator, Sequence
from contextlib import ExitStack
from dataclasses import dataclass, field, replace

from blackstart.drills.engine.log import DrillLogWriter
from blackstart.drills.engine.rollback import FaultRollbackRunner
from blackstart.drills.engine.steady_state import describe_wait
from blackstart.drills.faults.base import (
    Fault,
    FaultConfirmation,
    FaultPlan,
    FaultReversibility,
    SelfHealingFault,
)
from blackstart.drills.faults.planned_undo import undo_host
from blackstart.drills.faults.reminder import MessageThrottle
from blackstart.drills.faults.restore.judge import require_still_running
from blackstart.drills.faults.restore.stopped import suspend_restart_policies
from blackstart.drills.safety.guards.rest import hosts_shut_down
from blackstart.drills.safety.journal_steps import (
    FaultActive,
    FaultInactive,
    FaultInjected,
    FaultInjecting,
    FaultPlanned,
    StoredPlan,
)
from blackstart.drivers.base import ProbeRunnerProtocol, SiteDrivers
from blackstart.drivers.time import Deadline, wait_for
from blackstart.errors import DriverError, Rejected, UsageError
from blackstart.model.faults.service_target import split_service_key
from blackstart.model.faults.table import kind_of
from blackstart.model.outages.subjects import subjects_of
from blackstart.model.results.reasons import EngineVerdictReason
from blackstart.model.results.verdict import Judgement, Verdict
from blackstart.model.site.inventory import Inventory
from blackstart.observe.probes.runner import ProbeRunner

RENEWAL = "lease-renewal"
DeadManArmer = Callable[[FaultPlan, ExitStack], object]
"""Arms a plan's dead-man timer, and renews it until the stack closes."""
STEADY_S = 3.0
"""Seconds of uninterrupted successful probes after which a required server counts as up."""


def nest_in_cut(inventory: Inventory, first: FaultPlan, plan: FaultPlan) -> FaultPlan:
    """Return the plan of a follow-up fault, whose undo first restores the internet if it is cut.

    Raises ``UsageError`` if the fault would end the cut, or could not be undone during it.
    """
    if (cut := first.internet_cut) is None:
        return plan
    host = undo_host(first)
    if host in hosts_shut_down(plan, inventory):
        raise UsageError(
            f"{plan.fault} of {plan.target} would end the cut; only the boot of a guest can be "
            "drilled, with cut_off_internet(guest, at_hypervisor=True)"
        )
    if not plan.undo:
        return plan
    if undo_host(plan) != host:
        raise UsageError(
            f"{plan.fault} on {plan.target} cannot follow a cut on {host}, because its undo could "
            f"not lift that cut; use cut_off_internet({plan.target!r})"
        )
    names = {split_service_key(key)[0] for key in plan.stopped_services}
    if uncut := ", ".join(names.intersection(cut.uncut_containers)):
        raise Rejected(
            f"{host}: the container {uncut} is directly on the LAN, and cannot be cut off"
        )
    return replace(
        plan,
        undo=(*first.undo, *plan.undo),
        manual_undo_commands=(*first.manual_undo_commands, *plan.manual_undo_commands),
    )


@dataclass
class FollowUpFaultInjector:
    """Injects the additional faults of a drill (``then=``), and confirms that they ended.

    ``site`` must use the drill's interruptible clock. ``is_offline`` says that the first fault has
    cut off the internet; a measurement then judges whether the others have healed.
    """

    site: SiteDrivers
    log: DrillLogWriter
    planned: Sequence[tuple[Fault, FaultPlan]]
    is_offline: bool = False
    not_healed: dict[str, str] = field(default_factory=dict)
    """The reason for each target that did not recover from its follow-up fault."""
    _renewals: ExitStack = field(default_factory=ExitStack)
    _begun: list[tuple[Fault, FaultPlan]] = field(default_factory=list)
    _injected: set[str] = field(default_factory=set)
    _ineffective: dict[str, str] = field(default_factory=dict)

    def validate(self) -> None:
        """Raise ``UsageError`` if a fault cannot follow another one."""
        for fault, plan in self.planned:
            needs_undo = bool(plan.undo) and plan.fault != RENEWAL and not self.is_offline
            if plan.reversibility is not FaultReversibility.SELF_HEALING or needs_undo:
                raise UsageError(
                    f"{fault.name} cannot be a follow-up fault (one injected after the "
                    "first): a follow-up fault must need no undo"
                )

    @property
    def rebooted_nodes(self) -> frozenset[str]:
        """The nodes that the injected follow-up faults have rebooted."""
        plans = (plan for _, plan in self.planned if plan.target in self._injected)
        return frozenset(
            node for plan in plans if kind_of(plan.fault).reboots for node in plan.nodes_down
        )

    @property
    def dhcp_clients(self) -> dict[str, str]:
        """The unit that each host may have to restart in order to renew its lease."""
        renewals = (plan for _, plan in self.planned if plan.fault == RENEWAL)
        return {plan.target: plan.dhcp_client_unit for plan in renewals}

    @property
    def renewed_clients(self) -> list[str]:
        """The hosts that were seen to renew their leases, and kept their addresses if nodes."""
        failed = {*self._ineffective, *self.not_healed}
        return [host for host in self.dhcp_clients if host in self._injected - failed]

    def inject(self, probes: ProbeRunnerProtocol, active_at: float, arm: DeadManArmer) -> None:
        """Inject each follow-up fault once the services that it needs have recovered.

        Then confirm that the faults took effect. A fault whose services do not recover in time is
        skipped. That is not reported as a failure here, because each service has its own invariant.
        The first fault had taken effect by ``active_at``. Raises ``DriverError`` if a command is
        rejected.
        """
        report = MessageThrottle(self.site.clock, self.log.waiting)
        waiting = RequiredServiceWaiter(self.site, probes, active_at, report)
        for fault, plan in self.planned:
            if plan.deadman is None and self._may_inject(waiting, plan):
                self._record_plan(fault, plan)
                self._inject_one(fault, plan)
        for fault, plan in self._begun:
            self._confirm_effect(fault, plan)
        for fault, plan in self.planned:
            if plan.deadman is not None and self._may_inject(waiting, plan):
                run = self._inject_offline if self.is_offline else self._run_with_deadman
                run(fault, plan, arm)

    def _may_inject(self, waiting: RequiredServiceWaiter, plan: FaultPlan) -> bool:
        """Wait for the services that a fault needs, and record the reason if it is skipped."""
        missing = ", ".join(self.not_healed) or waiting.format_unrecovered(plan.waits_for_subjects)
        if missing:
            self._ineffective[plan.target] = (
                f"the follow-up fault {plan.fault} was not injected, because {missing} did "
                "not recover"
            )
            self.log.note(f"{plan.target}: {self._ineffective[plan.target]}")
        return not missing

    def _record_plan(self, fault: Fault, plan: FaultPlan) -> None:
        FaultPlanned(plan=StoredPlan.of(plan)).write_to(self.log)
        self._begun.append((fault, plan))

    def _inject_one(self, fault: Fault, plan: FaultPlan) -> None:
        FaultInjecting(fault=plan.fault, target=plan.target).write_to(self.log)
        self._injected.add(plan.target)
        fault.inject(self.site, plan)
        FaultInjected(fault=plan.fault, target=plan.target).write_to(self.log)

    def _confirm_effect(self, fault: Fault, plan: FaultPlan) -> None:
        proof = fault.prove_active(self.site, plan)
        step = FaultActive if proof.holds else FaultInactive
        step(fault=plan.fault, target=plan.target, proof=proof.detail).write_to(self.log)
        self.log.note(proof.detail)
        if not proof.holds:
            self._ineffective[plan.target] = f"the fault had no effect: {proof.detail}"

    def _inject_offline(self, fault: Fault, plan: FaultPlan, arm: DeadManArmer) -> None:
        """Inject a fault and leave it open, because its service may fail until the cut ends."""
        require_still_running(self.site, plan)
        self._record_plan(fault, plan)
        arm(plan, self._renewals)
        suspend_restart_policies(self.site, plan)
        self._inject_one(fault, plan)
        self._confirm_effect(fault, plan)

    def _run_with_deadman(self, fault: Fault, plan: FaultPlan, arm: DeadManArmer) -> None:
        """Inject a fault and close it. If it does not heal, ``roll_back`` reverts it instead."""
        self._record_plan(fault, plan)
        with ExitStack() as renewals:
            arm(plan, renewals)
            self._inject_one(fault, plan)
            self._confirm_effect(fault, plan)
            if isinstance(fault, SelfHealingFault):
                proof = self._confirm_healed(fault, plan)
                if not proof.holds:
                    self.not_healed[plan.target] = proof.detail
                    return
            rollback = FaultRollbackRunner(self.site, self.log, self.log.note)
            if rollback.revert(plan, fault).holds:
                self._begun.pop()

    def _confirm_healed(self, fault: SelfHealingFault, plan: FaultPlan) -> FaultConfirmation:
        try:
            return fault.prove_healed(self.site, plan)
        except DriverError as error:
            return FaultConfirmation(False, str(error))

    def roll_back(self, rollback: FaultRollbackRunner) -> None:
        """Confirm that each fault has ended and close it, in reverse order.

        A failure does not stop the others. If interrupted, a second call continues with the rest.
        """
        if self.is_offline:  # a service that failed during the cut is expected to need a start
            rollback = replace(rollback, repairs=[])
        while self._begun:
            fault, plan = self._begun[-1]
            try:
                proof = self._close_fault(rollback, fault, plan)
            except Exception as error:  # the first fault must still be reverted
                proof = FaultConfirmation(False, f"{type(error).__name__}: {error}")
            if not proof.holds:
                self.log.record_unreverted(plan.target, proof.detail)
            self._begun.pop()
        self.stop_renewals()

    def stop_renewals(self) -> None:
        """Stop renewing the dead-man timers of the faults that were left open. Safe to repeat."""
        self._renewals.close()

    def _close_fault(
        self, rollback: FaultRollbackRunner, fault: Fault, plan: FaultPlan
    ) -> FaultConfirmation:
        if plan.target in self._injected or self.is_offline:
            return rollback.revert(plan, fault)
        return rollback.disarm_and_close(plan, "untouched")

    def judge_failed_faults(self) -> Iterator[Judgement]:
        """Yield a failure for each follow-up fault from which its target did not recover."""
        for target, detail in self.not_healed.items():
            yield Judgement(
                name=EngineVerdictReason.NOT_HEALED,
                target=target,
                verdict=Verdict.FAIL,
                reason=f"the target did not recover by itself: {detail}",
            )

    def judge_ineffective_faults(self) -> None:
        """Record an unproven judgement for each follow-up fault that was skipped or had no effect.

        This comes after the invariants, because the first fault may be the cause: dhcpd ignores the
        renewal of an address that it no longer knows.
        """
        for target, reason in self._ineffective.items():
            self.log.record_unproven(EngineVerdictReason.NO_EFFECT, target, reason)


@dataclass
class RequiredServiceWaiter:
    """Waits for the services that follow-up faults need to recover.

    Each service is awaited only once, and for no longer than its recovery budget. It must answer a
    request that was sent after ``fault_active_at``, because earlier answers predate its outage.
    """

    site: SiteDrivers
    probes: ProbeRunnerProtocol
    fault_active_at: float
    report: Callable[[str], None] = lambda _: None
    _known: dict[str, bool] = field(default_factory=dict)

    def format_unrecovered(self, needs: Sequence[str]) -> str:
        """Return the comma-separated names that did not recover, or an empty string."""
        return ", ".join(name for name in needs if not self._has_recovered(name))

    def _has_recovered(self, name: str) -> bool:
        if name not in self._known:
            self._known[name] = name in self.probes.subjects() and self._wait_until_steady(name)
        return self._known[name]

    def _wait_until_steady(self, name: str) -> bool:
        budgets = {subject.name: subject.budget_s for subject in subjects_of(self.site.inventory)}
        deadline = Deadline(self.site.clock, self.site.clock.monotonic() + budgets[name])

        def poll_is_steady() -> bool | None:
            if (self.probes.held(name) or 0.0) >= STEADY_S and self._has_answered_since_fault(name):
                return True
            details = describe_wait(self.probes, name, deadline.remaining_s())
            self.report(f"still waiting for {name}{details}")
            return None

        return wait_for(self.site.clock, poll_is_steady, bound_s=budgets[name]) is not None

    def _has_answered_since_fault(self, name: str) -> bool:
        if not isinstance(self.probes, ProbeRunner):  # simulated probes answer at once
            return True
        if name in self.probes.unprobed_since(self.fault_active_at):
            return False
        return name not in self.probes.flush() and self.probes.held(name) is not None
