"""Roll back one fault: send the undo, confirm it, disarm the dead-man timer, close the fault.

Both drills and ``blackstart recover`` use this. The undo is sent before anything is written or
displayed, and write errors never prevent retries or confirmation. A fault is closed only when its
undo is confirmed *and* its dead-man timer is fully removed; until then further drills are refused.
"""

from collections.abc import Callable, Collection
from contextlib import suppress
from dataclasses import dataclass, field
from typing import Any

from blackstart.drills.faults.base import (
    FaultConfirmation,
    FaultPlan,
    FaultReverterProtocol,
    FinalFaultConfirmation,
)
from blackstart.drills.faults.daemons import confirm_snap_daemons
from blackstart.drills.faults.dhcp_return import confirm_dhcp_servers
from blackstart.drills.faults.planned_undo import find_leftovers, undo_host
from blackstart.drills.faults.restore.judge import expected_starts, find_repairs
from blackstart.drills.faults.restore.status import read_started
from blackstart.drills.faults.restore.steps import restore_steps
from blackstart.drills.faults.service_reference import ServiceReference
from blackstart.drills.safety.journal_data import JournalStep, JournalWriter
from blackstart.drills.safety.journal_steps import FaultClosed, RevertProven, UndoRestarted
from blackstart.drills.safety.options import ProgressMessage, ProgressMessageKind
from blackstart.drivers.base import SiteDrivers
from blackstart.errors import JournalError, Unreachable, describe_error
from blackstart.model.results.verdict import Judgement

REVERT_ATTEMPTS = 3
REVERT_PAUSE_S = 2.0


