"""List what a change did to a twin: packages, files in /etc, units, ports, containers, mounts."""

from collections.abc import Iterator
from dataclasses import dataclass

from blackstart.copies.twin.upgrade.session import TwinSshSession
from blackstart.model.values.observed import Observed
from blackstart.observe.hoststate.changes import HostStateChanges, join_first_names
from blackstart.observe.hoststate.comparing.compare import compare
from blackstart.observe.hoststate.losses.logs import edited_access_files
from blackstart.observe.hoststate.model import HostState
from blackstart.observe.hoststate.reading.host_reader import HostStateReader
from blackstart.observe.hoststate.subjects.units import should_stay_active

PARTS = ("system", "packages", "files", "units", "ports", "containers", "podman", "mounts")


@dataclass(frozen=True, slots=True)
class TwinChangeDiff:
    """The differences between a twin before and after its change."""

    changes: HostStateChanges
    units: tuple[str, ...] = ()
    mounts: tuple[str, ...] = ()

    @property
    def edited(self) -> Observed[tuple[str, ...]]:
        """The changed files, in the form of ``HostState.edited``."""
        return Observed(source="files", value=tuple(self.changes.files))

    @property
    def access_files(self) -> list[str]:
        """The changed files that can lock a login out."""
        return edited_access_files(HostState(edited=self.edited))

    def lines(self, most: int | None) -> Iterator[str]:
        """Yield one line for each kind of difference, with up to ``most`` names."""
        for what, names in (("new units", self.units), ("new mounts", self.mounts)):
            if names:
                yield f"{what}: {join_first_names(names, most)}"
        yield from self.changes.summary_lines(most)
        yield from (it.text for it in self.changes.unread)


def read(session: TwinSshSession) -> HostState:
    """Read the parts of a twin's state that ``between`` needs. Raises ``DriverError``."""
    return HostStateReader(session.runner, session.name, parts=PARTS).read()


def between(before: HostState, after: HostState) -> TwinChangeDiff:
    """Return what differs between two results of ``read``."""
    units: list[str] = []
    if before.units.value is not None and after.units.value is not None:
        old, new = before.units.value.units, after.units.value.units
        started = (it for it in new if new[it].is_up and not (it in old and old[it].is_up))
        units = sorted(it for it in started if should_stay_active(it, new))
    mounts = {*(after.mounts.value or ())} - {*(before.mounts.value or after.mounts.value or ())}
    changes = compare(before, after).model_copy(update={"warnings": ()})
    return TwinChangeDiff(changes, tuple(units), tuple(sorted(mounts)))
