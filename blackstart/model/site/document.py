"""Helpers for the raw inventory (plain mappings and lists) and for problems in it.

Rules work on the raw document instead of the validated model, so that they can report a dangling
reference in one place even when an address is invalid in another.
"""

from collections.abc import Callable, Iterable, Iterator, Mapping
from dataclasses import dataclass
lazy from difflib import get_close_matches

MOST_NAMED = 12
"""The maximum number of valid names that a suggestion lists."""

Path = tuple[str | int, ...]
Document = Mapping[str, object]


@dataclass(frozen=True, slots=True)
class InventoryProblem:
    """An error at ``path`` in the inventory, with its remedy; ``also`` is the conflicting entry."""

    path: Path
    what: str
    remedy: str
    also: Path | None = None


Rule = Callable[[Document], Iterator[InventoryProblem]]


def did_you_mean(word: str, known: Iterable[str]) -> str:
    """Suggest the known word closest to a misspelt one, or else list the known words."""
    words = list(known)
    near = get_close_matches(word, words, n=1)
    if near:
        return f"did you mean '{near[0]}'?"
    if not words:
        return "declare it first"
    more = ", ..." if len(words) > MOST_NAMED else ""
    return f"write one of {', '.join(words[:MOST_NAMED])}{more}"


def section(document: object, *keys: str) -> Document:
    """Return the mapping at the path ``keys``; an empty one if it is missing or no mapping."""
    found = document
    for key in keys:
        found = found.get(key) if isinstance(found, Mapping) else None
    return found if isinstance(found, Mapping) else {}


def entries(document: object, *keys: str) -> Iterator[tuple[str, Document]]:
    """Yield the name and content of each entry at the path ``keys`` that is a mapping."""
    for name, body in section(document, *keys).items():
        if isinstance(body, Mapping):
            yield name, body


def text(body: Document, key: str) -> str | None:
    """Return the value of ``key`` if it is a string, otherwise ``None``."""
    value = body.get(key)
    return value if isinstance(value, str) else None


def guest_has_login(guest: Document) -> bool:
    """Return whether a guest's entry has ``ssh: true``, or ssh settings of its own."""
    return guest.get("ssh") is True or isinstance(guest.get("ssh"), Mapping)


def host_key(body: Document) -> str:
    """Return the key with which an entry names its node or guest: ``host``, or else ``guest``."""
    return "guest" if "guest" in body and "host" not in body else "host"


def string_items(body: Document, key: str) -> Iterator[tuple[int, str]]:
    """Yield the index and value of each string in the list at ``key``."""
    items = body.get(key)
    for index, item in enumerate(items if isinstance(items, list) else []):
        if isinstance(item, str):
            yield index, item
