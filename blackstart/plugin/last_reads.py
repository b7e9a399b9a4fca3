"""Share the last reads of one drill with the next drill of the session."""

import pytest

from blackstart.drills.engine.last_reads import PreviousDrillFactsCache
from blackstart.drivers.base import SiteDrivers
from blackstart.model.site.site_kind import SiteKind
from blackstart.plugin.user_code import runs_user_code

_LAST_READS = pytest.StashKey[PreviousDrillFactsCache]()


def last_reads_of(session: pytest.Session, site: SiteDrivers) -> PreviousDrillFactsCache:
    """Return the session's ``PreviousDrillFactsCache``.

    A simulated site is reset between its drills.
    """
    if _LAST_READS not in session.stash:
        is_exclusive = site.kind is SiteKind.REAL and not runs_user_code(session)
        session.stash[_LAST_READS] = PreviousDrillFactsCache(is_exclusive)
    return session.stash[_LAST_READS]
