"""Read the metadata of each installed package once, and not in every run of pytest in a test.

Importing this module caches entry points and file lists. Packages that a test puts on the search
path are outside the environment's own directories, and are read anew each time.
"""

from __future__ import annotations

import importlib.metadata
import sysconfig
from contextlib import suppress
from typing import Any

INSTALLED = tuple({f"{sysconfig.get_path(name)}/" for name in ("purelib", "platlib")})


def _cache_property(kind: Any, name: str) -> None:
    read = getattr(kind, name).fget
    values: dict[str, Any] = {}

    def cached(distribution: Any) -> Any:
        path = str(distribution._path)
        if not path.startswith(INSTALLED):
            return read(distribution)
        if path not in values:
            values[path] = read(distribution)
        return values[path]

    setattr(kind, name, property(cached))


def _cache_distributions(metadata: Any) -> None:
    for name in ("entry_points", "files"):
        _cache_property(metadata.PathDistribution, name)


def read_ahead() -> None:
    """Fill the cache with what pytest reads at its start, for the processes that fork later."""
    for distribution in importlib.metadata.distributions():
        if distribution.entry_points.select(group="pytest11"):
            _ = distribution.files


_cache_distributions(importlib.metadata)
with suppress(ImportError):  # Dask imports this backport, which then finds all packages
    _cache_distributions(importlib.import_module("importlib_metadata"))
