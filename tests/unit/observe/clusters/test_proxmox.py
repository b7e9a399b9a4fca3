"""The Proxmox VE cluster, from the output of the nodes of a real one."""

import json
import re
from datetime import date
from pathlib import Path

import pytest

from blackstart.loader.inventory import load
from blackstart.model.results.finding import CAME_BACK, Finding, decide
from blackstart.model.snapshots.cluster import (
    ClusterMemberHealth,
    HostClusters,
    MachineClusterReport,
)
from blackstart.observe.clusters.compare import compare_cluster
from blackstart.observe.clusters.kinds.proxmox import KIND
from blackstart.observe.clusters.merge import merge
from blackstart.observe.clusters.quorum import find_quorum_wait
from blackstart.observe.clusters.rules import MemberLossOutcome, find_cluster_problems, rulings_for
from blackstart.observe.hoststate.diagnosing.assessment import assess
from blackstart.practice.simulation.snapshot import observed
from blackstart.reports.verify import VerifyReport, lines
from blackstart.verify.verification.clusters import end_of_maintenance, without_repeated_findings
from blackstart.verify.verification.outage import find_outages
from tests.support.sites import site_loader
from tests.support.states.behaviour_states import DAY, host, service
from tests.support.states.hypervisor_states import container, node
from tests.support.states.subject_cases import unit, units
from tests.support.verify.scripted_host import finding

RECORDED = Path(__file__).parent / "recorded" / "proxmox"
CONFIG = (RECORDED / "corosync.conf").read_text()
INVENTORY = load(site_loader.HERE / "ceph" / "inventory.yaml")
ALONE = """\
hostname pve3
uptime 40.00
now 1798674638
daemon running
quorum Node ID:          3
quorum Quorate:          No
quorum Quorum:           2 Activity blocked
quorum          3          1 pve3 (local)
"""
PAIR = re.sub(r"  node \{\n    name: pve3.*?\}\n", "", CONFIG, flags=re.DOTALL)


def outputs(state):
    _, *parts = re.split(r"(?m)^== (\w+)\n", (RECORDED / f"{state}.txt").read_text())
    return dict(zip(parts[::2], parts[1::2], strict=True))


def merged(texts, config=CONFIG):
    settings = [f"config {line}" for line in config.splitlines()]
    views = {
        node: MachineClusterReport(
            clusters=(*KIND.parse({"proxmox_cluster": (*settings, *text.splitlines())}),)
        )
        for node, text in texts.items()
    }
    (cluster,) = merge(INVENTORY, views)
    return cluster


def new_damage(texts):
    return compare_cluster(merged(outputs("healthy")), [merged(texts)]).damage


def outcome(cluster, node):
    (ruling,) = rulings_for([cluster], {node})
    return ruling.outcome


def test_a_healthy_cluster_can_lose_each_node():
    cluster = merged(outputs("healthy"))
    assert [*find_cluster_problems(cluster)] == []
    assert {outcome(cluster, node) for node in INVENTORY.nodes} == {MemberLossOutcome.SAFE}
    assert [member.name for member in cluster.holders(cluster.resources[0])] == ["pve3"]


def test_one_node_knows_where_the_ha_master_is():
    assert [*find_cluster_problems(merged({"pve1": outputs("healthy")["pve1"]}))] == []


def test_only_the_offline_node_may_reboot():
    cluster = merged(outputs("pve3-off"))
    assert [item.text for item in find_cluster_problems(cluster)] == ["node pve3 is offline"]
    assert (outcome(cluster, "pve1"), outcome(cluster, "pve3")) == (
        MemberLossOutcome.DEGRADED,
        MemberLossOutcome.SAFE,
    )


def test_a_node_without_quorum_blames_only_itself():
    (damage,) = new_damage(outputs("pve3-off") | {"pve3": ALONE})
    assert damage.text.startswith("node pve3 has not rejoined the cluster")
    health = [member.health for member in merged({"pve3": ALONE}).members]
    assert health == [
        ClusterMemberHealth.UNKNOWN,
        ClusterMemberHealth.UNKNOWN,
        ClusterMemberHealth.UNHEALTHY,
    ]


@pytest.mark.parametrize(
    "output",
    [
        ALONE.replace("Quorate:", "Has quorum:"),
        ALONE.replace("No\n", "Yes\n").replace("3          1 pve3", "pve3 3 1"),
    ],
)
def test_a_quorum_report_that_is_not_understood_blames_no_node(output):
    with pytest.raises(ValueError, match="corosync-quorumtool"):
        merged({"pve3": output})


