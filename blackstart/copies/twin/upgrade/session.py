"""Run scripts and background jobs in a twin over ssh, and transfer files to it."""

import shlex
import time
from collections.abc import Callable
from contextlib import AbstractContextManager, suppress
from dataclasses import dataclass
from functools import partial
from typing import Protocol

from paramiko import SSHException

from blackstart.copies.twin.reader import CommandStream
from blackstart.drivers.base import CommandRunner
from blackstart.errors import DriverError, Unproven, Unreachable
from blackstart.pace import paced
from blackstart.predict.upgrades.file_transfer import FileTransferArchive
from blackstart.predict.upgrades.job_log import UpgradeLogSummary, join_last_lines
from blackstart.predict.upgrades.jobs import SHELL, UpgradeJobState, UpgradeJobTracker

COMMAND_S = paced(180.0)
SILENCE_S = paced(300.0)
"""How long the twin may be unreachable, because an upgrade restarts sshd and the network."""
PROMPT_S = paced(60.0)
"""How long a job may wait for input without printing anything."""
POLL_S = paced(2.0)
LONGEST_PAUSE_S = PROMPT_S / 2
"""The longest pause between polls, so that a prompt is still noticed in time."""
PIECE_BYTES = 8 << 20
_RECEIVED = b"blackstart: received"


class StreamingCommandRunner(CommandRunner, Protocol):
    """The part of ``SshRunner`` that a session uses."""

    def stream(
        self, host: str, command: str, *, timeout_s: float
    ) -> AbstractContextManager[CommandStream]:
        """Start a command, and yield its standard input and output."""


@dataclass(frozen=True, slots=True)
class TwinSshSession:
    """A login to a twin. Its methods raise ``Unproven``.

    Attributes:
        name: The host's name.
        address: Replaces a loopback address in the URL of a repository or proxy.
        report: Takes the name of each stage.
        has_stopped: Reports whether the twin has switched itself off or asked for a reboot.
        slowness: Multiplies the timeouts of apt, for an emulated twin.
    """

    runner: StreamingCommandRunner
    name: str
    address: str
    report: Callable[[str], None]
    has_stopped: Callable[[], bool]
    slowness: int = 1

    def run(self, script: str, *arguments: str) -> str:
        """Run a script that is safe to repeat, and return its output."""
        return self._retry(partial(self.run_once, script, *arguments))

    def run_once(self, script: str, *arguments: str) -> str:
        """Run a script and return its output. Raises ``DriverError`` if the twin is unreachable."""
        result = self.runner.run(self.name, _command(script, *arguments), timeout_s=COMMAND_S)
        if not result.ok:
            error = join_last_lines(result.stderr.splitlines()) or f"exit {result.exit_code}"
            raise Unproven(f"a command failed in the twin: {error}")
        return result.stdout

    def transfer(self, parcel: FileTransferArchive, directory: str, what: str) -> None:
        """Write the files of a parcel into a directory of the twin."""
        script = f"exec 2>&1\n{SHELL('receive')}echo {_RECEIVED.decode()}"
        sent = 0
        for places, data in parcel.pieces(PIECE_BYTES):
            progress = f" ({sent >> 20} of {parcel.size >> 20} MiB)" * (parcel.size > PIECE_BYTES)
            self.report(f"transferring {what}{progress}")
            self._retry(partial(self._send, _command(script, directory, *places), data))
            sent += len(data)

    def _send(self, command: str, data: bytes) -> None:
        output = b""
        with self.runner.stream(self.name, command, timeout_s=COMMAND_S) as stream:
            with suppress(OSError, EOFError, SSHException):  # the script's output has the reason
                stream.sendall(data)
            with suppress(OSError, EOFError, SSHException):
                while _RECEIVED not in output and (more := stream.recv(4096)):
                    output += more
        if not output:
            raise Unreachable("the connection was lost during a transfer")
        if _RECEIVED not in output:
            error = join_last_lines(output.decode(errors="replace").splitlines())
            raise Unproven(f"the twin cannot store the downloaded files: {error}")

    def run_job(
        self,
        name: str,
        directory: str,
        timeout_s: float,
        serve: Callable[[], bool] = bool,
        *,
        pause_ratio: int = 0,
    ) -> tuple[int, UpgradeLogSummary]:
        """Run ``job.sh`` of a directory in the background, and return its exit code and log.

        ``serve`` is called while the job runs, and reports whether it had anything to do. A poll
        takes CPU time from the job, so the pause after it is ``pause_ratio`` times its duration.
        """
        self.run(SHELL("start"), name, directory)
        job = UpgradeJobTracker(time.monotonic() + timeout_s, PROMPT_S)
        while True:
            polled_at = time.monotonic()
            if job.update(self.run(SHELL("poll"), name), polled_at) is not UpgradeJobState.RUNNING:
                break
            pause_s = max(POLL_S, pause_ratio * (time.monotonic() - polled_at))
            if not serve():
                time.sleep(min(pause_s, LONGEST_PAUSE_S))
        if job.state is UpgradeJobState.LOST:
            raise Unproven("apt was interrupted in the twin by a kill or a reboot")
        log = UpgradeLogSummary.read(self.run(SHELL("report"), name))
        if job.state is UpgradeJobState.ENDED:
            return job.exit_code, log
        if job.state is UpgradeJobState.PROMPTING:
            raise Unproven(f"{log.package or 'apt'} waits for terminal input: {log.words}")
        raise Unproven(
            f"{log.package or 'apt'} did not finish within {timeout_s:.0f} s: {log.words}",
            fix="raise `rehearse: upgrade_budget` in the inventory",
        )

    def _retry[T](self, call: Callable[[], T]) -> T:
        deadline = time.monotonic() + SILENCE_S
        while not self.has_stopped():
            try:
                return call()
            except DriverError as error:
                if time.monotonic() > deadline:
                    raise Unproven(f"the twin stopped responding: {error}") from None
            time.sleep(POLL_S)
        raise Unproven("the twin rebooted or switched itself off")


def _command(script: str, *arguments: str) -> str:
    return f"{shlex.join(['set', '--', *arguments])}\n{SHELL('prologue')}{script}"
