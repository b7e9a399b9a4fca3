"""Run a suite in a pytest process of its own, and execute its commands through a runner.

A new process gives the suite its own ini file, ``conftest.py`` and plugins, and no state survives
from the previous run. The processes exchange lines of JSON over a socket pair.

A command may take 2 minutes and print 8 MiB, and a run may take 15 minutes. ``BLACKSTART_SLOWNESS``
multiplies both timeouts. ``PYTEST_ADDOPTS`` is ignored, as are ``-x``, ``-n``, ``--pdb``,
``--alluredir`` and ``--junitxml`` in the suite's settings (see ``child.OVERRIDES``).
"""

import json
import os
import signal
import socket
import subprocess
import time
from collections.abc import Callable, Iterator
from contextlib import suppress
from dataclasses import asdict, dataclass, field
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any

import pytest

from blackstart.drivers.base import CommandRunner
from blackstart.errors import DriverError, TimedOut
from blackstart.model.values.durations import format_duration
from blackstart.model.values.printable import printable
from blackstart.observe.suites.model import (
    PytestSuite,
    PytestSuiteHosts,
    PytestSuiteResult,
    SuiteTestOutcome,
    SuiteTestResult,
)
from blackstart.pace import paced
from blackstart.runtime.invocation import module_command
from blackstart.runtime.redaction import mask
from blackstart.runtime.signals import child_environment

COMMAND_TIMEOUT_S = paced(120.0)
SUITE_TIMEOUT_S = paced(900.0)
POLL_S = 0.5
LONGEST_MESSAGE = 300
COMPLETE = (pytest.ExitCode.OK, pytest.ExitCode.TESTS_FAILED, pytest.ExitCode.NO_TESTS_COLLECTED)


def run_suite(
    runner: CommandRunner,
    suite: PytestSuite,
    hosts: PytestSuiteHosts,
    *,
    timeout_s: float = SUITE_TIMEOUT_S,
    poll: Callable[[], None] = lambda: None,
) -> PytestSuiteResult:
    """Run a suite once, and return the result of each collected test.

    ``poll`` is called between commands, and twice a second while none runs; an exception from it
    ends the suite and propagates. A problem of the suite or of a host raises nothing.
    """
    session = _PytestSubprocessSession(runner)
    ours, theirs = socket.socketpair()
    with ours, theirs, TemporaryDirectory(prefix="blackstart-suite-") as scratch:
        output = Path(scratch, "output")
        process = _start_pytest(suite, hosts, theirs, output)
        theirs.close()
        try:
            for message in _receive(ours, process, time.monotonic() + timeout_s, poll):
                if (reply := session.handle(message)) is not None:
                    ours.settimeout(timeout_s)
                    with suppress(ConnectionError):
                        ours.sendall(json.dumps(reply).encode() + b"\n")
        except TimeoutError:
            session.errors.append(f"the suite did not end within {format_duration(timeout_s)}")
        finally:
            with suppress(ProcessLookupError):
                os.killpg(process.pid, signal.SIGKILL)
            process.wait()
        if not session.errors and (session.exit_status not in COMPLETE):
            reason = _last_error(output.read_text(errors="replace"))
            session.errors.append(f"pytest ended with status {process.returncode}: {reason}")
    return PytestSuiteResult(
        suite.name, tuple(session.results.values()), "; ".join(session.errors[:3])
    )


def _start_pytest(
    suite: PytestSuite, hosts: PytestSuiteHosts, channel: socket.socket, output: Path
) -> subprocess.Popen[bytes]:
    paths = [path.absolute() for path in suite.paths]
    base = os.path.commonpath([os.path.normpath(path / "..") for path in paths])
    settings = output.with_name("settings.json")
    settings.write_text(json.dumps({"fd": channel.fileno(), "base": base, **asdict(hosts)}))
    command = module_command(
        "pytest",
        *("-p", "no:blackstart", "-p", "blackstart.observe.suites.child"),
        *("-p", "no:pytest-ansible"),  # its options conflict with testinfra's
        f"--blackstart-suite={settings}",
        f"--override-ini=cache_dir={output.with_name('cache')}",
        "--color=no",
        *suite.options,
        *map(str, paths),
    )
    environment = child_environment()
    environment.pop("PYTEST_ADDOPTS", None)  # those are meant for the calling pytest
    with output.open("wb") as file:
        return subprocess.Popen(
            command,
            stdin=subprocess.DEVNULL,
            stdout=file,
            stderr=subprocess.STDOUT,
            env=environment,
            pass_fds=[channel.fileno()],
            start_new_session=True,
        )


