"""Tests that need the rack: real machines that really lose their power (root or sudo)."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path

import pytest

from blackstart.connect.wiring import connect
from blackstart.drivers.base import SiteDrivers
from blackstart.loader.inventory import load
from blackstart.practice.rack import enter
from tests.support.rack.command import COLD_S, rack, status
from tests.support.rack.drills import INVENTORY
from tests.support.rack.network_namespace import rack_network

HERE = Path(__file__).parent
RESET_S = 120.0
LIMIT_S = 2 * COLD_S
"""Seconds a test may take: the first one brings the rack up, with the build of its image."""


def pytest_addoption(parser: pytest.Parser) -> None:
    """Options of what is many and takes long: it is dealt out, and goes on where it was."""
    group = parser.getgroup("kill sweep", "the harness dies at every step (test_kill_sweep.py)")
    group.addoption(
        "--shard", metavar="N/M", default="1/1", help="the Nth of M parts of all points, or drifts"
    )
    group.addoption("--again", action="store_true", help="also what was good before")
    group.addoption(
        "--kill-sweep",
        metavar="DIR",
        default="reports/kill-sweep",
        help="where results lie, one file a point (default: %(default)s)",
    )
    group = parser.getgroup("incidents", "past outages are replayed (test_incidents.py)")
    group.addoption(
        "--incidents",
        metavar="DIR",
        default="reports/incidents",
        help="where records lie, one file a drift (default: %(default)s)",
    )


def pytest_configure(config: pytest.Config) -> None:
    """Make the markers known."""
    config.addinivalue_line("markers", "rack: needs the rack (several minutes, root or sudo)")
    config.addinivalue_line("markers", "incident: a past outage, replayed (within an hour, all)")


def pytest_collection_modifyitems(items: list[pytest.Item]) -> None:
    """Everything in this directory needs the rack, and time."""
    for item in items:
        if HERE in item.path.parents:
            item.add_marker(pytest.mark.rack)
            if item.get_closest_marker("timeout") is None:
                item.add_marker(pytest.mark.timeout(LIMIT_S))


@pytest.fixture(scope="session", autouse=True)
def rack_is_up() -> Iterator[None]:
    """The rack is up; one that was brought up here goes down again."""
    was_up = status()["up"]
    rack("up", timeout=COLD_S)
    yield
    if not was_up:
        rack("down")


@pytest.fixture(scope="module")
def up() -> None:
    """The rack is up, whoever had it before."""
    rack("up", timeout=COLD_S)


@pytest.fixture(scope="module")
def pristine_again(up: None) -> Iterator[None]:
    """The rack is as new afterwards; name it first, so that nothing is connected any more."""
    yield
    rack("reset", timeout=RESET_S)


@pytest.fixture(scope="module")
def inside(up: None) -> Iterator[None]:
    """This process is in the rack's network."""
    with rack_network():
        yield


@pytest.fixture(scope="module")
def secrets(up: None) -> Path:
    """The rack's secrets."""
    home = enter.rack_home()
    assert home is not None
    return home / "secrets"


@pytest.fixture(scope="module")
def site(inside: None, secrets: Path) -> Iterator[SiteDrivers]:
    """The rack as the drivers see it, from within its network."""
    with connect(load(INVENTORY), rack_secrets=secrets) as connected:
        yield connected
