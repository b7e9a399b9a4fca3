"""Take a host's snapshots, watch them while they are read, and remove them."""

import threading
from collections.abc import Iterator, Sequence
from contextlib import ExitStack, closing, contextmanager
from functools import partial
from pathlib import Path

from blackstart.copies.twin.frozen.change import HostChangeTransaction, SiteLock
from blackstart.copies.twin.frozen.disks import Region, SnapshotDiskReader
from blackstart.copies.twin.frozen.layout import SnapshottableStorage
from blackstart.copies.twin.frozen.planning import plan
from blackstart.copies.twin.host import HostHardwareProfile
from blackstart.copies.twin.reader import OpenStream, RemoteDiskReader
from blackstart.drills.safety.halt import halt_reason
from blackstart.drills.safety.state_directory import machine_directory
from blackstart.drivers.base import CommandRunner
from blackstart.drivers.time import every
from blackstart.errors import BlackstartError, DriverError, Rejected, Unproven
from blackstart.model.faults.deadman import DeadManTimer
from blackstart.model.site.inventory import Inventory

JOURNALS = Path("reports/twin-snapshots")
"""Apart from the journals of drills, so that no report counts a snapshot as a drill."""
WATCH_S = 15.0


@contextmanager
def hold(
    runner: CommandRunner,
    inventory: Inventory,
    name: str,
    host: HostHardwareProfile,
    open_stream: OpenStream,
) -> Iterator[SnapshotDiskReader]:
    """Yield a host's disks, read from snapshots as far as its owner and its storage allow.

    If there can be no snapshot, the disks are those of the running host, and their ``lines`` say
    why. Blocks for several hosts of a site may be open at once.

    Raises:
        Unproven: When the block ends, if the snapshots did not last, so that nothing may be
            concluded from what was read; or if their removal is not confirmed.
        Unreachable: The host does not answer.
    """
    planned = plan(runner, inventory, name, host)
    paths = [f"/dev/{disk.name}" for disk in host.disks]
    lines = planned.lines
    if planned.sources:
        deadman = DeadManTimer(
            planned.name.removeprefix("blackstart-"), name, round(inventory.dead_man)
        )
        changes = [change for source in planned.sources for change in source.changes]
        guarded = HostChangeTransaction(runner, inventory, deadman, changes)
        snapshots = _HostDiskSnapshots(guarded, inventory.site, name)
        with ExitStack() as stack:
            try:
                stack.enter_context(SiteLock.share(inventory.site))
                stack.enter_context(guarded.armed(JOURNALS / deadman.id))
                with closing(RemoteDiskReader(open_stream, paths)) as reader:
                    regions = snapshots.take(planned.sources, reader)
            except BlackstartError as error:
                lines = (f"no snapshot: {error}",)
            else:
                disks = SnapshotDiskReader(open_stream, paths, lines, regions, snapshots.trouble)
                with closing(disks), every(WATCH_S, snapshots.watch):
                    yield disks
                snapshots.require_intact()
                return
    with closing(SnapshotDiskReader(open_stream, paths, lines)) as disks:
        yield disks


class _HostDiskSnapshots:
    """The snapshots of one host."""

    def __init__(self, host: HostChangeTransaction, site: str, name: str) -> None:
        self._host, self._site, self._name = host, site, name
        self._statuses: list[tuple[SnapshottableStorage, str]] = []
        self._lost: str | None = None
        self._checking = threading.Lock()
        self._has_ended = False

    def take(
        self, sources: Sequence[SnapshottableStorage], reader: RemoteDiskReader
    ) -> list[Region]:
        """Take the snapshots and return their regions. Raises ``DriverError`` or ``Unproven``."""
        self._host.query("sync")  # for what no snapshot covers, and to keep each freeze short
        return [
            region
            for source in sources
            for region in source.freeze(reader, partial(self._take, source), self._host.query)
        ]

    def _take(self, source: SnapshottableStorage) -> str:
        try:
            self._host.query(" && ".join(dict.fromkeys(it.possible() for it in source.changes)))
        except Rejected as error:
            raise Rejected(f"{source.title} has changed since it was read ({error})") from error
        for change in source.changes:
            self._host.apply(change)
        status = self._host.query(source.status)
        self._statuses.append((source, status))
        return status

    def trouble(self) -> str | None:
        """Return why what is read now may not be from the snapshots, if so."""
        self._lost = self._lost or self._host.trouble()
        return self._lost

    def watch(self) -> None:
        """Remove the snapshots early if drills are halted or one of them is no longer intact."""
        with self._checking:
            if self._has_ended:
                return
            try:
                self._check()
            except DriverError:
                return  # the lease decides whether the host has been away for too long
            if self._lost:
                self._has_ended = not self._host.undo()

    def require_intact(self) -> None:
        """Raise ``Unproven`` unless the snapshots have lasted until now."""
        with self._checking:
            self._has_ended = True
            try:
                self._check()
            except DriverError as error:
                self._lost = f"the snapshots of {self._name} could not be checked: {error}"
        if self._lost:
            raise Unproven(self._lost)

    def _check(self) -> None:
        if halted := halt_reason(machine_directory(), self._site):
            self._lost = self._lost or f"the snapshots of {self._name} were removed: {halted}"
        for source, expected in self._statuses:
            if self.trouble():
                return
            try:
                reason = "" if self._host.query(source.status) == expected else "it was changed"
            except Rejected as error:
                reason = str(error)
            if reason:
                self._lost = f"the snapshot of {source.title} on {self._name} was lost: {reason}"
