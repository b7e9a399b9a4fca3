"""Locates the files that ship with blackstart: scenarios, checks, incidents and inventories.

In a source checkout they are at the top level, and the package has symbolic links to them.
"""

import re
from functools import cache
from pathlib import Path

PACKAGE = Path(__file__).parents[1]
SHIPPED = frozenset({"scenarios", "checks", "incidents", "inventory"})
TESTS = ("checks", "scenarios")
"""The shipped directories that pytest runs. A user's directory of the same name adds to them."""


def resolve_shipped(path: str | Path, directory: Path = Path()) -> Path:
    """Return ``path`` if the user has it in ``directory``, else the shipped file of that name."""
    here = Path(path)
    ours = PACKAGE / here
    there = (directory / here).exists() and not is_source_copy(directory / here)
    if there or not here.parts or here.parts[0] not in SHIPPED or not ours.exists():
        return here
    return ours


def is_source_copy(path: Path) -> bool:
    """Return whether ``path`` is just blackstart's own checks or scenarios, in a clone of it.

    A clone has them at its top level. If blackstart is installed somewhere else, they would
    otherwise be mistaken for the user's own.
    """
    whole = path.absolute()
    if whole.is_dir():
        files = [*whole.rglob("*.py")] if whole.name in TESTS else []
        return bool(files) and all(map(is_source_copy, files))
    directory = whole.parent
    link, ours = directory.parent / PACKAGE.name / directory.name, PACKAGE / directory.name
    return (
        directory.name in TESTS
        and link.is_symlink()
        and link.resolve() == directory.resolve() != ours.resolve()
        and (ours / whole.name).is_file()
    )


def example_inventory_path() -> str:
    """Return the path of the example inventory."""
    return str(resolve_shipped("inventory/example-homelab.yaml"))


def short_path(path: str | Path) -> str:
    """Return a path as the user would type it: a shipped file without the package directory."""
    file = Path(path)
    return str(file.relative_to(PACKAGE) if file.is_relative_to(PACKAGE) else file)


def resolve_test_argument(words: str, directory: Path = Path()) -> str:
    """Resolve the file of a pytest argument (``FILE::TEST[TARGET]``) with ``resolve_shipped``."""
    file, colons, test = words.partition("::")
    return f"{resolve_shipped(file, directory)}{colons}{test}"


def shipped_argument(words: str, directory: Path = Path()) -> str:
    """Resolve a pytest argument to the shipped file, even if the user has one of that name."""
    file, colons, test = words.partition("::")
    here, ours = directory / file, PACKAGE / file
    is_ours = here.exists() and ours.exists() and here.samefile(ours)
    return f"{file if is_ours else ours}{colons}{test}"


@cache
def shipped_module_name(file: Path) -> str | None:
    """Return the module name of a shipped check or scenario, or ``None`` for a user's file.

    ``file`` is an absolute path. The name keeps it apart from a user's file of the same name.
    """
    whole = file.resolve()
    for kind in TESTS:
        directory = (PACKAGE / kind).resolve()
        if whole.is_relative_to(directory):
            parts = whole.relative_to(directory).with_suffix("").parts
            return ".".join((PACKAGE.name, kind, *parts))
    return None


@cache
def shipped_scenarios(file_name: str) -> frozenset[str]:
    """Return the names of the tests in a shipped file of scenarios; none for any other name."""
    file = PACKAGE / "scenarios" / file_name
    source = file.read_text() if file.is_file() else ""
    return frozenset(re.findall(r"^def (test_\w+)", source, re.MULTILINE))


def shipped_counterpart(directory: Path) -> Path | None:
    """Return the shipped directory with the same name as a user's directory, or ``None``."""
    ours = PACKAGE / directory.name
    if directory.name not in TESTS or not directory.is_dir() or not ours.is_dir():
        return None
    return None if directory.samefile(ours) else ours
