"""The steps that restore files with the user's command, and remove them afterwards.

The command runs as a transient unit (systemd.exec(5)) that can write only to its target directory,
so it cannot overwrite live files.
"""

# Annotations are not postponed: pydantic would compile each of them again on import.
import shlex
from typing import Annotated, Literal

from pydantic import Field

from blackstart.model.faults.network_changes import changes_network
from blackstart.model.faults.steps import PATIENCE_S, FaultStep, UndoStep
from blackstart.model.site.sections import Path, ShellLine
from blackstart.model.values.observed import Observed, Record

OwnDirectory = Annotated[
    str, Field(pattern=r"^/([A-Za-z0-9._-]+/)*\.blackstart-restore-[a-z0-9]{1,20}$")
]
FULL = "full"
"""The status of a restore command that was stopped because the file system became too full."""
REMOVAL_BOUND_S = 3600
SAID_LINES = 5


class RemoveRestoredFilesStep(UndoStep):
    """Stop a file restore and delete its directory, whose name shows that blackstart created it."""

    kind: Literal["remove-files"] = "remove-files"
    directory: OwnDirectory

    @property
    def unit(self) -> str:
        """Return the name of the transient unit that runs the restore."""
        return f"{self.directory.rpartition('/.')[2]}.service"

    @property
    def _removal_unit(self) -> str:
        return f"{self.directory.rpartition('/.')[2]}-removal.service"

    def command(self) -> str:
        """Return the undo command; systemd runs the deletion, which may outlast the caller's
        timeout.
        """
        removal = (
            f"systemd-run --quiet --collect --unit={self._removal_unit} "
            f"--property=RuntimeMaxSec={REMOVAL_BOUND_S} rm -rf --one-file-system {self.directory}"
        )
        return (
            f"systemctl --quiet stop {self.unit} 2>/dev/null; if [ -e {self.directory} ]; then "
            f"{self.under_way()} || {removal}; timeout --foreground {PATIENCE_S} "
            f"sh -c 'while {self.under_way()}; do sleep 1; done'; fi; "
            f"! [ -e {self.directory} ] || {self.under_way()}"
        )

    def by_hand(self) -> str:
        return f"systemctl stop {self.unit}; rm -rf --one-file-system {self.directory}"

    def proof(self) -> str:
        """Return a shell test that succeeds if the directory and the restore unit are both gone."""
        return f"! [ -e {self.directory} ] && ! systemctl is-active --quiet {self.unit}"

    def under_way(self) -> str:
        """Return a shell test that succeeds while the files are being deleted."""
        return f"systemctl is-active --quiet {self._removal_unit}"


class RestoreFilesStep(FaultStep):
    """Run the user's restore command in a new directory.

    The command is stopped when the file system is ``share`` percent full, or after ``within_s``
    seconds.
    """

    kind: Literal["restore-files"] = "restore-files"
    directory: OwnDirectory
    line: ShellLine
    writes: tuple[Path, ...] = ()
    share: Annotated[int, Field(ge=1, le=99)]
    within_s: Annotated[int, Field(ge=1)]

    @property
    def _undo_step(self) -> RemoveRestoredFilesStep:
        return RemoveRestoredFilesStep(directory=self.directory)

    @property
    def files(self) -> str:
        """Return the directory that the command receives as ``$INTO``."""
        return f"{self.directory}/files"

    def cuts_network(self) -> bool:
        return changes_network(self.line)

    def possible(self) -> str:
        """Return a shell test that succeeds if systemd-run exists and the directory is new."""
        place = self.directory.rpartition("/")[0] or "/"
        return f"command -v systemd-run >/dev/null && [ -d {place} ] && {self._undo_step.proof()}"

    def command(self) -> str:
        """Return the command that starts the restore in the background, under systemd.

        If space runs out, a watcher kills the shell, and systemd then kills all its children.
        """
        end = "echo {} >../ending && mv ../ending ../ended"
        used = '"$(df --output=pcent . | tr -dc 0-9)"'
        script = (
            f"(while [ {used} -lt {self.share} ]; do sleep 1; done; {end.format(FULL)}; kill $$) & "
            f"sh -c {shlex.quote(self.line)} >../said 2>&1; {end.format('$?')}"
        )
        # systemd expands $ before the shell sees it; $$ is its $ (systemd.service(5)).
        quoted = shlex.quote(script.replace("$", "$$"))
        properties = (
            "Type=exec",
            "ProtectSystem=strict",
            f"ReadWritePaths={' '.join((self.directory, *self.writes))}",
            f"RuntimeMaxSec={self.within_s}",
            "TimeoutStopSec=10",
            "Nice=10",
            "IOSchedulingClass=idle",
        )
        given = " ".join(f"--property={shlex.quote(it)}" for it in properties)
        scratch = f"{self.directory}/scratch"
        return (
            f"mkdir -m 700 {self.directory} {self.files} {scratch} && "
            f"systemd-run --collect --setenv=TMPDIR={scratch} "
            f"--unit={self._undo_step.unit} --working-directory={self.files} "
            f'--setenv=INTO={self.files} --setenv=HOME="$HOME" {given} sh -c {quoted}'
        )

    def exit_status_command(self) -> str:
        """Return a command that prints the exit status, or ``full``, ``running`` or ``lost``."""
        return (
            f"cat {self.directory}/ended 2>/dev/null || {{ [ -d {self.directory} ] && "
            f"if systemctl is-active --quiet {self._undo_step.unit}; then echo running; "
            f"else cat {self.directory}/ended 2>/dev/null || echo lost; fi; }}"
        )

    def said(self) -> str:
        """Return a command that prints the last lines of the restore's output."""
        return f"tail -n {SAID_LINES} {self.directory}/said"

    def undo(self) -> tuple[RemoveRestoredFilesStep, ...]:
        return (self._undo_step,)


class FileRestoreResult(Record):
    """The result of restoring files with the user's own command.

    - ``took_s``, ``said``: the command's duration and its last line of output.
    - ``sentinel``, ``running``: the SHA-256 of the restored and of the live sentinel file.
    - ``age_s``: the age of the restored file that the inventory names as ``written``.
    - ``proof``: the output of the ``proof`` command if it failed; otherwise empty.

    A digest or age is empty if its file is missing.
    """

    ended: Observed[str]
    took_s: float
    said: str = ""
    sentinel: Observed[str] | None = None
    running: Observed[str] | None = None
    age_s: Observed[str] | None = None
    proof: Observed[str] | None = None
