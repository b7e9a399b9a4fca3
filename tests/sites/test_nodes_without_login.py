"""``verify`` treats a node without a login as a gap, unless the operation concerns that node."""

import pytest
import yaml

from blackstart.model.results.verdict import Verdict
from blackstart.observe.probes.base import ProbeResult
from blackstart.observe.probes.icmp import IcmpProbe
from tests.support.sites import site_loader

pytestmark = pytest.mark.extended

ROUTER = {"address": "192.0.2.254", "role": "host", "ssh": "none"}


@pytest.fixture
def decide_with_router(before_reboot, monkeypatch):
    def run(operation, *, answers=True, **router):
        async def probe_once(_):
            return ProbeResult(answers, "" if answers else "no reply")

        monkeypatch.setattr(IcmpProbe, "probe_once", probe_once)
        monkeypatch.setattr("blackstart.observe.probes.icmp.may_ping", lambda: True)
        monkeypatch.setattr("blackstart.observe.probes.runner.RETRY_PAUSES_S", (0.0,))
        site = "ceph"
        nodes = yaml.safe_load((site_loader.HERE / site / "inventory.yaml").read_text())["nodes"]
        inventory = {"nodes": nodes | {"router": ROUTER | router}}
        return before_reboot(site=site, inventory=inventory, before=operation)

    return run


def gaps(decision):
    return [finding.problem for finding in decision.unread if finding.target == "router"]


def test_another_host_gets_a_go_with_one_gap(decide_with_router):
    decision = decide_with_router("reboot:pve1")
    assert decision.word == "go"
    assert gaps(decision) == ["router has no login, so it is judged only by its probes and clients"]
    assert "router" not in {finding.target for finding in decision.elsewhere}


@pytest.mark.parametrize(("role", "is_needed"), [("host", False), ("hypervisor", True)])
def test_cold_start_needs_a_login_on_a_hypervisor(decide_with_router, role, is_needed):
    decision = decide_with_router("cold-start", role=role)
    assert ("router" in {finding.target for finding in decision.unseen}) is is_needed


def test_reboot_of_the_node_itself_is_unproven(decide_with_router):
    assert decide_with_router("reboot:router").verdict is Verdict.UNPROVEN


def test_node_that_answers_no_ping_blocks(decide_with_router):
    (blocker,) = decide_with_router("reboot:pve1", answers=False).blockers
    assert (blocker.check, blocker.items) == ("machines_without_login_answer", ("router",))
