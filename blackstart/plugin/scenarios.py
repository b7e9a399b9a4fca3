"""Keeps a scenario from passing when its drill did not."""

from __future__ import annotations

import re
from collections.abc import Callable, Generator
from contextlib import ExitStack, suppress
from pathlib import Path
from types import FunctionType
from typing import TYPE_CHECKING

import pytest

from blackstart.errors import ScenarioError, Unproven, scenario_error, shown_line
from blackstart.signals import interrupting

if TYPE_CHECKING:
    from blackstart.drill import Drill
    from blackstart.model.inventory import Inventory


DRILL: pytest.StashKey[Drill] = pytest.StashKey()
"""The drill of a test, once its fixture was made."""
NO_TARGET = "the scenario found no target: it broke nothing, and proves nothing"
NO_DRILL = "it is marked as a drill and broke nothing: it takes no `drill`"
TARGETS = "name a target, or skip it with the reason why it does not apply"
EMPTY = "got empty parameter set"
"""The beginning of pytest's reason for a test without parameters."""


class Scenarios:
    """Looks at each scenario once it has ended by itself, and again after its fixtures have.

    ``planned`` is the inventory when nothing is asked and no scenario runs: then their source is
    all that there is to look at.
    """

    def __init__(self, planned: Inventory | None) -> None:
        self._planned = planned

    def pytest_collection_finish(self, session: pytest.Session) -> None:
        """Read every file with drills now: it may be edited while the first of them run."""
        drills = (item for item in session.items if item.get_closest_marker("drill") is not None)
        for file in dict.fromkeys(str(item.path) for item in drills):
            from blackstart.drill.source import read

            read(file)

    @pytest.hookimpl(tryfirst=True)
    def pytest_runtest_setup(self, item: pytest.Item) -> None:
        """Before pytest skips what has no target, or will not run.

        Raises ``Unproven`` for a drill or check without a target, and ``ScenarioError``.
        """
        if item.get_closest_marker("drill") is not None:
            _require_visible(item)
            if self._planned is not None:
                self._foresee(item, self._planned)
        if not any(item.get_closest_marker(kind) for kind in ("drill", "check")):
            return
        for mark in item.iter_markers("skip"):
            reason = str(mark.kwargs.get("reason", ""))
            if reason.startswith(EMPTY):
                raise Unproven(f"{reason}, so nothing is proven; {TARGETS}")

    def _foresee(self, item: pytest.Item, inventory: Inventory) -> None:
        from blackstart.drill import Drill
        from blackstart.drill.scenario_lint import foreseen
        from blackstart.plugin.targets import FIXTURES

        function = getattr(item, "function", None)
        given = item.callspec.params if hasattr(item, "callspec") else {}
        targets = {name: given[name] for name in FIXTURES if given.get(name) is not None}
        if isinstance(function, FunctionType):
            fixtures = getattr(getattr(item, "_fixtureinfo", None), "name2fixturedefs", {}).values()
            others = any("drill" in it.argnames for definitions in fixtures for it in definitions)
            wrong = foreseen(function, Drill, inventory, targets, promised=others)
            if wrong:
                raise ScenarioError(list(wrong))

    @pytest.hookimpl(wrapper=True)
    def pytest_runtest_call(self, item: pytest.Item) -> Generator[None]:
        """Raises ``Unproven`` for one that broke nothing, or was skipped during its fault."""
        try:
            yield from self._ended(item, over=False)
        except pytest.skip.Exception as skipped:
            drill = item.stash.get(DRILL, None)
            if drill is None or not drill.begun or drill.terms.plan_only:
                raise
            raise Unproven(f"skipped after its fault, so nothing is proven: {skipped}") from None
        drill = item.stash.get(DRILL, None)
        if drill is not None and not drill.begun:
            raise Unproven(NO_TARGET)
        if drill is None and item.get_closest_marker("drill") is not None:
            raise Unproven(NO_DRILL)

    @pytest.hookimpl(wrapper=True)
    def pytest_runtest_teardown(self, item: pytest.Item) -> Generator[None]:
        """Undo a fault that the scenario has left active."""
        yield from self._ended(item, over=True)

    def _ended(self, item: pytest.Item, *, over: bool) -> Generator[None]:
        """Run a phase of a test, and raise what its drill raised if the scenario caught it."""
        try:
            yield
        except BaseException:
            _heard(item)
            raise
        drill = item.stash.get(DRILL, None)
        error = drill.blocks.unheard(over=over) if drill is not None else None
        if error is not None:
            _heard(item)
            raise error


def _require_visible(item: pytest.Item) -> None:
    """Raise ``ScenarioError`` for a drill that hides another one: Python keeps only the last."""
    from blackstart.drill.source import hides

    name = str(getattr(item, "originalname", item.name))
    hidden = hides(str(item.path), name)
    if hidden:
        at = shown_line(str(item.path), hidden)
        raise scenario_error(f"a second {name} below hides this one; rename one", at=at)


def _heard(item: pytest.Item) -> None:
    drill = item.stash.get(DRILL, None)
    if drill is not None:
        drill.blocks.heard()


# --- The drills that restore backups: one for each turn that ``blackstart rehearse`` has planned,
# and
# one for each backup that a command of the owner's restores.

OPTION = "rehearsal"
FIXTURE = "rehearsal_turn"
NOT_PLANNED = "blackstart rehearse plans it, and runs this"
OWN = "declared_restore"
NONE = "the inventory declares no `restores:`"


def parametrize_turns(metafunc: pytest.Metafunc) -> None:
    """One drill for each turn of the planned rehearsal; skipped without one."""
    if FIXTURE not in metafunc.fixturenames:
        return
    file = metafunc.config.getoption(OPTION)
    if file is None:
        skip = pytest.mark.skip(reason=NOT_PLANNED)
        metafunc.parametrize(FIXTURE, [pytest.param(None, marks=skip)])
        return
    from blackstart.rehearsal.model import RehearsalPlan

    planned = RehearsalPlan.model_validate_json(Path(file).read_text("utf-8"))
    if re.fullmatch(r"rehearsal-\d+\.json", Path(file).name):
        with suppress(OSError):  # the command removes its plan, too, unless it is killed
            Path(file).unlink()
    ids = [f"{turn.lost or turn.host}-{number}" for number, turn in enumerate(planned.turns, 1)]
    metafunc.parametrize(FIXTURE, planned.turns, ids=ids)


def parametrize_restores(metafunc: pytest.Metafunc, inventory: Callable[[], Inventory]) -> None:
    """One drill for each declared restore; skipped without one."""
    if OWN not in metafunc.fixturenames or not metafunc.definition.get_closest_marker("drill"):
        return
    skip = pytest.mark.skip(reason=NONE)
    metafunc.parametrize(OWN, list(inventory().restores) or [pytest.param(None, marks=skip)])


# --- Makes a drill in a run of pytest revert first when a signal would end it.


class Signals:
    """Active while pytest runs."""

    def __init__(self) -> None:
        self._heard = ExitStack()

    def pytest_sessionstart(self) -> None:
        """Handle signals from the first test on."""
        self._heard.enter_context(interrupting())

    @pytest.hookimpl(trylast=True)
    def pytest_sessionfinish(self) -> None:
        """Restore the earlier handlers."""
        self._heard.close()
