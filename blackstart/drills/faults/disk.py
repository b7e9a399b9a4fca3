"""The ``disk-fill`` fault: fill a file system, as a growing log or a backup does."""

import re
from collections.abc import Mapping
from dataclasses import dataclass, replace
from typing import Annotated, Any, ClassVar, Literal, Self

from pydantic import Field

from blackstart.drills.faults.base import FaultConfirmation, FaultPlan
from blackstart.drills.faults.on_host import LOOK_TIMEOUT_S, HostFault
from blackstart.drivers.base import SiteDrivers
from blackstart.drivers.sections import ShellScriptFile
from blackstart.errors import Rejected, scenario_error
from blackstart.model.faults.parameters import Value, number
from blackstart.model.faults.steps import ANY, Answers, FaultStep, SimulatedHostProtocol, UndoStep
from blackstart.model.values.shell import to_shell

FILL = ".blackstart-fill"
LEAST_SEEN = 0.9
"""The share of the filler's size by which free space must drop; other processes write too."""
LAST_MIB = 64
_SH = ShellScriptFile(__file__)
FillPath = Annotated[str, Field(pattern=r"^/([A-Za-z0-9_-][A-Za-z0-9._-]*/)*\.blackstart-fill$")]


class RemoveFillerFileStep(UndoStep):
    """Undo step: delete the filler file, whose fixed name identifies it as blackstart's."""

    kind: Literal["remove-fill"] = "remove-fill"
    path: FillPath

    def command(self) -> str:
        """Return the command that deletes the file; it succeeds if the file is already gone."""
        return to_shell(t"rm -f {self.path}")

    def proof(self) -> str:
        return to_shell(t"! [ -e {self.path} ]")


class FillDiskStep(FaultStep):
    """Occupy ``mib`` MiB of a file system with a filler file (fallocate(1)).

    If that does not fit, the last part is written with ``head``, since metadata needs space too.
    """

    kind: Literal["fill-disk"] = "fill-disk"
    path: FillPath
    mib: Annotated[int, Field(ge=1, le=1 << 40)]
    survives_boot: ClassVar[bool] = True

    def cuts_network(self) -> bool:
        return False

    def possible(self) -> str:
        """Return a test that the filler does not exist and the file system is safe to fill.

        A full btrfs or ZFS may refuse to delete files, and a network file system is another host's
        disk.
        """
        return to_shell(
            t'! [ -e {self.path} ] && stat -f -c %T "$(dirname {self.path})" '
            t"| grep -qxE 'ext2/ext3|xfs|overlayfs'"
        )

    def command(self) -> str:
        """Return the command that creates the filler, and removes it again on failure."""
        written = min(self.mib, LAST_MIB)
        rest = to_shell(
            t"head -c {written:raw}M /dev/zero >>{self.path} 2>/dev/null; [ -s {self.path} ]"
        )
        if self.mib > written:
            most = f"$(({self.mib} - {written}))MiB"
            rest = to_shell(t"fallocate -l {most:raw} {self.path} && {{ {rest:raw}; }}")
        return to_shell(
            t"(umask 077; fallocate -l {self.mib:raw}MiB {self.path} 2>/dev/null "
            t"|| {{ {rest:raw}; }}) || ! rm -f {self.path}"
        )

    def undo(self) -> tuple[UndoStep, ...]:
        return (RemoveFillerFileStep(path=self.path),)


