"""The steps that restore files with an owner's own command, and remove them again.

The command runs as a transient unit (systemd.exec(5)) for which the host is read-only except for
the directory that it restores into, so that it cannot overwrite files that are in use.
"""

# Annotations are not postponed: pydantic would compile each of them again on import.
import shlex
from typing import Annotated, Literal

from pydantic import Field

from blackstart.model.network_changes import changes_network
from blackstart.model.observed import Observed, Record
from blackstart.model.parts import Path, ShellLine
from blackstart.model.steps import PATIENCE_S, Change, Undo

OwnDirectory = Annotated[
    str, Field(pattern=r"^/([A-Za-z0-9._-]+/)*\.blackstart-restore-[a-z0-9]{1,20}$")
]
FULL = "full"
"""What the command's end is called when it was stopped for want of room."""
REMOVAL_BOUND_S = 3600
SAID_LINES = 5


class RemoveFiles(Undo):
    """End a restore of files and remove what it restored; the name shows that it is ours."""

    kind: Literal["remove-files"] = "remove-files"
    directory: OwnDirectory

    @property
    def unit(self) -> str:
        """The transient unit that restores."""
        return f"{self.directory.rpartition('/.')[2]}.service"

    @property
    def _removing(self) -> str:
        return f"{self.directory.rpartition('/.')[2]}-removal.service"

    def command(self) -> str:
        """The undo; systemd removes the files, as many take longer than the caller waits."""
        removal = (
            f"systemd-run --quiet --collect --unit={self._removing} "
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
        """Exits with 0 when neither the directory nor its restore is there."""
        return f"! [ -e {self.directory} ] && ! systemctl is-active --quiet {self.unit}"

    def under_way(self) -> str:
        """Exits with 0 while the files are being removed."""
        return f"systemctl is-active --quiet {self._removing}"


class RestoreFiles(Change):
    """Run an owner's line that restores into a new directory.

    It is stopped once the file system is ``share`` per cent full, and after ``within_s`` seconds.
    """

    kind: Literal["restore-files"] = "restore-files"
    directory: OwnDirectory
    line: ShellLine
    writes: tuple[Path, ...] = ()
    share: Annotated[int, Field(ge=1, le=99)]
    within_s: Annotated[int, Field(ge=1)]

    @property
    def _back(self) -> RemoveFiles:
        return RemoveFiles(directory=self.directory)

    @property
    def files(self) -> str:
        """The directory ``$INTO``."""
        return f"{self.directory}/files"

    def cuts_network(self) -> bool:
        return changes_network(self.line)

    def possible(self) -> str:
        """Exits with 0 when there is systemd, and a place that is not taken."""
        place = self.directory.rpartition("/")[0] or "/"
        return f"command -v systemd-run >/dev/null && [ -d {place} ] && {self._back.proof()}"

    def command(self) -> str:
        """The change; it returns once the line runs, and systemd goes on restoring.

        Who sees that there is no room ends the shell, and systemd all that it has begun.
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
            f"--unit={self._back.unit} --working-directory={self.files} "
            f'--setenv=INTO={self.files} --setenv=HOME="$HOME" {given} sh -c {quoted}'
        )

    def ended(self) -> str:
        """Prints the exit status of the line, ``full``, ``running`` or ``lost``."""
        return (
            f"cat {self.directory}/ended 2>/dev/null || {{ [ -d {self.directory} ] && "
            f"if systemctl is-active --quiet {self._back.unit}; then echo running; "
            f"else cat {self.directory}/ended 2>/dev/null || echo lost; fi; }}"
        )

    def said(self) -> str:
        """Prints the last lines of its output."""
        return f"tail -n {SAID_LINES} {self.directory}/said"

    def undo(self) -> tuple[RemoveFiles, ...]:
        return (self._back,)


class RestoredFiles(Record):
    """What came of a restore, ``took_s`` after its beginning; ``said`` is its last line of output.

    ``sentinel`` and ``running``: the digests (SHA-256) of the restored file and of the one in use,
    empty without one. ``age_s``: seconds since the restored ``written`` was last written, empty
    without such a file. ``proof``: what a proof said that failed, empty for one that held.
    """

    ended: Observed[str]
    took_s: float
    said: str = ""
    sentinel: Observed[str] | None = None
    running: Observed[str] | None = None
    age_s: Observed[str] | None = None
    proof: Observed[str] | None = None
