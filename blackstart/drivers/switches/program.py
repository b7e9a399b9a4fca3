"""Runs a local program that operates a power switch, or reboots a machine."""

import os
import re
import signal
import subprocess
import time
from collections.abc import Mapping, Sequence
from contextlib import closing, suppress

from blackstart.drivers.base import CommandResult
from blackstart.drivers.switches.output import OutputTail
from blackstart.errors import Rejected, TimedOut
from blackstart.pace import paced

TIMEOUT_S = paced(45.0)
"""Fence agents allow 20 seconds for a change of state, after their login."""


class LocalProgram:
    """A running program, with ``secrets`` as additional environment variables.

    The constructor raises ``Rejected`` if the program cannot be started.
    """

    def __init__(
        self,
        argv: Sequence[str],
        *,
        label: str,
        stdin: str = "",
        secrets: Mapping[str, str] | None = None,
    ) -> None:
        self._kill_at: float | None = None
        self._stdout, self._stderr = OutputTail(), OutputTail()
        try:
            self._process = subprocess.Popen(
                argv,
                stdin=subprocess.PIPE,
                stdout=self._stdout.writer,
                stderr=self._stderr.writer,
                # With the reading ends, a program that outlives blackstart gets no SIGPIPE.
                pass_fds=(self._stdout.reader, self._stderr.reader),
                env={**os.environ, **(secrets or {})},
                start_new_session=True,
            )
        except OSError as error:
            raise Rejected(f"{label} cannot be started: {error.strerror}") from error
        finally:
            os.close(self._stdout.writer)
            os.close(self._stderr.writer)
        assert self._process.stdin is not None
        with suppress(BrokenPipeError), self._process.stdin:
            self._process.stdin.write(stdin.encode())

    def wait(self, timeout_s: float) -> CommandResult | None:
        """Return the program's result, or ``None`` if it still runs after the timeout."""
        try:
            exit_code = self._process.wait(timeout_s)
        except subprocess.TimeoutExpired:
            return None
        return CommandResult(exit_code, self._stdout.text(), self._stderr.text())

    def partial_output(self) -> list[str]:
        """Return stdout and stderr so far, without a last word, which may be half of a secret."""
        return [re.sub(r"(?<!\S)\S+\Z", "", tail.text()) for tail in (self._stdout, self._stderr)]

    def terminate(self, grace_s: float) -> bool:
        """Send SIGTERM to the process group; return false if it needed SIGKILL after ``grace_s``.

        A repeated call sends no second SIGTERM, which would interrupt the program's cleanup.
        """
        if self._kill_at is None:
            self._kill_at = time.monotonic() + grace_s
            self._signal_group(signal.SIGTERM)
        # The shell may exit before a script that it has started.
        while self._process.poll() is None or self._signal_group(0):
            if time.monotonic() >= self._kill_at:
                self._signal_group(signal.SIGKILL)
                self._process.wait()
                return False
            time.sleep(0.05)
        return True

    def close(self) -> None:
        """Kill the program and its children, unless it has ended. Safe to repeat."""
        if self._process.poll() is None:
            self._signal_group(signal.SIGKILL)
            self._process.wait()

    def _signal_group(self, number: int) -> bool:
        with suppress(ProcessLookupError, PermissionError):
            os.killpg(self._process.pid, number)
            return True
        return False


def run_program(
    argv: Sequence[str], *, label: str, stdin: str = "", secrets: Mapping[str, str] | None = None
) -> CommandResult:
    """Run a program with ``secrets`` as additional environment variables, and return its result.

    On a timeout or an interruption the program and its children are killed, so that a late "off"
    cannot overtake the "on" that follows. Raises ``TimedOut``, or ``Rejected`` if it cannot start.
    """
    with closing(LocalProgram(argv, label=label, stdin=stdin, secrets=secrets)) as program:
        result = program.wait(TIMEOUT_S)
    if result is None:
        raise TimedOut(f"{label} did not finish within {TIMEOUT_S:.0f} s")
    return result
