"""blackstart: test whether servers come back after a reboot or a power cut.

A command imports this package before it starts pytest: PYTEST_DONT_REWRITE.
"""

from importlib import import_module

__version__ = "0.9.0"


# Not from typing: ``python -m blackstart`` imports this with the working directory on sys.path.
TYPE_CHECKING = False
if TYPE_CHECKING:
    from blackstart.api import *  # noqa: F403

_ASKED_BY_PYTEST = ("pytest", "setUp", "setup_", "tearDown", "teardown_")
"""Prefixes of the names that pytest looks up in every package above a test."""


def __getattr__(name: str) -> object:
    """Import a name of ``blackstart.api`` on first use.

    Every run of pytest imports this package, even in projects without a site.
    """
    if name.startswith(("_", *_ASKED_BY_PYTEST)) and name != "__all__":
        raise AttributeError(f"module {__name__!r} has no attribute {name!r}")
    return getattr(import_module("blackstart.api"), name)
