"""Start the rack for each file of tests, and select the cases of sweeps. Needs root."""

import math
from collections.abc import Iterator
from pathlib import Path

import pytest

from blackstart import __version__
from blackstart.connect.wiring import connect
from blackstart.drivers.base import SiteDrivers
from blackstart.loader.inventory import load
from blackstart.pace import longer_timeouts
from blackstart.practice.rack import enter
from blackstart.practice.rack.topology import MAIN, QUICK
from tests.support.rack import sweeps
from tests.support.rack.command import COLD_S, rack, slowness, status
from tests.support.rack.drills import INVENTORY, DrillRoom
from tests.support.rack.network_namespace import rack_network
from tests.support.rack.small_sites import demo_inventory

HERE = Path(__file__).parent
RESET_S = 120.0
TIMEOUT_S = 2 * COLD_S
"""The default timeout of a test. The first one may have to build the rack's image."""


def pytest_addoption(parser: pytest.Parser) -> None:
    group = parser.getgroup("sweeps", "sweeps on the rack")
    group.addoption("--sample-sweeps", action="store_true", help="run a sample of each sweep")
    group.addoption(
        "--sweep-seed", default=__version__, help="selects the sample (default: the version)"
    )
    group.addoption(
        "--shard",
        metavar="N/M",
        default="1/1",
        help="run the Nth of M parts of the kill points and the incidents",
    )
    group.addoption("--again", action="store_true", help="repeat those that have passed before")
    group.addoption(
        "--kill-sweep",
        metavar="DIR",
        default="reports/kill-sweep",
        help="the directory for the result of each kill point (default: %(default)s)",
    )
    group.addoption(
        "--incidents",
        metavar="DIR",
        default="reports/incidents",
        help="the directory for the result of each incident (default: %(default)s)",
    )


def pytest_configure(config: pytest.Config) -> None:
    for marker in (
        "rack: needs root and the rack's image",
        "incident: replays a past outage",
        "topology(name): the rack that a file needs, or None for no running rack (default: pve)",
        "sweep(size): --sample-sweeps runs this many cases of the marked test or file",
    ):
        config.addinivalue_line("markers", marker)


def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    """Mark the tests in this directory, and reduce each sweep to its sample."""
    for item in items:
        if HERE in item.path.parents:
            item.add_marker(pytest.mark.rack)
            if item.get_closest_marker("timeout") is None:
                item.add_marker(pytest.mark.timeout(TIMEOUT_S))
    if config.getoption("sample_sweeps", default=False):
        omitted = sweeps.omitted_cases(items, config.getoption("sweep_seed"))
        config.hook.pytest_deselected(items=omitted)
        items[:] = [item for item in items if item not in omitted]


def running_topology() -> str | None:
    state = status()
    return state["topology"] if state["up"] else None


def switch_to(topology: str | None) -> None:
    """Start the rack with this topology in place of any other, or stop it for ``None``."""
    if running_topology() not in (None, topology):
        rack("down")
    if topology is not None:
        rack("up", "--topology", topology, timeout=COLD_S)


@pytest.fixture(scope="session")
def restore_rack() -> Iterator[None]:
    """Restore the rack that ran before the tests, if any."""
    previous = running_topology()
    switch_to(previous)  # This fails for the rack of another clone, which must keep running.
    yield
    switch_to(previous)


@pytest.fixture(scope="module", autouse=True)
def up(restore_rack: None, request: pytest.FixtureRequest) -> None:
    """Start the rack that the file's ``topology`` marker names."""
    marker = request.node.get_closest_marker("topology")
    topology = marker.args[0] if marker else MAIN
    if topology == QUICK.name:
        switch_to(None)  # A container always starts with new disks.
    switch_to(topology)
    if topology is None:
        rack("build", timeout=COLD_S)


@pytest.fixture(scope="module")
def pristine_again(up: None) -> Iterator[None]:
    """Reset the rack after the file. Request this first, so that connections close before it."""
    yield
    rack("reset", timeout=RESET_S)


@pytest.fixture
def reset_afterwards(up: None) -> Iterator[None]:
    """Reset the rack after the test."""
    yield
    rack("reset", timeout=RESET_S)


@pytest.fixture
def demo_room(reset_afterwards: None, tmp_path: Path) -> DrillRoom:
    """Return a runner of drills on the ``demo`` topology."""
    return DrillRoom(tmp_path, demo_inventory(tmp_path))


@pytest.fixture(scope="module")
def inside(up: None) -> Iterator[None]:
    """Move this process into the rack's network, and scale its timeouts to the rack's speed."""
    with rack_network(), longer_timeouts({"rack": math.ceil(slowness())}):
        yield


@pytest.fixture(scope="module")
def secrets(up: None) -> Path:
    """Return the directory of the rack's secrets."""
    home = enter.rack_home()
    assert home is not None
    return home / "secrets"


@pytest.fixture(scope="module")
def site(inside: None, secrets: Path) -> Iterator[SiteDrivers]:
    """Return the drivers for the rack."""
    with connect(load(INVENTORY), rack_secrets=secrets) as connected:
        yield connected
