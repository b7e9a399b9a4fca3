"""The kinds of clusters. To add one, write a module here that defines ``KIND``."""

from collections.abc import Mapping
from functools import cache
from importlib import import_module
from pkgutil import iter_modules

from blackstart.observe.clusters.kind import ClusterKind


@cache
def all_kinds() -> Mapping[str, ClusterKind]:
    """Return the kinds in this directory, by name."""
    names = sorted(module.name for module in iter_modules(__path__))
    kinds = (import_module(f"{__name__}.{name}").KIND for name in names)
    return {kind.name: kind for kind in kinds}
