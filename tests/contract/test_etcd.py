"""etcd's section and parser against real members; docs/development/testing.md installs etcd."""

import shutil
import signal
import time

import pytest

from blackstart.model.snapshots.cluster import ClusterMemberHealth
from blackstart.observe.clusters.rules import find_cluster_problems
from tests.contract.etcd_members import EtcdMembers
from tests.programs import needs

pytestmark = [
    pytest.mark.integration,
    needs("curl"),
    pytest.mark.skipif(not shutil.which("etcd"), reason="needs etcd on PATH"),
]


@pytest.fixture
def start(tmp_path):
    """Return a function that starts a cluster, and waits until it is healthy."""
    started = []

    def run(names="abc", **options):
        started.append(members := EtcdMembers(tmp_path, **options))
        for name in names:
            members.start(name, names)
        for name in names if len(names) > 1 else ():
            wait_for(members, name)
        return members

    yield run
    for members in started:
        members.stop()


def wait_for(members, name, *expected, unknown=0):
    """Return a member's report as soon as it has this damage and this many unknown members."""
    deadline = time.monotonic() + 30
    while True:
        report = members.read(name)
        damage = tuple(item.text for item in find_cluster_problems(report))
        unseen = sum(member.health is ClusterMemberHealth.UNKNOWN for member in report.members)
        if (damage, unseen) == (expected, unknown) or time.monotonic() > deadline:
            assert (damage, unseen) == (expected, unknown), members.output(name)
            return report
        time.sleep(0.5)


@pytest.mark.parametrize(
    ("style", "has_tls"),
    [("variables", False), ("variables", True), ("flags", True), ("file", True), ("k3s", True)],
)
def test_one_member_reports_a_dead_peer(start, style, has_tls):
    members = start(style=style, has_tls=has_tls)
    members.stop("c")
    report = wait_for(members, "a", "etcd member c does not answer")
    assert (len(report.members), report.needed, report.is_dormant) == (3, 2, False)
    assert report.id == members.read("b").id != ""
    assert "Tr0ub4dor" not in "".join(members.output("a"))


@pytest.mark.skipif(not shutil.which("wget"), reason="needs wget to query etcd")
def test_wget_replaces_curl(start):
    members = start(has_tls=True, has_curl=False)
    members.stop("c")
    wait_for(members, "a", "etcd member c does not answer")


def test_a_frozen_member_is_unhealthy_until_it_continues(start):
    members = start()
    members.processes["c"].send_signal(signal.SIGSTOP)
    wait_for(members, "a", "etcd member c does not answer")
    assert [member.problem for member in members.read("c").members] == ["does not answer"]
    members.processes["c"].send_signal(signal.SIGCONT)
    wait_for(members, "a")


def test_a_member_without_quorum_does_not_judge_its_peers(start):
    members = start()
    members.stop("b", "c")
    problem = "etcd member a has no quorum: it reaches 1 of the 2 votes that it needs"
    wait_for(members, "a", problem, unknown=2)
    members.stop("a")
    members.start("a")
    wait_for(members, "a", "etcd member a does not answer", unknown=2)


def test_a_stopped_k3s_reports_its_member(start):
    members = start(style="k3s", has_tls=True)
    members.stop("a")
    report = members.read("a")
    assert [member.problem for member in report.members] == ["is not running"]
    assert (report.key, report.is_dormant) == ("etcd/k3s", False)


def test_a_learner_has_no_vote(start):
    members = start()
    time.sleep(6)  # etcd accepts a member only after 5 s without a lost connection
    members.call("a", "cluster/member/add", peerURLs=[members.url("d", "peer")], isLearner=True)
    wait_for(members, "a", "etcd member 127.0.0.14 was added, but has never started")
    members.start("d", "abcd", initial_cluster_state="existing")
    for name in "ad":
        report = wait_for(members, name)
        assert (sorted(member.votes for member in report.members), report.needed) == (
            [0, 1, 1, 1],
            2,
        )


def test_an_alarm_is_a_defect_of_the_cluster(start):
    members = start()
    member_id = members.call("a", "maintenance/status")["header"]["member_id"]
    members.call("a", "maintenance/alarm", action="ACTIVATE", memberID=member_id, alarm="NOSPACE")
    wait_for(members, "b", "etcd has raised the alarm NOSPACE, and refuses writes")


def test_the_status_needs_no_password(start):
    members = start()
    members.call("a", "auth/user/add", name="root", password="Tr0ub4dor")
    members.call("a", "auth/role/add", name="root")
    members.call("a", "auth/user/grant", user="root", role="root")
    members.call("a", "auth/enable")
    members.stop("c")
    wait_for(members, "a", "etcd member c does not answer")


def test_a_member_that_starts_a_new_cluster_has_left(start):
    members = start()
    members.stop()
    members.start("a", force_new_cluster=True)
    problem = "etcd member  has left its peers, and runs as a cluster of its own"
    assert wait_for(members, "a", problem).is_dormant
