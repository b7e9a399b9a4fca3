"""The terminal output of drills in a pytest run: labelled lines, and a live progress line."""

import os
import sys
import time
from collections.abc import Callable, Generator, Iterator
from contextlib import AbstractContextManager, contextmanager, nullcontext, suppress
from functools import cached_property
from pathlib import Path
from typing import IO

import pytest

from blackstart.plugin.targets import lacks_target
from blackstart.runtime.redaction import mask
from blackstart.ui.heartbeat import ProgressHeartbeat
from blackstart.ui.streams import can_redraw, sanitize
lazy from blackstart.drills.engine.observers import (
    CompositeDrillObserver,
    ProgressPrinter,
    UncapturedOutputObserver,
)
lazy from blackstart.drivers.base import Clock
lazy from blackstart.plugin.drill_heartbeat import DrillHeartbeat
lazy from blackstart.plugin.unblocked import NonBlockingWriter
lazy from blackstart.reports.drill.allure_live import AllureObserver
lazy from blackstart.reports.drill.files import EvidenceFileWriter
lazy from blackstart.reports.drill.omissions import omission_lines
lazy from blackstart.reports.drill.summary import DrillSummary
lazy from blackstart.reports.drill.terminal import (
    BriefProgressPrinter,
    DrillSummaryPrinter,
    FaultPlanPrinter,
    label_style,
)
lazy from blackstart.ui.console import EscapingConsole
lazy from blackstart.ui.status import StatusLine
lazy from blackstart.ui.terminal import LABEL_WIDTH, format_line, print_line, terminal_width

DISPLAY: pytest.StashKey[TerminalOutputPlugin] = pytest.StashKey()
LOG = pytest.StashKey[Path]()
"""The stash key of the file that gets the full output of drills, if there is one."""


