"""Tests of restart drills of DHCP: nodes that renew, the summary, and a server that stays away."""

from dataclasses import replace
from functools import partial

import pytest
import yaml

from blackstart.drills.faults.base import FaultConfirmation
from blackstart.drills.faults.lease_renewal import (
    NodeDhcpRenewalFault,
    renew_all_leases,
    renew_lease,
)
from blackstart.drills.faults.reboot import reboot
from blackstart.drills.faults.service import restart_service
from blackstart.errors import BlackstartError, Refusal
from blackstart.loader.inventory import load
from blackstart.model.values.observed import Observed
from blackstart.practice.simulation.failure_modes import SimulatedFailures
from blackstart.practice.simulation.world import SimulatedSiteState
from blackstart.reports.drill.dhcp import describe_dhcp_servers
from blackstart.reports.drill.summary import stored_summary
from blackstart.reports.drill.terminal import brief_result_lines
from blackstart.reports.findings.store import load_current_findings
from blackstart.verify.verification.earlier_losses import judge_earlier_losses
from tests.support.drills.fault_families import CASES
from tests.support.drills.harness import Harness
from tests.support.drills.maas_scenarios import reasons, site
from tests.support.sites.dhcp_offers import offer
from tests.support.sites.simulated import site_of

pytestmark = pytest.mark.extended

RESTART = restart_service("dns2", "isc-dhcp-server.service")
CONSENT = {"until": "2099-12-31"}


def with_leased_nodes(tmp_path, consent, *, bmc=True):
    """Return the site with two more nodes, which consent to renewals, while no guest does."""
    document = yaml.safe_load((CASES / "with-dhcp.yaml").read_text())
    for guest in document["guests"].values():
        guest["may_break"].pop("lease-renewal", None)
    for number, name in enumerate(("n1", "n2"), start=1):
        node = {"address": f"10.0.0.3{number}", "may_break": {"lease-renewal": consent}}
        if bmc:
            access = {"system": name, "user": "ops", "password": "env:BMC"}
            node["out_of_band"] = {"url": f"https://10.0.0.4{number}", **access}
        document["nodes"][name] = node
    (tmp_path / "site.yaml").write_text(yaml.safe_dump(document))
    return load(tmp_path / "site.yaml")


def harness_of(tmp_path, inventory, **failures):
    return Harness(tmp_path, SimulatedSiteState(inventory, SimulatedFailures(**failures)))


def output(harness):
    directory = harness.drills / "one"
    return " ".join(" ".join(brief_result_lines(stored_summary(directory), directory)).split())


def test_nodes_renew_one_at_a_time_each_with_its_own_deadman_timer(tmp_path):
    inventory = with_leased_nodes(tmp_path, CONSENT | {"after_restart": True})
    harness = harness_of(tmp_path, inventory)
    assert harness.run(RESTART, then=renew_all_leases(inventory)) == "pass"
    steps = ("deadman.armed", "fault.injecting", "deadman.disarmed", "fault.closed")
    entries = [entry for entry in harness.journal().entries if entry.step in steps]
    assert [entry.step for entry in entries] == [*steps[:2], *steps, *steps, *steps[2:]]
    closed = [entry.data["target"] for entry in harness.journal().of("fault.closed")]
    assert closed == ["n1", "n2", "dns2"]
    assert not harness.world.deadmen
    assert "renewed afterwards: n1, n2" in output(harness)


def test_plain_consent_of_a_node_allows_no_renewal_after_a_restart(tmp_path):
    inventory = with_leased_nodes(tmp_path, CONSENT)
    assert renew_all_leases(inventory) == ()
    harness = harness_of(tmp_path, inventory)
    with pytest.raises(Refusal, match="--set after_restart=true"):
        harness.run(RESTART, then=[renew_lease("n1")])
    assert not harness.world.bitten


def test_renewal_of_a_node_after_a_restart_still_needs_a_bmc(tmp_path):
    inventory = with_leased_nodes(tmp_path, CONSENT | {"after_restart": True}, bmc=False)
    with pytest.raises(Refusal, match="out-of-band: n1 declares no BMC"):
        harness_of(tmp_path, inventory).run(RESTART, then=renew_all_leases(inventory))


def test_node_that_loses_its_address_fails_the_drill_and_spares_the_next(tmp_path, monkeypatch):
    lost = FaultConfirmation(False, "n1 has 10.0.0.222, not 10.0.0.31")
    monkeypatch.setattr(NodeDhcpRenewalFault, "prove_healed", lambda *_: lost)
    inventory = with_leased_nodes(tmp_path, CONSENT | {"after_restart": True})
    harness = harness_of(tmp_path, inventory)
    assert harness.run(RESTART, then=renew_all_leases(inventory)) == "fail"
    injected = [entry.data["target"] for entry in harness.journal().of("fault.injecting")]
    assert injected == ["dns2", "n1"]
    assert lost.detail in reasons(harness, "fail")
    assert "nothing-else-changed" in reasons(harness, "pass")
    assert not harness.open()
    assert not harness.world.deadmen


