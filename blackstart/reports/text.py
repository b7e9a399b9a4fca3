"""Text helpers that several reports share."""

from __future__ import annotations

from collections.abc import Sequence


def join_first(items: Sequence[str], limit: int | None, separator: str = ", ") -> str:
    """Join the first ``limit`` items and count the rest, as in ``a, b and 3 more``."""
    shown = items[:limit]
    rest = len(items) - len(shown)
    return separator.join(shown) + (f" and {rest} more" if rest else "")
