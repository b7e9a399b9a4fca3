"""Omitting guests, an API, cluster nodes or mounts from an inventory never improves a verdict.

Healthy sites get seeded faults and seeded omissions. Only the transports are replaced: the census,
pvesh's client, checks, guards and comparisons are those of a real run.
"""

import copy
import random
import shlex
import sys
import time
from types import SimpleNamespace

import pytest
import yaml
from click.testing import CliRunner

from blackstart.cli import verify as verify_command
from blackstart.cli.verify_hosts import read_named
from blackstart.connect import wiring
from blackstart.drills.engine.undeclared import (
    add_running_guests_to_plan,
    with_undeclared_guests_after,
    with_undeclared_guests_before,
)
from blackstart.drills.faults.base import FaultPlan, FaultReversibility
from blackstart.drills.invariants.base import DrillEvidence
from blackstart.drills.invariants.nothing_else_changed import nothing_else_changed
from blackstart.drills.safety.guard import SafetyGuardContext, run_guards
from blackstart.drivers.proxmox import pvesh
from blackstart.errors import Rejected
from tests.support.sites.editable_site import (
    ASKED_GUARDS,
    GUESTS,
    TODAY,
    Lab,
    inventory_of,
    verify,
)

pytestmark = pytest.mark.extended


def no_autostart(lab, guest):
    lab.change(guest, "config", onboot=0)


def locked(lab, guest):
    lab.change(guest, "config", lock="migrate")


def lost_disk(lab, guest):
    key = "scsi0" if guest == "web" else "rootfs"
    storage = lab.api.get(lab.api_path(guest, "config"))[key].partition(":")[0]
    lab.change(guest, "config", **{key: f"{storage}:vm-{GUESTS[guest][-3:]}-disk-9,size=8G"})


def stopped(lab, guest):
    lab.change(guest, "status/current", status="stopped")


def did_not_start(lab, guest):
    lost_disk(lab, guest)
    stopped(lab, guest)


def hung(lab, guest):
    if guest == "pihole":
        lab.changed[lab.api_path(guest, "interfaces")] = []
        return
    get = lab.api.get

    def without_agent(path, /, **fields):
        if "/agent/" in path:
            raise Rejected("500 QEMU guest agent is not running")
        return get(path, **fields)

    lab.api.get = without_agent


def unmounted(lab, _):
    lab.append("pve1", "== mounted -/mnt/media")
    lab.reload()


def healthy(lab, guest):
    pass


def omissions(lab, guest, rng):
    """Return the inventory without the subject of the fault, and at random without more."""
    document = copy.deepcopy(lab.document)
    document.pop("mounts", None)
    document.pop("backups", None)
    others = {name: it for name, it in document["guests"].items() if name != guest}
    document["guests"] = {name: it for name, it in others.items() if rng.random() < 0.5}
    level = rng.choice(["token", "pvesh", "node", "plain host"])
    if level != "token":
        del document["proxmox"]
    for node in document["nodes"].values():
        if level in ("node", "plain host") and node.pop("api", None) and level == "plain host":
            node["role"], document["guests"] = "host", {}
    return document


def drill(document, node, meanwhile=lambda: None):
    """Ask the guards of a reboot, and compare the facts around ``meanwhile``."""
    with wiring.connect(inventory_of(document), purpose="drills") as site:
        radius = (node, *site.inventory.guests_of(node))
        plan = FaultPlan(
            "reboot", node, FaultReversibility.SELF_HEALING, radius, (), nodes_down=(node,)
        )
        plan = add_running_guests_to_plan(site, plan)
        before = with_undeclared_guests_before(site.inventory, site.facts(), [plan])
        request = SafetyGuardContext(site, SimpleNamespace(waive={}), plan, before)
        if refusals := [it.refusal for it in run_guards(request, ASKED_GUARDS) if it.blocks_drill]:
            return "refused", "; ".join(refusals)
        meanwhile()
        time.sleep(pvesh.RECENT_S)
        after = with_undeclared_guests_after(site, before, site.facts())
    # The recorded hosts have no corosync to count votes.
    before, after = (
        it.model_copy(update={"proxmox_cluster": counted(it)}) for it in (before, after)
    )
    evidence = DrillEvidence(
        site.inventory, "reboot", node, radius, before, (), after, 0.0, 1.0, 1.0
    )
    (judgement,) = nothing_else_changed(TODAY).judge(evidence)
    return judgement.verdict.value, judgement.reason


