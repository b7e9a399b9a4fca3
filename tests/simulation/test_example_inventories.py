"""Simulated drills on every inventory that there is: each kind of fault once."""

from pathlib import Path

import pytest

from tests.support.drills.command_line import run
from tests.support.paths import ROOT

pytestmark = pytest.mark.integration

SITES = ROOT / "tests/sites"
INVENTORIES = [
    *(ROOT / f"inventory/{name}.yaml" for name in ("rack-libvirt", "example-homelab")),
    *sorted(SITES.glob("*/inventory.yaml")),
    Path(__file__).with_name("mixed.yaml"),
]
ALONE = "the inventory declares no DNS server other than "
"""Of a site with one name server; it has nothing that could answer while that is away."""


@pytest.mark.parametrize(
    "inventory", INVENTORIES, ids=lambda it: it.parent.name if it.stem == "inventory" else it.stem
)
def test_one_simulated_drill_per_fault_type_passes_on_every_example_inventory(
    inventory: Path, tmp_path: Path
) -> None:
    words = ["--simulated", "--tour", f"--inventory={inventory}", f"--drill-log={tmp_path}/log"]
    ran = run(tmp_path, "pytest", str(ROOT / "scenarios"), f"--rootdir={tmp_path}", *words)
    wrong = {
        it["scenario"]: it["reason"]
        for it in ran.summaries
        if it["verdict"] != "pass" and ALONE not in it["reason"]
    }
    assert not wrong
    assert len(ran.summaries) >= 2, ran.said
    assert ran.code in {0, 3}, ran.said
    assert all(it["simulated"] for it in ran.summaries)
