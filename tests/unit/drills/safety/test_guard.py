"""Every guard shown red, and quiet when there is nothing to say."""

from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest

from blackstart.drills.safety import halt
from blackstart.errors import Unreachable
from blackstart.model.snapshots.facts import Observed
from blackstart.practice.simulation.drivers import SimulatedPowerDriver
from blackstart.practice.simulation.world import SimulatedFailures, SimulatedSiteState
from tests.support.drills.guard_inputs import damaged, refusal, refusals, request_for, unreverted
from tests.support.guards.consent import without_consent
from tests.support.sites.inventories import small_site


def test_no_safety_guard_refuses_a_drill_on_a_healthy_site_with_the_arm_option(
    tmp_path: Path,
) -> None:
    assert refusals(request_for(tmp_path)) == {}


@pytest.mark.parametrize("armed", [None, "home", ""])
def test_drill_is_refused_unless_the_arm_option_gives_the_site_name(
    tmp_path: Path, armed: str | None
) -> None:
    assert "--arm lab" in refusals(request_for(tmp_path, armed=armed))["armed"]


def test_power_cut_is_refused_when_the_host_has_opted_in_only_to_other_faults(
    tmp_path: Path,
) -> None:
    said = refusals(request_for(tmp_path, inventory=without_consent("power-cut")))
    assert said == {
        "consent": "a1 has not opted in to power-cut; to allow it, run: "
        "blackstart inventory allow a1 power-cut --until 2028-01-15"
    }


def test_drill_is_refused_when_the_hosts_opt_in_to_the_fault_has_expired(tmp_path: Path) -> None:
    def years_later(world: SimulatedSiteState) -> None:
        world.clock.epoch = 4_102_444_800.0  # 2100-01-01

    said = refusals(request_for(tmp_path, spoil=years_later))
    assert said == {
        "consent": (
            "the consent of a1 to power-cut expired on 2099-12-31; to allow it, run: "
            "blackstart inventory allow a1 power-cut --until 2101-01-01"
        )
    }


def test_drill_is_refused_while_an_earlier_fault_is_not_reverted(tmp_path: Path) -> None:
    assert "power-cut on a1" in refusals(unreverted(tmp_path))["nothing-open"]


def test_drill_is_refused_when_a_journal_is_damaged(tmp_path: Path) -> None:
    assert "cannot be trusted" in refusals(damaged(tmp_path))["nothing-open"]


def test_drill_refusal_for_a_stopped_guest_suggests_qm_start(tmp_path: Path) -> None:
    def stop_box(world: SimulatedSiteState) -> None:
        world.guests["box"].up_at = None

    said = refusals(request_for(tmp_path, spoil=stop_box))["healthy"]
    assert said.startswith(
        "guest box is stopped; fix that guest first (qm start 102 on a1, and check its logs)"
    )


def test_drill_refusal_for_a_guest_that_has_not_booted_suggests_opening_its_console(
    tmp_path: Path,
) -> None:
    request = request_for(tmp_path)
    facts = request.facts.guests["box"]
    hangs = facts.model_copy(update={"booted": facts.booted.model_copy(update={"value": False})})
    guests = {**request.facts.guests, "box": hangs}
    seen = replace(request, facts=request.facts.model_copy(update={"guests": guests}))
    said = refusals(seen)["healthy"]
    assert (
        "has not booted; fix that guest first (qm terminal 102 on a1, and check its logs)" in said
    )


@pytest.mark.parametrize(
    ("state", "command"),
    [("paused", "resume"), ("pmsuspended", "dompmwakeup"), ("stopped", "start")],
)
def test_drill_refusal_suggests_virsh_resume_wakeup_or_start_to_match_the_guest_state(
    tmp_path: Path, state: str, command: str
) -> None:
    """``virsh start`` refuses one that is only paused: the domain is already active."""
    request = request_for(tmp_path)
    inventory = request.site.inventory
    a1 = inventory.nodes["a1"].model_copy(update={"api": "libvirt"})
    own = inventory.guests["box"].model_copy(update={"vmid": None, "kind": None})
    changed = inventory.model_copy(
        update={
            "nodes": {**inventory.nodes, "a1": a1},
            "guests": {**inventory.guests, "box": own},
        }
    )
    status = Observed(source="ssh a1: virsh dominfo box", value=state)
    box = request.facts.guests["box"].model_copy(update={"status": status})
    guests = {**request.facts.guests, "box": box}
    seen = replace(
        request,
        site=replace(request.site, inventory=changed),
        facts=request.facts.model_copy(update={"guests": guests}),
    )
    said = refusals(seen)["healthy"]
    assert f"(virsh --connect qemu:///system {command} box on a1, and check its logs)" in said