def test_no_node_renews_while_dhcp_makes_no_offer(tmp_path):
    inventory = with_leased_nodes(tmp_path, CONSENT | {"after_restart": True})
    harness = harness_of(tmp_path, inventory, never_answers=frozenset({"dhcp/lan"}))
    assert harness.run(reboot("a2"), then=renew_all_leases(inventory)) == "fail"
    assert [entry.data["target"] for entry in harness.journal().of("fault.injecting")] == ["a2"]


def test_after_restart_is_rejected_in_any_other_consent(tmp_path):
    text = (CASES / "with-dhcp.yaml").read_text()
    text = text.replace("lease-renewal: {until", "lease-renewal: {after_restart: true, until")
    (tmp_path / "site.yaml").write_text(text)
    with pytest.raises(BlackstartError, match="applies only to a node's consent"):
        load(tmp_path / "site.yaml")


def test_summary_has_the_lease_time_and_says_that_no_client_renewed(tmp_path):
    harness = harness_of(tmp_path, site())
    assert harness.run(RESTART) == "pass"
    (result,) = stored_summary(harness.drills / "one").dhcp
    assert (result.lease_s, result.was_restarted, result.renewed) == (120, True, ())
    assert "leases last 2m00s; no client renewed" in output(harness)


@pytest.mark.parametrize("was_restarted", [True, False])
def test_restart_between_two_probes_is_reported_as_too_short_to_measure(tmp_path, was_restarted):
    harness = harness_of(tmp_path, site())
    harness.run(RESTART)
    summary = stored_summary(harness.drills / "one")
    servers = [
        result.model_copy(update={"was_restarted": was_restarted}) for result in summary.dhcp
    ]
    probes = [probe.model_copy(update={"outage": None}) for probe in summary.probes]
    text = " ".join(
        describe_dhcp_servers(summary.model_copy(update={"dhcp": servers, "probes": probes}))
    )
    assert ("too short" in text) is was_restarted


def with_offers_after_the_fault(harness, change):
    """Apply ``change`` to each snapshot after the fault, as long as ``harness.is_broken``."""
    drivers = site_of(harness.world)
    harness.is_broken = True

    def facts():
        details = {"dhcp_offer_details": {"lan": offer("10.0.0.103")}}
        snapshot = drivers.facts().model_copy(update=details)
        is_changed = harness.world.bitten and harness.is_broken
        return snapshot.model_copy(update=change) if is_changed else snapshot

    harness.given = replace(drivers, facts=facts)


def test_fault_stays_open_until_dhcp_makes_offers_again(tmp_path):
    harness = harness_of(tmp_path, site())
    silent = {"dhcp_offers": {"eno1": Observed(source="dhcp", value=())}, "dhcp_offer_details": {}}
    with_offers_after_the_fault(harness, silent)
    assert harness.run(RESTART) == "fail"
    assert [fault.plan.target for fault in harness.open()] == ["dns2"]
    (result,) = stored_summary(harness.drills / "one").dhcp
    assert result.expiry.first_at <= result.expiry.last_at
    assert "lan still makes no offer; leases last 10m00s" in output(harness)

    assert [result.proof.holds for result in harness.recover()] == [False]
    harness.is_broken = False
    assert [result.proof.holds for result in harness.recover()] == [True]
    assert not harness.open()


@pytest.mark.parametrize(
    ("options", "verdict", "text"),
    [
        ({"routers": ()}, "fail", "no longer offers the router"),
        ({"search_domains": ("lab.test", "iot.test")}, "pass", "now offers the search domain"),
    ],
)
def test_drill_reports_a_changed_offer(tmp_path, options, verdict, text):
    harness = harness_of(tmp_path, site())
    changed = {"dhcp_offer_details": {"lan": offer("10.0.0.103", **options)}}
    with_offers_after_the_fault(harness, changed)
    assert harness.run(RESTART) == verdict
    assert text in output(harness)
    assert not harness.open()


@pytest.mark.parametrize("lost", [{"routers": ()}, {"search_domains": ()}])
def test_retest_is_unproven_until_a_lost_option_is_offered_again(tmp_path, lost):
    harness = harness_of(tmp_path, site())
    judge = partial(judge_earlier_losses, harness.drills)
    harness.drill = partial(harness.drill, judge_earlier_losses=judge)
    with_offers_after_the_fault(
        harness, {"dhcp_offer_details": {"lan": offer("10.0.0.103", **lost)}}
    )

    def count_findings():
        return len(load_current_findings(harness.drills, site().site).open_findings)

    assert (harness.run(RESTART, name="first"), count_findings()) == ("fail", 1)
    assert (harness.run(RESTART, name="second"), count_findings()) == ("unproven", 1)
    harness.is_broken = False
    assert (harness.run(RESTART, name="third"), count_findings()) == ("pass", 0)
