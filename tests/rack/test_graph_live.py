"""``graph`` shows the deadlock of an NFS mount by name (the outage of April 2026) on a real rack.

The picture is left in ``reports/boot-graph/``.
"""

import json
from typing import Any

import pytest

from blackstart.loader.inventory import load
from blackstart.practice.rack.demo import drills
from blackstart.practice.replay.known_names import ValidIncidentNames
from blackstart.practice.replay.loading import load as load_incident
from blackstart.practice.replay.model import ConfigDrift
from tests.rack.verify_commands import Typed, as_new, typed
from tests.support.paths import ROOT
from tests.support.rack.command import on
from tests.support.rack.drills import INVENTORY

__all__ = ["as_new"]
INCIDENT, DRIFT = "2026-04-13-nas-mounts-after-power-loss", "mounts-as-they-were"
PICTURES = ROOT / "reports" / "boot-graph"
HOST = "pve1"
SERVER = "nas1.rack.test"

pytestmark = pytest.mark.topology("demo")


@pytest.fixture(scope="module")
def drift() -> ConfigDrift:
    """The incident's own, as it is replayed."""
    known = ValidIncidentNames.collect_names(ROOT / "checks", ROOT / "scenarios", load(INVENTORY))
    return load_incident(ROOT / "incidents" / INCIDENT, known).drifts[DRIFT]


@pytest.fixture(scope="module")
def drifted(as_new: None, drift: ConfigDrift) -> None:
    """Make the hypervisor mount the NAS by its name, and wait for it at boot."""
    for step in drift.apply:
        if step.host == HOST:
            on(HOST, step.run, timeout=step.timeout)


def graph(name: str) -> tuple[Typed, dict[str, Any], str]:
    """How ``blackstart graph`` ended, what it wrote as JSON, and its picture."""
    PICTURES.mkdir(parents=True, exist_ok=True)
    svg, data = PICTURES / f"{name}.svg", PICTURES / f"{name}.json"
    for file in (svg, data):
        file.unlink(missing_ok=True)
    words = ("--inventory", drills.INVENTORY, "--svg", str(svg), "--json", str(data))
    done = typed("graph", *words)
    print(svg)
    return done, json.loads(data.read_text()), svg.read_text()


def test_boot_graph_of_a_healthy_rack_has_no_cycle(as_new: None) -> None:
    done, told, svg = graph("healthy")
    assert (done.code, told["decision"], told["cycles"]) == (0, "go", [])
    assert "waits for itself" in svg, "the legend: texts of the picture are in it as comments"
    assert not [item["id"] for item in told["parts"] if item["id"].startswith("name/")]


def test_nfs_mount_by_hostname_is_reported_as_a_boot_cycle_with_evidence(drifted: None) -> None:
    done, told, svg = graph("nfs-by-name")
    assert (done.code, told["decision"]) == (1, "no-go")
    (cycle,) = (item for item in told["cycles"] if f"boot/{HOST}" in item["parts"])
    assert cycle["kind"] == "deadlock"
    assert {f"mount/{HOST}-vms", f"name/{SERVER} for {HOST}"} <= {*cycle["parts"]}
    entry, server = cycle["evidence"]
    assert f"{SERVER}:/export/vms /mnt/nas/vms nfs" in entry
    assert "dns.servers.maas" in server
    assert "/etc/fstab" in cycle["fix"]
    for evidence in (entry, server):
        assert evidence in done.said
        assert evidence[:40] in svg  # The picture truncates long lines.
    assert SERVER in svg
