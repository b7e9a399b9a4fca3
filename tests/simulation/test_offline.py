"""Drills without the internet, on a simulated site."""

from datetime import date

import pytest

from blackstart import cut_off_internet, reboot, reboot_guest, restart_service
from blackstart.drills.faults.base import PLAN
from blackstart.errors import Refusal, UsageError
from blackstart.loader.inventory import parse
from blackstart.model.site.inventory import Tolerance
from blackstart.model.site.tolerances import RULES
from blackstart.practice.simulation.world import SimulatedFailures, SimulatedSiteState
from tests.support.drills.command_line import run
from tests.support.drills.fault_families import CASES, shared_site
from tests.support.drills.harness import Harness
from tests.support.drills.world_state import differences_from_initial_state
from tests.support.paths import ROOT

CONSENT = "internet-cut-off: {until: 2099-12-31}"
AT_NODE = cut_off_internet("box", at_hypervisor=True)


def harness_for(tmp_path, inventory=None, **failures):
    world = SimulatedSiteState(inventory or shared_site(), SimulatedFailures(**failures))
    return Harness(tmp_path, world)


def edited_site(old, new, count=-1):
    return parse((CASES / "inventory.yaml").read_text().replace(old, new, count), "site.yaml")


def offline_losses(harness):
    (entry,) = harness.journal().of("offline.compared")
    return {loss["label"]: loss["verdict"] for loss in entry.data["losses"]}


@pytest.mark.extended(keep=1)
@pytest.mark.parametrize(
    ("fault", "subject", "losses"),
    [
        (cut_off_internet("box"), "service/web", {"service/web": "fail"}),
        (AT_NODE, "service/web", {"service/web": "fail"}),
        (cut_off_internet("a1"), "service/web", {}),
        (AT_NODE, "dns/dns1", {}),
        (cut_off_internet("dns1"), "dns/dns1", {"dns/dns1": "fail"}),
    ],
    ids=["inside", "at its node", "its node", "its neighbour", "resolver"],
)
def test_subject_fails_only_while_its_own_host_is_cut_off(tmp_path, fault, subject, losses):
    harness = harness_for(tmp_path, needs_internet={subject})
    assert harness.run(fault) == ("fail" if losses else "pass")
    assert offline_losses(harness) == losses
    assert differences_from_initial_state(harness.world) == ()


@pytest.mark.parametrize(("year", "verdict"), [(2099, "pass"), (2001, "fail")])
def test_tolerated_service_may_need_the_internet(tmp_path, year, verdict):
    entry = Tolerance(path="offline/service/web", reason="it can wait", until=date(year, 1, 1))
    site = shared_site().model_copy(update={"tolerate": (entry,)})
    assert not [problem for rule in RULES for problem in rule(site.model_dump(mode="json"))]
    harness = harness_for(tmp_path, site, needs_internet={"service/web"})
    assert harness.run(cut_off_internet("box")) == verdict


def test_cut_without_effect_is_unproven(tmp_path):
    harness = harness_for(tmp_path, swallowed={"cut-host-internet"})
    assert harness.run(cut_off_internet("box")) == "unproven"


def test_guest_that_does_not_boot_within_its_budget_fails(tmp_path):
    harness = harness_for(tmp_path, slow={"box": 150})
    assert harness.run(AT_NODE, then=[reboot_guest("box")]) == "fail"
    assert offline_losses(harness)["guest/box"] == "fail"


def test_service_that_has_used_its_budget_during_the_cut_is_not_awaited_again(tmp_path):
    harness = harness_for(tmp_path, needs_internet={"service/web"})
    harness.world._is_offline = lambda _: bool(harness.world.bitten)
    assert harness.run(cut_off_internet("box")) == "fail"
    reverted, ended = (
        harness.journal().of(step)[-1].at for step in ("fault.closed", "recover.end")
    )
    assert harness.journal().of("recover.end")[0].data["missing"] == ["service/web"]
    assert ended - reverted <= harness.site.inventory.hold + 1


def test_max_duration_ends_the_wait_for_a_boot_as_unproven(tmp_path):
    site = edited_site(CONSENT, CONSENT.replace("}", ", max_duration: 30s}"))
    harness = harness_for(tmp_path, site, slow={"box": 80})
    assert harness.run(AT_NODE, then=[reboot_guest("box")]) == "unproven"
    assert harness.journal().of("fault.held")[0].data["withheld_s"] <= 35


def test_cut_at_the_hypervisor_needs_its_consent_too(tmp_path):
    harness = harness_for(tmp_path, edited_site(CONSENT, "", 1))
    with pytest.raises(Refusal, match="a1 has not opted in to internet-cut-off"):
        harness.run(AT_NODE)
    assert harness.run(cut_off_internet("box"), name="inside") == "pass"


def test_undo_of_a_restart_lifts_the_cut_first(tmp_path):
    harness = harness_for(tmp_path)
    assert harness.run(cut_off_internet("box"), then=[restart_service("box", "docker")]) == "pass"
    _, restart = (
        PLAN.validate_python(e.data["plan"]) for e in harness.journal().of("fault.planned")
    )
    assert [step.kind for step in restart.undo] == ["drop-nft-table", "start-unit"]
    assert restart.manual_undo_commands[0].endswith("blackstart_internet 2>/dev/null || true'")
    assert differences_from_initial_state(harness.world) == ()


@pytest.mark.parametrize(
    ("fault", "then", "problem"),
    [
        (cut_off_internet("a1"), reboot("a1"), "would end the cut"),
        (cut_off_internet("box"), reboot_guest("box"), "would end the cut"),
        (cut_off_internet("box"), reboot("a1"), "would end the cut"),
        (AT_NODE, restart_service("box", "docker"), "could not lift that cut"),
    ],
)
def test_fault_that_cannot_follow_a_cut_is_an_error(tmp_path, fault, then, problem):
    harness = harness_for(tmp_path)
    with pytest.raises(UsageError, match=problem):
        harness.run(fault, then=[then])
    assert not harness.world.bitten


@pytest.mark.extended
def test_shipped_world_fails_the_drill_in_its_own_row(tmp_path):
    world = "scenarios/worlds/a-service-needs-the-internet.yaml"
    arguments = ["--inventory", f"{ROOT}/inventory/rack.yaml", "--world", world]
    selection = ["-k", "test_internet_outage[app1]"]
    result = run(tmp_path, "blackstart", "drill", "--simulated", *arguments, *selection)
    assert result.code == 1
    assert "!!        works offline" in result.said
    assert "'offline/service/app'" in result.said
