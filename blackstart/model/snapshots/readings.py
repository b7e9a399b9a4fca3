"""Defines the form in which the facts of two snapshots are compared."""

from collections.abc import Callable, Iterable, Iterator, Mapping
from dataclasses import dataclass
from typing import Any, Literal

from blackstart.model.values.observed import Observed

# For comparison, a snapshot is flattened: every fact gets a path and a class of change.
# ``identity`` must be equal; a ``set`` must have the same members; ``converging`` must be equal
# once the site has settled; ``volatile`` is ignored. ``compare`` assigns a fifth class,
# ``expected``, to intended changes such as the boot id of a rebooted node.

Klass = Literal["identity", "set", "converging", "expected", "volatile"]
Members = Mapping[str, str]


@dataclass(frozen=True, slots=True)
class ComparableFact:
    """A fact in the form in which two snapshots are compared: a mapping of text to text.

    A list or table has one entry in ``members`` for each item, and a plain value has the single key
    ``""``. If the fact could not be read, ``members`` is ``None`` and ``why`` has the reason.

    With ``only_new``, only added entries count as differences; with ``only_old``, only removed
    ones.
    """

    klass: Klass
    members: Members | None
    why: str = ""
    only_new: bool = False
    only_old: bool = False


def to_reading(
    observed: Observed[Any],
    klass: Klass,
    members: Callable[[Any], Members],
    *,
    only_new: bool = False,
) -> ComparableFact:
    """Convert a fact to a ``ComparableFact``; ``members`` is called only if it has a value."""
    if not observed.known:
        return ComparableFact(klass, None, f"{observed.error or 'no value'} ({observed.source})")
    return ComparableFact(klass, members(observed.value), only_new=only_new)


def single_member(value: object) -> Members:
    """Convert a value to the ``members`` of a ``ComparableFact`` that is compared as a whole."""
    return {"": str(value)}


def sorted_single_member(values: Iterable[str]) -> Members:
    """Convert values to the ``members`` of a ``ComparableFact`` that ignores their order."""
    return {"": ", ".join(sorted(values)) or "none"}


def presence_members(values: Iterable[str]) -> Members:
    """Convert values to ``ComparableFact.members`` that report each added or lost one."""
    return dict.fromkeys(values, "present")


def prefix_paths(
    prefix: str, readings: Iterable[tuple[str, ComparableFact]]
) -> Iterator[tuple[str, ComparableFact]]:
    """Put a prefix before the path of each reading."""
    return ((f"{prefix}/{name}", reading) for name, reading in readings)
