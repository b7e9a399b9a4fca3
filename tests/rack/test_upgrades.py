"""Twelve bad upgrades are caught before they harm, and their twelve healthy neighbours pass.

The originals stay as they are to the byte, and nothing is left, also by a harness that is killed.
A rehearsal takes minutes here, so cases that do not hide each other share one.
"""

from __future__ import annotations

from collections.abc import Iterator

import pytest

from blackstart.practice.rack.network import HANDLE
from tests.rack.verify_commands import as_new
from tests.support.rack.command import on
from tests.support.rack.drills import INVENTORY
from tests.support.rack.upgrade_cases import CASES, Side
from tests.support.rack.upgrade_rounds import INSTALLED, ON_A_NODE, ROUNDS
from tests.support.rack.upgrade_runner import Bench, bench

__all__ = ["as_new"]

NODE = "pve2"
GO, NO_GO = 0, 1

pytestmark = pytest.mark.timeout(2 * 3600)


@pytest.fixture(scope="module")
def site(as_new: None, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Bench]:
    """The rack, with a repository in its network."""
    with bench(on, HANDLE, INVENTORY, tmp_path_factory.mktemp("upgrades")) as made:
        made.declare({"rehearse": {"share": 0.9, "boot_budget": "150s", "upgrade_budget": "10m"}})
        yield made


@pytest.fixture(scope="module")
def guests(site: Bench) -> Bench:
    """Its guests have the old side of their cases, and backups."""
    site.install(INSTALLED)
    return site


@pytest.fixture(scope="module")
def nodes(site: Bench) -> Bench:
    """Every host has package lists and nothing due, and one node has a service to upgrade."""
    site.prepare_node(NODE)
    return site


@pytest.mark.parametrize("name", ROUNDS)
def test_upgrade_test_on_restored_guests_fails_broken_upgrades_and_passes_working_upgrades(
    guests: Bench, name: str
) -> None:
    side, due = ROUNDS[name]
    guests.rehearse(due, side)


def test_killed_upgrade_rehearsal_leaves_nothing_on_the_rack(guests: Bench) -> None:
    guests.kill({"k3s2": ["script"]}, "installing")


def test_verify_before_upgrade_is_no_go_for_broken_kernels(nodes: Bench) -> None:
    assert nodes.foresee(NODE, ON_A_NODE, "bad") == NO_GO


def test_verify_before_upgrade_is_go_for_working_kernels(nodes: Bench) -> None:
    assert nodes.foresee(NODE, ON_A_NODE, "good") == GO


@pytest.mark.parametrize(("side", "after"), [("bad", NO_GO), ("good", GO)])
def test_verify_after_upgrade_compares_a_node_with_its_earlier_state(
    nodes: Bench, side: Side, after: int
) -> None:
    assert nodes.compare(NODE, side) == (GO, after)


def test_upgrade_cases_cover_twelve_harmful_and_twelve_harmless_upgrades() -> None:
    for side in ("bad", "good"):
        rounds = (due for which, due in ROUNDS.values() if which == side)
        rehearsed = [name for due in rounds for names in due.values() for name in names]
        assert sorted([*rehearsed, *ON_A_NODE]) == sorted(CASES)
    assert len(CASES) == 12
