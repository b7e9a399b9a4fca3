"""The checks and scenarios of 0.9.0 work unchanged in a user's own folder."""

import os
import re
import runpy
import subprocess

import pytest

from blackstart.copies.rehearsal.model import RestoreBatch
from blackstart.loader.inventory import load
from blackstart.model.results.finding import FINDINGS
from blackstart.practice.simulation.world import SimulatedSiteState
from tests import preloaded
from tests.support.drills.fault_families import copies, shared_site
from tests.support.drills.guest_copies import LiesOfCopies
from tests.support.drills.harness import Harness
from tests.support.paths import ROOT

pytestmark = [pytest.mark.extended, pytest.mark.release]

RELEASE = "fb87a35a2"
EARLIER_RELEASES = (
    *("5f579ac", "5cc2fd6e", "befa9636", "278e0559", "776cf72b"),
    *("524ef6c2", "c12a0586", "bbe1dbf7", "be501edc", "a5fa293e"),
)
CONNECT = """
from blackstart.connect import wiring
from tests.support.sites import site_loader

wiring.connect = lambda *_, **__: site_loader.connect(site_loader.HERE / {site!r})
"""


def extract(commit, folder, *paths):
    """Copy some paths of a commit into a folder, or skip the test without that commit."""
    # CI runs this as root in another user's clone, which git would refuse to read.
    command = ["git", "-c", f"safe.directory={ROOT}", "-C", str(ROOT), "archive", commit, *paths]
    environment = {**os.environ, "LC_ALL": "C"}
    done = subprocess.run(command, env=environment, capture_output=True, timeout=60, check=False)
    if re.search(rb"not a (valid object name|tree object|git repository)", done.stderr, re.I):
        pytest.skip(f"{commit} is not in this clone's history")
    assert done.returncode == 0, done.stderr
    subprocess.run(["tar", "-x", "-C", folder], input=done.stdout, timeout=60, check=True)


@pytest.fixture
def folder(tmp_path):
    """Return a folder with the release's checks, scenarios and inventories."""
    extract(RELEASE, tmp_path, "checks", "scenarios", "inventory")
    return tmp_path


def run_pytest(folder, *arguments):
    return subprocess.run(
        [preloaded.executable(), "-m", "pytest", "-q", "--assert=plain", "-Werror", *arguments],
        cwd=folder,
        env={**os.environ, "PYTHONPATH": str(ROOT)},
        capture_output=True,
        text=True,
        timeout=280,
        check=False,
    )


@pytest.mark.parametrize("commit", [*EARLIER_RELEASES, RELEASE])
def test_inventories_of_every_release_load(commit, tmp_path):
    extract(commit, tmp_path, "inventory")
    assert len([load(file) for file in (tmp_path / "inventory").glob("*.yaml")]) >= 2


@pytest.mark.integration
@pytest.mark.smoke
def test_checks_and_scenarios_are_collected(folder):
    inventory = ("--inventory", "inventory/example-homelab.yaml")
    done = run_pytest(folder, "--collect-only", "checks", "scenarios", *inventory)
    assert done.returncode == 0, done.stdout[-2000:]
    own = [line for line in done.stdout.splitlines() if re.match(r"(checks|scenarios)/.*::", line)]
    assert len(own) == 887


@pytest.mark.integration
@pytest.mark.smoke
@pytest.mark.parametrize("site", ["proxmox-9-zfs", "ubuntu-24.04-libvirt"])
def test_checks_judge_a_site(site, folder):
    (folder / "conftest.py").write_text(CONNECT.format(site=site))
    inventory = ("--inventory", str(ROOT / "tests/sites" / site / "inventory.yaml"))
    run_pytest(folder, "checks", "--shipped=none", "--findings", "findings.json", *inventory)
    findings = FINDINGS.validate_json((folder / "findings.json").read_bytes())
    assert len({finding.check for finding in findings if finding.verdict == "pass"}) > 30
    assert [finding for finding in findings if "the check crashed" in finding.problem] == []


@pytest.mark.integration
@pytest.mark.smoke
def test_scenarios_pass_in_the_simulation(folder):
    names = "test_node_reboot and pve1 or test_cold_start or test_docker_restart or short_outage"
    options = ("--shipped=none", "--simulated", "--inventory=inventory/rack.yaml", "-k", names)
    done = run_pytest(folder, "scenarios", *options)
    assert done.returncode == 0, done.stdout[-4000:]


@pytest.mark.parametrize(("name", "lost"), [("test_restore", None), ("test_node_lost", "a2")])
def test_rehearsals_pass_in_the_simulation(name, lost, folder):
    """``--simulated`` skips these scenarios, because only ``rehearse`` gives them a batch."""
    scenario = runpy.run_path(str(folder / f"scenarios/{name}.py"))[name]
    harness = Harness(folder, SimulatedSiteState(shared_site(), LiesOfCopies()))
    scenario(
        harness.drill(budget_s=900.0), RestoreBatch(host="a1", copies=copies("box"), lost=lost)
    )
    assert harness.verdict() == "pass"
