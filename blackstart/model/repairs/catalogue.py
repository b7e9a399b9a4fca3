"""Look up the kinds of change that a fix makes."""

from collections.abc import Mapping
from functools import cache
from importlib import import_module
from pkgutil import iter_modules

from blackstart.model import repairs
from blackstart.model.repairs.kind import FixKind
from blackstart.model.results.fixes import Fix


@cache
def kinds_by_name() -> Mapping[str, FixKind]:
    """Return every kind that a module of this package declares."""
    names = (f"{repairs.__name__}.{module.name}" for module in iter_modules(repairs.__path__))
    values = (value for name in names for value in vars(import_module(name)).values())
    return {value.name: value for value in values if isinstance(value, FixKind)}


def kinds_of(fix: str) -> list[FixKind]:
    """Return the kinds of a fix. Plain text has none, and a stored fix may name a removed one."""
    names = fix.data.kinds if isinstance(fix, Fix) else ()
    return [kinds_by_name()[name] for name in names if name in kinds_by_name()]


def assumptions_of(fix: str) -> list[str]:
    """Return what must be true for each change of a fix to be right."""
    return list(dict.fromkeys(kind.assumes for kind in kinds_of(fix)))


def undo_steps_of(fix: str) -> list[str]:
    """Return how to revert each change of a fix, the last one first."""
    return list(dict.fromkeys(kind.undo for kind in reversed(kinds_of(fix))))
