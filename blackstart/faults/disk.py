"""Fill a file system: what fails first when a log or a backup has filled it?"""

from __future__ import annotations

import re
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Annotated, Any, ClassVar, Literal

from pydantic import Field

from blackstart.drivers.base import Site
from blackstart.errors import Rejected, scenario_error
from blackstart.faults.base import Plan, Proof
from blackstart.faults.on_host import LOOK_TIMEOUT_S, HostFault
from blackstart.model.steps import ANY, Answers, Change, Simulated, Undo

FILL = ".blackstart-fill"
LEAST_SEEN = 0.9
"""The share of the filled space that must be missing: other processes write and delete, too."""
LAST_MIB = 64
FillPath = Annotated[str, Field(pattern=r"^/([A-Za-z0-9_-][A-Za-z0-9._-]*/)*\.blackstart-fill$")]


class RemoveFill(Undo):
    """Remove the file with which we filled a file system; the name shows that it is ours."""

    kind: Literal["remove-fill"] = "remove-fill"
    path: FillPath

    def command(self) -> str:
        """The undo; succeeds when the file is already gone."""
        return f"rm -f '{self.path}'"

    def proof(self) -> str:
        return f"! [ -e '{self.path}' ]"


class FillDisk(Change):
    """Take up ``mib`` of a file system with a file of our own (fallocate(1)).

    The last part of a full disk is written, as the file's metadata needs some space too.
    """

    kind: Literal["fill-disk"] = "fill-disk"
    path: FillPath
    mib: Annotated[int, Field(ge=1, le=1 << 40)]
    survives_boot: ClassVar[bool] = True

    def cuts_network(self) -> bool:
        return False

    def possible(self) -> str:
        """Exits with 0 when our file does not exist yet and the file system can free its space
        again.

        A full btrfs or ZFS may refuse to delete; a network file system is another host's disk.
        """
        return (
            f"! [ -e '{self.path}' ] && stat -f -c %T \"$(dirname '{self.path}')\" "
            "| grep -qxE 'ext2/ext3|xfs|overlayfs'"
        )

    def command(self) -> str:
        """The change; with too little space, the file is removed again."""
        written = min(self.mib, LAST_MIB)
        rest = f"head -c {written}M /dev/zero >>'{self.path}' 2>/dev/null; [ -s '{self.path}' ]"
        if self.mib > written:
            most = f"$(({self.mib} - {written}))MiB"
            rest = f"fallocate -l {most} '{self.path}' && {{ {rest}; }}"
        return (
            f"(umask 077; fallocate -l {self.mib}MiB '{self.path}' 2>/dev/null || {{ {rest}; }}) "
            f"|| ! rm -f '{self.path}'"
        )

    def undo(self) -> tuple[Undo, ...]:
        return (RemoveFill(path=self.path),)


@dataclass(frozen=True)
class DiskFill(HostFault):
    """Fill the file system of ``directory`` up to a share (0 to 1) of the space for its users."""

    target: str
    directory: str
    share: float
    name: str = "disk-fill"

    def changes(self, site: Site) -> tuple[Change, ...]:
        """One file. Raises ``Rejected`` when that share is already in use."""
        used_mib, free_mib = self._space(site)
        missing_mib = round(self.share * (used_mib + free_mib)) - used_mib
        if missing_mib < 1:
            raise Rejected(
                f"{self.target}: {self.directory} is already at least {self.share:.0%} full"
            )
        return (FillDisk(path=f"{self.directory.rstrip('/')}/{FILL}", mib=missing_mib),)

    def blast_radius(self, site: Site) -> tuple[str, ...]:
        """What the target serves; the target itself stays up."""
        return (self.target,)

    def prior(self, site: Site) -> Mapping[str, Any]:
        """The free space before."""
        return {"free_mib": self._space(site)[1]}

    def prove_active(self, site: Site, plan: Plan) -> Proof:
        """The space is missing: on some file systems a file takes none until it is written."""
        (fill,) = plan.parameters["changes"]
        before_mib, (_, free_mib) = int(plan.prior["free_mib"]), self._space(site)
        said = (
            f"{self.target}: free space in {self.directory} went from {before_mib} MiB to "
            f"{free_mib} MiB"
        )
        return Proof(before_mib - free_mib >= LEAST_SEEN * int(fill["mib"]), said)

    def _space(self, site: Site) -> tuple[int, int]:
        """MiB in use and free. Raises ``DriverError``."""
        result = site.runner.run(self.target, space(self.directory), timeout_s=LOOK_TIMEOUT_S)
        figures = result.stdout.split()[-2:]
        if not result.ok or not all(map(str.isdecimal, figures)) or len(figures) < 2:
            raise Rejected(
                f"{self.target}: df failed for {self.directory}: {result.stderr.strip()}"
            )
        return int(figures[0]), int(figures[1])


def space(directory: str) -> str:
    """The command for the MiB in use and free to users in a directory's file system (df(1))."""
    return f"df -B1M --output=used,avail '{directory}'"


def fill_disk(host: str, share: str, directory: str = "/") -> DiskFill:
    """Fill the file system of ``directory`` on a node or guest to ``share`` (as ``"95%"``).

    Raises ``ScenarioError`` for a share outside 1% to 100%, and for a directory that is not
    absolute or has other characters than letters, digits, ``.``, ``_`` and ``-`` in its names.
    """
    match = re.fullmatch(r"(\d{1,3})%", str(share))
    if match is None or not 1 <= int(match[1]) <= 100:
        raise scenario_error(f"{share!r} is not a percentage; write it as 95%, from 1% to 100%")
    if not re.fullmatch(r"/|(/[A-Za-z0-9_-][A-Za-z0-9._-]*)+/?", str(directory)):
        raise scenario_error(
            f"{directory!r} is not a directory that can be filled; use a plain absolute path such "
            "as /var"
        )
    return DiskFill(host, directory, int(match[1]) / 100)


def _simulated_space(host: Simulated) -> str:
    used_mib = 1000 + sum(fill.mib for fill in host.in_effect(FillDisk))
    return f" Used Avail\n{used_mib} {4000 - used_mib}\n"


CHANGES = (FillDisk(path=f"/example/{FILL}", mib=735173),)
ANSWERS: Answers = {space(ANY): _simulated_space}
