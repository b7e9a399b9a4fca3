"""Drills of a NAS that is a guest."""

import pytest

from blackstart import (
    block_ports_on_nas,
    cut_off_from_nas,
    reboot,
    reboot_guest,
    stop_guest,
    stop_nas_file_server,
    unexport_nas_shares,
)
from blackstart.errors import BlackstartError
from blackstart.practice.simulation.world import SimulatedFailures, SimulatedSiteState
from tests.support.drills.harness import Harness
from tests.support.drills.world_state import differences_from_initial_state
from tests.support.sites.nas_guest import nas_guest_site, run_drill

pytestmark = pytest.mark.extended


@pytest.mark.parametrize(
    "fault",
    [
        stop_nas_file_server("nas"),
        block_ports_on_nas("nas"),
        unexport_nas_shares("nas"),
        cut_off_from_nas("desk"),
        reboot("pve"),
        reboot_guest("nas"),
        stop_guest("nas"),
    ],
    ids=lambda fault: fault.name,
)
def test_mount_of_a_nas_guest_is_in_the_blast_radius_and_recovers(tmp_path, fault):
    world = SimulatedSiteState(nas_guest_site())
    harness = Harness(tmp_path, world)
    assert run_drill(harness, fault) == "pass"
    assert differences_from_initial_state(world) == ()
    assert "mount/media" in harness.journal().of("fault.planned")[0].data["plan"]["blast_radius"]


def test_client_fails_the_hypervisors_reboot_if_the_nas_guest_stays_off(tmp_path):
    world = SimulatedSiteState(nas_guest_site(), SimulatedFailures(never_returns={"nas"}))
    harness = Harness(tmp_path, world)
    assert run_drill(harness, reboot("pve")) == "fail"
    judgements = [entry.data for entry in harness.journal().of("judgement")]
    failed = {(row["name"], row["target"]) for row in judgements if row["verdict"] == "fail"}
    assert ("mounts-answer", "media") in failed


def test_nas_guest_without_a_login_is_drilled_through_its_hypervisor(tmp_path):
    inventory = nas_guest_site(ssh=False, may_break={})
    assert run_drill(Harness(tmp_path, SimulatedSiteState(inventory)), reboot("pve")) == "pass"


def test_consent_to_stop_the_file_server_of_a_guest_needs_its_login():
    with pytest.raises(BlackstartError, match="nas-stop is injected over ssh, but guest 'nas'"):
        nas_guest_site(ssh=False)
