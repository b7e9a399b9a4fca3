"""Run the phases of a drill in order, journalling the start and end of each.

The phases are guard, baseline, arm, inject, revert, recover and judge. Reverts always run, and one
that fails does not stop the others (as in teuthology's ``run_tasks.py``). Checking the steady state
before, during and after comes from the Chaos Toolkit, but here a failed experiment never skips the
rollback. The undo is sent before any error is written or displayed.
"""

from __future__ import annotations

import math
from collections.abc import Callable, Iterator, Mapping
from contextlib import ExitStack, contextmanager
from dataclasses import replace

from blackstart.drills.engine.clock import (
    Condition,
    DrillAborted,
    NeverDownAbortCondition,
    SingleRetryClock,
)
from blackstart.drills.engine.context import DrillContext, FaultEnding
from blackstart.drills.engine.deadman_arming import arm_deadman
from blackstart.drills.engine.duration_limit import FaultDurationLimit
from blackstart.drills.engine.floating_addresses import with_floating_addresses
from blackstart.drills.engine.forecasting import RecoveryForecaster, score_forecast
from blackstart.drills.engine.judging import InvariantEvaluator, harm_invariants
from blackstart.drills.engine.last_reads import PreviousDrillFactsCache
from blackstart.drills.engine.measurements.base import Measurement, Recovery, close_all
from blackstart.drills.engine.measurements.dhcp_servers import (
    restarts_dhcp_or_maas,
)
from blackstart.drills.engine.preflight import (
    with_test_leases,
)
from blackstart.drills.engine.reminder import (
    MessageThrottle,
    describe_wait_condition,
    wait_reporter,
)
from blackstart.drills.engine.rollback import FaultRollbackRunner
from blackstart.drills.engine.scenario_errors import is_failure, judge_error
from blackstart.drills.engine.scenario_lint import call_condition
from blackstart.drills.engine.settling import POLLERS, SettleWaiter
from blackstart.drills.engine.steady_state import RecoveryWaiter, find_guests_left_stopped
from blackstart.drills.engine.undeclared import (
    compared_guests,
    migrated_guests,
    with_undeclared_containers,
)
from blackstart.drills.faults.base import (
    AFFECTED,
    PLAN,
    FaultConfirmation,
    FaultPlan,
    FaultReversibility,
    SelfHealingFault,
    ShutdownResult,
    SupportsActiveFaultCheck,
    UnobservedFaultResult,
)
from blackstart.drills.faults.power_loss import PowerCutConfirmation
from blackstart.drills.faults.restore.judge import (
    FailedRecoveryResult,
    prove_side_effects_ended,
    require_still_running,
    side_effects,
)
from blackstart.drills.faults.restore.stopped import suspend_restart_policies
from blackstart.drills.invariants.base import DrillEvidence, Invariant
from blackstart.drills.safety.journal import BLOCK_AFTER_BOOT
from blackstart.drills.safety.open_faults import PLANNED
from blackstart.drills.safety.options import ProgressMessage, ProgressMessageKind
from blackstart.drivers.time import wait_for
from blackstart.model.faults.table import kind_of
from blackstart.model.outages.subjects import subjects_of
from blackstart.model.results.host_comparison import service_path
from blackstart.model.results.reasons import EngineVerdictReason
from blackstart.model.results.verdict import Judgement, Verdict, worst
from blackstart.model.snapshots.facts import SiteFacts
from blackstart.model.values.durations import format_duration
from blackstart.pace import normal_timeouts, paced
from blackstart.runtime.invocation import blackstart_command

NOTE = "scenario.note"
TWIN_GRACE_S = paced(90.0)
"""Added to each budget on twins, so that a tight objective does not fail a slow copy."""


