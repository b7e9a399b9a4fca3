"""Tells a real drill what is known against its target, and ends a run that has left damage."""

from __future__ import annotations

import os
import select
import subprocess
import termios
from collections.abc import Iterable
from contextlib import suppress
from dataclasses import replace
from datetime import date
from functools import partial
from itertools import filterfalse
from pathlib import Path

import pytest

from blackstart.drills.faults.base import FaultPlan
from blackstart.drills.safety.options import DrillOptions
from blackstart.drivers.base import SiteDrivers
from blackstart.model.results.finding import Finding
from blackstart.model.results.questions import repeats_comparison
from blackstart.model.results.reasons import OF_TEST
from blackstart.model.results.verdict import Verdict
from blackstart.model.site.inventory import Inventory
from blackstart.observe.hoststate.changes import join_first_names
from blackstart.pace import paced
from blackstart.plugin.display import DISPLAY
from blackstart.plugin.results import RESULTS
from blackstart.reports.drill.recovery_times import unrecovered_subjects
from blackstart.reports.drill.summary import DrillSummary
from blackstart.reports.findings.drill_runs import read_summary
from blackstart.reports.findings.store import has_record
from blackstart.runtime.directories import DRILLS, SiteDirectories, using_directories
from blackstart.runtime.invocation import inventory_file, module_command
from blackstart.runtime.signals import child_environment
from blackstart.verify.verification.blockers import DrillBlocker, drill_blockers
from blackstart.verify.verification.record import SiteStateStore
from blackstart.verify.verification.status import read_site_status

TERMINAL = "/dev/tty"
ANSWER_S = 300.0
VERIFY_TIMEOUT_S = paced(900.0)
DAMAGE = pytest.StashKey[str]()
_OF_FINAL_STATE = ("came-back", "nothing-else-changed", "containers-run")
"""The invariants that fail only for something that is still wrong when the drill ends."""


def with_known_state(
    request: pytest.FixtureRequest, inventory: Inventory, terms: DrillOptions
) -> DrillOptions:
    """Return a real drill's terms with its blockers. Skips it if an earlier one left damage."""
    config = request.config
    if DAMAGE in config.stash:
        pytest.skip(config.stash[DAMAGE])
    if (run := config.stash[RESULTS].run_of(request.node)) is not None:
        run.on_close.append(partial(_note_damage, config))
        run.on_close.append(lambda _: _add_to_record(inventory, terms.drills))
    site, refuses = request.getfixturevalue("site"), config.getoption("refuse_blockers")
    latest: list[tuple[FaultPlan, list[str]]] = []

    def blockers(plan: FaultPlan) -> list[str]:
        """Read the site once for a plan's notice and its guard."""
        if all(known is not plan for known, _ in latest):
            latest.append((plan, open_blockers(site, terms.drills, plan, may_verify=refuses)))
        return next(texts for known, texts in latest if known is plan)

    return replace(
        terms,
        blockers=blockers,
        refuse_blockers=refuses,
        has_record=partial(_has_record, inventory, terms.drills),
        known_failures=partial(_known_failures, inventory, terms.drills),
        confirm=partial(_confirm, config)
        if config.getoption("confirm_blockers") and not terms.unattended
        else None,
    )


def _has_record(inventory: Inventory, drills: Path) -> bool:
    with using_directories(SiteDirectories(drills.parent.parent)):
        status = read_site_status(inventory, drills)
    return bool(status.last or status.errors) or has_record(status.book, drills)


def _known_failures(inventory: Inventory, drills: Path) -> tuple[Finding, ...]:
    with using_directories(SiteDirectories(drills.parent.parent)):
        return read_site_status(inventory, drills).decide().blockers


def open_blockers(
    site: SiteDrivers,
    drills: Path,
    plan: FaultPlan,
    today: date | None = None,
    *,
    may_verify: bool = False,
) -> list[str]:
    """Read the items of the open findings again, and describe those that block a fault ``today``.

    With ``may_verify``, ``verify`` runs first if one of its findings would block the fault.
    """

    def blockers() -> list[DrillBlocker]:
        status = replace(read_site_status(site.inventory, drills), today=today)
        return drill_blockers(status, plan.fault, plan.target, plan.blast_radius)

    with using_directories(SiteDirectories(drills.parent.parent)):
        SiteStateStore(site.inventory, drills).reread(site)
        found = blockers()
        if may_verify and site.state_readers and any(blocker.needs_verify for blocker in found):
            verify_again(drills)
            found = blockers()
    return [*map(str, found)]


def verify_again(drills: Path) -> None:
    """Run ``verify`` without output. If it fails, the findings stay as they are."""
    if (inventory := inventory_file()) is None:
        return
    options = ("--unattended", f"--inventory={inventory}", f"--drills={drills}")
    with suppress(OSError, subprocess.TimeoutExpired):
        subprocess.run(
            module_command("blackstart", "verify", *options),
            env=child_environment(),
            stdin=subprocess.DEVNULL,
            capture_output=True,
            timeout=VERIFY_TIMEOUT_S,
            check=False,
        )


def _add_to_record(inventory: Inventory, drills: Path) -> None:
    """Add a drill to the record. With other directories, the next ``verify`` does that."""
    if drills.match(str(DRILLS)):
        with using_directories(SiteDirectories(drills.parent.parent)):
            SiteStateStore(inventory, drills).add_drills()


def _confirm(config: pytest.Config, question: str) -> bool:
    with config.stash[DISPLAY].without_status():
        return ask_on_terminal(question)


def ask_on_terminal(question: str) -> bool:
    """Ask a question on the terminal; anything but a yes within five minutes is a no."""
    with (
        suppress(OSError, termios.error),
        os.fdopen(os.open(TERMINAL, os.O_RDWR | os.O_NOCTTY), "r+b", 0) as terminal,
    ):
        termios.tcflush(terminal, termios.TCIFLUSH)
        terminal.write(f"{question} [y/N] ".encode())
        if select.select([terminal], [], [], ANSWER_S)[0]:
            return terminal.readline().strip().lower() in (b"y", b"yes")
    return False


def remaining_damage(summary: DrillSummary) -> list[str]:
    """Return what a failed drill has left broken. A recovery that was only late leaves nothing."""
    if summary.marks.injected_at is None or summary.verdict is not Verdict.FAIL:
        return []
    failed = [*filterfalse(repeats_comparison, summary.judgements_with(Verdict.FAIL))]
    # A failure of the test's own code does not say that anything is still down.
    of_test = (*OF_TEST, *summary.custom_invariants)
    failed = [failure for failure in failed if failure.name not in of_test]
    if summary.marks.recovered_at is not None:
        failed = [failure for failure in failed if failure.name in _OF_FINAL_STATE]
    causes = [f"{failure.target}: {failure.reason.partition('; ')[0]}" for failure in failed]
    return causes or sorted(name.partition("/")[2] for name in unrecovered_subjects(summary.probes))


def _note_damage(config: pytest.Config, directories: Iterable[Path]) -> None:
    for summary in filter(None, map(read_summary, directories)):
        if damage := remaining_damage(summary):
            config.stash[DAMAGE] = (
                f"the run stopped, because {summary.scenario} left damage; still down: "
                + join_first_names(damage, 3)
            )
