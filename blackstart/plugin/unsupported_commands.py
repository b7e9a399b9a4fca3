"""Make a simulated test unproven, for one reason, if it sends a command that is not modelled."""

from collections.abc import Generator
from dataclasses import dataclass

import pytest

from blackstart.drills.engine.scenario_errors import (
    UnsupportedCommand,
    calling_user_line,
    may_be_side_effect,
)
from blackstart.drivers.base import CommandResult, CommandRunner
from blackstart.plugin.user_code import is_called_by_user
from blackstart.practice.simulation.shell import NotSimulated


@dataclass(eq=False)
class UnsupportedCommandPlugin:
    """A pytest plugin and ``CommandRunner`` that keeps the first such command of each test.

    Its ``error`` is reported even if the test catches it, and replaces the test's later errors.
    """

    inner: CommandRunner
    error: UnsupportedCommand | None = None
    _is_reported: bool = False

    def run(
        self, host: str, command: str, *, timeout_s: float, stdin: str | None = None
    ) -> CommandResult:
        """Run a command on a simulated host. Raises ``UnsupportedCommand`` for a user's command."""
        try:
            return self.inner.run(host, command, timeout_s=timeout_s, stdin=stdin)
        except NotSimulated as error:
            if not is_called_by_user():
                raise
            text = f"{calling_user_line()}: {error}; put this line under `if drill.is_real:`"
        # Raised out here, so that its context is an assertion that has failed before it, if any.
        unsupported = UnsupportedCommand(text)
        self.error = self.error or unsupported
        raise unsupported

    def forget(self, host: str) -> None:
        """Drop the connection to a host."""
        self.inner.forget(host)

    @pytest.hookimpl(wrapper=True, trylast=True)
    def pytest_runtest_setup(self) -> Generator[None]:
        """Forget the previous test's command, and run the fixtures."""
        self.error = None
        self._is_reported = False
        yield from self._run_phase()

    @pytest.hookimpl(wrapper=True, trylast=True)
    def pytest_runtest_call(self) -> Generator[None]:
        """Run the test's function, and report a command that it or a fixture has caught."""
        yield from self._run_phase()
        self._report_once()

    @pytest.hookimpl(wrapper=True, trylast=True)
    def pytest_runtest_teardown(self) -> Generator[None]:
        """Run the teardown, and report its command unless the test had one already."""
        yield from self._run_phase()
        self._report_once()

    def _run_phase(self) -> Generator[None]:
        try:
            yield
        except BaseException as error:
            if self.error is None or not may_be_side_effect(error):
                self._is_reported |= self.error is not None and str(self.error) in str(error)
                raise
        else:
            return
        self._report_once()

    def _report_once(self) -> None:
        if self.error is not None and not self._is_reported:
            self._is_reported = True
            raise self.error
