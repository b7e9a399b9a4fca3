"""End a planned test at an error after its block, which may only be due to the missing fault."""

from collections.abc import Generator

import pytest

from blackstart.errors import Unproven
from blackstart.plugin.display import DISPLAY
from blackstart.plugin.scenarios import DRILL
lazy from blackstart.drills.engine.later_faults import may_inject_after
lazy from blackstart.drills.engine.scenario_errors import (
    describe_in_plan,
    error_chain,
    is_failure,
    may_be_side_effect,
)

INCOMPLETE = "the rest of the test was not planned, and may inject another fault"


class PlanErrorsPlugin:
    """A pytest plugin that replaces the traceback of such an error with one line.

    Its wrappers are the innermost, so that a refusal which the scenario caught is still raised.
    """

    @pytest.hookimpl(wrapper=True, trylast=True)
    def pytest_runtest_setup(self, item: pytest.Item) -> Generator[None]:
        """Handle an error of a fixture that follows a planned fault."""
        yield from _run_phase(item, "setup")

    @pytest.hookimpl(wrapper=True, trylast=True)
    def pytest_runtest_call(self, item: pytest.Item) -> Generator[None]:
        """Handle an error of the test's function."""
        yield from _run_phase(item, "call")

    @pytest.hookimpl(wrapper=True, trylast=True)
    def pytest_runtest_teardown(self, item: pytest.Item) -> Generator[None]:
        """Handle an error of a fixture's teardown."""
        yield from _run_phase(item, "teardown")


def _run_phase(item: pytest.Item, phase: str) -> Generator[None]:
    """Run one phase of a test. Raises ``Unproven`` if an error may have hidden a further fault."""
    try:
        yield
    except (Exception, pytest.fail.Exception, BaseExceptionGroup) as error:
        if not _is_tolerated(item, phase, error):
            raise
        if phase == "setup" or may_inject_after(error):
            caught = item.stash[DRILL].blocks.unreported_error(over=False)
            raise caught or Unproven(describe_in_plan(error, INCOMPLETE)) from None
        ending = f"the {'test' if phase == 'call' else phase} ends here"
        item.config.stash[DISPLAY].print("note", describe_in_plan(error, ending))


def _is_tolerated(item: pytest.Item, phase: str, error: BaseException) -> bool:
    """Return whether an error comes from the user's code, after a fault was planned."""
    drill = item.stash.get(DRILL, None)
    if drill is None or not drill.options.has_user_code:
        return False
    escaped = [block.escaped_error for block in drill.blocks.all]
    if not may_be_side_effect(error) or any(cause in escaped for cause in error_chain(error)):
        return False
    if phase == "teardown":  # it also follows a refusal, which pytest has reported by then
        return True
    if item.get_closest_marker("xfail") is not None:  # a strict one must not pass
        return False
    return drill.begun and (drill.blocks.running_block is None or is_failure(error))
