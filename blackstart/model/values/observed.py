"""``Observed``, the wrapper of every fact: a value with its source, or why it could not be read.

Nothing may be concluded from a fact without a value.
"""

from collections.abc import Callable
from enum import StrEnum
from functools import wraps
from operator import is_, not_
from typing import Any

from pydantic import BaseModel, ConfigDict, Field

from blackstart.model.results.cause import FindingRootCause


class Record(BaseModel):
    """Base of every fact record: strict and immutable."""

    model_config = ConfigDict(frozen=True, extra="forbid", defer_build=True)


def stored_keys(**keys: str) -> ConfigDict:
    """Return a strict configuration that stores the given fields under other keys."""
    return ConfigDict(
        extra="forbid",
        alias_generator=lambda field: keys.get(field, field),
        validate_by_name=True,
        serialize_by_alias=True,
    )


class StateReadErrorKind(StrEnum):
    """Why a part of a host's state has no value. No read can provide an ``UNAVAILABLE`` part."""

    FAILED = "failed"
    UNAVAILABLE = "unavailable"
    NOT_READ = "not-read"


class Observed[T](Record):
    """A fact: a value or the error from reading it, with its source (``ssh pve1: cat ...``).

    ``because`` names the unreachable endpoint, if that caused the error. It is not saved.
    ``error_kind`` is set only for the parts of a host's state.
    """

    value: T | None = None
    source: str
    error: str | None = None
    error_kind: StateReadErrorKind | None = Field(default=None, exclude_if=not_)
    because: FindingRootCause | None = Field(default=None, exclude=True)

    @property
    def known(self) -> bool:
        """Whether the value was read successfully."""
        return self.error is None and self.value is not None


def unknown_fact(source: str, why: str | Exception) -> Observed[Any]:
    """Return a fact that could not be read, keeping the root cause of a driver's exception."""
    because = why.cause_for(source) if hasattr(why, "cause_for") else None
    return Observed[Any](source=source, error=str(why), because=because)


def propagate_unknown(seen: Observed[Any]) -> Observed[Any]:
    """Return an unknown fact that has the same source and error as the one it is derived from."""
    return Observed[Any](source=seen.source, error=seen.error, because=seen.because)


def unknown_record[R: Record](kind: type[R], source: str, why: str | Exception) -> R:
    """Return a record of the given type whose facts are all unknown, with this source and error."""
    return kind(**dict.fromkeys(kind.model_fields, unknown_fact(source, why)))


def cache_last_call[*Ts, T](function: Callable[[*Ts], T]) -> Callable[[*Ts], T]:
    """Cache a function's last result for as long as it is called with the identical records.

    Records are immutable but not hashable, so ``functools.cache`` does not work for them.
    """
    last: tuple[tuple[*Ts], T] | None = None

    @wraps(function)
    def cached_call(*given: *Ts) -> T:
        nonlocal last
        known = last
        if known is None or not all(map(is_, given, known[0], strict=False)):
            known = last = given, function(*given)
        return known[1]

    return cached_call
