"""Find when a site's latest drills ran, so that the restarts which they caused are no loop."""

from contextlib import suppress

from blackstart.drills.safety import journal
from blackstart.errors import JournalError
from blackstart.observe.hoststate.subjects.restarts import SLOWEST_LOOP_S
from blackstart.runtime.directories import DRILLS, site_path


def recent_drills(site: str, now: float) -> tuple[tuple[float, float], ...]:
    """Return how long ago each recent drill injected its fault, and how long ago it ended."""
    spans = []
    for path in site_path(DRILLS).glob(f"*/{journal.FILE_NAME}"):
        with suppress(OSError, JournalError):
            if now - path.stat().st_mtime > SLOWEST_LOOP_S:
                continue
            parsed = journal.read(path)
            injections = parsed.of("fault.injecting")
            if injections and parsed.entries[0].data.get("site") == site:
                spans.append((now - injections[0].wall, now - parsed.entries[-1].wall))
    return tuple(spans)
