"""Runs a local program that operates a power switch."""

from __future__ import annotations

import os
import signal
import subprocess
from collections.abc import Mapping, Sequence
from contextlib import suppress
from tempfile import TemporaryFile

from blackstart.drivers.base import CommandResult
from blackstart.errors import Rejected, TimedOut
from blackstart.pace import paced
from blackstart.runtime.redaction import redact

TIMEOUT_S = paced(45.0)
"""Fence agents allow 20 seconds for a change of state, after their login."""
OUTPUT_BYTES = 1 << 16
QUOTED_CHARACTERS = 300


def run_program(
    argv: Sequence[str], *, label: str, stdin: str = "", secrets: Mapping[str, str] | None = None
) -> CommandResult:
    """Run a program with ``secrets`` as additional environment variables, and return its result.

    On a timeout or an interruption the program and its children are killed, so that a late "off"
    cannot overtake the "on" that follows. Raises ``TimedOut``, or ``Rejected`` if it cannot start.
    """
    # Files instead of pipes: a background process that inherits a pipe would keep it open.
    with TemporaryFile() as stdout, TemporaryFile() as stderr:
        try:
            process = subprocess.Popen(
                argv,
                stdin=subprocess.PIPE,
                stdout=stdout,
                stderr=stderr,
                env={**os.environ, **(secrets or {})},
                start_new_session=True,
            )
        except OSError as error:
            raise Rejected(f"{label} cannot be started: {error.strerror}") from error
        with process:
            try:
                process.communicate(stdin.encode(), timeout=TIMEOUT_S)
            except subprocess.TimeoutExpired:
                raise TimedOut(f"{label} did not finish within {TIMEOUT_S:.0f} s") from None
            finally:
                if process.returncode is None:
                    with suppress(ProcessLookupError):
                        os.killpg(process.pid, signal.SIGKILL)
        output, errors = (os.pread(it.fileno(), OUTPUT_BYTES, 0) for it in (stdout, stderr))
    return CommandResult(
        process.returncode, output.decode(errors="replace"), errors.decode(errors="replace")
    )


def quote_output(text: str) -> str:
    """Return the end of a program's output as one line, without secrets."""
    return " ".join(redact(text).split())[-QUOTED_CHARACTERS:] or "no output"
