"""Evaluates the preconditions for ``verify --before``, which loads this plugin with ``-p``.

That happens after the checks, so that the result is recent and their commands are not seen as work.
It has no assertion: PYTEST_DONT_REWRITE.
"""

from collections.abc import Callable, Iterator
from contextlib import suppress
from functools import partial
from pathlib import Path

import pytest

from blackstart.errors import BlackstartError
from blackstart.model.outages.operation import parse_act
from blackstart.model.snapshots.precondition_facts import SiteActivity
from blackstart.observe.collect.activity import read_activity
from blackstart.plugin.fact_fixtures import SERVICE_FINDINGS
from blackstart.plugin.pytest_private import hide_lazy_imports
from blackstart.plugin.verify import report_step
from blackstart.verify.verification.preconditions import (
    PROBLEMS,
    FactsReadByChecks,
    find_problems,
    find_silent_machines,
)
lazy from blackstart.plugin.engine import read_activity_on_workers

__dir__ = hide_lazy_imports(globals())


def pytest_addoption(parser: pytest.Parser) -> None:
    """Add the options that name the operation and the file for its problems."""
    parser.addoption("--preconditions-of", metavar="OPERATION", help="the planned operation")
    parser.addoption("--preconditions", metavar="FILE", help="write the problems as JSON")


@pytest.fixture(scope="session", autouse=True)
def _write_preconditions(request: pytest.FixtureRequest) -> Iterator[None]:
    """Write the problems. Without the file, ``verify`` reports the preconditions as unproven."""
    config, fixture = request.config, request.getfixturevalue
    inventory, engine = fixture("inventory"), config.getoption("engine")
    snapshots = None
    with suppress(BlackstartError):  # the checks report it
        snapshots = FactsReadByChecks(
            inventory, *map(fixture, ("facts", "host_boot_facts", "hypervisor_and_bmc_facts"))
        )
    read: Callable[..., SiteActivity]
    site = None if engine else fixture("site")
    if site is None:
        read = partial(read_activity_on_workers, engine, inventory)
    else:
        read = partial(read_activity, site)
    yield
    if snapshots is not None:
        report_step(config, "looking for running backups and other work")
        act = parse_act(config.getoption("preconditions_of"), inventory)
        with suppress(BlackstartError, OSError):
            problems = find_problems(act, snapshots, read, config.stash.get(SERVICE_FINDINGS, ()))
            if site is not None:
                problems |= find_silent_machines(site)
            Path(config.getoption("preconditions")).write_bytes(PROBLEMS.dump_json(problems))
