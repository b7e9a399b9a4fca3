"""Tells a real drill what is known against its target, and ends a run that has left damage."""

from __future__ import annotations

import os
import select
import termios
from contextlib import suppress
from dataclasses import replace
from functools import partial
from itertools import filterfalse
from pathlib import Path

import pytest

from blackstart.errors import BlackstartError
from blackstart.faults.base import FaultPlan
from blackstart.hoststate.changes import join_first_names
from blackstart.model.act import COLD_START, REBOOT, Act
from blackstart.model.fault_table import kind_of
from blackstart.model.finding import OPEN_FAULT
from blackstart.model.inventory import Inventory
from blackstart.model.questions import repeats_comparison
from blackstart.model.verdict import Verdict
from blackstart.plugin.display import DISPLAY
from blackstart.reports.drill.summary import Summary, stored_summary
from blackstart.reports.history.verifications import describe_problem
from blackstart.runtime.directories import SiteDirectories, using_directories
from blackstart.safety.terms import Terms
from blackstart.verification.status import read_site_status

TERMINAL = "/dev/tty"
ANSWER_S = 300.0
DAMAGE = pytest.StashKey[str]()
_OF_FINAL_STATE = ("came-back", "nothing-else-changed", "containers-run")
"""The invariants that fail only for something that is still wrong when the drill ends."""


def with_known_state(request: pytest.FixtureRequest, inventory: Inventory, terms: Terms) -> Terms:
    """Return a real drill's terms with its blockers. Skips it if an earlier one left damage."""
    config = request.config
    if DAMAGE in config.stash:
        pytest.skip(config.stash[DAMAGE])
    if not terms.plan_only:
        request.addfinalizer(partial(_note_damage, config, terms))
    return replace(
        terms,
        blockers=partial(open_blockers, inventory, terms.drills),
        refuse_blockers=config.getoption("refuse_blockers"),
        confirm=partial(_confirm, config)
        if config.getoption("confirm_blockers") and not terms.unattended
        else None,
    )


def open_blockers(inventory: Inventory, drills: Path, plan: FaultPlan) -> list[str]:
    """Describe the open critical findings of what a fault affects, and an unreadable record."""
    kind = kind_of(plan.fault)
    with using_directories(SiteDirectories(drills.parent.parent)):
        status = read_site_status(inventory, drills)
    if kind.takes_all_down:
        blockers = status.decide(Act(kind=COLD_START)).blockers
    elif kind.reboots and plan.target in inventory.nodes:
        blockers = status.decide(Act(kind=REBOOT, node=plan.target)).blockers
    else:
        names = frozenset({plan.target, *(it.rpartition("/")[2] for it in plan.blast_radius)})
        blockers = tuple(it for it in status.decide().blockers if it.is_touched_by(names))
    return [*(describe_problem(it) for it in blockers if it.check != OPEN_FAULT), *status.errors]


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


def remaining_damage(summary: Summary) -> list[str]:
    """Return what a failed drill has left broken. A recovery that was only late leaves nothing."""
    if summary.marks.injected_at is None or summary.verdict is not Verdict.FAIL:
        return []
    failed = [*filterfalse(repeats_comparison, summary.judgements_with(Verdict.FAIL))]
    if summary.marks.recovered_at is not None:
        failed = [it for it in failed if it.name in _OF_FINAL_STATE]
    return [f"{it.target}: {it.reason.partition('; ')[0]}" for it in failed]


def _note_damage(config: pytest.Config, terms: Terms) -> None:
    with suppress(BlackstartError, OSError, ValueError, LookupError):  # the drill never began
        if damage := remaining_damage(stored_summary(terms.directory)):
            config.stash[DAMAGE] = (
                f"the run stopped, because {terms.scenario} left damage; still down: "
                + join_first_names(damage, 3)
            )
