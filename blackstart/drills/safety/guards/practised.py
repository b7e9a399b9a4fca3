"""The guard that lets a drill run without a person only after it has passed with one."""

from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path

from blackstart.drills.faults.base import FaultPlan
from blackstart.drills.safety.guards.base import (
    GuardResult,
    SafetyGuardApproval,
    SafetyGuardContext,
)
from blackstart.drills.safety.guards.path import runs_inside
from blackstart.drills.safety.guards.switches import require_proven_switches
from blackstart.drills.safety.journal import (
    ParsedDrillJournal,
    first_entries,
    journals,
    read,
    recorded_verdict,
)
from blackstart.drills.safety.journal_steps import (
    DrillBegin,
    DrillsCombined,
    FaultPlanned,
    StrengthChosen,
)
from blackstart.drills.safety.scenario_id import ScenarioId, function_of
from blackstart.errors import JournalError
from blackstart.model.faults.strength import FaultStrength
from blackstart.model.results.verdict import Verdict
from blackstart.runtime.invocation import blackstart_command

NEEDED = 3
"""How often a scenario must pass on a target, with a person watching, before it runs unattended."""
WATCHED = "without --unattended, a pass counts as attended"
UNWATCHED = "in CI without a terminal, a pass does not count as attended"


class PassedAttendedRunsGuard:
    """Requires that a drill has passed three times while watched before it runs unattended.

    It also requires that a power switch has been used once while someone attended.
    """

    name = "practised"

    def refuse(self, request: SafetyGuardContext) -> GuardResult:
        """Refuse a drill whose scenario or power switch has too few passes on record."""
        terms = request.terms
        if refusal := require_proven_switches(request):
            return refusal
        if not terms.unattended:
            return SafetyGuardApproval(WATCHED if terms.watched else UNWATCHED)
        site = request.site.inventory.site
        strength = request.plan.strength.model_copy(update={"from_inside": runs_inside(request)})
        drill = terms.drills, site, terms.scenario, strength, terms.test_id
        passed, guest = min(
            (count_watched_passes(*drill, plan=request.plan, guest=guest), guest)
            for guest in request.plan.restored_guests or [""]
        )
        if passed >= NEEDED:
            return SafetyGuardApproval(
                f"this drill has passed {NEEDED} times while a person watched"
            )
        values = f" with at least {strength.describe()}" if strength.values else ""
        values += " from inside" * (strength.from_inside and not strength.values)
        values += f" with the guest {guest}" * bool(guest)
        if request.plan.reboot_command_hash is not None:
            values += " with the present `reboot_command`"
        if terms.schedule:
            times = "once more" if passed == NEEDED - 1 else f"{NEEDED - passed} more times"
            command = blackstart_command(f"schedule run {terms.schedule}")
            return (
                f"{terms.scenario} has {passed} of {NEEDED} attended passes{values}; "
                f"run it {times} while you watch: {command}"
            )
        missing = "" if passed else f" (no record of one in {terms.drills.parent})"
        return (
            f"{terms.scenario} has passed {passed} of the required {NEEDED} times{values} while "
            f"a person watched{missing}; run it in a terminal without --unattended, and watch it"
        )


def count_watched_passes(  # noqa: PLR0913
    drills: Path,
    site: str,
    scenario: str,
    strength: FaultStrength | None = None,
    test_id: str = "",
    *,
    plan: FaultPlan | None = None,
    guest: str = "",
) -> int:
    """Count the passes of a scenario while a person watched, up to ``NEEDED``.

    A test with several drills counts once. A pass does not count if it was below ``strength``, used
    another reboot command than ``plan``, or has a damaged journal. Passes from inside and from
    outside do not count for each other. Raises ``JournalError`` if the directory cannot be read.

    A rehearsal's batches vary, so any batch counts that has restored ``guest`` on the same host.
    """
    passes: set[str] = set()
    for journal, begin in journals_of_scenario(drills, site, scenario, test_id, bool(guest)):
        if len(passes) == NEEDED:
            break
        if begin.unattended or begin.unwatched:
            continue
        try:
            reading = read(journal)
        except JournalError:
            continue
        earlier = _recorded_plan(reading, plan) if plan else None
        if plan and (earlier and earlier.reboot_command_hash) != plan.reboot_command_hash:
            continue
        if guest and not (earlier and guest in earlier.restored_guests):
            continue
        chosen, test = reading.last(StrengthChosen), reading.last(DrillsCombined)
        recorded = chosen.strength if chosen else FaultStrength()
        required = strength or FaultStrength()
        is_strong = recorded.covers(required) and recorded.from_inside == required.from_inside
        if recorded_verdict(reading) is Verdict.PASS and is_strong:
            passes.add(test.result.decided_in if test else journal.parent.name)
    return len(passes)


def _recorded_plan(reading: ParsedDrillJournal, plan: FaultPlan) -> FaultPlan | None:
    """Return the plan that a journal has for the same fault and target."""
    for step in reading.all(FaultPlanned):
        if (step.plan.fault, step.plan.target) == (plan.fault, plan.target):
            with suppress(ValueError):  # written by another version
                return step.plan.parse()
    return None


def journals_of_scenario(
    drills: Path, site: str, scenario: str, test_id: str = "", any_parameters: bool = False
) -> Iterator[tuple[Path, DrillBegin]]:
    """Yield a scenario's journals, newest first, each with its first entry.

    Only that entry is read, so the caller must still verify a journal before trusting it.
    """
    wanted = ScenarioId.parse(test_id)
    for journal, begin in first_entries(reversed(tuple(journals(drills)))):
        recorded = ScenarioId.from_journal(begin)
        is_same = wanted.matches(recorded) if wanted and recorded else begin.scenario == scenario
        if any_parameters:
            is_same = function_of(begin.scenario) == function_of(scenario)
        if is_same and begin.site == site:
            yield journal, begin
