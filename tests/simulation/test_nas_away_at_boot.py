"""The shipped drill of a client that boots without its NAS, on the simulated site of the cases."""

import runpy
from pathlib import Path

import pytest

from blackstart.drills.engine import DrillFailed
from blackstart.loader.inventory import load
from blackstart.practice.simulation.world import SimulatedSiteState
from tests.support.drills.fault_families import CASES
from tests.support.drills.harness import Harness
from tests.support.drills.world_state import differences_from_initial_state
from tests.support.paths import ROOT

pytestmark = pytest.mark.extended

SCENARIO = runpy.run_path(str(ROOT / "scenarios/test_nas_outage.py"))[
    "test_nas_is_away_while_a_client_boots"
]


def test_drill_passes_when_an_nfs_client_boots_while_the_nas_is_down(tmp_path: Path) -> None:
    world = SimulatedSiteState(load(CASES / "inventory.yaml"))
    SCENARIO(Harness(tmp_path, world).drill(budget_s=900.0), "nas1")
    assert differences_from_initial_state(world) == ()


def test_drill_fails_when_an_nfs_client_hangs_at_boot_waiting_for_the_nas(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setitem(SCENARIO.__globals__, "has_booted", lambda *_: False)
    world = SimulatedSiteState(load(CASES / "inventory.yaml"))
    with pytest.raises(DrillFailed, match="did not finish booting within"):
        SCENARIO(Harness(tmp_path, world).drill(budget_s=900.0), "nas1")


@pytest.mark.parametrize("change", [{"host": "a1", "protocol": "smb"}, {"host": "nas1"}])
def test_boot_without_nas_drill_reboots_only_an_nfs_client_not_an_smb_client_or_the_nas(
    tmp_path: Path, change: dict
) -> None:
    site = load(CASES / "inventory.yaml")
    mounts = {"other": site.mounts["media"].model_copy(update=change), **site.mounts}
    world = SimulatedSiteState(site.model_copy(update={"mounts": mounts}))
    SCENARIO(Harness(tmp_path, world).drill(budget_s=900.0), "nas1")
    assert [name for name, node in world.nodes.items() if node.boot > 1] == ["a2"]
