"""Default locations, relative to the working directory: of results, and of the site's inventory.

The default site belongs to a directory, as ``reports/`` and ``checks/`` do, so it never affects a
command that is run somewhere else.
"""

from __future__ import annotations

import os
from pathlib import Path
from typing import NamedTuple

VERIFIED = Path("reports/verify")
"""The directory in which ``verify`` stores its results."""
TWIN_DRILLS = Path("reports/twin/drills")
"""The default directory of twin drills, which is separate from that of real ones."""
RACK_INVENTORY = "inventory/rack.yaml"
"""The inventory of the built-in rack, which commands use if no default site is set."""
SITE_VARIABLE = "BLACKSTART_INVENTORY"
"""The environment variable that names the default inventory. If it is empty, there is none."""
SITE_SETTING = Path(".blackstart-inventory")
"""The file that holds the path of a directory's default inventory. The variable overrides it."""


class DefaultSite(NamedTuple):
    """The path of the default inventory, and the name of the variable or file that set it."""

    file: str
    source: str


def default_site() -> DefaultSite | None:
    """Return the user's default site, if one is set. Raises ``OSError`` if it cannot be read."""
    if SITE_VARIABLE in os.environ:
        file, source = os.environ[SITE_VARIABLE], SITE_VARIABLE
    elif os.path.isfile(SITE_SETTING):  # noqa: PTH113 - false in a directory that we may not read
        file = SITE_SETTING.read_text("utf-8-sig", errors="surrogateescape").strip()
        source = str(SITE_SETTING)
    else:
        return None
    return DefaultSite(os.path.expanduser(file), source) if file else None  # noqa: PTH111


def save_default_site(file: Path, directory: Path = Path()) -> None:
    """Make ``file`` the default inventory of ``directory``. Raises ``OSError``."""
    (directory / SITE_SETTING).write_text(f"{file}\n", "utf-8", errors="surrogateescape")
