"""Run scripts in a restored copy, transfer files to it, and reboot it.

Nothing is stored on the copy's host. Every command first checks the copy's mark, because its id may
belong to another guest by now.
"""

import shlex
from dataclasses import dataclass

from blackstart.copies.rehearsal.model import MIB, PlannedGuestCopy
from blackstart.copies.rehearsal.steps import NOT_STARTED
from blackstart.copies.rehearsal.undo import (
    DestroyRestoredGuestStep,
    claim_file_path,
    has_mark_test,
)
from blackstart.drivers.base import CommandResult, CommandRunner
from blackstart.drivers.guest_shell import GuestCommandRunner
from blackstart.errors import Rejected
from blackstart.pace import paced_seconds

ANSWER_S = paced_seconds(100)
NOT_OURS = 97
PIECE_BYTES = {"qm": MIB, "pct": 8 * MIB}
"""The size limit of one transfer; ``qm guest exec --pass-stdin`` refuses more."""
NOT_SHUT_DOWN = "blackstart: not shut down"


class UnmarkedGuestError(Rejected):
    """The guest that has the copy's id does not carry the copy's mark."""


@dataclass(frozen=True)
class _GuardedCommandRunner:
    """A ``CommandRunner`` that runs each command only if the shell test ``proof`` succeeds."""

    inner: CommandRunner
    proof: str
    vmid: int

    def run(
        self, host: str, command: str, *, timeout_s: float, stdin: str | None = None
    ) -> CommandResult:
        line = f"{self.proof} || exit {NOT_OURS}; {command}"
        result = self.inner.run(host, line, timeout_s=timeout_s, stdin=stdin)
        if result.exit_code == NOT_OURS:
            raise UnmarkedGuestError(
                f"guest {self.vmid} on {host} is no longer the copy that blackstart restored"
            )
        return result

    def forget(self, host: str) -> None:
        self.inner.forget(host)


@dataclass(frozen=True)
class RestoredGuestShell:
    """Access to one restored copy, through ``qm`` or ``pct`` on its host."""

    runner: CommandRunner
    host: str
    copy: PlannedGuestCopy
    mark: str

    @property
    def guest_runner(self) -> GuestCommandRunner:
        """Return a ``CommandRunner`` for the inside of the copy."""
        return GuestCommandRunner(
            self._guarded_runner, self.host, self.copy.vmid, self.copy.point.kind
        )

    def run(
        self, script: str, *arguments: str, data: bytes | None = None, timeout_s: float = ANSWER_S
    ) -> CommandResult:
        """Run a script as root in the copy, with ``data`` on its standard input.

        Raises ``UnmarkedGuestError``, or another ``DriverError`` if the script could not be run.
        """
        command = f"{shlex.join(['set', '--', *arguments])}\n{script}"
        return self.guest_runner.run(
            f"copy {self.copy.vmid}", command, timeout_s=timeout_s, data=data
        )

    def start_reboot(self, within_s: int) -> None:
        """Begin to reboot the copy in the background, logging errors to its claim file.

        The reboot runs in a unit with the same name as the restore's, so the undo stops it too.
        Raises ``DriverError``.
        """
        log, tool, vmid = claim_file_path(self.mark), self.copy.tool, self.copy.vmid
        steps = (
            f"{self._mark_test} || exit; : >{log}; {tool} shutdown {vmid} --timeout {within_s} "
            f">>{log} 2>&1 || {{ echo {NOT_SHUT_DOWN} >>{log}; exit; }}; "
            f"{self._mark_test} || exit; {tool} start {vmid} >>{log} 2>&1 "
            f"|| echo {NOT_STARTED} >>{log}"
        )
        result = self._run_on_host(
            f"systemd-run --quiet --collect --unit={self._restore_unit} "
            f"--property=RuntimeMaxSec={2 * within_s + ANSWER_S} sh -c {shlex.quote(steps)}"
        )
        if not result.ok:
            raise Rejected(result.stderr.strip() or f"exit {result.exit_code}")

    def poll_reboot_output(self) -> list[str] | None:
        """Return the reboot's output, or ``None`` until it ends. Raises ``DriverError``."""
        line = (
            f"! systemctl is-active --quiet {self._restore_unit} && tail -n 20 "
            f"{claim_file_path(self.mark)}"
        )
        result = self._run_on_host(line)
        return result.stdout.splitlines() if result.ok else None

    @property
    def _mark_test(self) -> str:
        return has_mark_test(self.copy.vmid, self.mark, self.copy.tool)

    @property
    def _restore_unit(self) -> str:
        return DestroyRestoredGuestStep(vmid=self.copy.vmid, mark=self.mark).restore_unit_name

    @property
    def _guarded_runner(self) -> CommandRunner:
        return _GuardedCommandRunner(self.runner, self._mark_test, self.copy.vmid)

    def _run_on_host(self, line: str) -> CommandResult:
        return self._guarded_runner.run(self.host, line, timeout_s=ANSWER_S)
