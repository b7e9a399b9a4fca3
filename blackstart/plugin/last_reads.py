"""Share the last reads of one drill with the next drill of the session."""

from __future__ import annotations

from types import ModuleType

import pytest

from blackstart.drills.engine.last_reads import PreviousDrillFactsCache
from blackstart.drivers.base import SiteDrivers
from blackstart.model.site.site_kind import SiteKind
from blackstart.runtime.shipped import shipped_module_name

_LAST_READS = pytest.StashKey[PreviousDrillFactsCache]()


def last_reads_of(session: pytest.Session, site: SiteDrivers) -> PreviousDrillFactsCache:
    """Return the session's ``PreviousDrillFactsCache``.

    A simulated site is reset between its drills.
    """
    if _LAST_READS not in session.stash:
        is_exclusive = site.kind is SiteKind.REAL and not _runs_user_code(session)
        session.stash[_LAST_READS] = PreviousDrillFactsCache(is_exclusive)
    return session.stash[_LAST_READS]


def _runs_user_code(session: pytest.Session) -> bool:
    """Return whether the session has a test, fixture or hook that the user wrote."""
    if not all(shipped_module_name(item.path) for item in session.items):
        return True
    manager = session.config.pluginmanager
    installed = [plugin for plugin, _ in manager.list_plugin_distinfo()]
    return any(
        any(map(callable, vars(plugin).values()))
        for plugin in manager.get_plugins()
        if isinstance(plugin, ModuleType) and plugin not in installed
        if plugin.__name__.partition(".")[0].lstrip("_") not in ("pytest", "blackstart")
    )
