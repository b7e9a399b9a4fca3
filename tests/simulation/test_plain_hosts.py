"""Drills of services on a node without guests."""

import pytest

from blackstart import (
    default_invariants,
    fill_memory_until_oom,
    no_oom_kills,
    remove_compose_containers,
    renew_lease,
    sync_maas_images,
)
from blackstart.drills.engine import DrillFailed
from blackstart.errors import InventoryError, Refusal
from blackstart.loader.inventory import load, parse
from blackstart.model.outages.subjects import subjects_of
from blackstart.practice.simulation.world import SimulatedFailures, SimulatedSiteState
from tests.support.drills.command_line import run
from tests.support.drills.fault_families import shared_site
from tests.support.drills.harness import Harness
from tests.support.drills.service_drills import FILE, drill, run_to_end, run_to_open_fault
from tests.support.drills.world_state import differences_from_initial_state

TEXT = FILE.read_text()


@pytest.mark.parametrize("text", [TEXT, TEXT.replace("guest: box", "host: box")])
def test_inventory_accepts_either_host_or_guest_as_the_key_for_where_a_service_runs(text):
    site = parse(text, "site")
    entries = [site.maas, site.dns.servers["main"], site.dhcp["main"], site.compose["photos"]]
    assert {entry.host for entry in entries} == {"box"}
    assert {it.under for it in subjects_of(site)} == {None, "node/box"}


def test_inventory_service_with_both_host_and_guest_keys_is_rejected():
    with pytest.raises(InventoryError, match="'guest' is the earlier name of 'host'"):
        parse(TEXT.replace("eth0, guest: box", "eth0, guest: box, host: box"), "site")


@pytest.mark.extended
def test_service_drills_run_on_a_host_without_guests_and_skipped_drills_say_why(tmp_path):
    chosen = "dns_restart or dhcp_restart or docker or full_disk or memory or guest_stop"
    chosen += " or maas_restart or image_sync or dhcp_away or nas_stops"
    chosen += " or containers_lost or lease_renewal"
    ran = run(
        tmp_path,
        *("blackstart", "drill", "--simulated", f"--inventory={FILE}", "-k", chosen),
        "--waive=out-of-band=a keyboard is attached",
    )
    passed = {it["scenario"] for it in ran.summaries if it["verdict"] == "pass"}
    expected = (
        *("docker_restart", "docker_is_killed", "dns_restart", "dhcp_restart"),
        *("containers_lost", "full_disk_of_a_guest", "memory_share_of_a_node"),
        *("maas_restart", "dhcp_away_for_longer_than_a_lease", "lease_renewal"),
        *("image_sync", "image_sync_under_pressure"),
    )
    assert {f"test_{name}[box]" for name in expected} <= passed, ran.said
    assert "runs only when selected by name: -k test_memory_until_oom" in ran.said
    assert "test_guest_stop" in ran.said
    assert "the inventory declares no running guest" in ran.said
    assert "test_nas_stops: the inventory declares no NFS mount" in ran.said
    assert "could be injected" not in ran.said
    assert "no Docker Compose project" not in ran.said


def test_scenario_for_guests_only_is_skipped_when_the_service_runs_directly_on_a_node(tmp_path):
    (tmp_path / "test_own.py").write_text(
        "import pytest\n"
        "@pytest.mark.drill(fault='service-restart', serving='compose', budget='5m')\n"
        "def test_own(drill, target_guest):\n"
        "    raise AssertionError(target_guest)\n"
    )
    ran = run(tmp_path, "pytest", "--simulated", f"--inventory={FILE}", "-rs", "test_own.py")
    assert "the scenario is for guests only, and compose runs on box" in ran.said


def test_container_deletion_fault_on_a_node_restarts_docker_instead_of_rebooting(tmp_path):
    harness, made, block = drill(tmp_path, remove_compose_containers("box"))
    assert "every other Docker container on box" in run_to_end(made, block).blast_radius
    assert harness.world.bitten == ["wipe box", "restart-unit box"]
    assert differences_from_initial_state(harness.world) == ()


