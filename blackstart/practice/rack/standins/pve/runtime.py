"""Starts, stops and observes guests.

The stand-in uses only this protocol; on the rack it is implemented by the program
``/usr/lib/blackstart-rack/guest``, in tests by a dictionary.
"""

from __future__ import annotations

import json
import subprocess
import time
from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import Any, Protocol

from .errors import PveCommandError

START_TIMEOUT_S = 300
START_POLL_S = 0.5
STOP_TIMEOUT_S = 90
OBSERVE_TIMEOUT_S = 60
"""The timeout for reading a guest's state, which can take half a minute under emulation."""
SHUTDOWN_MARGIN_S = 15
FILL_TIMEOUT_S = 3600


@dataclass(frozen=True, slots=True)
class GuestStatus:
    """A guest's present state: uptime in seconds, memory in bytes."""

    running: bool
    pid: int | None = None
    uptime_s: int = 0
    memory_bytes: int = 0


STOPPED = GuestStatus(running=False)


@dataclass(frozen=True, slots=True)
class GuestCommandResult:
    """The result of a command in a guest; output that is not UTF-8 is kept as surrogates."""

    exit_code: int
    output: str = ""
    errors: str = ""


@dataclass(frozen=True, slots=True)
class UnfinishedGuestCommand:
    """A command in a guest that had not finished when the wait for it ended."""

    pid: int


class GuestRuntimeProtocol(Protocol):
    """Starts, stops and observes guests; every call has a timeout."""

    def vitals(self) -> Mapping[int, GuestStatus]:
        """Return the state of each guest on this node; a guest that is not listed is stopped."""

    def start(self, vmid: int) -> None:
        """Start the guest's process; raises ``PveCommandError`` with the reason when that fails."""

    def stop(self, vmid: int) -> None:
        """Kill the guest; raises ``PveCommandError`` when it is still running."""

    def shutdown(self, vmid: int, timeout_s: int) -> bool:
        """Ask the guest to power off; False when it still runs after ``timeout_s``."""

    def interfaces(self, vmid: int) -> list[dict[str, Any]]:
        """Return the output of ``ip -j -s addr`` in the guest.

        Raises ``PveCommandError`` on failure.
        """

    def agent_answers(self, vmid: int) -> bool:
        """Return whether the guest's agent would answer, that is, whether the guest has booted."""

    def execute(
        self, vmid: int, words: list[str], timeout_s: int, stdin: bytes | None
    ) -> GuestCommandResult | UnfinishedGuestCommand:
        """Run a command inside the guest; without ``stdin`` it reads that of this process."""

    def extract_backup_to_disk(self, disk: Path, archive: Path) -> None:
        """Write a backup's files onto a new disk; raises ``PveCommandError`` when that fails."""


class SubprocessGuestRuntime:
    """Controls guests by running a helper program with one subcommand for each method."""

    def __init__(self, program: Path) -> None:
        self._program = program

    def vitals(self) -> Mapping[int, GuestStatus]:
        answer = self._run_program(OBSERVE_TIMEOUT_S, "status")
        return {
            int(vmid): GuestStatus(
                running=state["status"] == "running",
                pid=state.get("pid"),
                uptime_s=int(state.get("uptime") or 0),
                memory_bytes=int(state.get("mem") or 0),
            )
            for vmid, state in _parse_json_output(answer).items()
        }

    def start(self, vmid: int) -> None:
        answer = self._run_program(START_TIMEOUT_S, "start", str(vmid))
        if answer.returncode != 0:
            raise PveCommandError(f"start failed: {_error_line(answer)}")
        # The program returns after the spawn; the vendor's task ends once the guest runs.
        deadline = time.monotonic() + START_TIMEOUT_S
        while not self.vitals().get(vmid, STOPPED).running:
            if time.monotonic() > deadline:
                raise PveCommandError("start failed: QEMU exited with code 1")
            time.sleep(START_POLL_S)

    def stop(self, vmid: int) -> None:
        answer = self._run_program(STOP_TIMEOUT_S, "stop", str(vmid))
        if answer.returncode != 0:
            raise PveCommandError(_error_line(answer))

    def shutdown(self, vmid: int, timeout_s: int) -> bool:
        bound = timeout_s + SHUTDOWN_MARGIN_S
        return self._run_program(bound, "shutdown", str(vmid), str(timeout_s)).returncode == 0

    def interfaces(self, vmid: int) -> list[dict[str, Any]]:
        answer = self._run_program(OBSERVE_TIMEOUT_S, "interfaces", str(vmid))
        interfaces: list[dict[str, Any]] = _parse_json_output(answer)
        return interfaces

    def agent_answers(self, vmid: int) -> bool:
        return self._run_program(OBSERVE_TIMEOUT_S, "agent", str(vmid)).returncode == 0

    def execute(
        self, vmid: int, words: list[str], timeout_s: int, stdin: bytes | None
    ) -> GuestCommandResult | UnfinishedGuestCommand:
        command = [str(self._program), "exec", str(vmid), *words]
        pipe = subprocess.PIPE
        try:
            process = subprocess.Popen(
                command, stdin=None if stdin is None else pipe, stdout=pipe, stderr=pipe
            )
        except OSError as error:
            raise PveCommandError(
                f"command '{' '.join(command)}' failed: {error.strerror}"
            ) from error
        try:
            said = process.communicate(stdin, timeout_s + OBSERVE_TIMEOUT_S)
        except subprocess.TimeoutExpired:
            return UnfinishedGuestCommand(process.pid)
        return GuestCommandResult(
            process.returncode, *(it.decode(errors="surrogateescape") for it in said)
        )

    def extract_backup_to_disk(self, disk: Path, archive: Path) -> None:
        answer = self._run_program(FILL_TIMEOUT_S, "fill", str(disk), str(archive))
        if answer.returncode != 0:
            print(answer.stderr.strip(), flush=True)
            raise PveCommandError(
                f"command 'set -o pipefail && zstd -q -d -c {archive} | tar --extract' failed: "
                f"exit code {answer.returncode}"
            )

    def _run_program(self, timeout_s: int, *arguments: str) -> subprocess.CompletedProcess[str]:
        command = [str(self._program), *arguments]
        try:
            return subprocess.run(
                command, capture_output=True, text=True, timeout=timeout_s, check=False
            )
        except subprocess.TimeoutExpired as error:
            raise PveCommandError(f"command '{' '.join(command)}' failed: got timeout") from error
        except OSError as error:
            raise PveCommandError(
                f"command '{' '.join(command)}' failed: {error.strerror}"
            ) from error


def _parse_json_output(answer: subprocess.CompletedProcess[str]) -> Any:
    if answer.returncode != 0:
        raise PveCommandError(_error_line(answer))
    try:
        return json.loads(answer.stdout)
    except json.JSONDecodeError as error:
        raise PveCommandError(f"unexpected answer of the guest program: {error}") from error


def _error_line(answer: subprocess.CompletedProcess[str]) -> str:
    lines = answer.stderr.strip().splitlines()
    return lines[-1] if lines else f"exit code {answer.returncode}"
