"""Report the failures that are still open in a site's record, and its open faults."""

import shlex
from collections.abc import Iterable, Iterator, Sequence
from contextlib import suppress
from datetime import datetime, timedelta
from pathlib import Path

from blackstart.drills.safety.state_directory import machine_directory
from blackstart.errors import UsageError
from blackstart.loader.inventory import load
from blackstart.model.hosts.races import RACES
from blackstart.model.results.applicability import apply_not_applicable
from blackstart.model.results.finding import (
    CAME_BACK,
    LOSS_CHECKS,
    OPEN_FAULT,
    Finding,
    FindingImpact,
    Severity,
)
from blackstart.model.results.verdict import Verdict
from blackstart.model.site.inventory import Inventory
from blackstart.reports.findings.commands import retest_finding
from blackstart.reports.findings.tracked_finding import (
    NEWLY_HIDDEN,
    ON_TWINS,
    VERIFY,
    TrackedFinding,
)
from blackstart.runtime.invocation import blackstart_command, program_command
lazy from blackstart.drills.safety.open_faults import (
    UnrevertedFault,
    find_open_faults,
    open_faults_of_other_sites,
)
lazy from blackstart.model.values.ages import format_age

RECORD_IS_READABLE = "record_is_readable"


def with_open_failures(
    findings: Iterable[Finding],
    still_open: Iterable[TrackedFinding],
    inventory: Inventory,
    now: datetime,
    hosts: str = "",
) -> list[Finding]:
    """Add the record's open failures to a run's findings, in place of passes that closed nothing.

    ``hosts`` are the arguments of ``verify`` for hosts without an inventory.
    """
    still_open = tuple(still_open)
    # The record's copy of a loss is shown, because that has the command to close it.
    losses = {finding.key[1:] for finding in still_open if finding.claim in LOSS_CHECKS}
    current = [
        finding
        for finding in findings
        if finding.verdict is not Verdict.FAIL or finding.key not in losses
    ]
    shown = {
        (finding.key, finding.problem)
        for finding in current
        if finding.verdict is Verdict.FAIL or finding.not_applicable
    }
    recalled = [
        result.model_copy(update={"notes": next_steps(item, inventory, now, hosts, still_open)})
        for item in still_open
        for result in item.results
        if (result.key, result.problem) not in shown
    ]
    keys = {finding.key for finding in recalled}
    kept = (
        finding
        for finding in current
        if finding.verdict is not Verdict.PASS or finding.key not in keys
    )
    return [*kept, *apply_not_applicable(recalled, inventory, whole=False)]


def repair_step(findings: Sequence[TrackedFinding]) -> str:
    """Return the one command that marks these findings of drills as repaired."""
    ids = " ".join(finding.id for finding in findings)
    causes = "the cause is" if len(findings) == 1 else f"the {len(findings)} causes are"
    return f"once {causes} repaired: {blackstart_command(f'findings repaired {ids}')}"


def next_steps(
    item: TrackedFinding,
    inventory: Inventory,
    now: datetime,
    hosts: str = "",
    still_open: Iterable[TrackedFinding] = (),
) -> tuple[str, ...]:
    """Return a finding's age, and the commands that retest it, mark it repaired and close it.

    The command that closes a reboot's loss covers all of that host's that are ``still_open``.
    """
    if item.claim == NEWLY_HIDDEN or item.closed is not None:
        return ()
    losses = [other for other in still_open if other.key == item.key and other.claim == CAME_BACK]
    ids = " ".join(loss.id for loss in losses or [item])
    close = blackstart_command(f"findings close {ids}")
    if hosts:
        close = f"{program_command()} findings close {ids} --host {shlex.quote(item.target)}"
    if item.claim in LOSS_CHECKS or item.details.vanished:
        what = "all losses of this host are" if losses else "this is"
        is_old = now - item.since > timedelta(hours=1)  # a finding has the time of its run's start
        age = f"open since {format_age(item.since, now)}; " if is_old else ""
        return (f"{age}if {what} intended: {close}",)
    age = format_age(item.seen, now)
    again = blackstart_command(retest_finding(item, inventory))
    if item.source != VERIFY:
        method = "a drill" + ON_TWINS * item.is_of_twins
    elif item.results[0].is_of_twin:
        method, twin = "a twin", "--twin --races" if item.claim == RACES else "--twin"
        again = f"{program_command()} verify {hosts} {twin}" if hosts else again
    else:
        return (f"last seen {age}, and not shown to be fixed; to close it: {close}",)
    what = "all races of this host" if len(item.details.races) > 1 else "it"
    if item.custom_test and item.needs_its_scenario:
        what = "it, as you must if its test was renamed or deleted"
    if item.checked is not None:
        age += f", and last read {format_age(item.checked, now)}"
    repair = [repair_step([item])] if item.source != VERIFY and item.blocks else []
    return f"seen in {method} {age}; test it again: {again}", *repair, f"or close {what}: {close}"


def open_fault_findings(inventory: Inventory, drills: Path, running: str = "") -> Iterator[Finding]:
    """Yield a failure for each fault that is not reverted, except that of the ``running`` drill."""
    survey = find_open_faults(drills, inventory.site, machine_directory())
    for fault in survey.open:
        if not running or fault.journal.parent.name != running:
            yield _fault_finding(fault, inventory.site, blackstart_command("recover"))
    for error in survey.unread:
        yield unreadable_record_finding(inventory.site, f"a fault may be open: {error}")


def open_faults_on_hosts(inventory: Inventory, drills: Path) -> Iterator[Finding]:
    """Yield the open faults of every site to which one of these hosts belongs."""
    for survey in open_faults_of_other_sites(drills, "", machine_directory()).values():
        for fault in (open_fault for open_fault in survey.open if open_fault.inventory):
            with suppress(UsageError):
                site = load(Path(str(fault.inventory)), own_faults=False)
                if site.rack is None and _endpoints(site) & _endpoints(inventory):
                    recover = blackstart_command("recover", inventory=fault.inventory)
                    yield _fault_finding(fault, inventory.site, recover)


def _endpoints(inventory: Inventory) -> set[tuple[str, int]]:
    return {
        (str((inventory.nodes.get(name) or inventory.guests[name]).address), login.port)
        for name in (*inventory.nodes, *inventory.guests)
        if (login := inventory.ssh_of(name))
    }


def _fault_finding(fault: UnrevertedFault, site: str, recover: str) -> Finding:
    return Finding(
        check=OPEN_FAULT,
        target=fault.plan.target,
        verdict=Verdict.FAIL,
        severity=Severity.CRITICAL,
        breaks=FindingImpact.BOOT,
        claim="Every fault that a drill injected has been reverted.",
        problem=f"a drill's fault has not been reverted: {fault.plan.fault} on {fault.plan.target}",
        evidence=(str(fault.journal),),
        fix=recover,
        touches=(site,),
    )


def unreadable_record_finding(site: str, problem: str) -> Finding:
    """Return the finding for a stored file that may hide a failure."""
    return Finding(
        check=RECORD_IS_READABLE,
        target=site,
        verdict=Verdict.UNPROVEN,
        severity=Severity.CRITICAL,
        breaks=FindingImpact.VISIBILITY,
        claim="The site's stored results can be read.",
        problem=problem,
    )
