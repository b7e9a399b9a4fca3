"""Find the canaries' directories that a journal lists as created, but not as removed."""

from blackstart.drills.safety.journal import ParsedDrillJournal
from blackstart.drills.safety.journal_steps import CanaryPlanned, CanaryRecovered, CanaryRemoved
from blackstart.model.site.canaries import CanaryLocation


def open_canaries_in(reading: ParsedDrillJournal) -> list[CanaryLocation]:
    """Return the directories that may still exist. Raises ``ValueError`` or ``LookupError``."""
    closed = {
        step.name for step in reading.steps if isinstance(step, CanaryRemoved | CanaryRecovered)
    }
    planned = (step.location for step in reading.all(CanaryPlanned))
    return [location for location in planned if location.name not in closed]