class DrillExecutor:
    """Executes one admitted drill, from recording its undo to the final journal entry.

    ``clock`` must be the clock that ``site`` uses.
    """

    def __init__(
        self,
        drill: DrillContext,
        measurements: list[Measurement],
        forecaster: RecoveryForecaster | None,
    ) -> None:
        self._drill = drill
        site, log, clock = drill.site, drill.log, drill.clock
        self._measurements = measurements
        self._clock = clock
        inventory = with_floating_addresses(site.inventory, drill.hosts.clusters)
        self._site = replace(site, inventory=inventory)
        self._terms = drill.options
        self._fault, self._plan = drill.faults[0], drill.plan
        self._follow_ups = drill.follow_ups
        self._before, self._watch = drill.before, drill.probes
        self._states = drill.hosts
        self._forecaster = forecaster
        self._log = log
        self._site_lease = drill.lease
        self._halted, self._recorded = drill.abort_if_halted, drill.abort_if_output_lost
        self._active_at = 0.0
        self._limit = FaultDurationLimit(site, drill.plan, clock.inner)
        self._is_downtime_known = False
        self._off_s = drill.plan.planned_downtime_s
        self._planned = False
        self._injecting = False
        self._must_judge_side_effects = False
        self._errors: list[BaseException] = []
        self._fault_context = ExitStack()

    # -- the fault ------------------------------------------------------------------

    def inject(self) -> None:
        """Arm the dead-man timer, inject the faults, and confirm that they took effect."""
        fault, plan = self._fault, self._plan
        named = {"fault": plan.fault, "target": plan.target}
        self._fault_context.enter_context(normal_timeouts())
        self._arm(plan)
        with self._log.phase("inject", f"{fault.name} {fault.target}"):
            for measurement in self._measurements:
                measurement.on_injecting()
            self._drill.began_at = self._clock.monotonic()
            self._drill.began_wall = self._clock.wall()
            self._log.write("fault.injecting", **named)
            self._injecting = True
            suspend_restart_policies(self._site, plan)
            fault.inject(self._site, plan)
            self._log.write("fault.injected", **named)
            for measurement in self._measurements:
                measurement.on_injected()
            proof = fault.prove_active(self._site, plan)
            self._active_at = self._clock.monotonic()
            self._site_lease.renew_soon(plan.nodes_down)
            step = "fault.active" if proof.holds else "fault.inactive"
            self._log.write(step, **named, proof=proof.detail)
            is_urgent = isinstance(proof, PowerCutConfirmation) and proof.reason is not None
            self._log.note(
                ProgressMessage(
                    proof.detail,
                    ProgressMessageKind.NOTICE if is_urgent else ProgressMessageKind.DETAIL,
                )
            )
            if isinstance(proof, PowerCutConfirmation):
                self._off_s = proof.off_s
            if isinstance(proof, PowerCutConfirmation) and proof.reason is not None:
                has_failed = proof.reason.verdict == Verdict.FAIL
                record = self._log.record_failure if has_failed else self._log.record_unproven
                record(proof.reason, plan.target, proof.detail)
            elif not proof.holds:
                start = (
                    "" if isinstance(proof, UnobservedFaultResult) else "the fault had no effect: "
                )
                reason = start + proof.detail
                self._log.record_unproven(EngineVerdictReason.NO_EFFECT, self._fault.target, reason)
            elif isinstance(proof, ShutdownResult) and proof.stop_s is None:
                self._log.record_failure(EngineVerdictReason.NOT_OFF, plan.target, proof.detail)
            elif isinstance(proof, ShutdownResult):
                self._log.write("fault.stopped", **named, stop_s=proof.stop_s)
            if proof.holds:
                for measurement in self._measurements:
                    measurement.on_fault_active()

        then = ", ".join(f"{fault.name} {fault.target}" for fault, _ in self._follow_ups.planned)
        if proof.holds and then:
            with self._log.phase("follow", then):
                active_at = self._clock.monotonic()
                # A server that is yet to restart would answer from its old state.
                if not isinstance(fault, SelfHealingFault) or self._judge_healing(fault):
                    self._follow_ups.inject(self._watch.session, active_at, self._arm_deadman)
        self._limit.start()

    def note_block_after_boot(self) -> None:
        """Say so if a reboot has already ended, because the block cannot see its outage."""
        plans = (self._plan, *(plan for _, plan in self._follow_ups.planned))
        booted = [plan.target for plan in plans if kind_of(plan.fault).boots_before_block]
        if booted and not self._log.verdicts:
            self._log.write(BLOCK_AFTER_BOOT, targets=booted)
            text = f"running the scenario's block, after the boot of {', '.join(booted)}"
            self._log.note(ProgressMessage(text, ProgressMessageKind.WAITING))

    def _arm(self, plan: FaultPlan) -> None:
        """Write the undo to the journal, and arm the dead-man timer."""
        with self._log.phase("arm", "recording the undo steps before injecting the fault"):
            self._planned = True
            self._log.write(PLANNED, plan=PLAN.dump_python(plan, mode="json"))
            require_still_running(self._site, plan)
            self._fault_context.enter_context(
                self._clock.watching_abort_conditions(*self._abort_conditions(plan))
            )
            self._clock.raise_if_aborted()

    def _abort_conditions(self, plan: FaultPlan) -> list[Condition]:
        """Arm the dead-man timer, and return the abort conditions that apply until the revert."""
        conditions = [self._halted, self._recorded]
        conditions += (measurement.abort_reason for measurement in self._measurements)
        conditions.append(self._limit.abort_if_exceeded)
        # A cold start takes everything down on purpose, with the consent of every machine.
        spared = {} if kind_of(plan.fault).takes_all_down else self._site.inventory.never_down
        for name, declared in spared.items():
            conditions.append(
                NeverDownAbortCondition(name, declared, self._watch.session, self._clock)
            )
        if plan.deadman is not None:
            conditions.append(self._arm_deadman(plan, self._fault_context))
        return conditions

    def _arm_deadman(self, plan: FaultPlan, stack: ExitStack) -> Condition:
        return arm_deadman(self._site, self._clock, self._log, plan, stack)

    def hold(self, seconds: float) -> None:
        """Keep the fault active for this many seconds. Raises ``DrillAborted``."""
        if seconds > self._limit.remaining_s():
            raise self._limit.error()
        with self._log.phase("hold", f"{seconds:.0f} s"):
            self._clock.sleep(seconds)

    def hold_for_duration(self) -> None:
        """Keep an effective fault active for the rest of its duration. Raises ``DrillAborted``."""
        self._limit.stop()
        left_s = self._active_at + self._drill.min_duration_s - self._clock.monotonic()
        if left_s > 0 and not self._log.verdicts:
            with self._log.phase("hold", f"{left_s:.0f} s"):
                self._clock.sleep(left_s)

    def check_fault_still_active(self) -> None:
        """At the end of the ``fault`` block, check that the fault was still active.

        For a fault from which the site must recover by itself, check that it has. Raises
        ``DrillAborted`` if an abort condition is met.
        """
        self._clock.raise_if_aborted()
        if self._log.verdicts:
            return
        if isinstance(self._fault, SelfHealingFault):
            self._judge_healing(self._fault)
        for measurement in self._measurements:
            measurement.on_hold_end()
        proof = self._check_still_active(self._plan)
        if proof is None:
            return
        is_judged = isinstance(self._fault, SelfHealingFault) or not side_effects(self._plan)
        self._must_judge_side_effects = proof.holds and not is_judged
        self._log.write("fault.lasted", holds=proof.holds, proof=proof.detail)
        if not proof.holds:
            reason = f"the fault ended earlier than planned: {proof.detail}"
            self._log.record_unproven(EngineVerdictReason.DID_NOT_LAST, self._fault.target, reason)

    def _judge_healing(self, fault: SelfHealingFault) -> bool:
        """Wait for the target to recover by itself, and return whether it did."""
        waiting = f"waiting for {self._fault.target} to recover by itself, before the undo"
        self._log.note(ProgressMessage(waiting, ProgressMessageKind.WAITING))
        proof = fault.prove_healed(self._site, self._plan)
        if proof.holds and side_effects(self._plan):
            others = prove_side_effects_ended(self._site, self._plan)
            proof = proof if others.holds else others
        # A dead-man timer that fired meanwhile would look like a recovery.
        self._clock.raise_if_aborted()
        self._log.write("fault.healed", holds=proof.holds, proof=proof.detail)
        return self._record_healing(proof)

    def _record_healing(self, proof: FaultConfirmation) -> bool:
        self._log.note(proof.detail)
        if isinstance(proof, UnobservedFaultResult):
            self._log.record_unproven(
                EngineVerdictReason.NOT_RECOVERED, self._fault.target, proof.detail
            )
        elif isinstance(proof, FailedRecoveryResult):
            for key, reason in proof.causes.items():
                self._log.record_judgement(
                    Judgement(
                        name=EngineVerdictReason.NOT_HEALED,
                        target=self._fault.target,
                        verdict=Verdict.FAIL,
                        reason=reason,
                        evidence=(f"{AFFECTED}: {key}",),
                        path=service_path(self._fault.target, key),
                    ).with_fix(proof.fixes.get(key, ""))
                )
        elif not proof.holds:
            reason = f"the target did not recover by itself: {proof.detail}"
            self._log.record_failure(EngineVerdictReason.NOT_HEALED, self._fault.target, reason)
        return proof.holds

    def _check_still_active(self, plan: FaultPlan) -> FaultConfirmation | None:
        """Check that the fault is still active; return ``None`` for one that ends by itself."""
        twice = replace(self._site, clock=SingleRetryClock(self._clock))
        if isinstance(self._fault, SupportsActiveFaultCheck):
            return self._fault.prove_lasting(twice, plan)
        if plan.reversibility is not FaultReversibility.REVERSIBLE:
            return None
        return self._fault.prove_active(twice, plan)

    def record_error(self, error: BaseException) -> None:
        """Store an error raised during the fault, to be reported after the undo is sent."""
        # An assertion may have failed only because the limit has ended the fault.
        is_void = self._limit.is_exceeded and is_failure(error)
        self._errors.append(self._limit.error() if is_void else error)

    def _report_errors(self) -> None:
        """Turn the stored errors into judgements, so that the drill cannot pass."""
        while self._errors:
            judgement = judge_error(self._errors[0], self._fault.target)
            self._log.note(f"{judgement.name}: {judgement.reason}")
            self._log.note_traceback(self._errors[0])
            self._log.record_judgement(judgement)
            del self._errors[0]

    def roll_back(self) -> None:
        """Revert the faults, confirm the result, and remove the dead-man timer.

        The first fault's undo is sent before any output and before waiting for follow-up faults. If
        interrupted, this may be called again.
        """
        plan, log = self._plan, self._log
        log.rolling_back = True
        self._limit.stop()
        rollback = FaultRollbackRunner(self._site, log, log.note)
        # The dead-man timer is renewed until the end, but nothing may abort a revert.
        with self._clock.watching_abort_conditions():
            held_s = self._deliberate_downtime_s(plan)
            if self._must_judge_side_effects:
                self._must_judge_side_effects = False
                self._judge_side_effects_of_stop(rollback)
            wrong = rollback.send(plan, self._fault) if self._injecting else ""
            if not self._is_downtime_known:
                self._is_downtime_known = True
                self._drill.downtime_s = held_s
                log.write("fault.held", withheld_s=round(held_s, 3))
            self._report_errors()
            with self._clock.watching_abort_conditions(self._poll_during_revert):
                self._follow_ups.roll_back(rollback)
                if not self._injecting:
                    proof = rollback.disarm_and_close(plan, "untouched")
                else:
                    with log.phase("revert", f"undo {plan.fault} on {plan.target}"):
                        proof = rollback.confirm_and_close(plan, self._fault, wrong)
        self._fault_context.close()
        self._planned = False
        self._drill.reverted_at = self._clock.monotonic()
        if not proof.holds:
            reason = (
                "the revert could not be confirmed, so the fault stays open in the drill "
                f"journal: {proof.detail}"
            )
            log.record_failure(EngineVerdictReason.NOT_REVERTED, plan.target, reason)

    def _judge_side_effects_of_stop(self, rollback: FaultRollbackRunner) -> None:
        """Start only what the fault stopped on purpose, and wait for the rest to follow."""
        others = side_effects(self._plan)
        own = replace(
            self._plan, undo=tuple(step for step in self._plan.undo if step not in others)
        )
        try:
            rollback.send(own, self._fault)
            waiting = "waiting for the service to start, and for what stopped with it to follow"
            self._log.note(ProgressMessage(waiting, ProgressMessageKind.WAITING))
            if self._fault.prove_reverted(self._site, own).holds:
                with self._clock.watching_abort_conditions(self._halted):
                    self._record_healing(prove_side_effects_ended(self._site, self._plan))
        except Exception as error:  # the rest of the undo must still run
            self.record_error(error)

    def _poll_during_revert(self) -> None:
        """Call ``during_revert``. This is an abort condition only so that waits poll it."""
        for measurement in self._measurements:
            try:
                measurement.during_revert()
            except Exception as error:  # even a bug must not stop the revert
                self._log.record_lost_output(error)

    def _deliberate_downtime_s(self, plan: FaultPlan) -> float:
        """Return the seconds of deliberate downtime, which budgets do not count."""
        if plan.reversibility is FaultReversibility.REVERSIBLE and self._injecting:
            return self._clock.monotonic() - self._drill.began_at
        return self._off_s

    def hold_until(self, over: Callable[[], object], seconds: float) -> None:
        """Keep the fault active until ``over()`` is true, for at most ``seconds``.

        Raises ``DrillAborted`` if an abort condition is met.
        """
        remind = MessageThrottle(self._clock, self._log.note)

        def poll() -> bool | None:
            if call_condition(over):
                return True
            if self._limit.remaining_s() < 0:
                raise self._limit.error()
            remind(
                ProgressMessage(
                    f"still waiting for {describe_wait_condition(over)}",
                    ProgressMessageKind.WAITING,
                )
            )
            return None

        limit = f"at most {format_duration(seconds)}" if math.isfinite(seconds) else "no timeout"
        with self._log.phase("hold", limit):
            wait_for(self._clock, poll, bound_s=seconds)

    def note(self, text: str, data: Mapping[str, object]) -> None:
        """Display a scenario's message and write it to the journal."""
        self._log.write(NOTE, **data, text=text)
        self._log.note(ProgressMessage(text, ProgressMessageKind.SCENARIO))

    def report_forced_exit(self) -> None:
        """Report the unreverted fault and its rescue commands on a forced exit."""
        plan, self._planned = self._plan, False
        self._drill.ending = FaultEnding.ABANDONED
        self._log.write("fault.abandoned", fault=plan.fault, target=plan.target)
        if self._site.twin:
            self._log.note(
                f"{plan.fault} on {plan.target} was not reverted; it ends with the twins"
            )
            return
        self._log.note(
            f"{plan.fault} on {plan.target} was not reverted; to revert it, run: "
            f"{blackstart_command('recover')}"
        )
        if plan.deadman is not None:
            self._log.note(
                f"the dead-man timer on {plan.deadman.host} will undo the fault within "
                f"{plan.deadman.lease_s} s"
            )
        for command in plan.manual_undo_commands:
            self._log.note(f"rescue: {command}")

    def end(self) -> None:
        """Close the drill, first rolling back if a signal left the fault active."""
        if self._planned:
            self.roll_back()
            self.close()

    # -- afterwards -----------------------------------------------------------------

    def await_recovery_and_judge(
        self, invariants: tuple[Invariant, ...], last_reads: PreviousDrillFactsCache
    ) -> None:
        """Wait for recovery, evaluate the invariants, and close the journal.

        ``last_reads`` is filled for the next drill.
        """
        drill = self._drill
        drill.ending = self._find_ending()
        for measurement in self._measurements:
            measurement.on_reverted()
        confirmed_at = None
        self._states.record_fault(self._plan, self._drill.began_at)
        if drill.ending.awaits_recovery:
            with self._aborting_if_halted():
                confirmed_at = self._wait_for_recovery()
        for measurement in self._measurements:
            measurement.on_recovery_end()
        self._stop_probes(confirmed_at)
        with self._log.phase("judge", "checking the invariants and looking for unexpected changes"):
            judging = InvariantEvaluator(self._site, self._log)
            if drill.ending.awaits_recovery:
                with self._aborting_if_halted():
                    self._wait_for_hosts_and_suites(judging)
            settling = SettleWaiter(
                self._site,
                self._before,
                wait_reporter(self._clock, self._log.note),
                compared_guests(self._states.records),
                self._compared_hosts,
                POLLERS if drill.ending.awaits_recovery else (),
            )
            after = settling.run()
            if drill.ending.awaits_recovery:
                after = self._with_final_tests(after)
            self._log.save_facts("facts-after.json", after)
            self._judge(judging, invariants, self._build_evidence(after))
            self._follow_ups.judge_failed_faults()
        if drill.ending is FaultEnding.COMPLETED and self._forecaster is not None:
            score_forecast(self._forecaster, self._log)
        self.close()
        drill.share_last_reads(last_reads, settling.snapshot)

    def _find_ending(self) -> FaultEnding:
        verdicts = self._log.verdicts
        if not self._injecting:
            return FaultEnding.NOT_INJECTED
        if not all(map(self._allows_judging, verdicts)):
            return FaultEnding.ABORTED
        if any(judgement.name == EngineVerdictReason.SCENARIO for judgement in verdicts):
            return FaultEnding.ASSERTION_FAILED
        return FaultEnding.COMPLETED

    @contextmanager
    def _aborting_if_halted(self) -> Iterator[None]:
        """End the block, and the wait for recovery, if the drill is halted."""
        try:
            with self._clock.watching_abort_conditions(self._halted):
                yield
        except DrillAborted as error:
            self.record_error(error)
            self._report_errors()
            self._drill.ending = FaultEnding.ABORTED

    def _judge(
        self,
        judging: InvariantEvaluator,
        invariants: tuple[Invariant, ...],
        evidence: DrillEvidence,
    ) -> None:
        ending = self._drill.ending
        judged = [item for item in self._measurements if ending in item.judged_endings]
        for measurement in self._measurements:
            evidence = measurement.add_evidence(evidence)
        for measurement in judged:
            if measurement.is_judged_first:
                judging.report_judgements(measurement.judge(evidence))
        if ending is FaultEnding.COMPLETED:
            judging.judge(invariants, evidence, self._states.records)
        elif ending is FaultEnding.ASSERTION_FAILED:
            judging.judge_site(harm_invariants(invariants), evidence, self._states.records)
        elif ending is FaultEnding.ABORTED:
            judging.judge_harm(invariants, evidence)
            judging.judge_hosts_after_early_end(self._states)
        for measurement in judged:
            if not measurement.is_judged_first:
                judging.report_judgements(measurement.judge(evidence))
        if ending is FaultEnding.COMPLETED:
            self._judge_unrecovered()

    def _with_final_tests(self, after: SiteFacts) -> SiteFacts:
        """Add the facts that only the last snapshot has."""
        states = {name: record.after for name, record in self._states.records.items()}
        after = with_undeclared_containers(self._site.inventory, after, states)
        return with_test_leases(self._site, self._log, after)

    def _allows_judging(self, judgement: Judgement) -> bool:
        """Return whether the site is still judged after a result from before its recovery.

        MAAS and dnsmasq provide several services, and one that stays down must not hide the others.
        """
        names = [EngineVerdictReason.SCENARIO]
        if restarts_dhcp_or_maas(self._plan) and judgement.target == self._plan.target:
            names += (EngineVerdictReason.NOT_HEALED, EngineVerdictReason.NOT_REVERTED)
        return judgement.verdict is Verdict.FAIL and judgement.name in names

    def _wait_for_hosts_and_suites(self, judging: InvariantEvaluator) -> None:
        """Wait for each host, suite and workload until its budget ends.

        The hosts come first, because a suite's commands could start a service or trigger a mount.
        """
        plan, counted_from = self._plan, self._drill.began_at + self._drill.downtime_s
        if self._site.twin:
            counted_from = self._drill.recovery_ended_at
        deadlines = {
            item.name.partition("/")[2]: counted_from
            + plan.extra_downtime_s.get(item.name, 0.0)
            + item.budget_s
            for item in subjects_of(self._site.inventory)
            if item.name.startswith(("node/", "guest/"))
        }
        # Their hypervisor has finished starting guests, so the rest of their budget cannot help.
        deadlines |= dict.fromkeys(self._drill.stopped_guests, counted_from)
        judging.wait_for_hosts(self._states, deadlines)
        has_losses = bool(self._drill.unrecovered) or self._states.has_losses
        recovery = Recovery(
            counted_from, counted_from + self._terms.budget_s, deadlines, has_losses
        )
        for measurement in self._measurements:
            measurement.wait(recovery)

    @property
    def _compared_hosts(self) -> frozenset[str]:
        return frozenset(name for name, record in self._states.records.items() if record.after)

    @property
    def _targets(self) -> set[str]:
        return {self._plan.target, *self._drill.blast_radius}

    def _judge_unrecovered(self) -> None:
        """Mark the drill as unproven if all invariants passed but a target did not recover."""
        if worst(item.verdict for item in self._log.verdicts) is Verdict.PASS:
            for name in self._drill.unrecovered:
                self._log.record_unproven(
                    EngineVerdictReason.NOT_RECOVERED,
                    name,
                    f"{name} had not been healthy for the required time when the drill stopped "
                    "waiting",
                )
        self._follow_ups.judge_ineffective_faults()

    def close(self) -> None:
        """Stop the renewals, probes, workloads and consoles, and write the final journal entry."""
        self._fault_context.close()
        self._stop_probes()
        close_all(self._measurements)
        self._report_errors()
        self._log.close()

    def _wait_for_recovery(self) -> float | None:
        """Wait for the probed targets, and return ``RecoveryWaitResult.confirmed_at``."""
        plan, clock = self._plan, self._clock
        counted_from = self._drill.began_at + self._drill.downtime_s
        left = self._terms.budget_s - (clock.monotonic() - counted_from)
        if self._site.twin:  # its boot has ended, however long that took
            counted_from = clock.monotonic() + TWIN_GRACE_S

        def report_progress(text: str) -> None:
            self._log.write("recover.progress", text=str(text))
            self._log.note(text)

        with self._log.phase("recover", f"waiting up to {max(left, 0):.0f} s for recovery"):
            wait = RecoveryWaiter(
                self._site,
                self._watch.session,
                self._site.inventory.hold,
                report_progress,
                lambda: find_guests_left_stopped(
                    self._site, plan.nodes_down, self._drill.began_wall
                ),
                {
                    item.name: counted_from
                    + plan.extra_downtime_s.get(item.name, 0.0)
                    + item.budget_s
                    + self._site.inventory.hold
                    for item in subjects_of(self._site.inventory)
                },
                MessageThrottle(clock, self._log.note),
                lambda: self._states.read_during_hold(self._targets),
                self._drill.began_at,
                self._states.watch_for_losses(clock.monotonic() + left).find_lost,
            )
            ended = wait.run(max(left, 0.0), reverted_at=clock.monotonic())
            self._log.write("recover.end", missing=ended.missing, lost=dict(ended.lost))
            self._drill.unrecovered, self._drill.stopped_guests = ended.missing, tuple(ended.lost)
            for reason in ended.lost.values():
                self._log.note(reason)
        return ended.confirmed_at

    def _stop_probes(self, ended_at: float | None = None) -> None:
        if not self._watch.stopped:
            self._drill.recovery_ended_at = (
                self._clock.monotonic() if ended_at is None else ended_at
            )
            self._watch.stop()

    def _build_evidence(self, after: SiteFacts) -> DrillEvidence:
        plan = self._plan
        return DrillEvidence(
            inventory=self._site.inventory,
            fault=plan.fault,
            target=plan.target,
            blast_radius=self._drill.blast_radius,
            before=self._before,
            probe_series=self._watch.series,
            after=after,
            began_at=self._drill.began_at,
            recovery_wait_ended_at=self._drill.recovery_ended_at,
            min_healthy_s=self._site.inventory.hold,
            fault_duration_s=self._drill.downtime_s,
            extra_downtime_s=plan.extra_downtime_s,
            rebooted_by_follow_ups=self._follow_ups.rebooted_nodes,
            ran_on_twins=self._site.twin,
            compared_guests=compared_guests(self._states.records),
            migrated_guests=migrated_guests(self._states.records),
            compared_hosts=self._compared_hosts,
        )
