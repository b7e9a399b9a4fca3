"""blackstart: if it all went off, would it all come back?

By itself, in time, at the same addresses.
"""

from importlib import import_module

from . import _moved

_moved.install()

# Not from typing: ``python -m blackstart`` imports this with the working directory on sys.path.
TYPE_CHECKING = False
if TYPE_CHECKING:
    from blackstart.face import *  # noqa: F403

_ASKED_BY_PYTEST = ("pytest", "setUp", "setup_", "tearDown", "teardown_")
"""It looks for such names in every package above the checks that it runs."""


def __getattr__(name: str) -> object:
    """A name of ``blackstart.face``, imported on first use.

    Every run of pytest imports this package, even in projects without a site.
    """
    if name.startswith(("_", *_ASKED_BY_PYTEST)) and name != "__all__":
        raise AttributeError(f"module {__name__!r} has no attribute {name!r}")
    return getattr(import_module("blackstart.face"), name)
