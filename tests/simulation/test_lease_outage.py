"""Tests of the drills that outlast a DHCP lease: their length, their consent and their report."""

from contextlib import suppress
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest

from blackstart.drills.engine import DrillFailed, DrillUnproven
from blackstart.drills.engine.fault_proofs import FaultProofRecorder
from blackstart.errors import Refusal, Rejected
from blackstart.model.results.reasons import EngineVerdictReason
from blackstart.model.site.inventory import Inventory
from blackstart.practice.simulation.failure_modes import SimulatedFailures
from blackstart.practice.simulation.world import SimulatedSiteState
from blackstart.reports.drill.allure_steps import html_description
from blackstart.reports.drill.summary import DrillSummary, stored_summary
from blackstart.reports.drill.terminal import brief_result_lines
from tests.support.drills import command_line
from tests.support.drills.fault_families import CASES
from tests.support.drills.harness import Harness
from tests.support.drills.maas_scenarios import MAAS_OUTAGE, SCENARIOS, reasons, site

pytestmark = pytest.mark.extended

DHCP_OUTAGE = "test_dhcp_away_for_longer_than_a_lease"


def with_max_duration(seconds: float) -> Inventory:
    guests = dict(site().guests)
    for name in ("dns1", "dns2"):
        consents = dict(guests[name].may_break)
        consents["service-stop"] = consents["service-stop"].model_copy(
            update={"max_duration": seconds}
        )
        guests[name] = guests[name].model_copy(update={"may_break": consents})
    return site().model_copy(update={"guests": guests})


def run(root: Path, inventory: Inventory, **lies: Any) -> tuple[Harness, str]:
    harness = Harness(root, SimulatedSiteState(inventory, SimulatedFailures(**lies)))
    with suppress(DrillFailed, DrillUnproven):
        SCENARIOS[DHCP_OUTAGE](harness.drill(), "dns2")
    directory = harness.drills / "one"
    return harness, "\n".join(brief_result_lines(stored_summary(directory), directory))


def plan(
    root: Path, inventory: Inventory, name: str = DHCP_OUTAGE, target: str = "dns2", **terms: Any
) -> DrillSummary:
    harness = Harness(root, SimulatedSiteState(inventory, SimulatedFailures()))
    drill = harness.drill(plan_only=True)
    drill.options = replace(drill.options, **terms)
    SCENARIOS[name](drill, target)
    return stored_summary(harness.drills / "one")


def test_pass_names_the_hosts_that_lost_their_addresses(tmp_path: Path) -> None:
    harness, output = run(tmp_path, site())
    assert harness.verdict() == "pass"
    assert "duration=150s" in output
    for host, address in (("box", "10.0.0.101"), ("k1", "10.0.0.104")):
        (line,) = (line for line in output.splitlines() if f"{host} lost {address} " in line)
        assert "into the outage" in line
        assert "got the same address back" in line
    assert "no loss of an address was seen on a1, a2, nas1, dns1, dns2" in output
    directory = harness.drills / "one"
    assert "<b>Addresses</b>: k1 lost" in html_description(stored_summary(directory), directory)


def test_another_address_afterwards_fails_and_names_the_host(tmp_path: Path) -> None:
    harness, output = run(tmp_path, site(), purged={"k1": "10.0.0.222"})
    assert "addresses-return [k1] k1 lost 10.0.0.104" in reasons(harness, "fail")
    failures = [line for line in output.splitlines() if line.startswith("fail")]
    assert len(failures) == 1
    (ended,) = harness.journal().of("recover.end")
    assert ended.data["lost"] == {"k1": "k1 has moved from 10.0.0.104 to 10.0.0.222"}
    assert "moved from 10.0.0.104 to 10.0.0.222" in failures[0]
    assert "box lost 10.0.0.101" in output


