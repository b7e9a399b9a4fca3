"""Run the phases of an admitted drill: arm, inject, follow, hold, revert, recover and judge.

Every ending, even Ctrl-C, leads through the revert, and a revert that fails does not stop the
others (as in teuthology's ``run_tasks.py``). Checking the steady state before, during and after
comes from the Chaos Toolkit.
"""

import math
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import ExitStack, contextmanager
from functools import partial

from blackstart.drills.engine.block_tracking import FaultContextState, FaultContextTracker
from blackstart.drills.engine.clock import (
    Condition,
    DrillAborted,
    NeverDownAbortCondition,
)
from blackstart.drills.engine.context import DrillComponent, DrillContext, FaultEnding
from blackstart.drills.engine.duration_limit import FaultDurationLimit
from blackstart.drills.engine.fault_proofs import FaultProofRecorder
from blackstart.drills.engine.judging import (
    find_ending,
    judge_drill,
)
from blackstart.drills.engine.lockouts import reporting_lockouts
from blackstart.drills.engine.measurements.base import Measurement, close_all
from blackstart.drills.engine.recovery import collect_evidence, wait_for_hosts, wait_for_probes
from blackstart.drills.engine.rollback import FaultRollbackRunner
from blackstart.drills.engine.scenario_errors import (
    is_failure,
    is_interruption,
    judge_error,
    may_be_side_effect,
)
from blackstart.drills.engine.scenario_lint import call_condition
from blackstart.drills.faults.base import (
    FaultPlan,
    FaultReversibility,
    SelfHealingFault,
)
from blackstart.drills.faults.power_loss import PowerCutConfirmation
from blackstart.drills.faults.reminder import (
    MessageThrottle,
    describe_wait_condition,
)
from blackstart.drills.faults.restore.judge import (
    require_still_running,
    side_effects,
)
from blackstart.drills.faults.restore.stopped import suspend_restart_policies
from blackstart.drills.invariants.base import Invariant
from blackstart.drills.safety.guards.rest import record_outages
from blackstart.drills.safety.journal_steps import (
    BlockAfterBoot,
    FaultHeld,
    FaultInjected,
    FaultInjecting,
    FaultPlanned,
    ScenarioNote,
    StoredPlan,
)
from blackstart.drills.safety.options import ProgressMessage, ProgressMessageKind
from blackstart.drivers.time import wait_for
from blackstart.model.faults.table import kind_of
from blackstart.model.results.reasons import EngineVerdictReason
from blackstart.model.values.durations import format_duration
from blackstart.pace import normal_timeouts
from blackstart.runtime.invocation import blackstart_command
lazy from blackstart.drills.safety.deadman import RETRY_S, DeadManTimerRenewer


