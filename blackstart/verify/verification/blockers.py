"""Decide which findings stand against a drill, and how the owner can clear each."""

from collections.abc import Iterable
from dataclasses import dataclass, replace

from blackstart.model.faults.table import kind_of
from blackstart.model.outages.operation import COLD_START, REBOOT, PlannedOperation
from blackstart.model.repairs.display import append_fix
from blackstart.model.results.finding import OPEN_FAULT, SERVICE_ANSWERS, Finding
from blackstart.model.values.ages import format_age
from blackstart.reports.findings.tracked_finding import VERIFY, TrackedFinding
from blackstart.reports.history.verifications import describe_problem
from blackstart.runtime.invocation import blackstart_command
from blackstart.verify.verification.open_failures import next_steps, repair_step
from blackstart.verify.verification.status import SiteStatus


@dataclass(frozen=True, slots=True)
class DrillBlocker:
    """An open finding that refuses a drill.

    Attributes:
        key: Identifies it for as long as it lasts, whereas ``text`` has its age.
        remedy: What the owner can do, with the commands.
        fix: The repair that the finding suggests.
        needs_verify: Whether a plain ``verify`` would read its subject again.
        of_drill: The finding, if a drill has made it.
    """

    key: str
    text: str
    remedy: str = ""
    needs_verify: bool = False
    fix: str = ""
    of_drill: TrackedFinding | None = None

    def __str__(self) -> str:
        fix = "" if append_fix("", self.fix) in self.text else self.fix
        return append_fix(f"{self.text}; {self.remedy}" if self.remedy else self.text, fix)


def drill_blockers(
    status: SiteStatus, fault: str, target: str, affected: Iterable[str] = ()
) -> list[DrillBlocker]:
    """Return what blocks a fault, from the record alone. ``affected`` is its blast radius."""
    kind = kind_of(fault)
    if kind.takes_all_down:
        results = status.decide(PlannedOperation(kind=COLD_START)).blockers
    elif kind.reboots and target in status.inventory.nodes:
        results = status.decide(PlannedOperation(kind=REBOOT, node=target)).blockers
    else:
        names = frozenset({target, *(name.rpartition("/")[2] for name in affected)})
        results = tuple(own for own in status.decide().blockers if own.is_touched_by(names))
    blocking = {(own.key, own.problem): own for own in results if own.check != OPEN_FAULT}
    tracked = [
        (finding, blocking[result.key, result.problem])
        for finding in status.book.open_findings
        for result in finding.results
        if (result.key, result.problem) in blocking
    ]
    of_drills = [finding for finding, _ in tracked if finding.source != VERIFY]
    untracked = [own for own in blocking.values() if all(own is not pair[1] for pair in tracked)]
    blockers = [
        replace(_of_drill(status, finding, of_drills), fix=result.fix, of_drill=finding)
        for finding, result in tracked
        if finding.source != VERIFY
    ]
    blockers += (
        replace(_of_verify(status, result, finding), fix=result.fix)
        for finding, result in (*tracked, *((None, result) for result in untracked))
        if finding is None or finding.source == VERIFY
    )
    return [*blockers, *(DrillBlocker(error, error) for error in status.errors)]


def _key(finding: TrackedFinding) -> str:
    return f"{finding.id} {finding.since.isoformat()} {len(finding.failed_in)}"


def _of_drill(
    status: SiteStatus, finding: TrackedFinding, blocking: list[TrackedFinding]
) -> DrillBlocker:
    """Describe a drill's finding, with one command that marks all of the ``blocking`` ones."""
    close = blackstart_command(f"findings close {finding.id}")
    remedy = f"{repair_step(blocking)}; if it is intended: {close}"
    return DrillBlocker(
        _key(finding), f"finding {finding.id}: {finding.describe(status.now)}", remedy
    )


def _of_verify(status: SiteStatus, result: Finding, finding: TrackedFinding | None) -> DrillBlocker:
    text, remedy = describe_problem(result), f"repair it, then run: {blackstart_command('verify')}"
    if finding is None:
        age = format_age(status.last.taken_at if status.last else status.now, status.now)
        return DrillBlocker(" ".join(result.key), f"{text} (seen {age})", remedy, needs_verify=True)
    text = f"finding {finding.id}: {text}"
    if result.is_of_twin:
        steps = next_steps(finding, status.inventory, status.now)
        return DrillBlocker(_key(finding), text, "; ".join(steps))
    if finding.claim == SERVICE_ANSWERS:
        remedy += "; if it is intended, remove its entry from `services:`"
    else:
        remedy += f"; if it is intended: {blackstart_command(f'findings close {finding.id}')}"
    text += f" (seen {format_age(finding.seen, status.now)})"
    return DrillBlocker(_key(finding), text, remedy, needs_verify=True)
