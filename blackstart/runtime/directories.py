"""Default locations: of a site's results and checks, and of the default inventory.

The default site belongs to the working directory, so it never affects a command that is run
somewhere else. Results and checks belong to the site; see ``loader.site_directory``.
"""

import os
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import NamedTuple

VERIFIED = Path("reports/verify")
"""The directory in which ``verify`` stores its results."""
WATCH = VERIFIED.parent / "watch"
DRILLS = Path("reports/drills")
TWIN_DRILLS = Path("reports/twin/drills")
"""The default directory of twin drills, which is separate from that of real ones."""
SIMULATED_DRILLS = Path("reports/simulated/drills")
"""The default directory of simulated drills, which never count as real ones."""
DRILL_LOG = "drill.log"
"""The file beside the drills that has the full output of the latest run."""
ALLURE_RESULTS = "results"
"""The directory beside the drills that has the Allure results of the latest run."""
RACK_INVENTORY = "inventory/rack.yaml"
"""The inventory of the built-in rack, which commands use if no default site is set."""
SITE_VARIABLE = "BLACKSTART_INVENTORY"
"""The environment variable that names the default inventory. If it is empty, there is none."""
SITE_SETTING = Path(".blackstart-inventory")
"""The file that holds the path of a directory's default inventory. The variable overrides it."""


class SiteDirectories(NamedTuple):
    """The directories that contain a site's ``reports/`` and its ``checks/``."""

    results: Path = Path()
    checks: Path = Path()


_current = [SiteDirectories()]


@contextmanager
def using_directories(directories: SiteDirectories) -> Iterator[None]:
    """Resolve ``site_path`` and ``own_checks_path`` against these directories during the block."""
    _current.append(directories)
    try:
        yield
    finally:
        _current.pop()


def site_path(path: Path | str) -> Path:
    """Return where the current site keeps a path such as ``reports/verify``."""
    return _current[-1].results / path


def own_checks_path() -> Path:
    """Return where the current site's own checks are, if it has any."""
    return _current[-1].checks / "checks"


def user_state_directory() -> Path:
    """Return the directory for what belongs to no site, as the XDG specification defines it."""
    base = Path(os.environ.get("XDG_STATE_HOME", ""))
    if not base.is_absolute():
        base = Path(os.path.expanduser("~/.local/state"))  # noqa: PTH111 - this never raises
    return base / "blackstart"


def sudo_password_directory() -> Path:
    """Return the directory in which ``inventory sudo-password`` saves passwords."""
    return user_state_directory() / "sudo"


class DefaultInventoryPath(NamedTuple):
    """The path of the default inventory, and the name of the variable or file that set it."""

    file: str
    source: str


def default_site() -> DefaultInventoryPath | None:
    """Return the user's default site, if one is set. Raises ``OSError`` if it cannot be read."""
    if SITE_VARIABLE in os.environ:
        file, source = os.environ[SITE_VARIABLE], SITE_VARIABLE
    elif os.path.isfile(SITE_SETTING):  # noqa: PTH113 - false in a directory that we may not read
        file = SITE_SETTING.read_text("utf-8-sig", errors="surrogateescape").strip()
        source = str(SITE_SETTING)
    else:
        return None
    return DefaultInventoryPath(os.path.expanduser(file), source) if file else None  # noqa: PTH111


def save_default_site(file: Path, directory: Path = Path()) -> None:
    """Make ``file`` the default inventory of ``directory``. Raises ``OSError``."""
    (directory / SITE_SETTING).write_text(f"{file}\n", errors="surrogateescape")
