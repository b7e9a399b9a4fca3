"""Close a reboot drill whose second half has left no result."""

from contextlib import closing
from pathlib import Path

from blackstart.drills.engine.log import DrillLogWriter
from blackstart.drills.engine.own_reboot.boot_clock import ShiftedClock
from blackstart.drills.engine.own_reboot.checkpoint import RebootCheckpoint
from blackstart.drills.safety.journal import (
    FILE_NAME,
    DrillJournal,
    ParsedDrillJournal,
    read,
)
from blackstart.drills.safety.journal_steps import (
    DrillEnd,
    DrillRebooting,
    DrillResumed,
    FaultClosed,
    JudgementMade,
)
from blackstart.drills.safety.open_faults import open_plans_in
from blackstart.drills.safety.options import DrillObserver
from blackstart.drivers.time import SystemClock
from blackstart.model.results.reasons import EngineVerdictReason


def describe_missing_result(journal: ParsedDrillJournal, checkpoint: RebootCheckpoint) -> str:
    """Say how far a drill without a verdict has come."""
    if not journal.first(DrillRebooting):
        return f"the drill was killed, or {checkpoint.node} lost power, before the reboot"
    if journal.first(DrillResumed):
        return f"the second half was killed, or {checkpoint.node} lost power, after the reboot"
    return (
        f"{checkpoint.node} is up, but the second half did not start after the reboot command, or "
        f"could record nothing; see: sudo journalctl -u {checkpoint.unit}"
    )


def close_as_unproven(directory: Path, checkpoint: RebootCheckpoint, reason: str = "") -> None:
    """End a drill's journal as unproven, unless it already has a verdict.

    The fault is closed too: this code runs on its target, which therefore is up. The caller holds
    the site's lock. Raises ``JournalError``.
    """
    stored = read(directory / FILE_NAME)
    if stored.first(DrillEnd):
        return
    reason = reason or describe_missing_result(stored, checkpoint)
    clock = ShiftedClock(stored.entries[-1].at - SystemClock().monotonic())
    with closing(DrillJournal(directory, clock)) as journal:
        log = DrillLogWriter(journal, DrillObserver(), directory)
        log.verdicts += (step.judgement for step in stored.all(JudgementMade))
        log.record_unproven(EngineVerdictReason.INTERRUPTED, checkpoint.node, reason)
        how = "reverted" if stored.first(DrillRebooting) else "untouched"
        for plan in open_plans_in(stored):
            FaultClosed(fault=plan.fault, target=plan.target, how=how).write_to(log)
        log.close()
