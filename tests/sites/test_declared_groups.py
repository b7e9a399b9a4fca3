"""The declared DNS servers, DHCP servers and ``never_down`` groups are judged as clusters."""

from functools import partial

import pytest

from blackstart.model.values.observed import Observed
from tests.support.checks.check_runner import CHECKS

pytestmark = pytest.mark.extended

GUESTS = {
    "web": {"guest": "web", "address": "192.0.2.31"},
    "pihole": {"guest": "pihole", "address": "192.0.2.32"},
}
NAMES = {"web.lab.test": {"addresses": ["192.0.2.31"]}}
DNS = {"dns": {"servers": GUESTS, "names": NAMES}}
DHCP = {"dhcp": {name: server | {"interface": "eth0"} for name, server in GUESTS.items()}}
RESOLVES = Observed(source="dns", value=("192.0.2.31",))
SILENT = Observed(source="dns", error="timed out")
STOPPED = {"nodes/pve2/lxc/101/status/current": {"status": "stopped"}}


def answers(**servers):
    return {"dns_answers": {f"{server}/web.lab.test": answer for server, answer in servers.items()}}


def about_clusters(findings):
    return [finding for finding in findings if finding.check.startswith("clusters_")]


@pytest.fixture
def judge_clusters(before_reboot):
    """Return ``before_reboot`` with only the checks that ``about_clusters`` keeps."""
    return partial(before_reboot, site="two-nodes", checks=CHECKS / "test_clusters.py")


def test_two_healthy_dns_servers_can_lose_one(before_reboot):
    decision = before_reboot(site="two-nodes", inventory=DNS)
    assert decision.word == "go"
    assert not about_clusters((*decision.warnings, *decision.unread))


@pytest.mark.parametrize(
    ("answer", "problem"),
    [(SILENT, "does not answer"), (Observed(source="dns", value=()), "resolves none")],
)
def test_reboot_is_blocked_while_the_other_dns_server_is_down(judge_clusters, answer, problem):
    facts = answers(web=RESOLVES, pihole=answer)
    decision = judge_clusters(inventory=DNS, facts=facts)
    (blocker,) = about_clusters(decision.blockers)
    assert blocker.problem.startswith(f"DNS server pihole {problem}")
    assert (blocker.fix, blocker.items) == ("repair pihole first", ("group/dns",))


def test_dns_server_that_was_not_queried_is_a_gap(before_reboot):
    decision = before_reboot(site="two-nodes", inventory=DNS, facts=answers(web=RESOLVES))
    (gap,) = about_clusters((*decision.warnings, *decision.unread))
    assert decision.word == "go"
    assert "dns/pihole is on a machine that is up, but was not queried" in gap.problem


def test_host_of_the_broken_dns_server_costs_no_redundancy(judge_clusters):
    facts = answers(web=SILENT, pihole=RESOLVES)
    assert not about_clusters(judge_clusters(inventory=DNS, facts=facts).blockers)


def test_never_down_group_of_the_dns_servers_is_reported_once(judge_clusters):
    inventory = DNS | {"never_down": {"names": {"any_of": ["dns/pihole", "dns/web"]}}}
    facts = answers(web=RESOLVES, pihole=SILENT)
    decision = judge_clusters(inventory=inventory, facts=facts)
    assert [it.items for it in about_clusters(decision.blockers)] == [("group/never-down/names",)]


def test_member_on_a_node_counts(judge_clusters):
    servers = GUESTS | {"web": {"host": "pve1", "address": "192.0.2.11"}}
    inventory = {"dns": {"servers": servers, "names": NAMES}}
    facts = answers(web=RESOLVES, pihole=SILENT)
    decision = judge_clusters(inventory=inventory, facts=facts)
    assert about_clusters(decision.blockers)


def test_guests_on_one_host_get_a_single_warning(before_reboot):
    decision = before_reboot(site="proxmox-9-zfs", inventory=DNS)
    assert decision.word == "go"
    assert not about_clusters(decision.warnings)
    assert "group_survives_any_one_loss" in {finding.check for finding in decision.warnings}


def test_silent_dhcp_standby_is_a_gap_and_a_stopped_one_blocks(judge_clusters):
    facts = {"dhcp_offers": {"eth0": Observed(source="dhcp", value=("192.0.2.31",))}}
    decision = judge_clusters(inventory=DHCP, facts=facts)
    assert not about_clusters(decision.blockers)
    assert "as a standby does" in about_clusters(decision.unread)[0].problem
    decision = judge_clusters(inventory=DHCP, facts=facts, api=STOPPED)
    assert about_clusters(decision.blockers)[0].problem.startswith("DHCP server pihole is stopped")


def test_dhcp_servers_of_different_networks_are_no_group(judge_clusters):
    inventory = {"dhcp": {name: server | {"interface": name} for name, server in GUESTS.items()}}
    decision = judge_clusters(inventory=inventory, api=STOPPED)
    assert not about_clusters(decision.blockers)
