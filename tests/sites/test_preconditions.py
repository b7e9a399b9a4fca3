"""``--before`` blocks for what an operation would interrupt, and only warns for other work."""

from functools import partial

import pytest

from blackstart.model.results.finding import FindingOrigin
from blackstart.model.snapshots.facts import ProxmoxClusterFacts
from blackstart.model.values.observed import Observed
from tests.support.checks.check_runner import CHECKS
from tests.support.sites.precondition_cases import UPS, backup, never_down, on, task
from tests.support.sites.site_loader import site_answer

pytestmark = pytest.mark.extended

WEB, PIHOLE = "nodes/pve1/qemu/100/config", "nodes/pve2/lxc/101/config"
SCRUB = "  pool: tank\n  scan: scrub in progress since Sun Nov  8 00:24:01 2026"
RESHAPE = (
    "Personalities : [raid5]\n"
    "md0 : active raid5 sdd1[3] sde1[1] sdf1[0]\n"
    "      1953260928 blocks level 5, 512k chunk, algorithm 2 [3/3] [UUU]\n"
    "      [=>...................]  reshape =  5.1% (50000000/976630464) finish=90.0min"
)
MOUNT = {"mounted +": "192.0.2.11:/srv/backup /mnt/backup nfs4 rw,vers=4.2 0 0"}
PBS = {"storage": "pbs", "type": "pbs", "server": "192.0.2.31", "content": "backup"}
WITH_PBS = {"storage": [*site_answer("storage", "two-nodes"), PBS]}


@pytest.fixture
def decide(before_reboot):
    return partial(before_reboot, site="two-nodes", checks=CHECKS / "test_clusters.py")


def migration(target):
    return task("vzmigrate", "pve2", f"starting migration of CT 101 to node '{target}' (192.0.2.9)")


def locked(path, lock):
    return {path: site_answer(path, "two-nodes") | {"lock": lock}}


def results(decision):
    """Return the items of the preconditions' findings, by their part in the decision."""
    parts = {name: getattr(decision, name) for name in ("blockers", "unseen", "warnings", "unread")}
    own = {
        name: [item for it in found if it.origin is FindingOrigin.PRECONDITION for item in it.items]
        for name, found in parts.items()
    }
    return {name: items for name, items in own.items() if items}


def blocks(*items):
    return {"blockers": list(items)}


def warns(*items):
    return {"warnings": list(items)}


def unproven(*items):
    return {"unseen": list(items)}


