"""Build the commands that retest a finding, mark it as repaired and close it, for every view."""

import shlex
from collections.abc import Iterator, Sequence

from blackstart.drills.safety.scenario_id import retest_arguments
from blackstart.model.hosts.races import RACES
from blackstart.model.results.finding import LOSS_CHECKS
from blackstart.model.site.inventory import Inventory
from blackstart.reports.findings.tracked_finding import (
    NEWLY_HIDDEN,
    ON_TWINS,
    VERIFY,
    FailureDetails,
    TrackedFinding,
)

REPAIRED, RETEST = "After the repair", "Retest"


def repeat_drill(
    scenario: str, details: FailureDetails, guests: Sequence[str], where: Sequence[str]
) -> str:
    """Return blackstart's arguments that repeat a drill. ``where`` arms it, or selects twins."""
    command, *selection = retest_arguments(
        scenario, details.test.node_id if details.test else "", guests
    )
    return shlex.join([command, *where, *selection, *details.options])


def retest_finding(finding: TrackedFinding, inventory: Inventory) -> str:
    """Return blackstart's arguments for the run whose pass closes an open finding."""
    if finding.source != VERIFY:
        arming = () if inventory.rack else ("--arm", inventory.site)
        guests = [finding.target] * (finding.target in inventory.guests)
        scenario = finding.source.removesuffix(ON_TWINS)
        where = ("--twin",) if finding.is_of_twins else arming
        return repeat_drill(scenario, finding.details, guests, where)
    if finding.results[0].is_of_twin and finding.claim not in LOSS_CHECKS:
        races = " --races" * (finding.claim == RACES)
        return f"verify --twin{races} --before reboot:{finding.target}"
    return "verify"


def next_commands(finding: TrackedFinding, inventory: Inventory) -> Iterator[tuple[str, str]]:
    """Yield the label and blackstart's arguments of each step after an open finding's repair."""
    if finding.source != VERIFY and finding.blocks:
        yield REPAIRED, f"findings repaired {finding.id}"
    yield RETEST, retest_finding(finding, inventory)
    is_rechecked = finding.source == VERIFY and not (
        finding.claim in LOSS_CHECKS or finding.details.vanished or finding.results[0].is_of_twin
    )
    if finding.claim != NEWLY_HIDDEN and not is_rechecked:
        yield "Or close it", f"findings close {finding.id}"