def counted(facts):
    if facts.proxmox_cluster is None:
        return None
    two = facts.proxmox_cluster.quorate.model_copy(update={"value": 2})
    return facts.proxmox_cluster.model_copy(update={"votes": two, "quorum": two})


@pytest.fixture
def lab_of(tmp_path, monkeypatch):
    return lambda name: Lab(name, tmp_path, monkeypatch)


def draw(lab_of, seed, fault):
    """Return a site, the guest that gets the fault, the node to reboot, and a smaller inventory."""
    rng = random.Random(f"{fault.__name__} {seed}")
    sites = ["debian-nfs"] if fault is unmounted else ["debian-nfs", "two-nodes", "proxmox-9-zfs"]
    lab, guest = lab_of(rng.choice(sites)), rng.choice(sorted(GUESTS))
    node = "nas" if fault is unmounted else lab.node_of(guest)
    return lab, guest, node, omissions(lab, guest, rng)


@pytest.mark.parametrize("seed", range(2))
@pytest.mark.parametrize(
    "fault", [healthy, no_autostart, locked, lost_disk, did_not_start, unmounted]
)
def test_verify_decides_the_same_with_less_declared(lab_of, pytester, fault, seed):
    lab, guest, node, less = draw(lab_of, seed, fault)
    fault(lab, guest)
    whole, partial = verify(pytester, lab.document, node), verify(pytester, less, node)
    assert whole.word == ("go" if fault is healthy else "no-go")
    assert partial.word == whole.word, (less, partial.unseen)
    assert {it.key for it in partial.blockers} == {it.key for it in whole.blockers}


@pytest.mark.parametrize("seed", range(3))
@pytest.mark.parametrize("fault", [locked, stopped, hung, unmounted])
def test_a_refused_drill_stays_refused(lab_of, fault, seed):
    lab, guest, node, less = draw(lab_of, seed, fault)
    fault(lab, guest)
    assert drill(lab.document, node)[0] == "refused"
    assert drill(less, node)[0] == "refused", less


@pytest.mark.parametrize("seed", range(3))
@pytest.mark.parametrize("fault", [healthy, stopped, hung, no_autostart, unmounted])
@pytest.mark.parametrize("declared", ["all", "less"])
def test_a_drill_fails_for_what_does_not_come_back(lab_of, fault, seed, declared):
    lab, guest, node, less = draw(lab_of, seed, fault)
    document = lab.document if declared == "all" else less
    verdict, reason = drill(document, node, lambda: fault(lab, guest))
    assert verdict == ("pass" if fault is healthy else "fail"), (reason, document)


def test_a_guest_of_another_node_must_survive(lab_of):
    lab = lab_of("two-nodes")
    verdict, reason = drill({**lab.document, "guests": {}}, "pve1", lambda: stopped(lab, "pihole"))
    assert verdict == "fail"
    assert "undeclared/pve2/101: runs -> does not run" in reason


def test_an_omitted_node_of_the_cluster_allows_nothing(lab_of, pytester):
    lab_of("two-nodes")
    alone = {"site": "lab", "domain": "lab.test", "nodes": {"pve1": {"address": "192.0.2.11"}}}
    decision = verify(pytester, alone, "pve1")
    assert decision.word == "unproven"
    assert [it.problem for it in decision.unseen] == [
        "the cluster also has pve2, which the inventory omits"
    ]
    verdict, reason = drill(alone, "pve1")
    assert verdict == "refused"
    assert "the cluster also has pve2" in reason


def test_a_guest_that_is_hidden_from_the_token_allows_nothing(lab_of, pytester):
    lab = lab_of("proxmox-9-zfs")
    entry = {"path": "/vms/105", "type": "token", "ugid": lab.api.who, "roleid": "NoAccess"}
    lab.changed["access/acl"] = [entry]
    (unseen,) = verify(pytester, lab.document, "pve1").unseen
    assert unseen.problem == "the API token has no access to /vms/105, so guests may be missing"
    assert drill(lab.document, "pve1")[0] == "refused"
    del lab.document["proxmox"]
    assert drill(lab.document, "pve1")[0] == "pass"


