"""Runs commands in the rack's network namespace, in which its machines are reachable."""

import math
import os
import shutil
import sys
from collections.abc import Sequence
from pathlib import Path
from typing import NoReturn

from blackstart.pace import VARIABLE, parse_slowness
from blackstart.practice.rack import host, record
from blackstart.practice.rack.errors import RackPrerequisiteError
from blackstart.practice.rack.network import HANDLE
from blackstart.runtime.invocation import blackstart_command
from blackstart.runtime.location import caller_environment, caller_prefix

ENTERED = "BLACKSTART_ENTERED"
"""The environment variable that marks a command as already restarted in the rack's namespace."""


def is_inside_rack() -> bool:
    """Return whether this process is in the rack's network namespace."""
    return HANDLE.exists() and HANDLE.stat().st_ino == Path("/proc/self/ns/net").stat().st_ino


def nsenter_prefix() -> list[str]:
    """Return the command prefix that enters the rack's network namespace, which needs root."""
    return [] if is_inside_rack() else ["nsenter", f"--net={HANDLE}"]


def rack_home() -> Path | None:
    """Return the directory with the running rack's secrets and logs, or ``None`` if none runs."""
    running = record.read()
    return Path(running.home) if running is not None and running.is_controller_running else None


def machines_creation_time() -> float:
    """Return the Unix time at which the rack's machines were created or last reset.

    No fault from before that time can still be active. The result is infinity if no rack runs.
    """
    running = record.read()
    return running.made_at if running is not None and running.is_controller_running else math.inf


def environment() -> dict[str, str]:
    """Return the caller's environment plus the rack's slowness, or the caller's if it is larger."""
    running = record.read()
    factor = max(running.slowness if running else 1.0, parse_slowness(os.environ.get(VARIABLE)))
    return {**caller_environment(), VARIABLE: f"{factor:.2f}"}


def execute(argv: Sequence[str]) -> NoReturn:
    """Replace this process with a command that runs in the rack's network namespace.

    The working directory and environment are kept. Under sudo, the command runs as the calling
    user. Raises ``RackPrerequisiteError`` if no rack is up or the command does not exist.
    """
    if rack_home() is None:
        raise RackPrerequisiteError("no rack is up", blackstart_command("rack up"))
    outside = not is_inside_rack()
    if outside:
        host.require_root()
    if shutil.which(argv[0]) is None:
        raise RackPrerequisiteError(f"there is no command '{argv[0]}'", "check its name and PATH")
    words = [*nsenter_prefix(), *caller_prefix(), *argv] if outside else list(argv)
    sys.stdout.flush()
    sys.stderr.flush()
    os.execvpe(words[0], words, environment())  # noqa: S606 - exec is the contract


def ensure_inside(argv: Sequence[str]) -> None:
    """Restart the current command in the rack's network namespace, unless it is already there.

    ``argv`` is the whole command line, including the interpreter. Raises ``RackPrerequisiteError``
    if no rack is up, or if an earlier restart failed to enter the namespace.
    """
    if is_inside_rack():
        return
    entered = str(HANDLE.stat().st_ino) if HANDLE.exists() else ""
    if entered and os.environ.get(ENTERED) == entered:
        raise RackPrerequisiteError(
            "this command could not enter the rack's network", blackstart_command("rack down")
        )
    os.environ[ENTERED] = entered
    execute(argv)
