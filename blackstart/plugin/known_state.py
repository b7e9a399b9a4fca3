"""Tells a real drill what is known against its target, and ends a run that has left damage."""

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
from blackstart.runtime.directories import DRILLS, SiteDirectories, using_directories
from blackstart.runtime.invocation import inventory_file, module_command
from blackstart.runtime.signals import child_environment
from blackstart.verify.verification.blockers import DrillBlocker, drill_blockers
from blackstart.verify.verification.earlier_losses import judge_earlier_losses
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
    """Return a real drill's terms with its record. Skips it if an earlier one left damage."""
    config = request.config
    if DAMAGE in config.stash:
        pytest.skip(config.stash[DAMAGE])
    if (run := config.stash[RESULTS].run_of(request.node)) is not None:
        run.on_close.append(partial(_note_damage, config))
        run.on_close.append(lambda _: _add_to_record(inventory, terms.drills))
    return replace(
        terms,
        known_failures=partial(_known_failures, inventory, terms.drills),
        judge_earlier_losses=partial(judge_earlier_losses, terms.drills),
    )


def _known_failures(inventory: Inventory, drills: Path) -> tuple[Finding, ...]:
    with using_directories(SiteDirectories(drills.parent.parent)):
        return read_site_status(inventory, drills).decide().blockers


def open_blockers(
    site: SiteDrivers,
    drills: Path,
    plan: FaultPlan,
    today: date | None = None,
    *,
    reported: Iterable[Finding] = (),
) -> list[str]:
    """Read the items of the open findings again, and describe those that block a fault ``today``.

    ``verify`` runs first if one of its findings would block the fault. Those that the caller has
    just ``reported`` are left out.
    """
    keys = {finding.key for finding in reported}

    def find_blockers() -> list[DrillBlocker]:
        status = read_site_status(site.inventory, drills)
        others = tuple(finding for finding in status.findings if finding.key not in keys)
        status = replace(status, findings=others, today=today)
        return drill_blockers(status, plan.fault, plan.target, plan.blast_radius)

    with using_directories(SiteDirectories(drills.parent.parent)):
        SiteStateStore(site.inventory, drills).reread(site)
        blockers = find_blockers()
        if site.state_readers and any(blocker.needs_verify for blocker in blockers):
            run_verify(drills)  # if it fails, the findings stay as they are
            blockers = find_blockers()
    return [*map(str, blockers)]


def run_verify(drills: Path, *options: str) -> str:
    """Run ``verify`` on the site without showing its output, and return its error message."""
    if (inventory := inventory_file()) is None:
        return "the site has no inventory file"
    site = (f"--inventory={inventory}", f"--drills={drills}")
    try:
        return subprocess.run(
            module_command("blackstart", "verify", "--unattended", *site, *options),
            env=child_environment(),
            stdin=subprocess.DEVNULL,
            capture_output=True,
            errors="replace",
            timeout=VERIFY_TIMEOUT_S,
            check=False,
        ).stderr.strip()
    except (OSError, subprocess.TimeoutExpired) as error:
        return str(error)


def _add_to_record(inventory: Inventory, drills: Path) -> None:
    """Add a drill to the record. With other directories, the next ``verify`` does that."""
    if drills.match(str(DRILLS)):
        with using_directories(SiteDirectories(drills.parent.parent)):
            SiteStateStore(inventory, drills).add_drills()


def confirm(config: pytest.Config, question: str) -> bool:
    """Ask a question on the terminal, without the live progress line."""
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
