"""The lines of ``blackstart status``."""

from collections.abc import Iterator, Sequence
from datetime import datetime
from pathlib import Path

from blackstart.model.results.pending_reboot import IF_REBOOT_PENDING
from blackstart.model.results.verdict import Verdict
from blackstart.model.values.ages import format_age
from blackstart.model.values.text import count, join_first
from blackstart.reports.colours import COLOURS
from blackstart.reports.history.answers import answer_reboots, describe_proof
from blackstart.reports.history.status import StoredSiteStatus
from blackstart.runtime.invocation import blackstart_command
from blackstart.ui.terminal import Line
from blackstart.verify.automation import systemd
from blackstart.verify.automation.schedule import (
    DrillSchedule,
    next_drill_time,
    schedules_of,
    unit_name,
)
from blackstart.verify.automation.watch.timer import watch_unit
from blackstart.verify.automation.watch.timing import format_time
lazy from blackstart.verify.automation.obstacles import find_obstacles, read_latest_run
lazy from blackstart.verify.verification.status import SiteStatus

MAX_LINES = 12
"""The length for a healthy site. The drills that passed get the lines that the rest leaves."""
MAX_NAMED = 3


def overview_lines(status: StoredSiteStatus, inventory_file: Path) -> list[Line]:
    """Return the headline, and the lines about reboots, drills, open findings and timers."""
    headline, now = status.headline, status.now
    separator = ". " if headline.verdict is Verdict.PASS else ": "
    text = (
        f"{status.inventory.site}: {separator.join(filter(None, (headline.text, headline.detail)))}"
    )
    if status.history.running:
        text += f"; follow it: {blackstart_command('status --wait')}"
    reboot, others = [*_describe_reboots(status)], [*_describe_open(status)]
    timers = [*_describe_timers(status, inventory_file, now)]
    max_lines = max(MAX_LINES - 1 - len(reboot) - len(others) - len(timers), 1)
    sections = {"reboot": reboot, "drills": _describe_drills(status, now, max_lines)}
    sections |= {"open": others, "timers": timers}
    return [
        (headline.word, text, COLOURS[headline.verdict]),
        *(
            ("" if index else label, line, "bold")
            for label, lines in sections.items()
            for index, line in enumerate(lines)
        ),
    ]


def _describe_reboots(status: StoredSiteStatus) -> Iterator[str]:
    """Yield a line for each decision, with the nodes that share it."""
    for answer in answer_reboots(status):
        hint = f"; to check now: {blackstart_command('verify')}" * answer.needs_verify
        yield f"{answer.word} for {answer.nodes}: {answer.reason}{hint}"


def _describe_drills(status: StoredSiteStatus, now: datetime, max_lines: int) -> Sequence[str]:
    """Return a line for each scenario. Passes are condensed to ``max_lines`` lines."""
    passed = [proof for proof in reversed(status.proofs) if proof.verdict is Verdict.PASS]
    others = [proof for proof in reversed(status.proofs) if proof.verdict is not Verdict.PASS]
    lines = [f"{proof.line.scenario}: {describe_proof(proof, now)}" for proof in (*others, *passed)]
    if len(passed) > max_lines:
        age = format_age(passed[max_lines - 1].line.reported_drill.started, now)
        lines[len(others) + max_lines - 1 :] = [
            f"{len(passed) - max_lines + 1} {'others' if max_lines > 1 else 'drills'} passed "
            f"{age} or later; see: {blackstart_command('history')}"
        ]
    return lines or [f"none has ended yet; see: {blackstart_command('drill --plan')}"]


def _describe_open(status: StoredSiteStatus) -> Iterator[str]:
    """Yield the problems besides the headline, and count the findings."""
    problems = status.other_problems
    for problem in problems[:MAX_NAMED]:
        yield ": ".join(filter(None, (problem.text, problem.detail)))
    inventory, today = status.inventory, status.today
    findings = status.book.open_findings
    if number := sum(not finding.acceptance_reason(inventory, today) for finding in findings):
        yield f"{count(number, 'finding')}; see: {blackstart_command('findings list')}"
    elif not problems:
        yield "no finding"


def _describe_timers(
    status: StoredSiteStatus, inventory_file: Path, now: datetime
) -> Iterator[str]:
    schedules, watch = [*schedules_of(inventory_file)], watch_unit(status.inventory.site)
    for schedule in schedules:
        yield from _describe_schedule(status, schedule, now)
    if systemd.is_installed(watch):
        due = (
            f"verifies the site on {format_time(status.watch_due)}" if status.watch_due else "is on"
        )
        yield f"watch: {systemd.describe_stopped_timer(watch) or f'{due}, and after each reboot'}"
    elif not schedules:
        yield f"none; see: {blackstart_command('schedule add --help')}"


def _describe_schedule(
    status: StoredSiteStatus, schedule: DrillSchedule, now: datetime
) -> Iterator[str]:
    name = schedule.name
    if stopped := systemd.describe_stopped_timer(unit_name(name)):
        yield f"{name}: {stopped}"
        return
    if (due := next_drill_time(schedule)) is None:
        yield f"{name}: has no further run"
        return
    drills = read_latest_run(status.drills, schedule.site, name)
    present = SiteStatus(
        status.inventory, status.book, status.last, tuple(status.findings), (), now, due.date()
    )
    obstacles = () if status.history.running else find_obstacles(present, drills, name, due.date())
    if obstacles:
        yield f"{name}: would be refused on {format_time(due)}"
        yield from (f"  {text}" for text in obstacles)
        return
    scenarios = [*dict.fromkeys(drill.begin_entry.scenario for drill in drills)]
    text = f"{name}: runs {join_first(scenarios, MAX_NAMED) or 'its drills'} on {format_time(due)}"
    if IF_REBOOT_PENDING in schedule.words:
        text += ", if an update awaits a reboot"
    if not drills:
        text += f"; for its obstacles, see: {blackstart_command('schedule list')}"
    yield text
