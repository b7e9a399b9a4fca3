"""Keep what earlier drills lost in the baseline of later ones, until it is seen to work."""

from collections.abc import Iterator, Sequence
from datetime import UTC, date, datetime
from pathlib import Path

from blackstart.drills.faults.base import FaultPlan
from blackstart.drills.invariants.dhcp_offers_work import OPTIONS_BY_INVARIANT
from blackstart.drivers.base import SiteDrivers
from blackstart.errors import JournalError
from blackstart.model.network.offer_changes import offer_changes, offer_path
from blackstart.model.results.fixes import Fix
from blackstart.model.results.invariant_names import CAME_BACK
from blackstart.model.results.verdict import Judgement, Verdict
from blackstart.model.site.inventory import Inventory
from blackstart.model.snapshots.facts import SiteFacts
from blackstart.observe.hoststate.diagnosing.assessment import assess_in_place
from blackstart.reports.drill.directory import read_directory
from blackstart.reports.findings.drill_losses import concerns_any, stored_states
from blackstart.reports.findings.drill_runs import read_summary, stored_plans
from blackstart.reports.findings.tracked_finding import TrackedFinding
from blackstart.runtime.invocation import blackstart_command
from blackstart.verify.verification.record import SiteStateStore
from blackstart.verify.verification.rereading import read_items


def judge_earlier_losses(
    drills: Path, site: SiteDrivers, plans: Sequence[FaultPlan], facts: SiteFacts
) -> Iterator[Judgement]:
    """Yield an unproven result for each open loss that the plans affect, unless it works now."""
    inventory, today = site.inventory, datetime.fromtimestamp(site.clock.wall(), UTC).date()
    affected = [
        finding
        for finding in SiteStateStore(inventory, drills).expected_items()
        if finding.claim in (CAME_BACK, *OPTIONS_BY_INVARIANT) and not finding.details.works
        if any(_affects(plan, finding, drills) for plan in plans)
    ]
    host_losses = [
        finding
        for finding in affected
        if finding.claim == CAME_BACK and _is_expected(finding, drills, inventory, today)
    ]
    readings = read_items(site, drills, host_losses)
    for finding in host_losses:
        reading = readings.get(finding.id)
        if reading and reading.works:
            continue
        state = "still does not work as it did" if reading else "could not be read"
        yield _unproven(finding, finding.item, f"its item {state}: {finding.problem}")
    for finding in affected:
        if finding.claim != CAME_BACK and not finding.acceptance_reason(inventory, today):
            yield from _judge_offer(finding, drills, site, facts)


def _judge_offer(
    finding: TrackedFinding, drills: Path, site: SiteDrivers, facts: SiteFacts
) -> Iterator[Judgement]:
    """Compare a DHCP server's offer with the one from before the drill that found a loss."""
    server = finding.target
    try:
        before = read_directory(drills / finding.details.drill).facts_before
    except JournalError:
        return
    old = before.dhcp_offer_details.get(server) if before else None
    new = facts.dhcp_offer_details.get(server)
    if old is None or new is None:
        return
    if site.offer_tester is not None:
        new = site.offer_tester.test_change(old, new)
    for change in offer_changes(site.inventory, server, old, new, facts.taken_at):
        is_lost = change.verdict is not Verdict.PASS
        if is_lost and change.option in OPTIONS_BY_INVARIANT[finding.claim]:
            yield _unproven(finding, offer_path(server, change.option), change.describe(server))


def _unproven(finding: TrackedFinding, path: str, problem: str) -> Judgement:
    close = blackstart_command(f"findings close {finding.id}")
    return Judgement(
        name=finding.claim,
        target=finding.target,
        verdict=Verdict.UNPROVEN,
        reason=f"finding {finding.id} is open, and {problem}",
        path=path,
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
