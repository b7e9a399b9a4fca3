"""Select a suite of tests by its marker.

An ``integration`` test starts a real server, systemd, QEMU, a browser, Allure or a package
installer, needs the whole program in a new Python process, or is an exhaustive sweep. CI runs those
that are also marked ``smoke``. Every test without a marker is a fast one.

Importing all test files takes most of a minute, so their text is searched for the markers first.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator
from pathlib import Path

import pytest

ROOT = Path(__file__).parents[1]
SUITES = ("fast", "integration", "smoke")
_MARKED_MODULE = re.compile(r"^pytestmark = \[?\s*pytest\.mark\.integration\b", re.MULTILINE)


def is_in_suite(item: pytest.Item, suite: str) -> bool:
    """Return whether a test belongs to one of ``SUITES``."""
    if suite == "fast":
        return item.get_closest_marker("integration") is None
    return item.get_closest_marker(suite) is not None


def is_integration_module(path: Path) -> bool:
    """Return whether a path is a file of tests whose first ``pytestmark`` is ``integration``."""
    return path.match("test_*.py") and bool(_MARKED_MODULE.search(path.read_text()))


def files_in(arguments: Iterable[str]) -> Iterator[Path]:
    """Yield the test files that pytest's path arguments name."""
    for argument in arguments:
        path = Path(argument.partition("::")[0]).resolve()
        yield from sorted(path.rglob("test_*.py")) if path.is_dir() else [path]


def files_with_marker(arguments: Iterable[str], marker: str) -> list[Path]:
    """Return the files among these arguments that use a marker."""
    return [file for file in files_in(arguments) if f"pytest.mark.{marker}" in file.read_text()]
