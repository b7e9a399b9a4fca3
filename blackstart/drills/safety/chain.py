"""Link each drill of a site to the previous one, so that a deleted drill can be detected."""

from collections.abc import Iterator
from contextlib import suppress
from dataclasses import asdict, dataclass
from pathlib import Path
from typing import Any

from blackstart.drills.safety.journal import FILE_NAME, first_entries, journals, read
from blackstart.errors import JournalError


@dataclass(frozen=True, slots=True)
class DrillHashChainLink:
    """A drill's position in its site's chain of drills.

    ``after`` names the previous drill, and ``hash`` is the hash of its last journal entry at the
    time. Both are empty for the first drill; ``hash`` is also empty if that journal was unreadable.
    """

    number: int
    after: str = ""
    hash: str = ""

    def document(self) -> dict[str, Any]:
        """Return the link as the dictionary that is stored in a journal."""
        return asdict(self)


def numbered_drills(drills: Path, site: str) -> Iterator[tuple[Path, DrillHashChainLink]]:
    """Yield the directory and link of each numbered drill of a site, in order.

    Raises ``JournalError`` if the drills directory cannot be read.
    """
    links = []
    for journal, begin in first_entries(journals(drills)):
        with suppress(KeyError, TypeError):  # the journal has no link
            if str(begin["site"]) == site:
                links.append((journal.parent, DrillHashChainLink(**begin["chain"])))
    yield from sorted(links, key=lambda entry: entry[1].number)


def next_chain_link(drills: Path, site: str) -> DrillHashChainLink:
    """Return the chain link for a site's next drill. Call this only while the site is locked.

    Raises ``JournalError`` if the drills directory cannot be read.
    """
    earlier = tuple(numbered_drills(drills, site))
    if not earlier:
        return DrillHashChainLink(1)
    directory, last = earlier[-1]
    try:
        head = read(directory / FILE_NAME).entries[-1].hash
    except JournalError, IndexError:
        head = ""
    return DrillHashChainLink(last.number + 1, directory.name, head)
