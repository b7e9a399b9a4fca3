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


def pytest_addoption(parser: pytest.Parser) -> None:
    """Add the option that names the file for the hosts' states."""
    parser.addoption("--states", metavar="FILE", help="write the state of each host as JSON")


@pytest.fixture(scope="session", autouse=True)
def _record_host_states(request: pytest.FixtureRequest) -> Iterator[None]:
    site = request.getfixturevalue("site")
    yield
    report_step(request.config, "reading the state of each host")
    write_private(Path(request.config.getoption("states")), READINGS.dump_json(read_hosts(site)))
