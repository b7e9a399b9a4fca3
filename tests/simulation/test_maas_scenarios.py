"""The shipped scenarios of MAAS, to the letter, on the simulated site of the cases."""

from contextlib import suppress
from pathlib import Path
from typing import Any

import pytest

from blackstart.drills.engine import DrillFailed, DrillUnproven
from blackstart.plugin.targets import SERVING
from blackstart.practice.simulation.failure_modes import SimulatedFailures
from blackstart.practice.simulation.world import SimulatedSiteState
from tests.support.drills.harness import Harness
from tests.support.drills.maas_scenarios import (
    MAAS_OUTAGE,
    SCENARIOS,
    reasons,
    site,
)
from tests.support.drills.world_state import differences_from_initial_state

pytestmark = pytest.mark.extended

TARGETS = {
    "test_maas_restart": "dns1",
    "test_maas_guest_reboot": "dns1",
    "test_dhcp_restart": "dns2",
    "test_dns_restart": "dns1",
    "test_lease_renewal": "box",
    "test_dhcp_away_for_longer_than_a_lease": "dns1",
    "test_name_server_away": "dns1",
    "test_image_sync": "dns1",
}


def run(root: Path, name: str, target: str, **lies: Any) -> Harness:
    """One scenario on one target; what it says is in the harness's journal."""
    harness = Harness(root, SimulatedSiteState(site(), SimulatedFailures(**lies)))
    with suppress(DrillFailed, DrillUnproven):
        SCENARIOS[name](harness.drill(budget_s=900.0), target)
    return harness


def test_every_maas_scenario_has_a_test_case() -> None:
    assert SCENARIOS.keys() == {*TARGETS, *(case[0] for case in ILL), MAAS_OUTAGE}


@pytest.mark.parametrize(("name", "target"), TARGETS.items(), ids=TARGETS)
def test_maas_scenario_passes_on_a_healthy_site(tmp_path: Path, name: str, target: str) -> None:
    harness = run(tmp_path, name, target)
    assert harness.verdict() == "pass", harness.watcher.notes
    assert not harness.open()
    assert not differences_from_initial_state(harness.world)


RESTARTS = [name for name in TARGETS if name.endswith(("_restart", "_guest_reboot"))]


@pytest.mark.parametrize("name", RESTARTS)
def test_maas_restart_scenarios_renew_the_dhcp_lease_of_every_guest_that_opted_in(
    tmp_path: Path, name: str
) -> None:
    harness = run(tmp_path, name, TARGETS[name])
    active = [entry.data for entry in harness.journal().of("fault.active")]
    assert [it["target"] for it in active] == [TARGETS[name], "box", "k1"]
    assert all("renewed its lease: 10.0.0." in it["proof"] for it in active[1:])


KILLED = "nobody-killed [a1] the kernel of a1 killed dns1 (simulation): “200 oom-kill:"
ILL: tuple[tuple[str, str, dict[str, Any], str, str], ...] = (
    (
        "test_maas_restart",
        "dns1",
        {"maas_refuses": {"502": (25.0, 9999.0)}},
        "fail",
        "maas-answers [api] probe maas api was still failing",
    ),
    (
        "test_dhcp_restart",
        "dns2",
        {"purged": {"k1": "10.0.0.222"}},
        "fail",
        "addresses-stable [k1] k1 (bc:24:11:00:00:04) moved from 10.0.0.104 to 10.0.0.222",
    ),
    (
        "test_dhcp_away_for_longer_than_a_lease",
        "dns1",
        {"watched": frozenset({"isc-dhcp-server.service"}), "swallowed": frozenset({"hold-unit"})},
        "unproven",
        "something else restarted isc-dhcp-server.service",
    ),
    (
        "test_maas_guest_reboot",
        "dns1",
        {"guest_reboot_swallowed": True},
        "unproven",
        "did not restart within",
    ),
    ("test_image_sync_under_pressure", "dns1", {"import_kills": True}, "fail", KILLED),
    (
        "test_image_sync",
        "dns1",
        {"import_swallowed": True},
        "unproven",
        "no image import started within 180 s",
    ),
    (
        "test_image_sync",
        "dns1",
        {"import_kills": True},
        "fail",
        KILLED,
    ),
)


@pytest.mark.parametrize("ill", ILL, ids=lambda ill: f"{ill[0]}-{ill[1]}-{ill[3]}")
def test_maas_scenarios_do_not_pass_on_a_broken_simulated_site_and_give_the_reason(
    tmp_path: Path, ill: tuple[str, str, dict[str, Any], str, str]
) -> None:
    name, target, lies, verdict, said = ill
    harness = run(tmp_path, name, target, **lies)
    assert harness.verdict() == verdict
    assert said in reasons(harness, verdict)
    assert not harness.open()


def test_maas_and_dhcp_scenarios_target_the_hosts_that_run_those_services() -> None:
    assert SERVING["maas"](site()) == ["dns1"]
    assert SERVING["dhcp"](site()) == ["dns1", "dns2"]
    bare = site().model_copy(update={"maas": None, "dhcp": {}})
    assert SERVING["maas"](bare) == SERVING["dhcp"](bare) == []


def test_dns_outage_drill_keeps_named_stopped_although_maas_tries_to_restart_it(
    tmp_path: Path,
) -> None:
    harness = run(tmp_path, "test_name_server_away", "dns1", watched=frozenset({"named.service"}))
    assert harness.verdict() == "pass"
    assert not differences_from_initial_state(harness.world)


def test_additional_maas_controller_gets_maas_drills_but_no_dhcp_drills() -> None:
    region = site().guests["box"].model_copy(update={"runs": ("maas",)})
    apart = site().model_copy(update={"guests": site().guests | {"box": region}})
    assert SERVING["maas"](apart) == ["box", "dns1"]
    assert "box" not in SERVING["dhcp"](apart)


def test_dns_outage_passes_on_a_site_with_one_name_server(tmp_path: Path) -> None:
    dns = site().dns.model_copy(update={"servers": {"dns1": site().dns.servers["dns1"]}})
    harness = Harness(
        tmp_path, SimulatedSiteState(site().model_copy(update={"dns": dns, "never_down": {}}))
    )
    SCENARIOS["test_name_server_away"](harness.drill(budget_s=900.0), "dns1")
    assert harness.verdict() == "pass"


def test_simulated_dns_restart_says_which_server_it_assumes(tmp_path: Path) -> None:
    notes = run(tmp_path, "test_dns_restart", "dns1").watcher.notes
    assert any("assumes that the DNS server is named.service on dns1" in note for note in notes)
