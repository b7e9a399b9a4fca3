"""Select a suite of tests by its marker.

An ``integration`` test starts a real server, systemd, QEMU, a browser, Allure or a package
installer, needs the whole program in a new Python process, or is too slow for CI. CI runs those
that are also marked ``smoke``. An ``extended`` test is a sweep, a property test, a state machine
or a further variant of an end-to-end test. Every test without a marker is a fast one.

These suites form the commit tier. The release tier consists of the tests that are marked
``release``, and the periodic tier of all that are in neither.

Importing all test files takes most of a minute, so their text is searched for the markers first.
"""

import re
from collections import Counter
from collections.abc import Iterable, Iterator
from pathlib import Path

import pytest

ROOT = Path(__file__).parents[1]
MARKED_SUITES = ("integration", "smoke", "release")
SUITES = ("fast", "extended", *MARKED_SUITES, "periodic")
COMMIT_DIRECTORIES = tuple(
    ROOT / "tests" / name for name in ("simulation", "looks", "contract", "sites", "unit")
)
"""CI runs the fast and the extended tests of these directories."""
_MODULE_MARKER = re.compile(r"^pytestmark = \[?\s*pytest\.mark\.(\w+)\b(?!\()", re.MULTILINE)


def select(items: Iterable[pytest.Item], suite: str) -> list[pytest.Item]:
    """Return the tests that belong to one of ``SUITES``, in their original order."""
    if suite in MARKED_SUITES:
        return [item for item in items if item.get_closest_marker(suite)]
    if suite == "periodic":
        return [item for item in items if _is_periodic(item)]
    candidates = [item for item in items if not item.get_closest_marker("integration")]
    extended = set(_extended_tests(candidates))
    for path in {item.path for item in extended}:
        if is_ignored(path, "extended"):
            # --suite=extended would not collect this file, so its tests would never run.
            raise pytest.UsageError(f"{path}: apply pytest.mark.extended in the test file itself")
    return [item for item in candidates if (item in extended) == (suite == "extended")]


def _is_periodic(item: pytest.Item) -> bool:
    markers = {marker.name for marker in item.iter_markers()}
    if markers & {"smoke", "network_fixes", "release"}:
        return False
    return "integration" in markers or not _is_in_commit_directory(item.path)


def _is_in_commit_directory(path: Path) -> bool:
    return any(map(path.is_relative_to, COMMIT_DIRECTORIES))


def _extended_tests(items: Iterable[pytest.Item]) -> Iterator[pytest.Item]:
    """Yield the tests that are marked ``extended``, except the cases that the marker keeps fast.

    ``keep`` is a list of parameter IDs, or a number of leading cases. With ``per``, a function of
    the test's parameters, that number applies to each value that the function returns.
    """
    seen: Counter[object] = Counter()
    for item in items:
        if (marker := item.get_closest_marker("extended")) is None:
            continue
        keep, per = marker.kwargs.get("keep", 0), marker.kwargs.get("per")
        if isinstance(keep, int):
            group = item.nodeid.partition("[")[0], per and per(**item.callspec.params)
            seen[group] += 1
            is_kept = seen[group] <= keep
        else:
            is_kept = item.callspec.id in keep
        if not is_kept:
            yield item


def module_marker(path: Path) -> str | None:
    """Return the name of a test file's first ``pytestmark``, unless that has arguments."""
    match = path.match("test_*.py") and _MODULE_MARKER.search(path.read_text())
    return match[1] if match else None


def is_integration_module(path: Path) -> bool:
    """Return whether a path is a file of tests whose first ``pytestmark`` is ``integration``."""
    return module_marker(path) == "integration"


def is_ignored(path: Path, suite: str | None) -> bool:
    """Return whether a suite can omit a test file without importing it."""
    if suite == "fast":
        return module_marker(path) in {"extended", "integration"}
    if suite == "extended":
        return path.match("test_*.py") and "pytest.mark.extended" not in path.read_text()
    if suite == "periodic" and path.match("test_*.py") and _is_in_commit_directory(path):
        return "pytest.mark.integration" not in path.read_text()
    return False


def files_in(arguments: Iterable[str]) -> Iterator[Path]:
    """Yield the test files that pytest's path arguments name."""
    for argument in arguments:
        path = Path(argument.partition("::")[0]).resolve()
        yield from sorted(path.rglob("test_*.py")) if path.is_dir() else [path]


def files_with_marker(arguments: Iterable[str], marker: str) -> list[Path]:
    """Return the files among these arguments that use a marker."""
    return [file for file in files_in(arguments) if f"pytest.mark.{marker}" in file.read_text()]
