"""Find the drill that is running, which has no result yet."""

from contextlib import suppress
from pathlib import Path

from blackstart.drills.safety.journal import first_entries, journals, read
from blackstart.drills.safety.journal_steps import DrillEnd
from blackstart.drills.safety.open_drills import awaits_second_half, second_half_unit
from blackstart.drills.safety.site_lock import is_drill_running
from blackstart.errors import JournalError

NEWEST = 10
"""How many drills are examined; runs that the lock has refused may be newer."""
UNIT_DIRECTORIES = (Path("/etc/systemd/system"), Path("/run/systemd/system"))
"""Where the unit of a second half is before it starts, and until it ends."""


def find_running_drill(drills: Path, site: str) -> Path | None:
    """Return the directory of the site's running drill, even between the halves of a reboot."""
    with suppress(JournalError):
        newest = first_entries(reversed([*journals(drills)][-NEWEST:]))
        files = [journal for journal, begin in newest if begin.site == site]
        # Testing the lock could keep the second half from taking it.
        if waiting := [file.parent for file in files if awaits_second_half([file.parent])]:
            units = (directory / second_half_unit(site) for directory in UNIT_DIRECTORIES)
            if any(map(Path.exists, units)):
                return waiting[0]
        if files and is_drill_running(site):
            return next((file.parent for file in files if not read(file).first(DrillEnd)), None)
    return None
