"""Give a background thread ssh connections of its own.

A connection has only a few sessions. Commands that hang on it would otherwise delay an undo.
"""

from collections.abc import Iterator
from contextlib import contextmanager
from contextvars import ContextVar

_GROUP: ContextVar[str] = ContextVar("connection_group", default="")


def connection_group() -> str:
    """Return the name of this thread's connections; empty for the drill's own."""
    return _GROUP.get()


@contextmanager
def separate_connections(name: str) -> Iterator[None]:
    """Send this thread's commands over connections that only threads with this name share."""
    token = _GROUP.set(name)
    try:
        yield
    finally:
        _GROUP.reset(token)