def _receive(
    channel: socket.socket,
    process: subprocess.Popen[bytes],
    deadline: float,
    poll: Callable[[], None],
) -> Iterator[dict[str, Any]]:
    """Yield the child's messages until it has ended. Raises ``TimeoutError`` at the deadline."""
    pending = b""
    while time.monotonic() < deadline:
        poll()
        has_ended = process.poll() is not None
        channel.settimeout(POLL_S)
        try:
            data = channel.recv(1 << 16)
        except TimeoutError, ConnectionError:
            data = b""
        else:
            if not data:
                with suppress(subprocess.TimeoutExpired):
                    process.wait(POLL_S)
        if not data and has_ended:
            return
        *lines, pending = (pending + data).split(b"\n")
        yield from map(json.loads, lines)
    raise TimeoutError


@dataclass
class _PytestSubprocessSession:
    """Answers the child's messages, and collects its results."""

    runner: CommandRunner
    results: dict[str, SuiteTestResult] = field(default_factory=dict)
    errors: list[str] = field(default_factory=list)
    exit_status: int | None = None
    _unreachable: dict[str, str] = field(default_factory=dict)
    _connection_error: str = ""

    def handle(self, message: dict[str, Any]) -> dict[str, Any] | None:
        """Process one message, and return the reply if the child waits for one."""
        match message:
            case {"command": command, "host": host}:
                return self._run_command(host, command)
            case {"collected": tests}:
                self.results = {
                    it: SuiteTestResult(it, SuiteTestOutcome.UNPROVEN, "it did not run to its end")
                    for it in tests
                }
            case {"test": test, "outcome": outcome, "message": text}:
                self.results[test] = self._result(test, SuiteTestOutcome(outcome), text)
            case {"uncollected": file, "message": text}:
                self.errors.append(f"{file} could not be collected: {_last_error(text)}")
            case {"exit_status": status}:
                self.exit_status = status
        return None

    def _result(self, test: str, outcome: SuiteTestOutcome, text: str) -> SuiteTestResult:
        """Return a test's result. After a lost connection it is unproven, even if it passed."""
        error, self._connection_error = self._connection_error, ""
        if error:
            return SuiteTestResult(test, SuiteTestOutcome.UNPROVEN, _one_line(error))
        return SuiteTestResult(test, outcome, _one_line(text))

    def _run_command(self, host: str, command: str) -> dict[str, Any]:
        """Run a command. An unreachable host is not tried again, because each attempt is slow."""
        if host not in self._unreachable:
            try:
                return asdict(self.runner.run(host, command, timeout_s=COMMAND_TIMEOUT_S))
            except TimedOut as error:
                return {"error": str(error)}
            except DriverError as error:
                self._unreachable[host] = str(error)
                self.runner.forget(host)
        self._connection_error = self._unreachable[host]
        return {"error": self._connection_error}


def _last_error(output: str) -> str:
    """Return the line of pytest's output that best explains an error."""
    lines = [line for line in output.splitlines() if line.strip()]
    errors = [line for line in lines if line.startswith(("E ", "ERROR: ")) or ": error: " in line]
    return _one_line((errors or lines or ["no output"])[-1].removeprefix("E "))


def _one_line(text: str) -> str:
    line = printable(" ".join(mask(text).split()))
    return line if len(line) <= LONGEST_MESSAGE else f"{line[:LONGEST_MESSAGE]} ..."
