"""Keep a check running after a failure that concerns only accepted items.

A check ends at its first failure, so an accepted unit would otherwise hide everything that the
check tests after it.
"""

from collections.abc import Callable, Collection, Iterable, Iterator
from contextlib import contextmanager
from contextvars import ContextVar
from dataclasses import dataclass, field

import pytest

from blackstart.errors import Found


@dataclass
class _AcceptedFindingScope:
    accepted: Collection[str | None]
    deferred: list[Found] = field(default_factory=list)


_scope: ContextVar[_AcceptedFindingScope] = ContextVar("scope")


@contextmanager
def deferring_accepted(accepted: Collection[str | None]) -> Iterator[None]:
    """Run a check, and raise its failure about ``accepted`` items only if it has no other."""
    scope = _AcceptedFindingScope(accepted)
    token = _scope.set(scope)
    try:
        yield
    except pytest.skip.Exception:
        if not scope.deferred:
            raise
    finally:
        _scope.reset(token)
    if scope.deferred:
        raise scope.deferred[0]


def raise_unless_accepted(failure: Found) -> None:
    """Raise a failure now, or defer it if all of its items are accepted."""
    scope = _scope.get(_AcceptedFindingScope(()))
    if not failure.items or any(item not in scope.accepted for item in failure.items):
        raise failure
    scope.deferred.append(failure)


def is_accepted(item: str) -> bool:
    """Return whether the inventory accepts an item of the running check."""
    return item in _scope.get(_AcceptedFindingScope(())).accepted


def omit_accepted_unless_all[T](items: Iterable[T], name: Callable[[T], str]) -> list[T]:
    """Omit accepted items while others remain, so that a fix does not touch them."""
    every, accepted = list(items), _scope.get(_AcceptedFindingScope(())).accepted
    return [it for it in every if name(it) not in accepted] or every
