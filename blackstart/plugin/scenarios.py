"""Makes sure that a scenario passes only if its drill ran and passed."""

import re
from collections.abc import Callable, Generator
from contextlib import ExitStack, suppress
from pathlib import Path
from types import FunctionType

import pytest

from blackstart.errors import ScenarioError, Unproven, format_location, scenario_error
from blackstart.plugin.file_matches import find_other_faults
from blackstart.plugin.pytest_private import fixture_definitions, is_requested_by_drill
from blackstart.runtime.signals import signals_as_interrupts
lazy from blackstart.copies.rehearsal.model import RehearsalPlan
lazy from blackstart.drills.engine import Drill
lazy from blackstart.drills.engine.scenario_lint import lint_scenario
lazy from blackstart.drills.engine.source import find_shadowed_test_line, parse_source_file
lazy from blackstart.model.site.inventory import Inventory
lazy from blackstart.plugin.targets import FIXTURES, parameters_of

DRILL: pytest.StashKey[Drill] = pytest.StashKey()
"""The stash key for the ``Drill`` of a test, set once its fixture exists."""
NO_TARGET = "the scenario injected no fault, so it proves nothing; check that it has a target"
NO_DRILL = (
    "the test is marked as a drill but does not use the `drill` fixture, so it proves nothing"
)
TARGETS = "give the test a target, or skip it with the reason why it does not apply"
EMPTY = "got empty parameter set"
"""The beginning of pytest's reason for a test without parameters."""


class ScenarioResultPlugin:
    """A pytest plugin that checks how each scenario ended, after its body and after its teardown.

    ``planned`` is the inventory if the plan is made offline. No scenario runs then, so only its
    source code is checked.
    """

    def __init__(self, planned: Inventory | None) -> None:
        self._planned = planned

    @pytest.hookimpl(tryfirst=True)
    def pytest_collection_modifyitems(
        self, config: pytest.Config, items: list[pytest.Item]
    ) -> None:
        """Keep ``-k`` from selecting another kind of fault by the name of its file."""
        if others := find_other_faults(config, items):
            config.hook.pytest_deselected(items=others)
            items[:] = [item for item in items if item not in others]

    def pytest_collection_finish(self, session: pytest.Session) -> None:
        """Cache the source of all scenarios now, because a file may be edited during the run."""
        drills = (item for item in session.items if item.get_closest_marker("drill") is not None)
        for file in dict.fromkeys(str(item.path) for item in drills):
            parse_source_file(file)

    @pytest.hookimpl(tryfirst=True)
    def pytest_runtest_setup(self, item: pytest.Item) -> None:
        """Check a scenario before pytest skips it.

        Raises ``Unproven`` for a drill or check without a target, and ``ScenarioError`` for a
        mistake in the scenario.
        """
        if item.get_closest_marker("drill") is not None:
            _reject_duplicate_name(item)
            if self._planned is not None:
                self._lint_scenario(item, self._planned)
        if not any(item.get_closest_marker(kind) for kind in ("drill", "check")):
            return
        for mark in item.iter_markers("skip"):
            reason = str(mark.kwargs.get("reason", ""))
            if reason.startswith(EMPTY):
                raise Unproven(f"{reason}, so nothing is proven; {TARGETS}")

    def _lint_scenario(self, item: pytest.Item, inventory: Inventory) -> None:
        function = getattr(item, "function", None)
        targets = {
            name: value for name, value in parameters_of(item).items() if value and name in FIXTURES
        }
        if isinstance(function, FunctionType):
            others = any(
                "drill" in definition.requests
                for name in getattr(item, "fixturenames", ())
                for definition in fixture_definitions(item, name)
            )
            wrong = lint_scenario(function, Drill, inventory, targets, promised=others)
            if wrong:
                raise ScenarioError(list(wrong))

    @pytest.hookimpl(wrapper=True)
    def pytest_runtest_call(self, item: pytest.Item) -> Generator[None]:
        """Raise ``Unproven`` if the scenario injected no fault, or was skipped after one."""
        try:
            yield from self._run_and_reraise(item, over=False)
        except pytest.skip.Exception as skipped:
            drill = item.stash.get(DRILL, None)
            if drill is None or not drill.begun or drill.options.plan_only:
                raise
            raise Unproven(
                f"the scenario was skipped after its fault, so it proves nothing: {skipped}"
            ) from None
        drill = item.stash.get(DRILL, None)
        if drill is not None and not drill.begun:
            raise Unproven(NO_TARGET)
        if drill is None and item.get_closest_marker("drill") is not None:
            raise Unproven(NO_DRILL)

    @pytest.hookimpl(wrapper=True)
    def pytest_runtest_teardown(self, item: pytest.Item) -> Generator[None]:
        """Undo a fault that the scenario has left active."""
        yield from self._run_and_reraise(item, over=True)

    def _run_and_reraise(self, item: pytest.Item, *, over: bool) -> Generator[None]:
        """Run one phase of a test, and re-raise a drill's error if the scenario swallowed it."""
        try:
            yield
        except BaseException:
            _mark_errors_reported(item)
            raise
        drill = item.stash.get(DRILL, None)
        error = drill.blocks.unreported_error(over=over) if drill is not None else None
        if error is not None:
            _mark_errors_reported(item)
            raise error