def test_a_node_that_is_read_alone_and_has_not_rejoined_does_not_blame_its_peers():
    before = merged({"pve3": outputs("link1-cut")["pve3"]})
    changes = compare_cluster(before, [merged({"pve3": ALONE})])
    assert ([item.key for item in changes.damage], changes.moves) == (["members/pve3"], ())


def test_a_cold_start_without_quorum_is_the_first_blocker_and_hides_no_other():
    cluster = merged(outputs("cold-start-alone"), PAIR)
    (outage,) = find_outages([cluster], INVENTORY, {})
    failures = {"efi_disk_exists": "web", "guest_is_running": "pihole", "node_is_online": "pve1"}
    findings = tuple(
        outage.attribute(finding(check, "fail", "wrong", target=target))
        for check, target in failures.items()
    )
    shown = lines(
        VerifyReport(decide(findings, None, INVENTORY, date.min), findings, "", None, None)
    )
    first, second = (text for label, text, _ in shown if label == "blocker")
    assert first.startswith("guests, and so DNS, wait for quorum: start pve2 (")
    assert "efi_disk_exists" in second
    (forced,) = (text for _, text, _ in shown if "pvecm expected 1" in text)
    assert "Only if pve2 is certainly off" in forced
    assert not any("pvecm" in result.fix for result in findings)
    (without_dns,) = find_outages([cluster], INVENTORY.model_copy(update={"dns": None}), {})
    assert without_dns.cause.problem.startswith("guests wait for quorum")


def test_nodes_that_run_or_may_have_quorum_are_not_to_be_started():
    alone = outputs("cold-start-alone")
    assert find_quorum_wait(merged(alone)) is None
    assert "start pve2 or pve3" in find_quorum_wait(merged(alone), ["pve2", "pve3"]).describe()
    assert find_quorum_wait(merged(alone | {"pve2": "hostname pve2"}, PAIR)) is None


def test_guests_that_have_started_do_not_wait_for_quorum():
    running = re.sub("job .*", "", outputs("cold-start-alone")["pve1"])
    assert find_quorum_wait(merged({"pve1": running}, PAIR)) is None


def test_checks_that_fail_because_a_node_has_not_rejoined_are_not_repeated():
    def failed(check, target, **fields):
        usual = {"verdict": "fail", "severity": "critical", "breaks": "boot", "claim": ""}
        return Finding(check=check, target=target, **usual, **fields)

    item = "proxmox/members/pve3"
    loss = failed(CAME_BACK, "pve3", path=f"hosts/pve3/clusters/{item}", items=(item,))
    own, other = (failed("services_start_with_the_node", name) for name in ("pve3", "pve1"))
    decision = decide([loss, own, other], None, INVENTORY, date.min)
    assert without_repeated_findings([loss, own, other], decision) == [loss, other]


def test_a_node_whose_corosync_is_stopped_is_unhealthy():
    stopped = ALONE.partition("daemon")[0]
    (damage,) = new_damage(outputs("pve3-off") | {"pve3": stopped})
    assert damage.text.endswith("corosync is not running")


def test_an_unprivileged_login_is_a_gap():
    cluster = merged({"pve3": ALONE.partition("quorum")[0] + "login unprivileged"})
    assert ([*find_cluster_problems(cluster)], outcome(cluster, "pve3")) == (
        [],
        MemberLossOutcome.UNSEEN,
    )


def test_all_nodes_blame_the_same_end_of_a_link():
    (damage,) = new_damage(outputs("link1-cut"))
    assert (damage.host, damage.text) == ("pve2", "corosync link 1 of pve2 is disconnected")


def test_maintenance_mode_is_a_loss_only_if_it_is_new():
    (damage,) = new_damage(outputs("maintenance"))
    assert damage.text == "node pve2 is still in HA maintenance mode"
    cluster = merged(outputs("maintenance"))
    assert compare_cluster(cluster, [cluster]).damage == ()
    assert end_of_maintenance([cluster], ["pve2"]).endswith("node-maintenance disable pve2")
    assert end_of_maintenance([cluster], ["pve1"]) == ""


def test_a_guest_in_the_error_state_is_a_loss():
    (damage,) = new_damage(outputs("ha-error"))
    assert "ct:102, which is in the error state" in damage.text


@pytest.mark.parametrize(("uptime", "awaited"), [("60.00", ["guests/ct:102"]), ("900.00", [])])
def test_guests_are_awaited_on_the_node_that_they_left_for_its_reboot(uptime, awaited):
    texts = {
        node: text.replace('{"maintenance":1}', "{}")
        .replace('"pve2":"maintenance"', '"pve2":"online"')
        .replace("uptime 900.00", f"uptime {uptime}")
        for node, text in outputs("maintenance").items()
    }
    assert [item.key for item in new_damage(texts) if item.is_recovering] == awaited


