"""Without quorum a node resets itself only where high availability is active: check and guard."""

import json
from pathlib import Path
from types import SimpleNamespace

import pytest

from blackstart.drivers.proxmox.cluster import ProxmoxClusterReader, parse_ha_status
from blackstart.model.hypervisors.proxmox_facts import ClusterVotes
from blackstart.practice.simulation.world import SimulatedFailures
from tests.support.checks.check_runner import call, checks_in
from tests.support.checks.proxmox_cases import assert_red, counted, site
from tests.support.drills import guard_inputs
from tests.support.invariants.drill_evidence import seen
from tests.support.sites.proxmox_site import cluster
from tests.support.vendors.pve_responses import needs_captures, replay

CHECK = "quorum_survives_without_it"
PAIR = seen(ClusterVotes(nodes={"a1": 1, "a2": 1}, device=None, links={}))


@pytest.mark.parametrize(
    ("survivor", "guest_on", "policy", "resets"),
    [
        ("idle, watchdog standby", "a1", "conditional", False),
        ("idle", "a1", "freeze", False),
        ("idle", "a1", "migrate", True),
        ("idle", "a2", "conditional", True),
        ("active, watchdog active", "a1", "conditional", True),
        ("old timestamp - dead?, watchdog standby", "a1", "conditional", True),
    ],
)
def test_two_node_reboot_check_fails_only_if_ha_would_reset_the_surviving_node(
    survivor: str, guest_on: str, policy: str, resets: bool, tmp_path: Path
) -> None:
    answers = {
        "cluster/options": {"ha": {"shutdown_policy": policy}},
        "cluster/ha/status/current": [
            {"type": "quorum"},
            {"type": "lrm", "node": "a1", "status": "a1 (active, Mon Jun 15 10:00:00 2026)"},
            {"type": "lrm", "node": "a2", "status": f"a2 ({survivor}, Mon Jun 15 10:00:00 2026)"},
            {"type": "service", "sid": "vm:101", "node": guest_on, "state": "started"},
        ],
    }
    ha = ProxmoxClusterReader(SimpleNamespace(get=answers.get)).high_availability()
    asked = guard_inputs.request_for(tmp_path, cut=False, lies=SimulatedFailures(votes=2))
    said = guard_inputs.answer("ha-fencing", guard_inputs.cluster(asked, high_availability=ha))
    assert (said.refusal is not None) is resets
    pair = cluster(high_availability=ha, ha_shutdown_policy=seen(policy), votes=PAIR)
    given = site(pair, facts=counted(2))
    if resets:
        assert_red(["test_cluster"], CHECK, given, "1 of 2 members left")
    else:
        with pytest.raises(pytest.skip.Exception, match="is idle on a2"):
            call(checks_in("test_cluster")[CHECK], given)


def test_two_node_reboot_is_refused_when_the_ha_shutdown_policy_is_unknown(tmp_path: Path) -> None:
    asked = guard_inputs.request_for(tmp_path, cut=False, lies=SimulatedFailures(votes=2))
    ha = guard_inputs.managing("vm:101", idle=("a2",))
    assert guard_inputs.refusal("ha-fencing", guard_inputs.cluster(asked, high_availability=ha))


def test_check_for_ha_self_fencing_is_skipped_when_ha_is_disarmed() -> None:
    ha = guard_inputs.managing("vm:101", node="a2", disarmed=True)
    with pytest.raises(pytest.skip.Exception, match="is disarmed"):
        call(
            checks_in("test_cluster")[CHECK],
            site(cluster(high_availability=ha, votes=PAIR), facts=counted(2)),
        )


@needs_captures
@pytest.mark.parametrize("name", ["200-ha-status-armed", "200-ha-status-lrm-dead"])
def test_ha_status_parser_marks_only_the_idle_node_as_idle_in_recorded_proxmox_replies(
    name: str,
) -> None:
    ha = parse_ha_status(json.loads(replay(name).body)["data"])
    assert (ha.are_idle(["pve1"]), ha.are_idle(["pve2"])) == (True, False)