def test_service_that_stays_down_does_not_hide_a_client_that_has_moved(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    def record_lost_service(proofs: FaultProofRecorder, _: object) -> None:
        proofs.log.record_failure(EngineVerdictReason.NOT_HEALED, "dns2", "the proxy stayed down")

    monkeypatch.setattr(FaultProofRecorder, "judge_repairs", record_lost_service)
    _, output = run(tmp_path, site(), purged={"k1": "10.0.0.222"})
    assert "the proxy stayed down" in output
    assert "moved from 10.0.0.104" in output


def test_consent_shorter_than_a_lease_says_what_is_untested(tmp_path: Path) -> None:
    wanted: list[object] = []
    summary = plan(tmp_path, with_max_duration(20), want_consent=lambda *args: wanted.append(args))
    assert summary.strength.duration_s == 20
    assert summary.strength.untested == ("the expiry of every lease; a lease lasts up to 2m00s",)
    assert wanted == [("dns2", "service-stop", {"duration": 150})]


def test_longer_outage_needs_a_longer_consent(tmp_path: Path) -> None:
    longer = {"duration": 300.0}
    with pytest.raises(Refusal, match="does not allow duration=5m"):
        plan(tmp_path / "plain", site(), settings=longer)
    assert (
        plan(tmp_path / "set", with_max_duration(600), settings=longer).strength.duration_s == 300
    )
    assert plan(tmp_path / "default", with_max_duration(600)).strength.duration_s == 150


def test_lease_of_more_than_an_hour_is_refused_before_the_fault(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("blackstart.practice.simulation.snapshot.LEASE_S", 86_400.0)
    harness = Harness(tmp_path, SimulatedSiteState(site(), SimulatedFailures()))
    with pytest.raises(Rejected, match="a DHCP lease lasts 24h00m"):
        SCENARIOS[DHCP_OUTAGE](harness.drill(), "dns2")
    assert "fault.injecting" not in harness.steps()


def test_outage_of_all_of_maas_outlasts_a_lease(tmp_path: Path) -> None:
    assert plan(tmp_path, with_max_duration(900), MAAS_OUTAGE, "dns1").strength.duration_s == 150


@pytest.mark.parametrize("limit", ["", ", max_duration: 15m"], ids=["plain", "limited"])
def test_outage_of_all_of_maas_needs_a_max_duration(tmp_path: Path, limit: str) -> None:
    consent = "service-stop: {until: 2099-12-31"
    inventory = tmp_path / "site.yaml"
    inventory.write_text((CASES / "with-dhcp.yaml").read_text().replace(consent, consent + limit))
    options = ("--simulated", f"--inventory={inventory}", "--collect-only", "-q", "-k", MAAS_OUTAGE)
    output = command_line.run(tmp_path, "blackstart", "drill", *options).said
    assert (f"{MAAS_OUTAGE}[dns1]" in output) == bool(limit), output


def with_group(*members: str) -> Inventory:
    group = site().never_down["names"].model_copy(update={"any_of": members})
    return site().model_copy(update={"never_down": {"apps": group}})


@pytest.mark.parametrize("members", [("guest/dns2",), ("guest/box", "guest/k1")])
def test_lease_outage_respects_never_down(tmp_path, members):
    with pytest.raises(Refusal, match="every member of a never_down group: apps"):
        plan(tmp_path, with_group(*members))


@pytest.mark.parametrize(
    ("members", "seconds"),
    [
        (("guest/box", "guest/k1"), 30),
        (("guest/box", "guest/dns1"), 150),
        (("guest/box", "dns/dns2"), 150),
    ],
    ids=["no lease ends", "static member", "name server beside the DHCP server"],
)
def test_lease_outage_runs_if_a_member_keeps_answering(tmp_path, members, seconds):
    summary = plan(tmp_path, with_group(*members), settings={"duration": float(seconds)})
    assert summary.strength.duration_s == seconds


def test_plan_has_the_clients_in_its_blast_radius(tmp_path):
    harness = Harness(tmp_path, SimulatedSiteState(site(), SimulatedFailures()))
    SCENARIOS[DHCP_OUTAGE](harness.drill(plan_only=True), "dns2")
    assert "blast radius: dns2, box, k1" in harness.watcher.notes
