"""Reject a state that a program's reader does not know, so that no verdict rests on it."""

from collections.abc import Container


def require_known(state: str, known: Container[str], field: str) -> str:
    """Return a state that a program has printed. Raises ``ValueError`` unless it is ``known``."""
    if state not in known:
        raise ValueError(f"unknown {field} {state!r}")
    return state
