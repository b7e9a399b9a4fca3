"""The demo's topology matches its inventory, and the demo never claims more than it ran."""

from contextlib import nullcontext
from importlib.util import find_spec

import pytest
from click.testing import CliRunner

from blackstart.loader.inventory import load
from blackstart.model.results.verdict import Judgement, Verdict
from blackstart.practice.rack import cli, host, lifecycle
from blackstart.practice.rack.demo import prefetch, tour
from blackstart.practice.rack.demo.drills import (
    DEFECTS,
    DRILLS,
    INVENTORY,
    MAAS,
    QUICK_INVENTORY,
    REBOOT,
)
from blackstart.practice.rack.errors import RackMachineError, RackPrerequisiteError
from blackstart.practice.rack.seed import corosync, dns
from blackstart.practice.rack.topology import DEMO, PVE, QUICK
from tests.support.paths import ROOT


@pytest.mark.parametrize(("topology", "inventory"), [(DEMO, INVENTORY), (QUICK, QUICK_INVENTORY)])
def test_inventory_declares_the_machines_and_guests_of_the_topology(topology, inventory):
    site = load(ROOT / inventory)
    assert (site.site, site.rack) == (topology.site, topology.name)
    assert {name: node.address for name, node in site.nodes.items()} == {
        machine.name: machine.address for machine in topology.machines
    }
    assert {
        name: (guest.vmid, guest.address, guest.mac) for name, guest in site.guests.items()
    } == {guest.name: (guest.vmid, guest.address, guest.mac) for guest in topology.guests}


@pytest.mark.parametrize(("topology", "votes", "servers"), [(DEMO, 1, 1), (PVE, 3, 2)])
def test_single_node_topology_configures_no_quorum_device_and_only_one_name_server(
    topology, votes, servers
):
    assert corosync.total_votes(topology) == votes
    assert ("device {" in corosync.render_corosync_conf(topology)) is (votes > 1)
    assert dns.render_forward_zone(topology).count(" NS ") == servers


@pytest.mark.parametrize("module", prefetch.MODULES)
def test_prefetched_module_exists(module):
    assert find_spec(module) is not None


def test_each_demo_drill_has_a_defect_that_can_be_planted():
    assert {defect.drill for defect in DEFECTS.values()} >= set(DRILLS.values())


@pytest.mark.parametrize(
    ("name", "verdict", "reason", "is_detected"),
    [
        ("came-back", Verdict.FAIL, "media.service has failed", True),
        ("came-back", Verdict.FAIL, "corosync.service has failed", False),
        ("came-back", Verdict.UNPROVEN, "media.service could not be read", False),
        ("mounts-answer", Verdict.FAIL, "media.service has failed", False),
    ],
)
def test_planted_defect_counts_as_detected_only_by_a_failure_that_names_it(
    name, verdict, reason, is_detected
):
    judgement = Judgement(name=name, target="pve1", verdict=verdict, reason=reason)
    assert DEFECTS["nas-client"].is_detected_by([judgement]) is is_detected


def test_only_cannot_be_combined_with_a_defect():
    result = CliRunner().invoke(cli.rack, ["demo", "--defect=autostart", "--only=nas"])
    assert (result.exit_code, "leave out --only" in result.output) == (2, True)


@pytest.mark.parametrize("option", ["--only=memory", "--defect=low-memory", "--defect=nas-client"])
def test_quick_demo_rejects_a_drill_that_needs_virtual_machines(option):
    result = CliRunner().invoke(cli.rack, ["demo", "--quick", option])
    assert (result.exit_code, "leave out --quick" in result.output) == (2, True)


def run_quick_demo(monkeypatch, tmp_path, container_error):
    """Run the quick demo without machines, and return its result and what it started and ran."""
    events = []

    def start(topology, *_, **__):
        events.append(f"up {topology.name}")
        if topology is QUICK and container_error:
            raise container_error

    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path))
    monkeypatch.setattr(tour, "_find_obstacle", lambda: None)
    monkeypatch.setattr(tour, "prefetching", nullcontext)
    monkeypatch.setattr(tour, "_drill", lambda *arguments: events.append(arguments) or 0)
    monkeypatch.setattr(host, "require_root", lambda: None)
    monkeypatch.setattr(lifecycle, "up", start)
    monkeypatch.setattr(lifecycle, "down", lambda: events.append("down"))
    monkeypatch.setattr(tour.RackAccessLocation, "is_up", False)
    return CliRunner().invoke(cli.rack, ["demo", "--quick"]), events


def test_quick_demo_starts_one_container_and_ends_by_naming_the_full_demo(monkeypatch, tmp_path):
    result, events = run_quick_demo(monkeypatch, tmp_path, None)
    assert events == ["up quick", (QUICK_INVENTORY, [MAAS, REBOOT]), "down"]
    assert "rack demo  # on virtual machines" in result.output.splitlines()[-1]


def test_quick_demo_uses_virtual_machines_if_the_container_fails(monkeypatch, tmp_path):
    result, events = run_quick_demo(monkeypatch, tmp_path, RackMachineError("no loop device"))
    assert events == ["up quick", "down", "up demo", (INVENTORY, [MAAS, REBOOT]), "down"]
    assert "cannot run as a container here: no loop device" in result.output


def test_quick_demo_does_not_stop_another_rack(monkeypatch, tmp_path):
    result, events = run_quick_demo(monkeypatch, tmp_path, RackPrerequisiteError("another is up"))
    assert (result.exit_code, events) == (2, ["up quick"])


@pytest.mark.parametrize(
    ("options", "count"), [([], 4), (["--only=reboot", "--only=nas"], 2), (["--quick"], 2)]
)
def test_demo_without_cap_sys_admin_runs_simulated_drills_and_exits_as_unproven(
    tmp_path, monkeypatch, capfd, options, count
):
    (tmp_path / "status").write_text("CapBnd:\t00000000a80425fb\n")
    monkeypatch.setattr(host, "PROCESS", tmp_path / "status")
    monkeypatch.chdir(tmp_path)
    result = CliRunner().invoke(cli.rack, ["demo", *options])
    assert result.exit_code == 3, result.output
    assert "no real drill ran: root lacks CAP_SYS_ADMIN" in result.output
    assert "verify localhost" in result.output
    assert f"{count} passed" in capfd.readouterr().out