def test_drill_fails_and_restores_deleted_containers_when_the_node_does_not_redeploy_them(tmp_path):
    harness, made, block = drill(
        tmp_path, remove_compose_containers("box"), SimulatedFailures(no_redeploy=True)
    )
    with pytest.raises(DrillFailed, match=r"photos was not redeployed.*/srv/photos .*up --det"):
        run_to_end(made, block)
    assert differences_from_initial_state(harness.world) == ()


def test_container_deletion_fault_on_a_guest_deletes_the_containers_then_stops_the_guest(tmp_path):
    harness, made, block = drill(
        tmp_path, remove_compose_containers("box"), inventory=shared_site()
    )
    run_to_end(made, block)
    assert harness.world.bitten == ["wipe box", "stop-guest a1"]


def test_oom_drill_passes_when_the_killed_service_restarts_by_itself(tmp_path):
    harness, made, block = drill(tmp_path, fill_memory_until_oom("box"))
    run_to_end(made, block)
    (active,) = harness.journal().of("fault.active")
    assert "killed docker of docker.service" in active.data["proof"]


def test_oom_drill_fails_and_restarts_the_killed_service_when_it_stays_down(tmp_path):
    lies = SimulatedFailures(stays_down=frozenset({"docker.service"}))
    harness, made, block = drill(tmp_path, fill_memory_until_oom("box"), lies)
    with pytest.raises(DrillFailed, match=r"killed and not running: docker\.service \(set Restart"):
        run_to_end(made, block)
    assert differences_from_initial_state(harness.world) == ()


def test_oom_drill_fails_when_another_service_crashes_even_though_the_undo_restarts_it(tmp_path):
    harness, made, block = drill(tmp_path, fill_memory_until_oom("box"))
    host = harness.world.hosts["box"]
    *_, bystander = host.units

    def scenario():
        with block:
            made.recovers(*default_invariants(made.inventory))
            host.stop(bystander)

    with pytest.raises(DrillFailed, match=f"crashed and not running: {bystander}"):
        scenario()
    assert differences_from_initial_state(harness.world) == ()


def test_oom_drill_on_a_host_without_guests_is_refused_unless_selected_by_name(tmp_path):
    harness, made, block = drill(tmp_path, fill_memory_until_oom("box"), named=False)
    with pytest.raises(Refusal, match="runs only when selected by name"):
        run_to_end(made, block)
    assert harness.world.bitten == []


def test_drill_fails_and_restarts_docker_when_a_maas_image_import_gets_it_oom_killed(tmp_path):
    lies = SimulatedFailures(import_kills=True, stays_down=frozenset({"docker.service"}))
    harness, made, block = drill(tmp_path, sync_maas_images("box"), lies)

    def scenario():
        with block:
            made.recovers(no_oom_kills())
            made.hold(120)

    with pytest.raises(DrillFailed, match=r"the kernel of box killed .*docker\.service"):
        scenario()
    assert harness.world.hosts["box"].active("docker.service")


def test_dhcp_renewal_drill_is_refused_on_a_node_without_a_bmc(tmp_path):
    harness, made, block = drill(tmp_path, renew_lease("box"))
    with pytest.raises(Refusal, match="out-of-band: box declares no BMC"):
        run_to_end(made, block)
    assert harness.world.bitten == []


@pytest.mark.parametrize("by_dead_man", [True, False], ids=["dead-man", "recover"])
@pytest.mark.parametrize("make", [remove_compose_containers, fill_memory_until_oom, renew_lease])
def test_deadman_timer_or_recover_restores_a_node_when_blackstart_dies_after_injection(
    tmp_path, make, by_dead_man
):
    lies = SimulatedFailures(
        no_redeploy=True,
        stays_down=frozenset({"docker.service"} if make is fill_memory_until_oom else ()),
        deadman_idle=not by_dead_man,
    )
    harness = Harness(tmp_path, SimulatedSiteState(load(FILE), lies))
    plan = run_to_open_fault(harness, make("box"))
    assert differences_from_initial_state(harness.world)
    if by_dead_man:
        harness.world.clock.sleep(plan.deadman.lease_s + 10)
    else:
        assert [it.proof.holds for it in harness.recover()] == [True]
    assert differences_from_initial_state(harness.world) == ()
