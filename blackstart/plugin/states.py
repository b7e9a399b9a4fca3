"""Records the state of every host after the checks, reusing their connections.

Only ``verify`` loads this plugin, with ``-p``, before and after an upgrade.
"""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path

import pytest

from blackstart.plugin.verify import report_step
from blackstart.safety.private import write_private
from blackstart.upgrades.collect_states import read_hosts
from blackstart.upgrades.rollback import READINGS
from blackstart.upgrades.store import saved_states


def pytest_addoption(parser: pytest.Parser) -> None:
    """Add the options that name the files of the hosts' states."""
    parser.addoption("--states", metavar="FILE", help="write the state of each host as JSON")
    parser.addoption(
        "--saved-states",
        choices=("site", "hosts"),
        help="after an upgrade: whether the states were saved for a site or for named hosts",
    )


@pytest.fixture(scope="session", autouse=True)
def _record_host_states(request: pytest.FixtureRequest) -> Iterator[None]:
    site = request.getfixturevalue("site")
    yield
    report_step(request.config, "reading the state of each host")
    option = request.config.getoption
    here = option("here") if option("saved_states") == "hosts" else None
    saved = saved_states(site.inventory, here) if option("saved_states") else None
    write_private(Path(option("states")), READINGS.dump_json(read_hosts(site, saved)))
