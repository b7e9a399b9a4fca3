"""Find what would refuse a schedule's drills next time, from the site's record alone.

``outlook`` runs the guards themselves, which contacts the hosts.
"""

from collections.abc import Iterable, Iterator
from contextlib import suppress
from datetime import date
from pathlib import Path

from blackstart.drills.faults.base import FaultPlan, FaultReversibility
from blackstart.drills.safety.guards.practised import NEEDED, count_watched_passes
from blackstart.drills.safety.halt import halt_reason
from blackstart.drills.safety.journal import first_entries, journals
from blackstart.drills.safety.state_directory import machine_directory
from blackstart.errors import JournalError
from blackstart.model.results.finding import OPEN_FAULT
from blackstart.model.site.consent_hint import consent_command
from blackstart.model.values.text import count
from blackstart.reports.drill.directory import RecordedDrill, read_site_drills
from blackstart.reports.drill.summary import summary_of
from blackstart.reports.findings.drill_runs import stored_plans
from blackstart.runtime.invocation import blackstart_command
from blackstart.verify.verification.blockers import drill_blockers
from blackstart.verify.verification.open_failures import repair_step
from blackstart.verify.verification.status import SiteStatus


def read_latest_run(drills: Path, site: str, schedule: str) -> list[RecordedDrill]:
    """Return the drills of a schedule's latest run, attended or not."""
    run: list[Path] = []
    run_id = None
    with suppress(JournalError):
        for journal, begin in first_entries(reversed(tuple(journals(drills)))):
            if (begin.site, begin.schedule) != (site, schedule):
                continue
            if run and begin.run_id != run_id:
                break
            run_id = begin.run_id
            run.append(journal)
    return [*read_site_drills(run, site)]


def find_obstacles(
    status: SiteStatus, recorded: Iterable[RecordedDrill], schedule: str, day: date | None = None
) -> list[str]:
    """Return why these drills could not run again on a ``day``, each with its remedy."""
    obstacles = []
    if halt := halt_reason(machine_directory(), status.inventory.site):
        obstacles.append(f"{halt}; to allow them: {blackstart_command('resume')}")
    if any(finding.check == OPEN_FAULT for finding in status.findings):
        obstacles.append(f"a fault has not been reverted; run: {blackstart_command('recover')}")
    for drill in recorded:
        obstacles += _obstacles_to(drill, status, schedule, day or status.now.date())
    return [*dict.fromkeys(obstacles)]


def _obstacles_to(
    drill: RecordedDrill, status: SiteStatus, schedule: str, day: date
) -> Iterator[str]:
    inventory, begin = status.inventory, drill.begin_entry
    stored = stored_plans(drill.directory)
    plans = stored or [  # a refused drill has recorded none
        FaultPlan(begin.fault, target, FaultReversibility.SELF_HEALING, (), ())
        for target in begin.targets
    ]
    for plan in plans:
        blockers = drill_blockers(status, plan.fault, plan.target, plan.blast_radius)
        yield from (str(blocker) for blocker in blockers if not blocker.of_drill)
        if lost := {item.of_drill.id: item.of_drill for item in blockers if item.of_drill}:
            yield repair_step([*lost.values()])
            close = blackstart_command(f"findings close {' '.join(lost)}")
            yield f"or, to accept the loss: {close}"
        for host, fault in plan.required_consents:
            consent = inventory.may_break(host).get(fault)
            if consent is None or consent.until < day:
                command = consent_command(inventory, host, fault, {}, day)
                yield f"{host} has no consent to {fault} on {day}; to give it: {command}"
    if schedule and plans:
        plan, scenario = plans[0], begin.scenario
        record = drill.directory.parent, inventory.site, scenario, summary_of(drill).strength
        passes = min(
            count_watched_passes(*record, begin.test_id, plan=plan if stored else None, guest=guest)
            for guest in plan.restored_guests or [""]
        )
        if passes < NEEDED:
            remaining = count(NEEDED - passes, "remains", "remain")
            command = blackstart_command(f"schedule run {schedule}")
            yield f"{scenario} has {passes} of {NEEDED} attended passes, so {remaining}: {command}"
