"""The embedded etcd of a declared k3s cluster must keep its majority."""

from dataclasses import replace

import pytest

from blackstart import reboot
from tests.support.drills import guard_inputs
from tests.support.sites.inventories import small_site
from tests.support.sites.k3s_site import LOGIN, ON_NODES, k3s_facts

pytestmark = pytest.mark.extended


def blockers(before_reboot, broken, declared=tuple(ON_NODES)):
    inventory = {"k3s": {"servers": [*declared], **LOGIN}}
    decision = before_reboot(inventory=inventory, facts=k3s_facts(ON_NODES, broken, declared))
    assert decision.word == ("no-go" if decision.blockers else "go")
    return [finding.check for finding in decision.blockers]


def test_a_node_may_reboot_while_all_etcd_members_are_healthy(before_reboot):
    assert blockers(before_reboot, None) == []


@pytest.mark.parametrize("declared", [[*ON_NODES], ["192.0.2.11:6443"]], ids=["all", "only-own"])
def test_reboot_is_blocked_while_another_etcd_member_is_down(before_reboot, declared):
    assert blockers(before_reboot, "192.0.2.12", declared) == ["clusters_can_lose_the_host"]


def test_a_failing_server_that_is_declared_by_address_blocks_its_own_node(before_reboot):
    assert blockers(before_reboot, "192.0.2.11") == ["k3s_node_is_ready"]


def test_a_drill_is_refused_while_another_etcd_member_is_down(tmp_path):
    servers = {"box": "10.0.0.102", "dns2": "10.0.0.103", "k1": "10.0.0.104"}
    inventory = small_site(k3s={"servers": [*servers], **LOGIN})
    request = guard_inputs.request_for(tmp_path, inventory=inventory, fault=reboot("a1"))

    def refusals(broken):
        facts = request.facts.model_copy(update=k3s_facts(servers, broken))
        return guard_inputs.refusals(replace(request, facts=facts)).keys() - {"consent"}

    assert not refusals(None)
    assert refusals(servers["k1"]) == {"redundancy"}