def test_one_named_node_shows_its_whole_cluster(lab_of, pytester, tmp_path):
    lab = lab_of("two-nodes")
    lab.hosts["192.0.2.11"] = lab.hosts["pve1"]
    lab.changed |= {"version": {"version": "9.1.7"}, "nodes": []}
    (tmp_path / "known_hosts").touch()
    named = read_named(["root@192.0.2.11"], None, str(tmp_path / "known_hosts"))
    assert (named.act, [*named.inventory.guests]) == ("reboot:pve1", ["web", "pihole"])
    assert named.inventory.ssh_of("pve2") is None
    assert verify(pytester, yaml.safe_load(named.text), "pve1").word == "go"


@pytest.mark.parametrize("option", ["--before", "--after"])
@pytest.mark.parametrize("host", ["192.0.2.11", "198.51.100.7", "first.example"])
def test_reboot_without_a_node_means_the_named_member_of_a_cluster(
    lab_of, tmp_path, monkeypatch, host, option
):
    lab = lab_of("two-nodes")
    lab.hosts[host] = lab.hosts["pve1"]
    lab.changed |= {"version": {"version": "9.1.7"}, "nodes": []}
    (tmp_path / "known_hosts").touch()
    monkeypatch.delenv("BLACKSTART_NO_STATE", raising=False)
    addresses = {"first.example": ("198.51.100.7",)}
    monkeypatch.setattr("blackstart.drivers.known_addresses.look_up", addresses.get)
    monkeypatch.setattr(verify_command, "await_reboot", lambda _, after, __: (after, ()))
    monkeypatch.setattr(verify_command, "run_verify", lambda request: sys.exit(str(request.act)))
    arguments = [f"root@{host}", f"--known-hosts={tmp_path}/known_hosts", option, "reboot"]
    assert CliRunner().invoke(verify_command.verify, arguments).output == "reboot:pve1\n"


def test_a_census_that_fails_allows_nothing(lab_of, pytester):
    lab = lab_of("proxmox-9-zfs")
    lab.silent.add("pve1")
    alone = {"site": "lab", "domain": "lab.test", "nodes": {"pve1": {"address": "192.0.2.11"}}}
    assert verify(pytester, alone, "pve1").word == "unproven"
    verdict, reason = drill(alone, "pve1")
    assert verdict == "refused"
    assert "could not be listed" in reason


def test_a_guest_that_is_off_without_autostart_is_left_alone(lab_of, pytester):
    lab = lab_of("proxmox-9-zfs")
    for fault in (no_autostart, did_not_start):
        fault(lab, "web")
    less = {**lab.document, "guests": {}}
    assert verify(pytester, less, "pve1").word == "go"
    assert drill(less, "pve1")[0] == "pass"


def test_a_guest_without_an_agent_or_a_known_address_is_judged(lab_of, pytester):
    lab = lab_of("proxmox-9-zfs")
    hung(lab, "web")
    lab.change("web", "config", agent="0")
    less = {**lab.document, "guests": {}}
    assert drill(less, "pve1")[0] == "pass"
    no_autostart(lab, "web")
    assert [it.problem for it in verify(pytester, less, "pve1").blockers] == [
        "web would stay off after its node reboots: onboot is not set"
    ]
    assert drill(less, "pve1", lambda: stopped(lab, "web"))[0] == "fail"


def test_the_printed_tolerance_lifts_the_refusal(lab_of):
    lab = lab_of("proxmox-9-zfs")
    hung(lab, "web")
    less = {**lab.document, "guests": {}}
    _, reason = drill(less, "pve1")
    path = shlex.split(reason.partition("inventory tolerate ")[2].partition(" --")[0])[0]
    entry = {"path": path, "reason": "known", "until": "2099-12-31"}
    assert drill({**less, "tolerate": [entry]}, "pve1")[0] == "pass"