class TerminalOutputPlugin:
    """A pytest plugin that prints labelled lines, with colour and wrapping on a terminal.

    ``reported`` holds the causes that were printed, so that each is printed once per run.
    ``summaries`` are those of the drills whose short result was printed, by directory.
    ``untried_services`` has the host and name of each service that the run has left out.
    """

    def __init__(self, config: pytest.Config) -> None:
        self._config = config
        self.reported: set[str] = set()
        self.summaries: dict[Path, DrillSummary] = {}
        self.untried_services: set[tuple[str, str]] = set()
        self.has_drilled = False
        self._terminal: IO[str] | None = None
        self._status: StatusLine | None = None
        self._started = 0
        self._total = 0
        if is_brief(config) and sys.stdout is not None and sys.stdout.isatty():
            # pytest redirects descriptor 1 during a test, so keep a copy of the terminal's.
            copy = os.dup(sys.stdout.fileno())
            self._terminal = os.fdopen(
                copy, "w", encoding=sys.stdout.encoding, errors="backslashreplace"
            )
        if self._terminal is not None and can_redraw(self._terminal) and _captures_output(config):
            self._status = StatusLine(self._terminal)
        self._step, self._step_began = "", 0.0
        self._heartbeat = ProgressHeartbeat(self._print_step)
        self._log_descriptor: int | None = None
        if self._status is None and is_brief(config) and sys.stdout is not None:
            with suppress(OSError):
                self._log_descriptor = os.dup(sys.stdout.fileno())

    @cached_property
    def _console(self) -> EscapingConsole:
        return EscapingConsole(file=self._terminal, highlight=False)

    def print(self, label: str, text: str, style: str = "") -> None:
        """Print a labelled line; without a ``style``, the label selects its colour."""
        self._heartbeat.postpone()
        if self._terminal is None:
            self.write_plain(format_line(label, text).rstrip())
            return
        if "COLUMNS" not in os.environ:  # rich would ask the streams that pytest has redirected
            self._console.width = terminal_width(self._terminal)
        is_time = label[:1].isspace()
        with self.without_status():
            self._end_pytest_line()
            print_line(
                self._console, label, text, style or ("dim" if is_time else label_style(label))
            )

    def without_status(self) -> AbstractContextManager[None]:
        """Return a context in which the live progress line is hidden."""
        return self._status.hidden() if self._status else nullcontext()

    def print_formatted(self, line: str) -> None:
        """Print a line that ``format_line`` has made."""
        self.print(line[:LABEL_WIDTH].rstrip(), line[LABEL_WIDTH:])

    def write_plain(self, line: str) -> None:
        """Print a line through pytest's reporter, even while pytest captures output."""
        reporter = self._config.pluginmanager.getplugin("terminalreporter")
        if reporter is None:  # -p no:terminal
            return
        self._end_pytest_line()
        with self.uncaptured():
            reporter.write_line(sanitize(line))
            reporter.flush()  # so that a log file gets it immediately, too

    def _end_pytest_line(self) -> None:
        """End the line on which pytest has printed a file's name or a progress letter."""
        reporter = self._config.pluginmanager.getplugin("terminalreporter")
        if reporter is not None and self._config.get_terminal_writer().width_of_current_line:
            with self.uncaptured():
                reporter.ensure_newline()
                if self._config.get_terminal_writer().width_of_current_line:
                    reporter.write_line("")
                reporter.flush()

    def uncaptured(self) -> AbstractContextManager[None]:
        """Return a context in which pytest does not capture output."""
        capture = self._config.pluginmanager.getplugin("capturemanager")
        return capture.global_and_fixture_disabled() if capture else nullcontext()

    def set_status(self, text: str, *, numbered: bool = True) -> None:
        """Set the text of the live progress line, which a log gets after each silence."""
        if text != self._step:
            self._step, self._step_began = text, time.monotonic()
        if self._status is not None:
            self._status.update(f"drill {self._started} of {self._total}: " * numbered + text)

    def _print_step(self) -> None:
        """Print the current step without pytest's reporter, which is not thread-safe."""
        if self._log_descriptor is not None:
            text = f"{self._step} ({time.monotonic() - self._step_began:.0f} s so far)"
            os.write(self._log_descriptor, f"{sanitize(format_line('', text))}\n".encode())

    @pytest.hookimpl(wrapper=True)
    def pytest_collection(self) -> Generator[None, object, object]:
        """Show progress while the scenarios are imported."""
        with self.showing_status("loading scenarios") if is_quiet(self._config) else nullcontext():
            return (yield)

    @pytest.hookimpl(tryfirst=True)
    def pytest_collection_finish(self, session: pytest.Session) -> None:
        """Erase the progress line before pytest reports the collection, and count the drills."""
        self._total = sum(map(self._has_heading, session.items))
        if self._status is not None:
            self._status.stop()

    @pytest.hookimpl(wrapper=True)
    def pytest_runtest_protocol(self, item: pytest.Item) -> Generator[None, object, object]:
        """Print the name of each drill, and show its progress while it runs."""
        if not replaces_progress(self._config, is_drill=bool(item.get_closest_marker("drill"))):
            return (yield)
        with self._without_file_names():
            if not self._has_heading(item):
                return (yield)
            self._print_heading(item)
            with self.showing_status("connecting to the site"):
                return (yield)

    def _has_heading(self, item: pytest.Item) -> bool:
        """Return whether a test will print anything; the summary explains the others."""
        is_listed = is_quiet(self._config) or item.get_closest_marker("drill") is not None
        return is_listed and will_run(item)

    def _print_heading(self, item: pytest.Item) -> None:
        self._started += 1
        position = f" ({self._started} of {self._total})" if self._total > 1 else ""
        if self._started > 1:
            self.print("", "")
        self.print("plan" if self._config.getoption("plan") else "drill", item.name + position)

    @contextmanager
    def _without_file_names(self) -> Iterator[None]:
        """Keep pytest from printing the file's name, which would follow a drill's heading."""
        reporter = self._config.pluginmanager.getplugin("terminalreporter")
        was_shown = getattr(reporter, "showfspath", False)
        if was_shown:
            reporter.showfspath = False
        try:
            yield
        finally:
            if was_shown:
                reporter.showfspath = True

    @contextmanager
    def showing_status(self, text: str) -> Iterator[None]:
        """Show the live progress line during the block, or else a line after each silence."""
        if self._status is None:
            self._step, self._step_began = text, time.monotonic()
            with nullcontext() if self._log_descriptor is None else self._heartbeat.running():
                yield
            return
        self._status.start(text)
        try:
            yield
        finally:
            self._status.stop()

    def print_omissions(self) -> None:
        """Print the new gaps of this run's drills, and count what they did not test."""
        if self.summaries:
            for label, text in omission_lines(self.summaries, len(self.untried_services)):
                self.print(label, text)

    def pytest_unconfigure(self) -> None:
        """Close the copies of standard output."""
        if self._log_descriptor is not None:
            os.close(self._log_descriptor)
        if self._terminal is not None:
            with suppress(OSError):
                self._terminal.close()


