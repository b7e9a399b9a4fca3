"""Link each drill of a site to the previous one, so that a deleted drill can be detected."""

from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path

from blackstart.drills.safety.journal import FILE_NAME, first_entries, journals, read
from blackstart.drills.safety.journal_steps import NOT_CHAINED, DrillHashChainLink
from blackstart.errors import JournalError


def numbered_drills(drills: Path, site: str) -> Iterator[tuple[Path, DrillHashChainLink]]:
    """Yield the directory and link of each numbered drill of a site, in order.

    Raises ``JournalError`` if the drills directory cannot be read.
    """
    links = []
    for journal, begin in first_entries(journals(drills)):
        with suppress(KeyError, TypeError):  # the link is damaged
            if str(begin.site) == site and begin.chain is not NOT_CHAINED:
                links.append((begin.chain.number, journal.parent, begin.chain))
    yield from (entry[1:] for entry in sorted(links, key=lambda entry: entry[0]))


def next_chain_link(drills: Path, site: str) -> DrillHashChainLink:
    """Return the chain link for a site's next drill. Call this only while the site is locked.

    Raises ``JournalError`` if the drills directory cannot be read.
    """
    earlier = tuple(numbered_drills(drills, site))
    if not earlier:
        return DrillHashChainLink(number=1, after="", hash="")
    directory, last = earlier[-1]
    try:
        head = read(directory / FILE_NAME).entries[-1].hash
    except JournalError, IndexError:
        head = ""
    return DrillHashChainLink(number=last.number + 1, after=directory.name, hash=head)