def test_drill_is_refused_when_a_host_does_not_respond(tmp_path: Path) -> None:
    def lose_a2(world: SimulatedSiteState) -> None:
        world.nodes["a2"].up_at = world.clock.now + 1000

    assert "a2 does not respond" in refusals(request_for(tmp_path, spoil=lose_a2))["healthy"]


def test_drill_is_refused_when_the_cluster_has_already_lost_quorum(tmp_path: Path) -> None:
    said = refusals(request_for(tmp_path, lies=SimulatedFailures(quorate=False)))
    assert said["quorum"] == "the cluster has no quorum now"


def test_drill_refusal_quotes_the_api_error_when_quorum_could_not_be_read(tmp_path: Path) -> None:
    request = request_for(tmp_path)
    why = Observed[Any](source="api GET cluster/status", error="a2 in no cluster with a1")
    for part in ("quorate", "online"):
        assert request.facts.proxmox_cluster is not None
        cluster = request.facts.proxmox_cluster.model_copy(update={part: why})
        facts = request.facts.model_copy(update={"proxmox_cluster": cluster})
        assert refusal("quorum", replace(request, facts=facts)) == (
            "could not determine whether the cluster has quorum "
            "(api GET cluster/status: a2 in no cluster with a1)"
        )


def test_drill_is_refused_when_the_fault_would_cost_the_cluster_its_quorum(tmp_path: Path) -> None:
    said = refusals(request_for(tmp_path, lies=SimulatedFailures(votes=2)))
    assert "has 1 of 2 members left and needs 2" in said["quorum"]
    assert said["quorum"].endswith("--waive quorum=REASON")


def test_drill_is_refused_when_the_quorum_votes_are_unreadable(tmp_path: Path) -> None:
    request = request_for(tmp_path)
    cluster = request.facts.proxmox_cluster
    assert cluster is not None
    blind = cluster.votes.model_copy(update={"value": None, "error": "permission denied"})
    facts = request.facts.model_copy(
        update={"proxmox_cluster": cluster.model_copy(update={"votes": blind})}
    )
    said = refusals(replace(request, facts=facts))
    assert "permission denied" in said["quorum"]


def test_power_cut_is_refused_when_the_bmc_reports_power_off(tmp_path: Path) -> None:
    said = refusals(request_for(tmp_path, lies=SimulatedFailures(controller_state="off")))
    assert said == {"out-of-band": "the BMC of a1 reports that the power is off"}


def test_power_cut_is_refused_when_the_bmc_is_unreachable(tmp_path: Path) -> None:
    class Dead(SimulatedPowerDriver):
        def state(self, host: str) -> None:  # type: ignore[override]
            raise Unreachable("connection refused")

    request = request_for(tmp_path)
    site = replace(request.site, power=Dead(SimulatedSiteState(small_site())))
    assert "connection refused" in refusals(replace(request, site=site))["out-of-band"]


def test_graceful_reboot_does_not_require_a_bmc(tmp_path: Path) -> None:
    request = request_for(tmp_path, lies=SimulatedFailures(controller_state="off"), cut=False)
    assert refusals(request) == {}


def test_refusal_of_a_drill_on_a_halted_site_prints_the_reason_and_the_resume_command(
    tmp_path: Path,
) -> None:
    halt.halt(tmp_path / "leases", "lab", "guests are coming")
    said = refusal("not-halted", request_for(tmp_path))
    assert "guests are coming" in said
    assert "blackstart resume" in said


def test_drill_is_refused_when_two_affected_nodes_together_hold_the_votes_needed_for_quorum(
    tmp_path: Path,
) -> None:
    request = request_for(tmp_path, lies=SimulatedFailures(votes=3))
    both = replace(request, plan=replace(request.plan, nodes_down=("a1", "a2")))
    assert "without a1 and a2, the Proxmox VE cluster has 1 of 3" in refusal("quorum", both)


@pytest.mark.parametrize(
    ("part", "value", "problem"),
    [
        ("containers", (), "does not run"),
        ("containers", None, "could not be read"),
        ("sentinel_sha256", "", "does not exist"),
    ],
)
def test_compose_project_that_could_only_be_unproven_refuses_the_drill(
    tmp_path, part, value, problem
):
    request = request_for(tmp_path)
    project = request.facts.compose["web"]
    project = project.model_copy(
        update={part: getattr(project, part).model_copy(update={"value": value})}
    )
    facts = request.facts.model_copy(update={"compose": {"web": project}})
    assert "healthy" not in refusals(request)
    assert problem in refusals(replace(request, facts=facts))["healthy"]
