"""The ``restore`` fault: restore files with the user's command, inspect them, and remove them.

The running site is not changed: the command may write only to a directory that blackstart creates.
"""

import secrets
import shlex
from dataclasses import dataclass, field

from blackstart.copies.rehearsal.file_steps import FileRestoreResult, RestoreFilesStep
from blackstart.drills.faults.base import FaultConfirmation, FaultPlan
from blackstart.drills.faults.disk import df_command
from blackstart.drills.faults.on_host import LOOK_TIMEOUT_S, HostFault
from blackstart.drivers.base import SiteDrivers
from blackstart.errors import DriverError, Rejected, scenario_error
from blackstart.model.faults.steps import FaultStep
from blackstart.model.site.custom_restores import OwnRestore
from blackstart.model.site.inventory import Inventory
from blackstart.model.values.observed import Observed, unknown_fact
from blackstart.pace import paced

PROOF_S = paced(300.0)
"""The timeout for the user's ``proof`` command, which may read everything that was restored."""
DIGEST = 'sha256sum <"$it" | cut -c 1-64'
LONGER_S = 60.0
"""Added to the command's timeout on the host, so that the harness times out first and reports it.
"""


@dataclass(frozen=True)
class FileRestoreFault(HostFault):
    """A fault that runs a declared restore into a new directory, whose name includes ``run``."""

    target: str
    declared_as: str
    declared: OwnRestore
    share: float
    run: str = field(default_factory=lambda: secrets.token_hex(4))
    name: str = field(default="restore", init=False)

    @property
    def step(self) -> RestoreFilesStep:
        """Return the step that runs the restore command."""
        return RestoreFilesStep(
            directory=f"{self.declared.into.rstrip('/')}/.blackstart-restore-{self.run}",
            line=self.declared.command,
            writes=self.declared.writes,
            share=round(self.share * 100),
            within_s=round(self.declared.budget + LONGER_S),
        )

    def changes(self, site: SiteDrivers) -> tuple[FaultStep, ...]:
        """Return the restore step. Raises ``Rejected`` if the file system is already too full."""
        into = self.declared.into
        result = site.runner.run(self.target, df_command(into), timeout_s=LOOK_TIMEOUT_S)
        figures = [int(word) for word in result.stdout.split() if word.isdecimal()]
        if not result.ok or len(figures) != 2:
            raise Rejected(f"{self.target}: df {into} failed: {result.describe_failure()}")
        used, free = figures
        if used >= self.share * (used + free):
            raise Rejected(
                f"{self.target}: {into} is {used / (used + free):.0%} full; the limit is "
                f"{self.share:.0%} (`rehearse: {{share: ...}}`); set `into:` to another directory"
            )
        return (self.step,)

    def blast_radius(self, site: SiteDrivers) -> tuple[str, ...]:
        """Return nothing, because a restore must not affect the running site."""
        return ()

    def prove_active(self, site: SiteDrivers, plan: FaultPlan) -> FaultConfirmation:
        """Check that the restore command is running or has finished."""
        seen = site.runner.run(
            self.target, self.step.exit_status_command(), timeout_s=LOOK_TIMEOUT_S
        )
        state = seen.stdout.strip()
        detail = f"{self.target}: status of the restore command: {state or 'not found'}"
        return FaultConfirmation(state not in ("", "lost"), detail)


def restore_files(inventory: Inventory, name: str) -> FileRestoreFault:
    """Run the command of one of the inventory's ``restores``.

    Raises ``ScenarioError`` if no restore has this name.
    """
    if name not in inventory.restores:
        known = ", ".join(inventory.restores) or "none"
        raise scenario_error(
            f"{name!r} is not under `restores:` in the inventory; declared: {known}"
        )
    declared = inventory.restores[name]
    return FileRestoreFault(declared.host, name, declared, inventory.rehearse.share)


@dataclass
class FileRestoreMonitor:
    """Waits for a restore command to finish, and puts what it finds in ``results``."""

    site: SiteDrivers
    restore: FileRestoreFault
    results: dict[str, FileRestoreResult] = field(default_factory=dict)
    _began: float | None = None

    def settled(self) -> bool:
        """Return whether the command has finished; if it succeeded, inspect the restored files."""
        now = self.site.clock.monotonic()
        self._began = now if self._began is None else self._began
        ended = self._read_output(self.restore.step.exit_status_command())
        found = FileRestoreResult(ended=ended, took_s=now - self._began)
        self.results[self.restore.declared_as] = found
        if ended.value is None or ended.value == "running":
            return False
        said = self._read_output(self.restore.step.said()).value or ""
        update: dict[str, object] = {"said": said.rpartition("\n")[2]}
        if ended.value == "0":
            update |= self._inspect_restored_files()
        self.results[self.restore.declared_as] = found.model_copy(update=update)
        return True

    def waiting_for(self) -> str:
        """Describe the command that is still running."""
        return f"the restore of {self.restore.declared_as} on {self.restore.target} to finish"

    def _inspect_restored_files(self) -> dict[str, Observed[str]]:
        """Run the declared checks of the restored files."""
        longer_s = {"proof": PROOF_S}
        return {
            name: self._read_output(line, LOOK_TIMEOUT_S + longer_s.get(name, 0.0))
            for name, line in verification_commands(self.restore).items()
        }

    def _read_output(self, line: str, timeout_s: float = LOOK_TIMEOUT_S) -> Observed[str]:
        """Run a command on the restore's host, and return its stripped output."""
        host = self.restore.target
        source = f"ssh {host}: {line}"
        try:
            result = self.site.runner.run(host, line, timeout_s=timeout_s)
        except DriverError as error:
            return unknown_fact(source, error)
        if not result.ok:
            return unknown_fact(source, result.stderr.strip() or f"exit {result.exit_code}")
        return Observed(source=source, value=result.stdout.strip())


def verification_commands(restore: FileRestoreFault) -> dict[str, str]:
    """Return the shell command for each declared check of the restored files."""
    files, declared = restore.step.files, restore.declared
    found: dict[str, str] = {}
    if declared.sentinel is not None:
        found["sentinel"] = _command_for_restored_file(files, declared.sentinel, DIGEST)
        in_use = shlex.quote(declared.sentinel)
        found["running"] = f'it={in_use}; if [ -e "$it" ]; then {DIGEST}; fi'
    if declared.written is not None:
        age = 'echo $(($(date +%s) - $(stat -c %Y "$it")))'
        found["age_s"] = _command_for_restored_file(files, declared.written, age)
    if declared.proof is not None:
        proof = f"INTO=$PWD timeout {PROOF_S:.0f} sh -c {shlex.quote(declared.proof)} 2>&1"
        line = f'cd {files} && if said=$({proof}); then :; else echo "exit $? $said"; fi'
        found["proof"] = line
    return found


def _command_for_restored_file(files: str, path: str, line: str) -> str:
    """Return a command that runs ``line`` with ``$it`` set to the path of a restored file.

    Nothing runs if the file is missing, or is a link that leads out of the directory ``files``.
    """
    at = f"it=$(readlink -f {shlex.quote(files + path)})"
    return f'{at}; case $it in "$(readlink -f {files})"/*) if [ -e "$it" ]; then {line}; fi ;; esac'
