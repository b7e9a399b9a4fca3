"""Find the canaries' directories that a journal lists as created, but not as removed."""

from blackstart.drills.safety.journal import ParsedDrillJournal
from blackstart.model.values.observed import Record

PLANNED, REMOVED, RECOVERED = "canary.planned", "canary.removed", "canary.recovered"
"""The steps before a directory is created, and after the drill or ``recover`` has closed it."""


class CanaryLocation(Record):
    """A canary's ``directory`` in ``path``, on the ``file_system`` "MOUNT_POINT TYPE"."""

    name: str
    host: str
    path: str
    directory: str
    file_system: str = ""

    def __str__(self) -> str:
        return f"{self.path}/{self.directory} on {self.host}"


def open_canaries_in(reading: ParsedDrillJournal) -> list[CanaryLocation]:
    """Return the directories that may still exist. Raises ``ValueError`` or ``LookupError``."""
    closed = {entry.data["name"] for entry in (*reading.of(REMOVED), *reading.of(RECOVERED))}
    planned = (CanaryLocation.model_validate(entry.data) for entry in reading.of(PLANNED))
    return [location for location in planned if location.name not in closed]