@dataclass(frozen=True)
class DiskFillFault(HostFault):
    """Fill the file system of ``directory`` to ``share`` (0 to 1) of its unreserved space."""

    target: str
    directory: str
    share: float
    name: str = "disk-fill"

    def parameter_values(self, site: SiteDrivers) -> Mapping[str, Value]:
        """Return the share in percent."""
        return {"share": float(round(self.share * 100))}

    def with_parameters(self, values: Mapping[str, Value]) -> Self:
        """Return the fault with another share."""
        return replace(self, share=number(values["share"]) / 100)

    def changes(self, site: SiteDrivers) -> tuple[FaultStep, ...]:
        """Return the step that creates the filler.

        Raises ``Rejected`` if the file system is already that full, or a kubelet uses it.
        """
        self._reject_kubelet_file_system(site)
        used_mib, free_mib = self._read_space_mib(site)
        missing_mib = round(self.share * (used_mib + free_mib)) - used_mib
        if missing_mib < 1:
            raise Rejected(
                f"{self.target}: {self.directory} is already at least {self.share:.0%} full"
            )
        return (FillDiskStep(path=f"{self.directory.rstrip('/')}/{FILL}", mib=missing_mib),)

    def blast_radius(self, site: SiteDrivers) -> tuple[str, ...]:
        """Return only the target, which stays up although its services may fail."""
        return (self.target,)

    def read_prior_state(self, site: SiteDrivers) -> Mapping[str, Any]:
        """Record the free space before the fault."""
        return {"free_mib": self._read_space_mib(site)[1]}

    def prove_active(self, site: SiteDrivers, plan: FaultPlan) -> FaultConfirmation:
        """Confirm that free space has dropped by about the filler's size.

        This is measured because some file systems do not reserve space for empty blocks.
        """
        (fill,) = plan.parameters["changes"]
        before_mib, (_, free_mib) = int(plan.state_before["free_mib"]), self._read_space_mib(site)
        said = (
            f"{self.target}: free space in {self.directory} went from {before_mib} MiB to "
            f"{free_mib} MiB"
        )
        return FaultConfirmation(before_mib - free_mib >= LEAST_SEEN * int(fill["mib"]), said)

    def _reject_kubelet_file_system(self, site: SiteDrivers) -> None:
        """Raise ``Rejected`` if a kubelet would react to the full disk, which no undo reverts.

        Any share is rejected, because the eviction thresholds are configurable.
        """
        command = kubelet_command(self.directory)
        result = site.runner.run(self.target, command, timeout_s=LOOK_TIMEOUT_S)
        path = result.stdout.strip()
        if not result.ok:
            reason = result.describe_failure()
            raise Rejected(f"{self.target}: cannot inspect {self.directory}: {reason}")
        if not path:
            return
        problem = f"{self.directory} is on the same file system as {path}, which a kubelet uses"
        if path == "unknown":
            problem = f"a kubelet is running, and may use the file system of {self.directory}"
        raise Rejected(
            f"{self.target}: {problem}; on a full disk it deletes images and evicts pods with "
            "their local data, which no undo restores"
        )

    def _read_space_mib(self, site: SiteDrivers) -> tuple[int, int]:
        """Return the used and free space in MiB. Raises ``DriverError``."""
        result = site.runner.run(self.target, df_command(self.directory), timeout_s=LOOK_TIMEOUT_S)
        figures = result.stdout.split()[-2:]
        if not result.ok or not all(map(str.isdecimal, figures)) or len(figures) < 2:
            raise Rejected(
                f"{self.target}: df failed for {self.directory}: {result.describe_failure()}"
            )
        return int(figures[0]), int(figures[1])


def df_command(directory: str) -> str:
    """Return the df(1) command that prints used and available MiB for a directory."""
    return to_shell(t"df -B1M --output=used,avail {directory}")


def kubelet_command(directory: str) -> str:
    """Return a script that prints a kubelet's directory on the file system of ``directory``.

    It prints ``unknown`` if a kubelet is running whose directory cannot be found.
    """
    return _SH("kubelet", DIRECTORY=directory)


def fill_disk(host: str, share: str, directory: str = "/") -> DiskFillFault:
    """Fill the file system of ``directory`` on a node or guest to ``share``, such as ``"95%"``.

    Raises ``ScenarioError`` for a share outside 1% to 100%, or a directory that is not absolute or
    contains characters other than letters, digits, ``.``, ``_`` and ``-``.
    """
    match = re.fullmatch(r"(\d{1,3})%", str(share))
    if match is None or not 1 <= int(match[1]) <= 100:
        raise scenario_error(f"{share!r} is not a percentage; write it as 95%, from 1% to 100%")
    if not re.fullmatch(r"/|(/[A-Za-z0-9_-][A-Za-z0-9._-]*)+/?", str(directory)):
        raise scenario_error(
            f"{directory!r} is not a directory that can be filled; use a plain absolute path such "
            "as /var"
        )
    return DiskFillFault(host, directory, int(match[1]) / 100)


def _simulated_space(host: SimulatedHostProtocol) -> str:
    used_mib = 1000 + sum(fill.mib for fill in host.in_effect(FillDiskStep))
    return f" Used Avail\n{used_mib} {4000 - used_mib}\n"


def _simulated_kubelet(host: SimulatedHostProtocol) -> str:
    k3s = host.inventory.k3s
    return "/var/lib/kubelet\n" if k3s is not None and host.name in k3s.servers else ""


CHANGES = (FillDiskStep(path=f"/example/{FILL}", mib=735173),)
ANSWERS: Answers = {df_command(ANY): _simulated_space, kubelet_command(ANY): _simulated_kubelet}
