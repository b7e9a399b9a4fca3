"""Adapts a pytest run to ``blackstart verify``, which loads this plugin with ``-p``.

It overrides the options that would split or shorten the run, reports the run's progress, and
passes on the services that changed after they started.
It has no assertion: PYTEST_DONT_REWRITE.
"""

import json
from collections.abc import Generator, Mapping
from contextlib import suppress
from pathlib import Path
from typing import Any

import pytest

from blackstart.plugin.pytest_private import hide_lazy_imports
from blackstart.runtime.shipped import PACKAGE, shipped_module_name
lazy from blackstart.model.hosts.boot import HostBootFacts

__dir__ = hide_lazy_imports(globals())

NO_XDIST = {"numprocesses": 0, "dist": "no", "distload": False, "tx": [], "looponfail": False}
"""The values of pytest-xdist's options with which one process runs each test once."""
OVERRIDES = {
    **NO_XDIST,  # one process reads the site once, and writes all findings
    # A failing check is a finding and no reason to stop; a file that is not collected is.
    "maxfail": 0,
    "stepwise": False,
    "usepdb": False,
    "trace": False,
    "continue_on_collection_errors": False,
}
STEPS = {
    "site": "connecting to the site",
    "raw_facts": "reading hosts and APIs",
    "pending_upgrades": "reading pending upgrades",
}
"""The progress message to show while pytest sets up each of these fixtures."""
_SHIPPED_CHECKS = PACKAGE / "checks"
_PATH_TO_CHECKS = frozenset(_SHIPPED_CHECKS.parents)


def pytest_addoption(parser: pytest.Parser) -> None:
    """Add the options that name the files for the parent process."""
    parser.addoption(
        "--changed-services", metavar="FILE", help="write the changed services as JSON, by host"
    )
    parser.addoption(
        "--progress-file", metavar="FILE", help="append each progress step to this file"
    )


@pytest.hookimpl(wrapper=True, tryfirst=True)
def pytest_cmdline_main(config: pytest.Config) -> Generator[None, object, object]:
    """Apply ``OVERRIDES`` before any plugin reads its options."""
    vars(config.option).update(OVERRIDES)
    return (yield)


def pytest_ignore_collect(collection_path: Path, config: pytest.Config) -> bool | None:
    """Skip the neighbours of the directories above the shipped checks, such as other packages.

    pytest would examine each of them on its way to the checks.
    """
    if config.args != [str(_SHIPPED_CHECKS)] or collection_path in _PATH_TO_CHECKS:
        return None
    return None if collection_path.is_relative_to(_SHIPPED_CHECKS) else True


def pytest_collectstart(collector: pytest.Collector) -> None:
    """Report the collection, during which the census connects to the site."""
    if isinstance(collector, pytest.Session):
        report_step(collector.config, "connecting to the site and loading checks")


@pytest.hookimpl(wrapper=True, tryfirst=True)
def pytest_collection_modifyitems(items: list[pytest.Item]) -> Generator[None]:
    """Remove scenarios that are in ``checks/`` or named by ``addopts``: ``verify`` only reads."""
    yield
    items[:] = [item for item in items if item.get_closest_marker("drill") is None]


def pytest_runtest_setup(item: pytest.Item) -> None:
    """Report the check that is starting; only the owner's own are named."""
    is_shipped = shipped_module_name(item.path) is not None
    report_step(item.config, "running checks" if is_shipped else f"running {item.name}")


@pytest.hookimpl(wrapper=True)
def pytest_fixture_setup(
    fixturedef: pytest.FixtureDef[object], request: pytest.FixtureRequest
) -> Generator[None, Any, Any]:
    """Report the fixtures that wait for the site, and take the changed services from its facts."""
    step, config = STEPS.get(fixturedef.argname), request.config
    if step:
        report_step(config, step)
    try:
        value = yield
    finally:
        if step:
            report_step(config, "running checks")
    if fixturedef.argname == "host_boot_facts" and (file := config.getoption("changed_services")):
        _write_changed_services(Path(file), value)
    return value


def _write_changed_services(file: Path, hosts: Mapping[str, HostBootFacts]) -> None:
    """Write each host's changed services; ``null`` where they could not be read."""
    changed = {
        host: facts.services_changed_since_start.model_dump(mode="json")["value"]
        for host, facts in hosts.items()
    }
    file.write_text(json.dumps(changed))


def report_step(config: pytest.Config, step: str) -> None:
    """Append a step to the progress file, if there is one."""
    if file := config.getoption("progress_file", None):
        with suppress(OSError), Path(file).open("a") as progress:
            progress.write(f"{step}\n")
