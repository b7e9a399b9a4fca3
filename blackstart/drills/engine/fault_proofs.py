"""Prove what a fault did: that it took effect, that it lasted, and that its target healed.

Each negative proof becomes a judgement, so the drill cannot pass.
"""

from dataclasses import replace

from blackstart.drills.engine.clock import (
    SingleRetryClock,
)
from blackstart.drills.engine.context import DrillComponent
from blackstart.drills.engine.rollback import FaultRollbackRunner
from blackstart.drills.faults.appliance_reboot import ApplianceRebootFault, WrongTargetResult
from blackstart.drills.faults.base import (
    AFFECTED,
    FaultConfirmation,
    FaultReversibility,
    SelfHealingFault,
    ShutdownResult,
    SupportsActiveFaultCheck,
    UnobservedFaultResult,
)
from blackstart.drills.faults.planned_undo import undo_host
from blackstart.drills.faults.power_loss import PowerCutConfirmation
from blackstart.drills.faults.restore.judge import (
    FailedRecoveryResult,
    describe_repair,
    log_advice,
    prove_side_effects_ended,
    side_effects,
)
from blackstart.drills.safety.journal_steps import (
    FaultActive,
    FaultHealed,
    FaultInactive,
    FaultStopped,
)
from blackstart.model.results.host_comparison import service_path
from blackstart.model.results.invariant_names import REBOOT_COMMAND_WARNING
from blackstart.model.results.reasons import EngineVerdictReason
from blackstart.model.results.verdict import Judgement, Verdict
lazy from blackstart.drills.faults.oom_return import UnsupervisedGuestsResult


class FaultProofRecorder(DrillComponent):
    """Obtains and journals the proofs of a drill's first fault."""

    _guests_to_start: tuple[str, ...] = ()
    _has_announced_wait = False

    def record_effect(self, proof: FaultConfirmation) -> None:
        """Record the result of ``Fault.prove_active``."""
        log = self.log
        target = self.drill.plan.target
        fault = self.drill.plan.fault
        step = FaultActive if proof.holds else FaultInactive
        step(fault=fault, target=target, proof=proof.detail).write_to(log)
        if isinstance(proof, PowerCutConfirmation) and proof.reason is not None:
            log.notice(proof.detail)
            has_failed = proof.reason.verdict == Verdict.FAIL
            record = log.record_failure if has_failed else log.record_unproven
            record(proof.reason, target, proof.detail)
            return
        log.note(proof.detail)
        if isinstance(proof, WrongTargetResult):
            log.record_unproven(EngineVerdictReason.OUTSIDE_RADIUS, target, proof.detail)
        elif not proof.holds:
            prefix = "" if isinstance(proof, UnobservedFaultResult) else "the fault had no effect: "
            log.record_unproven(
                EngineVerdictReason.NO_EFFECT, self.drill.fault.target, prefix + proof.detail
            )
        elif isinstance(proof, ShutdownResult) and proof.stop_s is None:
            log.record_failure(EngineVerdictReason.NOT_OFF, target, proof.detail)
        elif isinstance(proof, ShutdownResult):
            FaultStopped(fault=fault, target=target, stop_s=proof.stop_s).write_to(log)

    def prove_lasted(self) -> bool:
        """Prove that the fault is still active. Return false if it is not, or ends by itself."""
        fault = self.drill.fault
        plan = self.drill.plan
        site = replace(self.site, clock=SingleRetryClock(self.drill.clock))
        if isinstance(fault, SupportsActiveFaultCheck):
            proof = fault.prove_lasting(site, plan)
        elif plan.reversibility is FaultReversibility.REVERSIBLE:
            proof = fault.prove_active(site, plan)
        else:
            return False
        self.log.write("fault.lasted", holds=proof.holds, proof=proof.detail)
        if not proof.holds:
            reason = f"the fault ended earlier than planned: {proof.detail}"
            self.log.record_unproven(EngineVerdictReason.DID_NOT_LAST, fault.target, reason)
        return proof.holds

    def wait_until_healed(self) -> bool:
        """Wait for a target that must recover without the undo; return false if it did not."""
        fault = self.drill.fault
        plan = self.drill.plan
        if not isinstance(fault, SelfHealingFault):
            return True
        if not self._has_announced_wait:  # it is repeated after follow-up faults
            self._has_announced_wait = True
            self.log.waiting(f"waiting for {fault.target} to recover by itself, before the undo")
        proof = fault.prove_healed(self.site, plan)
        if proof.holds and side_effects(plan):
            others = prove_side_effects_ended(self.site, plan)
            proof = proof if others.holds else others
        # A dead-man timer that fired meanwhile would look like a recovery.
        self.drill.clock.raise_if_aborted()
        FaultHealed(holds=proof.holds, proof=proof.detail).write_to(self.log)
        self._record_healing(proof)
        return proof.holds

    def undo_only_the_stop(self, rollback: FaultRollbackRunner) -> None:
        """Start what the fault stopped on purpose, and judge whether the rest follows by itself."""
        drill = self.drill
        others = side_effects(drill.plan)
        steps = tuple(step for step in drill.plan.undo if step not in others)
        partial_plan = replace(drill.plan, undo=steps)
        rollback.send(partial_plan, drill.fault)
        self.log.waiting("waiting for the service to start, and for what stopped with it to follow")
        with drill.clock.watching_abort_conditions(drill.abort_if_halted):
            if drill.fault.prove_reverted(self.site, partial_plan).holds:
                self._record_healing(prove_side_effects_ended(self.site, drill.plan))

    def judge_repairs(self, rollback: FaultRollbackRunner) -> None:
        """Report what the undo has started, and fail a drill that would pass because of that."""
        rollback.report_started(self._guests_to_start)
        self._guests_to_start = ()
        self._record_command_warnings()
        if self.log.has_problem:
            return
        for service in rollback.repairs:
            reason = describe_repair(self.site, undo_host(self.drill.plan), service)
            self._record_service_failure(service.key, reason, log_advice(service))

    def _record_command_warnings(self) -> None:
        for fault in self.drill.faults:
            if isinstance(fault, ApplianceRebootFault) and fault.warning:
                reason = f"{fault.warning}; check whether it left work undone"
                fault.warning = ""
                self.log.record_judgement(
                    Judgement(
                        name=REBOOT_COMMAND_WARNING,
                        target=fault.target,
                        verdict=Verdict.PASS,
                        reason=reason,
                    )
                )

    def _record_healing(self, proof: FaultConfirmation) -> None:
        target = self.drill.fault.target
        self.log.note(proof.detail)
        if isinstance(proof, UnsupervisedGuestsResult):
            self._guests_to_start = proof.guests
            self.log.notice(proof.advice)
        elif isinstance(proof, UnobservedFaultResult):
            self.log.record_unproven(EngineVerdictReason.NOT_RECOVERED, target, proof.detail)
        elif isinstance(proof, FailedRecoveryResult):
            for key, reason in proof.causes.items():
                self._record_service_failure(key, reason, proof.fixes.get(key, ""))
        elif not proof.holds:
            reason = f"the target did not recover by itself: {proof.detail}"
            self.log.record_failure(EngineVerdictReason.NOT_HEALED, target, reason)

    def _record_service_failure(self, key: str, reason: str, fix: str) -> None:
        target = self.drill.fault.target
        judgement = Judgement(
            name=EngineVerdictReason.NOT_HEALED,
            target=target,
            verdict=Verdict.FAIL,
            reason=reason,
            evidence=(f"{AFFECTED}: {key}",),
            path=service_path(target, key),
        )
        self.log.record_judgement(judgement.with_fix(fix))
