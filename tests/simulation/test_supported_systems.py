"""Each example inventory plans and simulates the drills that the manual promises for it."""

import re

import pytest

from blackstart import cold_start
from blackstart.loader.inventory import load
from blackstart.practice.simulation.world import SimulatedSiteState
from tests.support.drills.command_line import run
from tests.support.paths import ROOT
from tests.support.sites.simulated import site_of

pytestmark = pytest.mark.integration

PAGE = (ROOT / "docs/reference/supported-systems.md").read_text()
PROMISED = {
    name: re.findall(r"`(test_\S+)`", drills)
    for name, drills in re.findall(r"^\| \[(example-\S+\.yaml)\].*\|(.*)\|$", PAGE, re.MULTILINE)
}


def run_promised_drills(tmp_path, name, *options):
    inventory = tmp_path / name
    example = (ROOT / "inventory" / name).read_text()
    inventory.write_text(example.replace("# may_break:", "may_break:"))
    arguments = [str(ROOT / "scenarios"), f"--rootdir={tmp_path}", f"--inventory={inventory}"]
    arguments += ["--simulated", f"--drill-log={tmp_path}/log", "-k", " or ".join(PROMISED[name])]
    return run(tmp_path, "pytest", *arguments, *options)


def test_page_lists_every_short_example():
    examples = {path.name for path in ROOT.glob("inventory/example-*.yaml")}
    assert PROMISED.keys() == examples - {"example-homelab.yaml"}


@pytest.mark.parametrize("name", PROMISED)
def test_promised_drills_pass_in_a_simulation(tmp_path, name):
    result = run_promised_drills(tmp_path, name)
    assert result.code == 0, result.said
    verdicts = {summary["scenario"]: summary["verdict"] for summary in result.summaries}
    assert verdicts == dict.fromkeys(PROMISED[name], "pass")
    assert not [
        summary["not_permitted"] for summary in result.summaries if summary["not_permitted"]
    ]


@pytest.mark.parametrize("name", PROMISED)
def test_promised_drills_are_ready_in_a_plan(tmp_path, name):
    result = run_promised_drills(tmp_path, name, "--plan")
    assert result.code == 0, result.said
    assert f"{len(PROMISED[name])} passed" in result.said


def test_cold_start_leaves_an_appliance_on():
    inventory = load(ROOT / "inventory/example-proxmox-pihole.yaml")
    plan = cold_start("home").plan(site_of(SimulatedSiteState(inventory)))
    assert plan.nodes_down == plan.consent_required_from == ("pve",)
    assert plan.notices == ("router has no login, so it keeps its power",)
