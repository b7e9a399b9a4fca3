"""Whether a node of a Proxmox VE cluster may reboot, as all checks decide together."""

import pytest

from tests.support.sites.site_loader import NOW, site_answer

pytestmark = pytest.mark.extended

DAY_S = 86_400
CONTAINER = site_answer("nodes/pve2/lxc/101/config")


def blockers(decision):
    return {finding.check: finding for finding in decision.blockers}


def policy(name):
    return {"cluster/options": {"ha": {"shutdown_policy": name}}}


def offline(name):
    """Return the API's answers and corosync's totals without one node, and without HA."""
    status = [it | {"online": int(it["name"] != name)} for it in site_answer("cluster/status")]
    api = {"cluster/status": status}
    api["cluster/ha/status/current"] = site_answer("cluster/ha/status/current")[:1]
    quorum = "Expected votes: 3\nTotal votes: 2\nQuorum: 2\nFlags: Quorate"
    return {"api": api, "sections": {"quorum": quorum}}


def with_container(**config):
    """Return the API's answers with an undeclared container under HA on pve1."""
    row = {"type": "lxc", "vmid": 200, "node": "pve1", "status": "running", "template": 0}
    service = {"type": "service", "sid": "ct:200", "node": "pve1", "state": "started"}
    return {
        "cluster/resources": [*site_answer("cluster/resources"), row],
        "cluster/ha/status/current": [*site_answer("cluster/ha/status/current"), service],
        "nodes/pve1/lxc/200/config": CONTAINER | config,
    }


def test_a_node_of_a_healthy_cluster_may_reboot(before_reboot):
    assert before_reboot(api=policy("migrate") | with_container()).word == "go"


def test_another_offline_node_blocks_the_reboot_and_is_reported_once(before_reboot):
    decision = before_reboot(**offline("pve3"))
    (blocker,) = decision.blockers
    assert blocker.check == "quorum_survives_without_it"
    assert blocker.problem.startswith("node pve3 is offline, so without pve1")
    assert blocker.fix.startswith("repair pve3 first")
    assert [
        it.check for it in decision.warnings if "quorum" in it.check or "clusters" in it.check
    ] == []


def test_the_offline_node_is_blocked_only_by_its_own_check(before_reboot):
    assert [*blockers(before_reboot(**offline("pve1")))] == ["node_is_online"]


def test_two_nodes_without_a_qdevice_and_without_ha_get_one_warning(before_reboot):
    decision = before_reboot(site="two-nodes")
    assert decision.word == "go"
    assert [it.check for it in decision.warnings] == ["quorum_outlives_the_loss_of_a_node"]


@pytest.mark.parametrize(("name", "expected"), [("freeze", []), ("failover", ["vm:100"])])
def test_a_reboot_that_would_start_a_replica_is_no_go(before_reboot, name, expected):
    pool = {"type": "zfspool", "pool": "tank", "shared": 0}
    api = {
        path: [it | pool if it["storage"] == "ceph-vm" else it for it in site_answer(path)]
        for path in ("storage", "nodes/*/storage")
    }
    job = {"id": "100-0", "guest": 100, "source": "pve1", "target": "pve2", "type": "local"}
    failing = {"last_sync": NOW - 30 * DAY_S, "fail_count": 1400, "error": "out of space"}
    api |= {"cluster/replication": [job], "nodes/pve1/replication": [job | failing]}
    found = before_reboot(api=api | policy(name)).blockers
    assert [item for blocker in found for item in blocker.items] == expected
    assert all(blocker.fix.endswith("ha-manager migrate vm:100 pve2") for blocker in found)


@pytest.mark.parametrize(
    ("config", "reason"),
    [
        ({"mp0": "/srv,mp=/srv"}, "ct:200: it has the local mount point mp0 (/srv)"),
        ({"net0": "name=eth0,bridge=vmbr7"}, "pve2 lacks bridge vmbr7, pve3 lacks bridge vmbr7"),
    ],
)
def test_an_undeclared_guest_that_cannot_migrate_blocks_the_reboot(before_reboot, config, reason):
    decision = before_reboot(api=policy("migrate") | with_container(**config))
    assert reason in blockers(decision)["managed_guests_can_migrate"].problem


@pytest.mark.parametrize(
    ("name", "mount"), [("migrate", "/srv,mp=/srv,shared=1"), ("conditional", "/srv,mp=/srv")]
)
def test_a_bind_mount_is_harmless_if_it_is_shared_or_nothing_migrates(before_reboot, name, mount):
    assert before_reboot(api=policy(name) | with_container(mp0=mount)).word == "go"


def test_storage_that_one_other_node_lacks_is_a_warning(before_reboot):
    others = [it for it in site_answer("nodes/*/storage") if it["storage"] != "ceph-vm"]
    decision = before_reboot(api=policy("migrate") | {"nodes/pve3/storage": others})
    assert decision.word == "go"
    assert any(it.problem.endswith("pve3 lacks storage ceph-vm") for it in decision.warnings)