class DrillExecutor(DrillComponent):
    """Executes one admitted drill, from recording its undo to the final journal entry."""

    def __init__(self, drill: DrillContext, measurements: list[Measurement]) -> None:
        super().__init__(drill)
        self._measurements = measurements
        self._clock = drill.clock
        self._proofs = FaultProofRecorder(drill)
        self._limit = FaultDurationLimit(drill.site, drill.plan, drill.clock.inner)
        self._fault_context = ExitStack()
        self._errors: list[BaseException] = []
        self._active_at = 0.0
        self._needs_rollback = False
        self._is_undo_sent = False
        self._must_judge_side_effects = False

    def run(
        self, blocks: FaultContextTracker, block: FaultContextState, invariants: Sequence[Invariant]
    ) -> Iterator[FaultPlan]:
        """Run the phases. It yields to the scenario's block, which may add to ``invariants``.

        Ctrl-C makes the drill unproven, unless something has failed already. Until the end of the
        revert, the fault is still reverted; afterwards, the drill just stops waiting. Either way,
        nothing more is judged, and the interrupt is raised again.
        """
        error: BaseException | None = None
        try:
            self._arm()
            if self._inject():
                self._inject_follow_ups()
            self._limit.start()
            if block.has_custom_code:
                self._note_block_after_boot()
            yield self.drill.plan  # even if the fault had no effect
            blocks.reraise_swallowed_error()
            block.require_recovers_reached()
            self._end_hold()
        except BaseException as raised:
            error = raised
        error = self._revert(error)
        try:
            if error is not None and is_interruption(error):
                raise error
            self._recover()
            self._judge(invariants)
            self._close()
        except BaseException as raised:
            if raised is not error:
                self.record_error(raised)
            self._close()
            raise

    # -- arm, inject and follow -----------------------------------------------------

    def _arm(self) -> None:
        """Sync the undo to the journal, and then arm the dead-man timer. Nothing is broken yet."""
        drill = self.drill
        self._fault_context.enter_context(normal_timeouts())
        with self.log.phase("arm", "recording the undo steps before injecting the fault"):
            self._needs_rollback = True
            FaultPlanned(plan=StoredPlan.of(drill.plan)).write_to(self.log)
            require_still_running(self.site, drill.plan)
            conditions = self._abort_conditions()
            if drill.plan.deadman is not None:
                conditions.append(arm_deadman(drill, drill.plan, self._fault_context))
            self._fault_context.enter_context(self._clock.watching_abort_conditions(*conditions))
            self._clock.raise_if_aborted()
            record_outages(self.site, drill.options, drill.plans)

    def _abort_conditions(self) -> list[Condition]:
        """Return the conditions that every sleep checks until the revert."""
        drill = self.drill
        conditions: list[Condition] = [drill.abort_if_halted, drill.abort_if_output_lost]
        conditions += (measurement.abort_reason for measurement in self._measurements)
        conditions.append(self._limit.abort_if_exceeded)
        # A cold start takes everything down on purpose, with the consent of every machine.
        if not kind_of(drill.plan.fault).takes_all_down:
            conditions += (
                NeverDownAbortCondition(name, group, drill.probes.session, self._clock)
                for name, group in self.site.inventory.never_down.items()
            )
        return conditions

    def _inject(self) -> bool:
        """Inject the first fault, and return whether it is proven to have taken effect."""
        drill = self.drill
        plan = drill.plan
        with self.log.phase("inject", f"{drill.fault.name} {drill.fault.target}"):
            for measurement in self._measurements:
                measurement.on_injecting()
            drill.began_at = self._clock.monotonic()
            drill.began_wall = self._clock.wall()
            FaultInjecting(fault=plan.fault, target=plan.target).write_to(self.log)
            drill.ending = FaultEnding.ABORTED  # until ``find_ending`` shows otherwise
            suspend_restart_policies(self.site, plan)
            drill.fault.inject(self.site, plan)
            FaultInjected(fault=plan.fault, target=plan.target).write_to(self.log)
            for measurement in self._measurements:
                measurement.on_injected()
            site = reporting_lockouts(self.site, drill.hosts.baselines, self.log.notice)
            proof = drill.fault.prove_active(site if plan.nodes_down else self.site, plan)
            self._active_at = self._clock.monotonic()
            drill.lease.renew_soon(plan.nodes_down)
            if isinstance(proof, PowerCutConfirmation):
                drill.downtime_s = proof.off_s
            self._proofs.record_effect(proof)
            if proof.holds:
                for measurement in self._measurements:
                    measurement.on_fault_active()
        return proof.holds

    def _inject_follow_ups(self) -> None:
        drill = self.drill
        if title := ", ".join(f"{fault.name} {fault.target}" for fault in drill.faults[1:]):
            with self.log.phase("follow", title):
                active_at = self._clock.monotonic()
                # A server that is yet to restart would answer from its old state.
                if self._proofs.wait_until_healed():
                    arm = partial(arm_deadman, drill)
                    drill.follow_ups.inject(drill.probes.session, active_at, arm)

    # -- hold: the scenario's block runs --------------------------------------------

    def _note_block_after_boot(self) -> None:
        """Say so if a reboot has already ended, because the block cannot see its outage."""
        plans = self.drill.plans
        booted = [plan.target for plan in plans if kind_of(plan.fault).boots_before_block]
        if booted and not self.log.has_problem:
            BlockAfterBoot(targets=booted).write_to(self.log)
            self.log.waiting(f"running the scenario's block, after the boot of {', '.join(booted)}")

    def note(self, text: str, data: Mapping[str, object]) -> None:
        """Display a scenario's message and write it to the journal."""
        ScenarioNote(text=text).write_to(self.log, **data)
        self.log.note(ProgressMessage(text, ProgressMessageKind.SCENARIO))

    def hold(self, seconds: float) -> None:
        """Keep the fault active for this many seconds. Raises ``DrillAborted``."""
        if seconds > self._limit.remaining_s():
            raise self._limit.error()
        with self.log.phase("hold", f"{seconds:.0f} s"):
            self._clock.sleep(seconds)

    def hold_until(self, condition: Callable[[], object], seconds: float) -> None:
        """Keep the fault active until ``condition()`` is true, for at most ``seconds``.

        Raises ``DrillAborted`` if an abort condition is met.
        """
        remind = MessageThrottle(self._clock, self.log.waiting)

        def poll() -> bool | None:
            if call_condition(condition):
                return True
            if self._limit.remaining_s() < 0:
                raise self._limit.error()
            remind(f"still waiting for {describe_wait_condition(condition)}")
            return None

        limit = f"at most {format_duration(seconds)}" if math.isfinite(seconds) else "no timeout"
        with self.log.phase("hold", limit):
            wait_for(self._clock, poll, bound_s=seconds)

    def _end_hold(self) -> None:
        """Hold an effective fault for the rest of its duration, and prove that it has lasted."""
        drill = self.drill
        self._limit.stop()
        left_s = self._active_at + drill.min_duration_s - self._clock.monotonic()
        if left_s > 0 and not self.log.has_problem:
            with self.log.phase("hold", f"{left_s:.0f} s"):
                self._clock.sleep(left_s)
        self._clock.raise_if_aborted()
        if self.log.has_problem:
            return
        self._proofs.wait_until_healed()
        for measurement in self._measurements:
            measurement.on_hold_end()
        if self._proofs.prove_lasted() and not isinstance(drill.fault, SelfHealingFault):
            self._must_judge_side_effects = bool(side_effects(drill.plan))

    # -- revert ---------------------------------------------------------------------

    def _revert(self, error: BaseException | None) -> BaseException | None:
        """Roll back, and return the last error that has stopped the drill, if any.

        The rollback survives one interruption: a Ctrl-C before or during it, or an unexpected error
        in it. A second one abandons the fault to the dead-man timer and ``blackstart recover``.
        """
        is_last_attempt = False
        if error is not None:
            self.record_error(error)
        while True:
            try:
                if error is not None and is_interruption(error):
                    self.log.note(
                        "interrupted: reverting the fault first; interrupt again to exit without "
                        "reverting"
                    )
                    is_last_attempt = True
                self.roll_back()
            except BaseException as raised:
                if is_last_attempt:
                    self._abandon()
                    raise
                self.record_error(raised)
                error = raised
                is_last_attempt = isinstance(raised, Exception)  # Ctrl-C gets its notice first
            else:
                return error

    def roll_back(self) -> None:
        """Revert the faults, confirm the result, and remove the dead-man timer. Safe to repeat.

        It sends the first fault's undo before it writes, measures or reverts anything else.
        """
        drill = self.drill
        plan = drill.plan
        self.log.rolling_back = True
        self._limit.stop()
        rollback = FaultRollbackRunner(self.site, self.log, self.log.note)
        # The dead-man timer is renewed until the end, but nothing may abort a revert.
        with self._clock.watching_abort_conditions():
            undo_error = self._send_undo(rollback)
            self._report_errors()
            with self._clock.watching_abort_conditions(self._poll_during_revert):
                drill.follow_ups.roll_back(rollback)
                if drill.is_injected:
                    with self.log.phase("revert", f"undo {plan.fault} on {plan.target}"):
                        proof = rollback.confirm_and_close(plan, drill.fault, undo_error)
                else:
                    proof = rollback.disarm_and_close(plan, "untouched")
        self._fault_context.close()
        self._needs_rollback = False
        drill.reverted_at = self._clock.monotonic()
        if not proof.holds:
            self.log.record_unreverted(plan.target, proof.detail)
        self._proofs.judge_repairs(rollback)
        for leftover in rollback.leftovers:
            is_rescue = leftover.target in drill.follow_ups.not_healed
            cause = {"caused_by": EngineVerdictReason.NOT_HEALED} if is_rescue else {}
            self.log.record_judgement(leftover.model_copy(update=cause))

    def _send_undo(self, rollback: FaultRollbackRunner) -> str:
        """Send the first fault's undo, journal its downtime, and return the undo's error if any."""
        drill = self.drill
        is_held = drill.is_injected and drill.plan.reversibility is FaultReversibility.REVERSIBLE
        downtime_s = self._clock.monotonic() - drill.began_at if is_held else drill.downtime_s
        if self._must_judge_side_effects:
            self._must_judge_side_effects = False
            try:
                self._proofs.undo_only_the_stop(rollback)
            except Exception as error:  # the rest of the undo must still run
                self.record_error(error)
        undo_error = rollback.send(drill.plan, drill.fault) if drill.is_injected else ""
        if not self._is_undo_sent:
            self._is_undo_sent = True
            drill.downtime_s = downtime_s
            FaultHeld(withheld_s=round(downtime_s, 3)).write_to(self.log)
        return undo_error

    def _poll_during_revert(self) -> None:
        """Call ``during_revert``. This is an abort condition only so that sleeps poll it."""
        for measurement in self._measurements:
            try:
                measurement.during_revert()
            except Exception as error:  # even a bug must not stop the revert
                self.log.record_lost_output(error)

    def _abandon(self) -> None:
        """Leave the fault open in the journal, say how to revert it, and close the drill."""
        plan = self.drill.plan
        self._needs_rollback = False
        self.drill.ending = FaultEnding.ABANDONED
        self.log.write("fault.abandoned", fault=plan.fault, target=plan.target)
        problem = f"{plan.fault} on {plan.target} was not reverted"
        if self.site.twin:
            self.log.note(f"{problem}; it ends with the twins")
        else:
            self.log.note(f"{problem}; to revert it, run: {blackstart_command('recover')}")
            if plan.deadman is not None:
                self.log.note(
                    f"the dead-man timer on {plan.deadman.host} will undo the fault within "
                    f"{plan.deadman.lease_s} s"
                )
            for command in plan.manual_undo_commands:
                self.log.note(f"rescue: {command}")
        self._close()

    def ensure_reverted(self) -> None:
        """Roll back and close if a Ctrl-C came at a moment when ``run`` could not catch it."""
        if self._needs_rollback:
            self.roll_back()
            self._close()

    # -- recover and judge ----------------------------------------------------------

    def _recover(self) -> None:
        """Wait until every probed subject has been healthy for the hold time, and stop probing."""
        drill = self.drill
        drill.ending = find_ending(drill)
        for measurement in self._measurements:
            measurement.on_reverted()
        drill.hosts.record_fault(drill.plan, drill.began_at)
        confirmed_at = None
        if drill.ending.awaits_recovery:
            with self._aborting_if_halted():
                confirmed_at = wait_for_probes(drill)
        for measurement in self._measurements:
            measurement.on_probe_wait_end()
        drill.recovery_ended_at = self._clock.monotonic() if confirmed_at is None else confirmed_at
        drill.probes.stop()

    def _judge(self, invariants: Sequence[Invariant]) -> None:
        """Wait for the hosts and the measurements, let the site settle, and judge it."""
        drill = self.drill
        with self.log.phase("judge", "checking the invariants and looking for unexpected changes"):
            if drill.ending.awaits_recovery:
                with self._aborting_if_halted():
                    # The hosts come first: a measurement could start a service or trigger a mount.
                    recovery = wait_for_hosts(drill)
                    for measurement in self._measurements:
                        measurement.wait(recovery)
            judge_drill(drill, self._measurements, invariants, collect_evidence(drill))
            for measurement in self._measurements:
                with self._aborting_if_halted():
                    measurement.on_judged()

    @contextmanager
    def _aborting_if_halted(self) -> Iterator[None]:
        """Skip the rest of the block, and all further waits for recovery, after a halt."""
        try:
            with self._clock.watching_abort_conditions(self.drill.abort_if_halted):
                yield
        except DrillAborted as error:
            self.record_error(error)
            self._report_errors()
            self.drill.ending = FaultEnding.ABORTED

    def _close(self) -> None:
        """Stop everything that runs, and journal the block's verdict. Safe to repeat."""
        self._fault_context.close()
        self.drill.probes.stop()
        close_all(self._measurements)
        self._report_errors()
        self.log.close()

    # -- errors ---------------------------------------------------------------------

    def record_error(self, error: BaseException) -> None:
        """Keep an error for later, because reporting it must not delay the undo."""
        if (command := self.drill.options.unsupported_command()) and may_be_side_effect(error):
            error = command
        # An assertion may have failed only because the limit has ended the fault.
        is_void = self._limit.is_exceeded and is_failure(error)
        self._errors.append(self._limit.error() if is_void else error)

    def _report_errors(self) -> None:
        """Judge the kept errors: fail for an assertion or observed harm, and else unproven."""
        while self._errors:
            judgement = judge_error(self._errors[0], self.drill.fault.target)
            self.log.note(f"{judgement.name}: {judgement.reason}")
            self.log.note_traceback(self._errors[0])
            self.log.record_judgement(judgement)
            del self._errors[0]


def arm_deadman(drill: DrillContext, plan: FaultPlan, stack: ExitStack) -> Condition:
    """Arm the timer, renew it until ``stack`` closes, and return a check for its firing."""
    site = drill.site
    deadman = plan.deadman
    assert deadman is not None
    drill.log.write("deadman.arming", id=deadman.id, host=deadman.host)
    # The timer would retry forever an action for another host, such as a stopped guest.
    actions = [action for action in plan.undo if action.on(deadman.host) == deadman.host]
    site.deadmen.arm(deadman, actions)
    drill.log.write("deadman.armed", id=deadman.id, lease_s=deadman.lease_s)
    renewal = DeadManTimerRenewer(site.deadmen, deadman, drill.clock.inner, drill.clock.is_hung)
    stack.enter_context(site.every(renewal.period_s, renewal.renew))
    stack.enter_context(site.every(RETRY_S, renewal.retry))

    def abort_if_fired() -> DrillAborted | None:
        trouble = renewal.trouble()
        return (
            DrillAborted(EngineVerdictReason.DEAD_MAN, deadman.host, trouble) if trouble else None
        )

    return abort_if_fired
