"""Link each drill of a site to the previous one, so that a deleted drill can be detected."""

from __future__ import annotations

import json
from collections.abc import Iterator
from dataclasses import asdict, dataclass
from pathlib import Path
from typing import Any

from blackstart.drills.safety.journal import FILE_NAME, journals, read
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


def read_chain_link(journal: Path) -> tuple[str, DrillHashChainLink] | None:
    """Return a journal's site and chain link, or ``None`` if it has no link."""
    if not journal.is_file():  # reading a pipe would block
        return None
    try:
        with journal.open("rb") as file:
            data = json.loads(file.readline())["data"]
        return str(data["site"]), DrillHashChainLink(**data["chain"])
    except (OSError, ValueError, LookupError, TypeError):
        return None


def numbered_drills(drills: Path, site: str) -> Iterator[tuple[Path, DrillHashChainLink]]:
    """Yield the directory and link of each numbered drill of a site, in order.

    Raises ``JournalError`` if the drills directory cannot be read.
    """
    found = [(journal.parent, read_chain_link(journal)) for journal in journals(drills)]
    own = [(path, place[1]) for path, place in found if place is not None and place[0] == site]
    yield from sorted(own, key=lambda item: item[1].number)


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
    except (JournalError, IndexError):
        head = ""
    return DrillHashChainLink(last.number + 1, directory.name, head)
