"""Run test files that share an expensive cache on the same pytest-xdist worker."""

from __future__ import annotations

from xdist.scheduler import LoadFileScheduling

SHARED_CACHES = {
    "tests/looks/test_hosts.py": "recorded hosts",
    "tests/contract/test_fixes.py": "recorded hosts",
    "tests/unit/checks/test_every_check_can_fail.py": "recorded hosts",
    "tests/unit/project/test_imports.py": "parsed imports",
    "tests/unit/project/test_public_paths.py": "parsed imports",
}


class SharedCacheScheduling(LoadFileScheduling):
    """Distribute tests by file, and treat files that share a cache as one."""

    def _split_scope(self, nodeid: str) -> str:
        file = super()._split_scope(nodeid)
        return SHARED_CACHES.get(file, file)