def _reject_duplicate_name(item: pytest.Item) -> None:
    """Raise ``ScenarioError`` if two scenarios in a file have the same name; only one would run."""
    name = str(getattr(item, "originalname", item.name))
    hidden = find_shadowed_test_line(str(item.path), name)
    if hidden:
        at = format_location(str(item.path), hidden)
        raise scenario_error(
            f"{name} is defined again below, so this definition never runs; rename one of the two",
            at=at,
        )


def _mark_errors_reported(item: pytest.Item) -> None:
    drill = item.stash.get(DRILL, None)
    if drill is not None:
        drill.blocks.clear_reported()


# Parameters of restore drills: one per planned batch, and one per entry of ``restores:``.

OPTION = "rehearsal"
FIXTURE = "restore_batch"
NOT_PLANNED = "this scenario runs only as part of `blackstart rehearse`"
OWN = "declared_restore"
NONE = "the inventory declares no `restores:`"


def parametrize_batches(metafunc: pytest.Metafunc) -> None:
    """Generate one drill for each ``RestoreBatch`` that ``blackstart rehearse`` has planned."""
    if not is_requested_by_drill(metafunc, FIXTURE):
        return
    file = metafunc.config.getoption(OPTION)
    if file is None:
        skip = pytest.mark.skip(reason=NOT_PLANNED)
        metafunc.parametrize(FIXTURE, [pytest.param(None, marks=skip)])
        return
    planned = RehearsalPlan.model_validate_json(Path(file).read_text())
    if re.fullmatch(r"rehearsal-\d+\.json", Path(file).name):
        with suppress(OSError):  # the parent also removes it, unless it is killed
            Path(file).unlink()
    ids = [f"{batch.lost or batch.host}-{number}" for number, batch in enumerate(planned.turns, 1)]
    metafunc.parametrize(FIXTURE, planned.turns, ids=ids)


def parametrize_restores(metafunc: pytest.Metafunc, inventory: Callable[[], Inventory]) -> None:
    """Generate one drill for each entry of ``restores:``, or skip if there is none."""
    if OWN not in metafunc.fixturenames or not metafunc.definition.get_closest_marker("drill"):
        return
    skip = pytest.mark.skip(reason=NONE)
    metafunc.parametrize(OWN, list(inventory().restores) or [pytest.param(None, marks=skip)])


# Signal handling.


class SignalHandlingPlugin:
    """A pytest plugin that turns termination signals into Ctrl-C, so that drills roll back."""

    def __init__(self) -> None:
        self._handlers = ExitStack()

    def pytest_sessionstart(self, session: pytest.Session) -> None:
        """Handle signals from the first test on."""
        self._handlers.enter_context(signals_as_interrupts())
        session.config.add_cleanup(self._handlers.close)  # if the session fails to start

    @pytest.hookimpl(trylast=True)
    def pytest_sessionfinish(self) -> None:
        """Restore the earlier handlers."""
        self._handlers.close()
