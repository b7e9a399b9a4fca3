"""Records the state of every host before the checks, sharing their connections.

Only ``verify`` loads this plugin, with ``-p``, before and after an upgrade.
It has no assertion: PYTEST_DONT_REWRITE.
"""

from functools import partial
from pathlib import Path

import pytest

from blackstart.drivers.base import SiteDrivers
from blackstart.plugin.census import BOOT_WAIT, BootWait
from blackstart.plugin.fact_fixtures import HOST_STATES
from blackstart.plugin.verify import report_step
from blackstart.predict.upgrades.collect_states import read_hosts
from blackstart.predict.upgrades.rollback import READINGS
from blackstart.predict.upgrades.store import saved_states
from blackstart.runtime.directories import SiteDirectories, using_directories
from blackstart.runtime.permissions import write_private
from blackstart.verify.verification.late_apis import wait_for_apis


def pytest_addoption(parser: pytest.Parser) -> None:
    """Add the options that name the files of the hosts' states."""
    parser.addoption("--states", metavar="FILE", help="write the state of each host as JSON")
    parser.addoption("--site-directory", default="", help="the directory with the site's reports/")
    parser.addoption(
        "--saved-states",
        choices=("site", "hosts"),
        help="after an upgrade: whether the states were saved for a site or for named hosts",
    )


def pytest_configure(config: pytest.Config) -> None:
    """Have the census wait for the hosts to recover from an upgrade."""
    if config.getoption("saved_states"):
        wait: BootWait = partial(_wait_for_upgraded_hosts, config)
        config.stash[BOOT_WAIT] = wait


def _wait_for_upgraded_hosts(config: pytest.Config, site: SiteDrivers) -> bool:
    _record(config, site)
    report = partial(report_step, config)
    wait_for_apis(site, config.stash[HOST_STATES], site.inventory.settle, report)
    return True


@pytest.fixture(scope="session", autouse=True)
def _record_host_states(request: pytest.FixtureRequest) -> None:
    site = request.getfixturevalue("site")
    if HOST_STATES not in request.config.stash:
        _record(request.config, site)


def _record(config: pytest.Config, site: SiteDrivers) -> None:
    report_step(config, "reading the state of each host")
    option = config.getoption
    here = option("here") if option("saved_states") == "hosts" else None
    with using_directories(SiteDirectories(Path(option("site_directory")))):
        saved = saved_states(site.inventory, here) if option("saved_states") else None
    readings = read_hosts(site, saved, partial(report_step, config))
    write_private(Path(option("states")), READINGS.dump_json(readings))
    answered = {host: it.state for host, it in readings.items() if it.state.system.known}
    config.stash[HOST_STATES] = answered
