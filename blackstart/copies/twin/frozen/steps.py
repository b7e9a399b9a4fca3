"""The steps that create and remove snapshots. Each accepts only names that blackstart makes."""

import shlex
from typing import Annotated, Literal

from pydantic import Field

from blackstart.drivers.sections import ShellScriptFile
from blackstart.model.faults.deadman import HOME
from blackstart.model.faults.steps import FaultStep, UndoStep
from blackstart.pace import paced_seconds

_SH = ShellScriptFile(__file__)
_NAME = r"blackstart-twin-[0-9a-f]{12}"
Name = Annotated[str, Field(pattern=rf"^{_NAME}$")]
NumberedName = Annotated[str, Field(pattern=rf"^{_NAME}-\d+$")]
Word = Annotated[str, Field(pattern=r"^[A-Za-z0-9_+][A-Za-z0-9_+.:-]*$")]
AbsolutePath = Annotated[str, Field(pattern=r"^/[^\x00\n]*$")]
CLEANER_S = paced_seconds(60)
"""Seconds to wait for btrfs to finish deleting earlier subvolumes."""


def script(part: str, **values: object) -> str:
    """Return a part of ``steps.sh`` as one command, with its values quoted."""
    quoted = {key.upper(): shlex.quote(str(value)) for key, value in values.items()}
    return f"({_SH('prologue')}{_SH(part, **quoted)})"


class TakeSnapshotStep(FaultStep):
    """Base of the changes that take a snapshot."""

    def cuts_network(self) -> bool:
        return False


class RemoveLvmSnapshotStep(UndoStep):
    """Undo step: remove an LVM snapshot, after ending any disk reader that keeps it open."""

    kind: Literal["remove-lvm-snapshot"] = "remove-lvm-snapshot"
    group: Word
    name: NumberedName

    def command(self) -> str:
        return script("lvm_remove", group=self.group, name=self.name)

    def proof(self) -> str:
        return script("lvm_absent", group=self.group, name=self.name)

    def by_hand(self) -> str:
        return f"lvremove -y {self.group}/{self.name}"


class TakeLvmSnapshotStep(TakeSnapshotStep):
    """Take a read-only snapshot of a logical volume, with room for ``size`` bytes of changes."""

    kind: Literal["take-lvm-snapshot"] = "take-lvm-snapshot"
    group: Word
    volume: Word
    name: NumberedName
    size: Annotated[int, Field(gt=0)]
    seqno: int
    """The version that the group's metadata must have, so that the planned extents still apply."""

    def possible(self) -> str:
        return script("lvm_unchanged", group=self.group, seqno=self.seqno)

    def command(self) -> str:
        return script(
            "lvm_create", group=self.group, volume=self.volume, name=self.name, size=self.size
        )

    def undo(self) -> tuple[UndoStep, ...]:
        return (RemoveLvmSnapshotStep(group=self.group, name=self.name),)


def _checkpoint_script(part: str, pool: str, name: str) -> str:
    """Return a part of ``steps.sh`` that needs to identify the checkpoint of one run."""
    timer = name.removeprefix("blackstart-")
    shared = _SH(
        "zfs_checkpoint",
        POOL=shlex.quote(pool),
        RECORD=shlex.quote(f"{HOME}/{timer}/checkpoint-{pool}"),
        MARKER=shlex.quote(f"{pool}@{name}"),
    )
    return f"({_SH('prologue')}{shared}{_SH(part)})"


class DiscardZfsCheckpointStep(UndoStep):
    """Undo step: discard a pool's checkpoint if it is the one that this run created.

    The undo is confirmed only if ``zpool`` shows no checkpoint, or one that is known to be another.
    It also destroys the snapshot ``POOL@NAME``, with which earlier releases marked the checkpoint.
    """

    kind: Literal["discard-zfs-checkpoint"] = "discard-zfs-checkpoint"
    pool: Word
    name: Name

    def command(self) -> str:
        return _checkpoint_script("zfs_remove", self.pool, self.name)

    def proof(self) -> str:
        return _checkpoint_script("zfs_absent", self.pool, self.name)

    def by_hand(self) -> str:
        return f"zpool checkpoint -d {self.pool}  # unless the checkpoint is your own"


class TakeZfsCheckpointStep(TakeSnapshotStep):
    """Checkpoint a pool. A checkpoint has no name, so its time is kept with the timer's files."""

    kind: Literal["take-zfs-checkpoint"] = "take-zfs-checkpoint"
    pool: Word
    name: Name

    def possible(self) -> str:
        return script("zfs_possible", pool=self.pool)

    def command(self) -> str:
        return _checkpoint_script("zfs_create", self.pool, self.name)

    def undo(self) -> tuple[UndoStep, ...]:
        return (DiscardZfsCheckpointStep(pool=self.pool, name=self.name),)


class RemoveBtrfsSnapshotsStep(UndoStep):
    """Undo step: delete blackstart's directory below a mount point, with the snapshots in it."""

    kind: Literal["remove-btrfs-snapshots"] = "remove-btrfs-snapshots"
    mount: AbsolutePath
    name: Name

    @property
    def directory(self) -> str:
        """The directory that holds the snapshots."""
        return f"{self.mount.rstrip('/')}/.{self.name}"

    def command(self) -> str:
        return script("btrfs_remove", directory=self.directory)

    def proof(self) -> str:
        return script("btrfs_absent", mount=self.mount, directory=self.directory)

    def by_hand(self) -> str:
        directory = shlex.quote(self.directory)
        return f"btrfs subvolume delete {directory}/* && rmdir {directory}"


class TakeBtrfsSnapshotsStep(TakeSnapshotStep):
    """Take read-only snapshots of subvolumes, each named after the id of its subvolume."""

    kind: Literal["take-btrfs-snapshots"] = "take-btrfs-snapshots"
    mount: AbsolutePath
    name: Name
    subvolumes: tuple[tuple[int, AbsolutePath], ...]

    @property
    def directory(self) -> str:
        """The directory that holds the snapshots."""
        return RemoveBtrfsSnapshotsStep(mount=self.mount, name=self.name).directory

    def possible(self) -> str:
        tests = (script("btrfs_is", path=path, id=number) for number, path in self.subvolumes)
        return " && ".join(tests)

    def command(self) -> str:
        commands = [script("btrfs_prepare", directory=self.directory, seconds=CLEANER_S)]
        for number, path in self.subvolumes:
            commands.append(script("btrfs_create", path=path, target=f"{self.directory}/{number}"))
        return " && ".join([*commands, script("btrfs_sync", directory=self.directory)])

    def undo(self) -> tuple[UndoStep, ...]:
        return (RemoveBtrfsSnapshotsStep(mount=self.mount, name=self.name),)
