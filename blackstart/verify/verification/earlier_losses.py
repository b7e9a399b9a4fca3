"""Keep what earlier drills lost in the baseline of later ones, until it is seen to work."""

from collections.abc import Iterator, Sequence
from datetime import UTC, date, datetime
from pathlib import Path

from blackstart.drills.faults.base import FaultPlan
from blackstart.drivers.base import SiteDrivers
from blackstart.model.results.fixes import Fix
from blackstart.model.results.invariant_names import CAME_BACK
from blackstart.model.results.verdict import Judgement, Verdict
from blackstart.model.site.inventory import Inventory
from blackstart.observe.hoststate.diagnosing.assessment import assess_in_place
from blackstart.reports.findings.drill_losses import concerns_any, stored_states
from blackstart.reports.findings.drill_runs import read_summary, stored_plans
from blackstart.reports.findings.tracked_finding import TrackedFinding
from blackstart.runtime.invocation import blackstart_command
from blackstart.verify.verification.record import SiteStateStore
from blackstart.verify.verification.rereading import read_items


def judge_earlier_losses(
    drills: Path, site: SiteDrivers, plans: Sequence[FaultPlan]
) -> Iterator[Judgement]:
    """Yield an unproven result for each open loss that the plans affect, unless it works now."""
    inventory, today = site.inventory, datetime.fromtimestamp(site.clock.wall(), UTC).date()
    findings = [
        finding
        for finding in SiteStateStore(inventory, drills).expected_items()
        if finding.claim == CAME_BACK and not finding.details.works
        if any(_affects(plan, finding, drills) for plan in plans)
        if _is_expected(finding, drills, inventory, today)
    ]
    readings = read_items(site, drills, findings)
    for finding in findings:
        reading = readings.get(finding.id)
        if reading and reading.works:
            continue
        state = "still does not work as it did" if reading else "could not be read"
        close = blackstart_command(f"findings close {finding.id}")
        yield Judgement(
            name=CAME_BACK,
            target=finding.target,
            verdict=Verdict.UNPROVEN,
            reason=f"finding {finding.id} is open, and its item {state}: {finding.problem}",
            path=finding.item,
        ).with_fix(Fix.advice(f"repair it, and repeat the drill; if it is intended: {close}"))


def _affects(plan: FaultPlan, finding: TrackedFinding, drills: Path) -> bool:
    """Return whether a plan takes down a lost item, or a service whose outage has broken it."""
    earlier = stored_plans(drills / finding.details.drill)
    stopped = {*plan.stopped_services}
    if plan.nodes_down or not stopped:
        hosts = {plan.target, *(name.rpartition("/")[2] for name in plan.blast_radius)}
        is_repeated = any((old.fault, old.target) == (plan.fault, plan.target) for old in earlier)
        return is_repeated or finding.target in hosts
    causes = {key for old in earlier if old.target == plan.target for key in old.stopped_services}
    names = {key.rpartition(" ")[2] for key in stopped if plan.target == finding.target}
    return bool(stopped & causes or names.intersection(finding.details.services))


def _is_expected(finding: TrackedFinding, drills: Path, inventory: Inventory, today: date) -> bool:
    """Return whether a drill has compared the host, and the inventory does not excuse the loss."""
    summary = read_summary(drills / finding.details.drill)
    before, after = stored_states(drills, finding.details.drill, finding.target)
    if not (summary and summary.complete and summary.hosts and before and after):
        return False
    result = assess_in_place(inventory, finding.target, before, after, today)
    tolerated = (problem for problem, _ in result.tolerated)
    is_tolerated = concerns_any(tolerated, finding.target, {finding.item})
    return not (is_tolerated or finding.acceptance_reason(inventory, today))