def test_a_silent_resource_manager_and_a_missing_master_are_losses():
    texts = outputs("healthy")
    texts["pve3"] = re.sub(r"now \d+", "now 1798675000", texts["pve3"])
    assert [item.key for item in new_damage(texts)] == ["holders/ha-master", "lrm/pve3"]


@pytest.mark.parametrize(
    ("option", "failures", "expected"), [("", 1, [True]), ("", 9, [False]), ("disable", 9, [])]
)
def test_a_failed_replication_job_is_damage(option, failures, expected):
    texts = outputs("healthy")
    state = json.dumps({"101": {"local/pve2": {"fail_count": failures}}})
    config = ("local: 101-0", "\ttarget pve2", f"\t{option}")
    texts["pve1"] += "".join(f"replication.cfg {line}\n" for line in config)
    texts["pve1"] += f"pve-replication-state.json {state}"
    assert [item.is_recovering for item in new_damage(texts)] == expected


def pair(needed, *rows):
    lines = ["Node ID: 1", "Quorate: Yes", f"Quorum: {needed}", "1 1 pve1 (local)", "2 1 pve2"]
    return {"pve1": "hostname pve1\n" + "".join(f"quorum {line}\n" for line in (*lines, *rows))}


@pytest.mark.parametrize(
    ("host", "row", "expected"),
    [
        ("192.0.2.99", "0 1 Qdevice", MemberLossOutcome.SAFE),
        ("192.0.2.99", "0 0 Qdevice (votes 1)", MemberLossOutcome.DEGRADED),
        ("192.0.2.11", "0 1 Qdevice", MemberLossOutcome.NOT_REDUNDANT),
    ],
)
def test_two_nodes_need_a_qdevice_that_votes_and_stays_up(host, row, expected):
    device = f"quorum {{\n device {{\n votes: 1\n net {{\n host: {host}\n }}\n }}\n"
    assert outcome(merged(pair(2, row), PAIR.replace("quorum {", device)), "pve1") is expected


def test_two_nodes_without_a_qdevice_survive_only_with_two_node():
    assert outcome(merged(pair(2), PAIR), "pve1") is MemberLossOutcome.NOT_REDUNDANT
    config = PAIR.replace("quorum {", "quorum {\n two_node: 1")
    assert outcome(merged(pair(1), config), "pve1") is MemberLossOutcome.SAFE


@pytest.mark.parametrize(
    ("name", "is_lost"), [("pve-ha-crm", False), ("pve-ha-lrm", False), ("other", True)]
)
def test_an_ha_daemon_may_return_without_its_watchdog(name, is_lost):
    daemon, mux = f"{name}.service", "watchdog-mux.service"

    def state(boot_id, age, *, is_armed):
        socket = {"peer": mux, "address": "/run/watchdog-mux.sock", "descriptor": 7}
        connections = {mux: socket | {"holder": "perl", "held_s": age - 60}} if is_armed else {}
        own = service(age, processes={"perl": {}}, connections=connections)
        running = units({daemon: unit(), mux: unit(file="static", wanted_by=(daemon,))})
        return host({daemon: own, mux: service(age)}, boot_id, **running)

    before, after = state("first", 30 * DAY, is_armed=True), state("second", 300, is_armed=False)
    assert bool(assess("box", before, after).losses) is is_lost


def with_cluster(host_state, name, texts):
    clusters = HostClusters(machines=(name,), clusters=(merged(texts),))
    return host_state.model_copy(update={"clusters": observed(clusters)})


def test_the_unfinished_boot_and_its_guests_follow_from_not_rejoining():
    guests = "pve-guests.service"
    before = node(container(), parts=units({guests: unit()}))
    waiting = units({guests: unit("activating", "start")}, state="starting")
    after = node(container(status="stopped"), boot_id="second", parts=waiting)
    result = assess(
        "pve3",
        with_cluster(before, "pve3", outputs("healthy")),
        with_cluster(after, "pve3", outputs("pve3-off") | {"pve3": ALONE}),
    )
    (loss,) = result.losses
    assert loss.problem.text.startswith("node pve3 has not rejoined the cluster")
    assert {"units", f"units/{guests}", "guests/web"} <= {*loss.keys}


def test_a_guest_in_the_error_state_is_reported_once():
    before = node(container(id="102"))
    after = node(container(id="102", status="stopped", has_ha_error=True))
    result = assess(
        "pve1",
        with_cluster(before, "pve1", outputs("healthy")),
        with_cluster(after, "pve1", outputs("ha-error")),
    )
    assert [loss.problem.part for loss in result.losses] == ["guests"]
