"""Runs scripts inside a copy, hands files in, and reboots it. Nothing is stored on its host.

Every command first looks for the copy's mark: its id may be another guest's by now.
"""

from __future__ import annotations

import hashlib
import shlex
import tempfile
from collections.abc import Iterator
from contextlib import suppress
from dataclasses import dataclass
from typing import IO

from blackstart.drivers.base import CommandResult, CommandRunner
from blackstart.errors import Rejected
from blackstart.pace import paced_seconds
from blackstart.rehearsal.model import MIB, Copy
from blackstart.rehearsal.steps import NOT_STARTED
from blackstart.rehearsal.undo import DestroyCopy, claim, has_mark
from blackstart.upgrades.guest_shell import Inside

ANSWER_S = paced_seconds(100)
NOT_OURS = 97
PIECE_BYTES = {"qm": MIB, "pct": 8 * MIB}
"""``qm guest exec`` refuses more on standard input (qm(1), ``--pass-stdin``)."""
MOST_FILES = 100
"""In one piece: their names are on its command line."""
NOT_SHUT_DOWN = "blackstart: not shut down"


class NotOurs(Rejected):
    """The guest with the copy's id does not have its mark."""


class Parcel:
    """Files for a copy, one after the other in a temporary file that has no name."""

    def __init__(self) -> None:
        self._file = tempfile.TemporaryFile()  # noqa: SIM115 - until ``close``
        self._sizes: dict[str, int] = {}
        self._sums: list[str] = []

    @property
    def size(self) -> int:
        """Bytes of all files."""
        return sum(self._sizes.values())

    def add(self, name: str, content: IO[bytes]) -> None:
        """Append a file, from its beginning. Raises ``OSError``."""
        digest = hashlib.sha256()
        content.seek(0)
        while block := content.read(MIB):
            digest.update(block)
            self._append(name, block)
        self._file.flush()
        self._sums.append(f"{digest.hexdigest()}  {name}\n")

    def seal(self, job: str) -> None:
        """Append the script that uses the files, and their digests."""
        self._append("job.sh", job.encode())
        self._append("sums", "".join(self._sums).encode())

    def _append(self, name: str, data: bytes) -> None:
        self._file.write(data)
        self._sizes[name] = self._sizes.get(name, 0) + len(data)

    def pieces(self, most_bytes: int) -> Iterator[tuple[list[str], bytes]]:
        """All bytes in order, each piece with name, offset and length of the files in it."""
        self._file.seek(0)
        places: list[str] = []
        filled = 0
        for name, size in self._sizes.items():
            offset = 0
            while offset < size:
                length = min(size - offset, most_bytes - filled)
                places += [name, str(offset), str(length)]
                offset, filled = offset + length, filled + length
                if filled == most_bytes or len(places) == 3 * MOST_FILES:
                    yield places, self._file.read(filled)
                    places, filled = [], 0
        if places:
            yield places, self._file.read(filled)

    def close(self) -> None:
        """Give its room back."""
        with suppress(OSError):  # what did not fit on the disk is of no use either
            self._file.close()


@dataclass(frozen=True)
class _Guarded:
    """A ``CommandRunner`` whose commands run only while ``proof`` holds on the host."""

    inner: CommandRunner
    proof: str
    vmid: int

    def run(
        self, host: str, command: str, *, timeout_s: float, stdin: str | None = None
    ) -> CommandResult:
        line = f"{self.proof} || exit {NOT_OURS}; {command}"
        result = self.inner.run(host, line, timeout_s=timeout_s, stdin=stdin)
        if result.exit_code == NOT_OURS:
            raise NotOurs(
                f"guest {self.vmid} on {host} is no longer the copy that blackstart restored"
            )
        return result

    def forget(self, host: str) -> None:
        self.inner.forget(host)


@dataclass(frozen=True)
class InsideCopy:
    """One copy, reached through the tools of its host."""

    runner: CommandRunner
    host: str
    copy: Copy
    mark: str

    def run(
        self, script: str, *arguments: str, data: bytes | None = None, timeout_s: float = ANSWER_S
    ) -> CommandResult:
        """Run a script as the copy's root, with ``data`` on its standard input.

        Raises ``NotOurs``, and another ``DriverError`` when the script could not be run.
        """
        inside = Inside(self._guarded, self.host, self.copy.vmid, self.copy.point.kind)
        command = f"{shlex.join(['set', '--', *arguments])}\n{script}"
        return inside.run(f"copy {self.copy.vmid}", command, timeout_s=timeout_s, data=data)

    def reboot(self, within_s: int) -> None:
        """Begin to shut it down and start it; its claim says what went wrong.

        The unit has the name of the restore, which the undo stops first. Raises ``DriverError``.
        """
        log, tool, vmid = claim(self.mark), self.copy.tool, self.copy.vmid
        steps = (
            f"{self._ours} || exit; : >{log}; {tool} shutdown {vmid} --timeout {within_s} "
            f">>{log} 2>&1 || {{ echo {NOT_SHUT_DOWN} >>{log}; exit; }}; "
            f"{self._ours} || exit; {tool} start {vmid} >>{log} 2>&1 || echo {NOT_STARTED} >>{log}"
        )
        result = self._on_host(
            f"systemd-run --quiet --collect --unit={self._unit} "
            f"--property=RuntimeMaxSec={2 * within_s + ANSWER_S} sh -c {shlex.quote(steps)}"
        )
        if not result.ok:
            raise Rejected(result.stderr.strip() or f"exit {result.exit_code}")

    def rebooted(self) -> list[str] | None:
        """What the tools said of the reboot; ``None`` while it lasts. Raises ``DriverError``."""
        line = f"! systemctl is-active --quiet {self._unit} && tail -n 20 {claim(self.mark)}"
        result = self._on_host(line)
        return result.stdout.splitlines() if result.ok else None

    @property
    def _ours(self) -> str:
        return has_mark(self.copy.vmid, self.mark, self.copy.tool)

    @property
    def _unit(self) -> str:
        return DestroyCopy(vmid=self.copy.vmid, mark=self.mark).restoring

    @property
    def _guarded(self) -> CommandRunner:
        return _Guarded(self.runner, self._ours, self.copy.vmid)

    def _on_host(self, line: str) -> CommandResult:
        return self._guarded.run(self.host, line, timeout_s=ANSWER_S)