def will_run(item: pytest.Item) -> bool:
    """Return whether a test has a target, and is not marked to be skipped."""
    return item.get_closest_marker("skip") is None and not lacks_target(item)


def is_quiet(config: pytest.Config) -> bool:
    """Return whether blackstart prints all output itself, as in ``blackstart drill``."""
    is_wrapped = config.getoption("parent_reports") or config.getoption("drill_log")
    return bool(is_wrapped) and config.get_verbosity() < -1


def is_brief(config: pytest.Config) -> bool:
    """Return whether a drill prints one line for each phase, and its details only to the log."""
    return config.get_verbosity() < 1 or bool(config.getoption("drill_log"))


def replaces_progress(config: pytest.Config, *, is_drill: bool) -> bool:
    """Return whether a heading and a result replace pytest's progress letter for a test."""
    is_parallel = config.pluginmanager.has_plugin("dsession")  # the workers' output is not shown
    return is_quiet(config) or (is_drill and config.get_verbosity() < 1 and not is_parallel)


def _captures_output(config: pytest.Config) -> bool:
    """Return whether nothing but blackstart writes to the terminal during a drill."""
    is_shared = config.getoption("usepdb", False) or config.getoption("trace", False)
    is_captured = config.getoption("capture", "no") in ("fd", "sys") and not is_shared
    return is_quiet(config) or (is_captured and config.get_verbosity() < 1)


def drill_observers(
    config: pytest.Config, clock: Clock, *, simulated: bool
) -> CompositeDrillObserver:
    """Return the observers of one drill: terminal output, evidence files, and Allure."""
    if DISPLAY not in config.stash:
        config.stash[DISPLAY] = TerminalOutputPlugin(config)
    display = config.stash[DISPLAY]
    display.has_drilled = True
    writer = NonBlockingWriter(display.print_formatted if is_brief(config) else display.write_plain)
    heartbeat = DrillHeartbeat(writer)
    config.add_cleanup(heartbeat.stop)
    write = heartbeat.write
    # The display has its own heartbeat for the short output, and a simulated drill never waits.
    first = () if simulated or replaces_progress(config, is_drill=True) else (heartbeat,)

    @contextmanager
    def uncaptured() -> Iterator[None]:
        writer.wait_until_written()
        with display.uncaptured():
            yield

    # Drawing takes longer than a simulated drill does, so it is left to `blackstart report`.
    full = not simulated or bool(config.getoption("allure_report_dir", None))
    files = (EvidenceFileWriter(pictures=full), AllureObserver())
    logged = ProgressPrinter(clock, _line_appender(config.stash.get(LOG, Path(os.devnull))))
    if config.getoption("plan"):
        is_verbose = config.get_verbosity() > 0
        plan = FaultPlanPrinter(
            write, writer.wait_until_written, display.reported, is_verbose, display.set_status
        )
        return CompositeDrillObserver((*first, logged, plan))
    if not is_brief(config):
        summary = UncapturedOutputObserver(DrillSummaryPrinter(EscapingConsole()), uncaptured)
        return CompositeDrillObserver((*first, ProgressPrinter(clock, write), *files, summary))
    brief = BriefProgressPrinter(
        clock.monotonic,
        write,
        writer.wait_until_written,
        display.set_status,
        display.reported,
        display.summaries,
    )
    # Pictures take seconds, so print the verdict first; without them, reuse summary.json.
    printers = (brief, *files) if full else (*files, brief)
    return CompositeDrillObserver((*first, logged, *printers))


def _line_appender(file: Path) -> Callable[[str], None]:
    """Return a function that appends a line to ``file``."""

    def append(line: str) -> None:
        with file.open("a") as log:
            log.write(f"{mask(line)}\n")

    return append
