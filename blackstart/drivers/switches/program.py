"""Runs a local program that operates a power switch, or reboots a machine."""

from __future__ import annotations

import os
import signal
import subprocess
from collections.abc import Mapping, Sequence
from contextlib import ExitStack, closing, suppress
from tempfile import TemporaryFile

from blackstart.drivers.base import CommandResult
from blackstart.errors import Rejected, TimedOut
from blackstart.pace import paced
from blackstart.runtime.redaction import redact

TIMEOUT_S = paced(45.0)
"""Fence agents allow 20 seconds for a change of state, after their login."""
OUTPUT_BYTES = 1 << 16
QUOTED_CHARACTERS = 300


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
        with ExitStack() as stack:
            # Files instead of pipes: a background process that inherits a pipe would keep it open.
            self._stdout = stack.enter_context(TemporaryFile())
            self._stderr = stack.enter_context(TemporaryFile())
            try:
                process = subprocess.Popen(
                    argv,
                    stdin=subprocess.PIPE,
                    stdout=self._stdout,
                    stderr=self._stderr,
                    env={**os.environ, **(secrets or {})},
                    start_new_session=True,
                )
            except OSError as error:
                raise Rejected(f"{label} cannot be started: {error.strerror}") from error
            self._process = stack.enter_context(process)
            self._resources = stack.pop_all()
        assert process.stdin is not None
        with suppress(BrokenPipeError), process.stdin:
            process.stdin.write(stdin.encode())

    def wait(self, timeout_s: float) -> CommandResult | None:
        """Return the program's result, or ``None`` if it still runs after the timeout."""
        try:
            exit_code = self._process.wait(timeout_s)
        except subprocess.TimeoutExpired:
            return None
        stdout, stderr = (
            os.pread(file.fileno(), OUTPUT_BYTES, 0).decode(errors="replace")
            for file in (self._stdout, self._stderr)
        )
        return CommandResult(exit_code, stdout, stderr)

    def close(self) -> None:
        """Kill the program and its children, unless it has ended. Safe to repeat."""
        if self._process.poll() is None:
            with suppress(ProcessLookupError):
                os.killpg(self._process.pid, signal.SIGKILL)
        self._resources.close()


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


def quote_output(text: str) -> str:
    """Return the end of a program's output as one line, without secrets."""
    return " ".join(redact(text).split())[-QUOTED_CHARACTERS:] or "no output"
