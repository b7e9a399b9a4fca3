"""Adapts a pytest run to ``blackstart verify``, which loads this plugin with ``-p``.

It overrides the options that would split or shorten the run, and reports the run's progress.
It has no assertion: PYTEST_DONT_REWRITE.
"""

from __future__ import annotations

from collections.abc import Generator
from contextlib import suppress
from pathlib import Path

import pytest

OVERRIDES = {
    # pytest-xdist: one process reads the site once, and writes all findings.
    "numprocesses": 0,
    "dist": "no",
    "distload": False,
    "tx": [],
    "looponfail": False,
    # A failing check is a finding and no reason to stop; a file that is not collected is.
    "maxfail": 0,
    "stepwise": False,
    "usepdb": False,
    "trace": False,
    "continue_on_collection_errors": False,
}
STEPS = {
    "site": "connecting to the site",
    "looks": "reading hosts and APIs",
    "host_dues": "reading pending upgrades",
}
"""What the run does while pytest sets up a fixture."""


def pytest_addoption(parser: pytest.Parser) -> None:
    """Add the option that names the progress file."""
    parser.addoption("--progress-file", metavar="FILE", help="append each step to this file")


@pytest.hookimpl(wrapper=True, tryfirst=True)
def pytest_cmdline_main(config: pytest.Config) -> Generator[None, object, object]:
    """Apply ``OVERRIDES`` before any plugin reads its options."""
    vars(config.option).update(OVERRIDES)
    return (yield)


def pytest_runtest_setup(item: pytest.Item) -> None:
    """Report the check that begins."""
    report_step(item.config, f"running {item.name}")


@pytest.hookimpl(wrapper=True)
def pytest_fixture_setup(
    fixturedef: pytest.FixtureDef[object], request: pytest.FixtureRequest
) -> Generator[None, object, object]:
    """Report the fixtures that wait for the site."""
    if fixturedef.argname not in STEPS:
        return (yield)
    report_step(request.config, STEPS[fixturedef.argname])
    try:
        return (yield)
    finally:
        report_step(request.config, "running checks")


def report_step(config: pytest.Config, step: str) -> None:
    """Append a step to the progress file, if there is one."""
    if file := config.getoption("progress_file", None):
        with suppress(OSError), Path(file).open("a", encoding="utf-8") as progress:
            progress.write(f"{step}\n")
