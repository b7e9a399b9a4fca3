"""Put numbers and lists of names into the words of a message."""

from collections.abc import Iterable


def count(number: int, singular: str, plural: str = "") -> str:
    """Return a number with its noun, such as "1 check" or "2 checks"."""
    return f"{number} {singular if number == 1 else plural or f'{singular}s'}"


def join_with_and(items: Iterable[str]) -> str:
    """Join items as in ``a, b and c``."""
    *others, last = [*items] or [""]
    return f"{', '.join(others)} and {last}" if others else last


def join_first(items: Iterable[str], limit: int | None, separator: str = ", ") -> str:
    """Join the first ``limit`` items and count the rest, as in ``a, b and 3 more``."""
    every = list(items)
    shown = every[:limit]
    rest = len(every) - len(shown)
    return separator.join(shown) + (f" and {rest} more" if rest else "")


def format_gib(size: int) -> str:
    """Format a number of bytes as in ``1.5 GiB``."""
    return f"{size / (1 << 30):.1f} GiB"
