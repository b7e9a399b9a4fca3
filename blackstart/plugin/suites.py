"""Select the testinfra suites of a drill, from ``--testinfra`` and from its marker."""

import os
from argparse import Namespace
from pathlib import Path

import pytest

from blackstart.errors import UsageError, format_location, scenario_error
lazy from blackstart.observe.suites.model import PytestSuite

FORWARDED = ("hosts", "ansible_inventory", "sudo_user")
"""testinfra's options with a value that are passed on to the suites of ``--testinfra``."""


def add_options(group: pytest.OptionGroup) -> None:
    """Add ``--testinfra``."""
    group.addoption(
        "--testinfra",
        action="append",
        default=[],
        metavar="PATH",
        help="a testinfra suite that must pass before each fault and again after it; repeatable",
    )


def check_options(given: Namespace) -> None:
    """Raise ``UsageError`` if a suite does not exist."""
    for path in given.testinfra:
        if not path or not Path(path).exists():
            raise UsageError(f"--testinfra {path}: no such file or directory; correct the path")


def suites_of(item: pytest.Item, marker: pytest.Mark) -> tuple[PytestSuite, ...]:
    """Return a scenario's own suite, and then those of the command line.

    Raises ``ScenarioError`` if the marker's ``testinfra`` is not an existing path.
    """
    suites = []
    if (own := marker.kwargs.get("testinfra")) is not None:
        if not isinstance(own, str | Path) or not (item.path.parent / own).exists():
            raise scenario_error(
                f"testinfra={own!r} is not a file or directory; give a path relative to this file",
                at=format_location(str(item.path), (item.location[1] or 0) + 1),
            )
        suites.append(PytestSuite((item.path.parent / own,)))
    config = item.config
    values = {name.replace("_", "-"): config.getoption(name, None) for name in FORWARDED}
    options = [f"--{name}={value}" for name, value in values.items() if value]
    options += ["--sudo"] * bool(config.getoption("sudo", False))
    for path in config.getoption("testinfra"):
        absolute = Path(os.path.normpath(config.invocation_params.dir / path))
        suites.append(
            PytestSuite((absolute,), tuple(options), (f"--testinfra={absolute}", *options))
        )
    return tuple(dict.fromkeys(suites))