CASES = {
    "idle": ({}, {}),
    "console": ({"api": task("vncproxy", "pve1")}, {}),
    "backup here": (on("pve1", programs="restic"), blocks("pve1/restic")),
    "backup elsewhere": (on("pve2", programs="restic"), warns("pve2/restic")),
    "backup on a client": (on("pve2", programs="restic", **MOUNT), blocks("pve2/restic")),
    "backup to here": (
        on("pve2", programs="restic", peers="[::ffff:192.0.2.11] restic"),
        blocks("pve2/restic"),
    ),
    "backup beside another connection": (
        on("pve2", programs="restic", peers="192.0.2.11 corosync\n203.0.113.1 restic"),
        warns("pve2/restic"),
    ),
    "upgrade here": (
        on("pve1", programs="apt-get", packages="/var/lib/dpkg/lock"),
        blocks("pve1/dpkg"),
    ),
    "upgrade on a client": (on("pve2", programs="dpkg", **MOUNT), warns("pve2/dpkg")),
    "package lists": (
        on("pve1", programs="apt-get", packages="/var/lib/apt/lists/lock"),
        warns("pve1/apt"),
    ),
    "scrub": (on("pve1", zfs=SCRUB), warns("pve1/tank")),
    "btrfs scrub": (on("pve1", programs="btrfs", btrfs="Status: running"), warns("pve1/btrfs")),
    "md check": (on("pve1", arrays=RESHAPE.replace("reshape", "check")), warns("pve1/md0")),
    "md reshape": (on("pve1", arrays=RESHAPE), blocks("pve1/md0")),
    "no root": (on("pve1", **{"btrfs !": "Operation not permitted"}), {}),
    "unreadable here": (on("pve1", **{"packages !": "no answer"}), unproven("pve1")),
    "unreadable elsewhere": (on("pve2", **{"packages !": "no answer"}), {}),
    "task with its program and lock": (
        {"api": backup("pve1", "local") | locked(WEB, "backup"), **on("pve1", programs="vzdump")},
        blocks("pve1/vzdump"),
    ),
    "harmless task": ({"api": task("aptupdate", "pve1")}, warns("pve1/aptupdate")),
    "task elsewhere": ({"api": backup("pve2", "local") | WITH_PBS}, warns("pve2/vzdump")),
    "task of an offline node": ({"api": backup("pve9", "local")}, {}),
    "task to a guest here": ({"api": backup("pve2", "pbs") | WITH_PBS}, blocks("pve2/vzdump")),
    "task without a log": ({"api": task("vzdump", "pve2") | WITH_PBS}, unproven("pve2/vzdump")),
    "migration to here": ({"api": migration("pve1")}, blocks("pve2/vzmigrate")),
    "migration elsewhere": ({"api": migration("pve3")}, warns("pve2/vzmigrate")),
    "migration without a log": ({"api": task("vzmigrate", "pve2")}, unproven("pve2/vzmigrate")),
    "unreadable tasks": ({"api": {"cluster/tasks": "text"}}, unproven("tasks")),
    "backup lock": ({"api": locked(WEB, "backup")}, blocks("web")),
    "lock that a check reports": ({"api": locked(WEB, "snapshot")}, {}),
    "lock elsewhere": ({"api": locked(PIHOLE, "backup")}, {}),
    "lock on a client": (
        {"api": locked(PIHOLE, "backup"), **on("pve2", **MOUNT)},
        blocks("pihole"),
    ),
    "mains": ({"inventory": UPS, **on("pve2", upsc="OL CHRG")}, {}),
    "battery": ({"inventory": UPS, **on("pve2", upsc="OB DISCHRG")}, blocks("big")),
    "bypass": ({"inventory": UPS, **on("pve2", upsc="OL BYPASS")}, warns("big")),
    "silent UPS": ({"inventory": UPS}, unproven("big")),
    "battery of another host": (
        {
            "inventory": {"power": {"supplies": {"big": UPS["ups"] | {"feeds": ["pve2"]}}}},
            **on("pve2", upsc="OB"),
        },
        warns("big"),
    ),
    "UPS without a login": (
        {
            "inventory": {
                "power": {"supplies": {"a": {"host": "192.0.2.9", "name": "a", "feeds": ["pve1"]}}}
            }
        },
        {"unread": ["a"]},
    ),
    "only member": ({"inventory": never_down("guest/web")}, blocks("names")),
    "one of two members": ({"inventory": never_down("guest/web", "guest/pihole")}, {}),
    "member elsewhere": ({"inventory": never_down("guest/pihole")}, {}),
    "upgrade of two members": (
        {"inventory": never_down("guest/web", "guest/pihole"), "before": "upgrade"},
        {},
    ),
    "upgrade of the only member": (
        {"inventory": never_down("guest/pihole"), "before": "upgrade"},
        blocks("names"),
    ),
    "upgrade during a backup": (
        {"before": "upgrade", **on("pve2", programs="borg")},
        blocks("pve2/borg"),
    ),
    "cold start": (
        {
            "inventory": UPS | never_down("guest/web"),
            "before": "cold-start",
            **on("pve2", upsc="OB", programs="borg"),
        },
        blocks("pve2/borg") | warns("big"),
    ),
}


@pytest.mark.parametrize("case", CASES)
def test_preconditions(decide, case):
    changes, expected = CASES[case]
    assert results(decide(**changes)) == expected


def test_each_blocker_is_accepted_alone(decide):
    entry = {"check": "no_work_is_interrupted", "target": "pve1", "item": "pve1/rsync"}
    inventory = {"accept": [entry | {"reason": "it resumes", "until": "2999-01-01"}]}
    changes = on("pve1", programs="rsync\nborg")
    decision = decide(inventory=inventory, **changes)
    assert results(decision) == blocks("pve1/borg")
    assert [accepted.finding.items for accepted in decision.accepted] == [("pve1/rsync",)]


def test_degraded_never_down_group_blocks_once(decide):
    stopped = {"nodes/pve2/lxc/101/status/current": {"status": "stopped"}}
    inventory = never_down("guest/web", "guest/pihole")
    (blocker,) = decide(inventory=inventory, api=stopped).blockers
    assert blocker.fix == "repair pihole first"


@pytest.mark.parametrize(
    ("status", "expected"),
    [("OL", {}), ("OL DISCHRG", {}), ("OB", blocks("pve1/big")), ("", unproven("pve1/big"))],
)
def test_undeclared_ups_is_read_from_its_monitor(decide, status, expected):
    lines = ["software nut /etc/nut", "running", "watch big localhost primary"]
    lines += [f"value ups.status {status}", "value battery.charge 100"] if status else []
    decision = decide(**on("pve1", power="\n".join(lines)))
    assert results(decision) == expected


def test_api_that_did_not_answer_is_unproven(decide):
    unknown = Observed(source="api", error="timed out")
    cluster = dict.fromkeys(("quorate", "online", "votes", "quorum"), unknown)
    decision = decide(facts={"proxmox_cluster": ProxmoxClusterFacts(**cluster)})
    assert results(decision) == unproven("tasks")
