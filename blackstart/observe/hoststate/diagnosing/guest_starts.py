"""Join a guest that has not started with the checks that had failed for it before the boot."""

from collections.abc import Iterable, Iterator
from dataclasses import replace

from blackstart.model.results.finding import Finding, FindingOrigin, is_critical_failure
from blackstart.model.results.fixes import Fix, chain, is_repair
from blackstart.model.results.guest_findings import GUEST_STORAGE_CHECKS
from blackstart.model.site.census import to_label
from blackstart.observe.hoststate.diagnosing.assessment import (
    CauseWithRegressions,
    RecoveryAssessment,
)
from blackstart.observe.hoststate.guests import commands
from blackstart.observe.hoststate.guests.compare import guests_of
from blackstart.observe.hoststate.guests.model import GuestState
from blackstart.observe.hoststate.model import FailedCheck, HostState

START_CHECKS = (
    *GUEST_STORAGE_CHECKS,
    "guest_has_its_bridges",
    "mapped_devices_are_there",
    "pinned_machine_is_known",
)
"""The checks of one guest that fail if its start would, with causes before their effects."""
MEMORY_CHECK = "guests_fit_their_host"


def failed_guest_checks(
    host: str, state: HostState, findings: Iterable[Finding]
) -> Iterator[FailedCheck]:
    """Yield the failed checks that predict a failed start, each with the keys of its guests."""
    guests = [guest for guest in guests_of(state).values() if guest.runs_here]
    for finding in findings:
        if not is_critical_failure(finding) or finding.origin is not FindingOrigin.CHECK:
            continue
        if keys := tuple(guest.key for guest in guests if _predicts(finding, host, guest)):
            fix = Fix.parse(finding.fix)
            yield FailedCheck(name=finding.check, problem=finding.problem, fix=fix, items=keys)


def _predicts(finding: Finding, host: str, guest: GuestState) -> bool:
    name = guest.declared_as or to_label(guest.name or guest.id)
    is_of_guest = finding.check in START_CHECKS and finding.target == name
    return is_of_guest or finding.key == (MEMORY_CHECK, host)


def with_start_predictions(
    loss: CauseWithRegressions, result: RecoveryAssessment
) -> CauseWithRegressions:
    """Repeat the prediction of a guest's failed start, and its fix.

    A lack of memory concerns all guests, so it explains only those without a failed check.
    """
    problem = loss.problem
    guests = guests_of(result.after).values()
    guest = next((guest for guest in guests if guest.id == problem.guest_names[0]), None)
    if guest is None:
        return loss
    failed = {
        check.name: check for check in result.before.failed_checks if guest.key in check.items
    }
    names = [name for name in START_CHECKS if name in failed] or [*failed.keys() & {MEMORY_CHECK}]
    if not names:
        return loss
    check = failed[names[0]]
    fix = Fix.parse(check.fix)
    if not problem.lost_needs:
        start = commands.on_its_node(guest, commands.start(guest))
        fix = chain(fix, start) if is_repair(fix) else fix.with_note(f"then: {start}")
    return replace(
        loss,
        problem=problem.model_copy(update={"fix": fix}),
        explanation=f"{loss.explanation}; the check {check.name} had failed: {check.problem}",
        predicted_by=(check.name,),
    )