@dataclass(frozen=True, slots=True)
class FaultRollbackRunner:
    """Reverts the fault of one plan, and records every step.

    ``repairs`` collects the started services that the real event would have left down, and
    ``leftovers`` a failure for each change that has outlasted an undo.
    """

    site: SiteDrivers
    journal: JournalWriter
    note: Callable[[str], None]
    repairs: list[ServiceReference] = field(default_factory=list)
    leftovers: list[Judgement] = field(default_factory=list)

    def revert(self, plan: FaultPlan, reverter: FaultReverterProtocol) -> FaultConfirmation:
        """Send the undo, confirm that it worked, and close the fault."""
        return self.confirm_and_close(plan, reverter, self.send(plan, reverter))

    def send(self, plan: FaultPlan, reverter: FaultReverterProtocol) -> str:
        """Run the plan's undo; return the last error message, or "" on success.

        A failed undo is tried up to three times in quick succession, because every second prolongs
        the outage. An unreachable host is not retried here: ``confirm_and_close`` waits for it,
        and its dead-man timer may have reverted the fault already.
        """
        undo_error = ""
        for attempt in range(1, REVERT_ATTEMPTS + 1):
            if attempt > 1:
                self.site.clock.sleep(REVERT_PAUSE_S)
            try:
                reverter.revert(self.site, plan)
            except Exception as error:  # even a bug must not stop the retries
                undo_error = f"; the undo failed with: {describe_error(error)}"
                self._try_write("fault.revert-failed", attempt=attempt, error=describe_error(error))
                if isinstance(error, Unreachable):
                    break
            else:
                return ""
        return undo_error

    def confirm_and_close(
        self, plan: FaultPlan, reverter: FaultReverterProtocol, undo_error: str
    ) -> FaultConfirmation:
        """Confirm that the undo worked, repeating it at most twice, and close the fault.

        ``undo_error`` is the message that ``send`` returned. Raises ``JournalError`` if the fault
        is reverted but the closing journal entry cannot be written.
        """
        names = {"fault": plan.fault, "target": plan.target}
        last = self._check_reverted(plan, reverter, undo_error)
        for attempt in range(1, REVERT_ATTEMPTS + 1):
            if attempt > 1:
                self.site.clock.sleep(REVERT_PAUSE_S)
                last = self._check_reverted(plan, reverter, self.send(plan, reverter))
            self._try_write(
                "fault.revert-tried", attempt=attempt, holds=last.holds, detail=last.detail
            )
            if last.holds or isinstance(last, FinalFaultConfirmation):
                break
            if attempt < REVERT_ATTEMPTS:
                self._try_show(
                    ProgressMessage(
                        f"the revert is not confirmed yet, retrying: {last.detail}",
                        ProgressMessageKind.REVERT_PENDING,
                    )
                )
        self._try_show(last.detail)
        self._report_repairs(plan)
        if not last.holds:
            self._try_write("fault.revert-unproven", **names, reason=last.detail)
            return last
        self._try_record(RevertProven(fault=plan.fault, target=plan.target, proof=last.detail))
        for leftover in find_leftovers(self.site, plan):
            if leftover not in self.leftovers:
                self.leftovers.append(leftover)
                self._try_show(f"{leftover.target}: {leftover.reason}")
        return self.disarm_and_close(plan, "reverted")

    def _report_repairs(self, plan: FaultPlan) -> None:
        """Name the services that should have returned by themselves, and that the undo started."""
        started = read_started(self.site, undo_host(plan), restore_steps(plan.undo))
        self.repairs.extend(find_repairs(plan, started))
        labels = (
            status.step.label
            for status in started
            if status.attempts > expected_starts(plan, status.step)
        )
        self.report_started(dict.fromkeys(labels))

    def report_started(self, labels: Collection[str]) -> None:
        """Journal and display that the undo has started these services or guests."""
        if labels:
            self._try_record(UndoRestarted(services=[*labels]))
            text = f"the undo has restarted {', '.join(labels)}"
            self._try_show(ProgressMessage(text, ProgressMessageKind.NOTICE))

    def _check_reverted(
        self, plan: FaultPlan, reverter: FaultReverterProtocol, undo_error: str
    ) -> FaultConfirmation:
        try:
            proof = reverter.prove_reverted(self.site, plan)
            proof = confirm_snap_daemons(self.site, plan, proof)
            proof = confirm_dhcp_servers(self.site, plan, proof)
        except Exception as error:
            return FaultConfirmation(False, f"{describe_error(error)}{undo_error}")
        if isinstance(proof, FinalFaultConfirmation) or proof.holds:
            return proof
        return FaultConfirmation(False, f"{proof.detail}{undo_error}")

    def disarm_and_close(self, plan: FaultPlan, how: str) -> FaultConfirmation:
        """Remove the dead-man timer and close the fault in the journal.

        ``how`` is ``reverted`` or ``untouched``. Raises ``JournalError`` if only the closing entry
        cannot be written.
        """
        if plan.deadman is not None:
            try:
                left = self.site.deadmen.disarm(plan.deadman)
            except Exception as error:
                left = (f"unknown ({describe_error(error)})",)
            self._try_write("deadman.disarmed", id=plan.deadman.id, left=left)
            if left:
                where = plan.deadman.host
                return FaultConfirmation(
                    False,
                    f"{where}: the dead-man timer was not fully removed; remaining: "
                    f"{', '.join(left)}",
                )
        FaultClosed(fault=plan.fault, target=plan.target, how=how).write_to(self.journal)
        outcome = "was never injected" if how == "untouched" else "was reverted"
        rest = (
            f"but {self.leftovers[-1].reason}" if self.leftovers else "and nothing is left behind"
        )
        return FaultConfirmation(True, f"{plan.fault} on {plan.target} {outcome}, {rest}")

    def _try_write(self, step: str, **data: Any) -> None:
        """Write a journal entry, ignoring errors so that the undo continues."""
        with suppress(JournalError):
            self.journal.write(step, **data)

    def _try_record(self, step: JournalStep) -> None:
        with suppress(JournalError):
            step.write_to(self.journal)

    def _try_show(self, text: str) -> None:
        """Display a message, ignoring errors such as a closed terminal."""
        with suppress(Exception):
            self.note(text)
