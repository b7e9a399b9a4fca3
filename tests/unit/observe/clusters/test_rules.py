"""Whether a cluster can lose a host."""

import re
from pathlib import Path

import pytest

from blackstart.model.snapshots.cluster import (
    ClusterDefect,
    ClusterMemberHealth,
    ClusterVisibilityGap,
    OkToStopResult,
)
from blackstart.observe.clusters import compare, merge, rules
from blackstart.observe.clusters.rules import MemberLossOutcome, rulings_for
from tests.support.states.cluster_views import LEADER, cluster, member

DOWN, BEHIND, UNSEEN = (
    ClusterMemberHealth.UNHEALTHY,
    ClusterMemberHealth.RECOVERING,
    ClusterMemberHealth.UNKNOWN,
)


def ruling(judged, *hosts, units=()):
    (only,) = rulings_for([judged], hosts or ("a",), units)
    return only


@pytest.mark.parametrize(
    ("judged", "outcome"),
    [
        (cluster("a", "b", "c"), MemberLossOutcome.SAFE),
        (cluster("a", "b", member("c", DOWN)), MemberLossOutcome.DEGRADED),
        (cluster("a", "b", member("c", BEHIND)), MemberLossOutcome.DEGRADED),
        (cluster(member("a", DOWN), "b", member("c", DOWN)), MemberLossOutcome.SAFE),
        (cluster(member("a", UNSEEN), "b", member("c", DOWN)), MemberLossOutcome.DEGRADED),
        (cluster("a", "b", "c", "d", member("e", DOWN)), MemberLossOutcome.SAFE),
        (cluster("a", "b"), MemberLossOutcome.NOT_REDUNDANT),
        (cluster("a", member("b", DOWN)), MemberLossOutcome.NOT_REDUNDANT),
        (
            cluster(member("a", instance="1"), member("a", instance="2"), "b"),
            MemberLossOutcome.NOT_REDUNDANT,
        ),
        (cluster("a", member("b", votes=2), member("c", DOWN)), MemberLossOutcome.SAFE),
        (cluster("a", "b", member("c", UNSEEN)), MemberLossOutcome.UNSEEN),
        (cluster("a", "b", member("c", UNSEEN), error="timed out"), MemberLossOutcome.UNKNOWN),
        (cluster("a", "b", "c", error="c: timed out"), MemberLossOutcome.SAFE),
        (cluster("a", lists_all_members=False), MemberLossOutcome.UNSEEN),
    ],
    ids=[
        "healthy",
        "another is down",
        "another is catching up",
        "this one is down",
        "this one is not seen",
        "one to spare",
        "two members",
        "two members, one down",
        "two of three on this host",
        "weighted votes",
        "another is not seen",
        "the status timed out",
        "peers report on the one that timed out",
        "it cannot see its peers",
    ],
)
def test_outcome_of_losing_a_host(judged, outcome):
    assert ruling(judged).outcome is outcome


def test_degraded_ruling_names_the_member_to_repair():
    result = ruling(cluster("a", "b", member("c", DOWN, fix="systemctl status etcd")))

    assert result.text == (
        "etcd member c is down, so without a, etcd has 1 of 3 members left and needs 2"
    )
    assert result.fix == "repair c first; on c: systemctl status etcd"


def test_member_that_is_catching_up_needs_only_a_wait():
    assert ruling(cluster("a", "b", member("c", BEHIND))).fix == "wait until c has caught up"


def test_unseen_ruling_says_how_to_close_the_gap():
    spot = ClusterVisibilityGap(text="the status needs a password", fix="add one to ~/.my.cnf")

    result = ruling(cluster("a", member("b", UNSEEN), needed=1, blindspots=(spot,)))

    assert (result.text.endswith(spot.text), result.fix) == (True, spot.fix)


def test_split_brain_blocks_although_every_member_is_healthy():
    both = (member(host, holds=("leader",)) for host in "ab")

    result = ruling(cluster(*both, "c", resources=(LEADER,)), "c")

    assert result.outcome is MemberLossOutcome.DEGRADED
    assert "held by both a and b" in result.text


@pytest.mark.parametrize(
    ("is_safe", "defects", "outcome"),
    [
        (True, (), MemberLossOutcome.SAFE),
        (None, (), MemberLossOutcome.UNKNOWN),
        (False, (), MemberLossOutcome.NOT_REDUNDANT),
        (
            False,
            (ClusterDefect(key="copies", text="9 objects lack a copy"),),
            MemberLossOutcome.DEGRADED,
        ),
    ],
)
def test_vendors_answer_replaces_counting(is_safe, defects, outcome):
    answer = OkToStopResult(is_safe=is_safe, reason="why", host="a")
    needed = 3 if is_safe else 1  # counting would give the opposite result

    judged = cluster("a", "b", "c", needed=needed, stop_answers=(answer,), defects=defects)

    assert ruling(judged).outcome is outcome


def test_service_fault_takes_only_the_member_that_its_unit_provides():
    judged = cluster(member("a", units=("etcd.service",)), "b", member("c", DOWN))

    assert rulings_for([judged], {"a"}, {"nginx.service"}) == []
    assert ruling(judged, units={"etcd.service"}).outcome is MemberLossOutcome.DEGRADED


def test_unaffected_clusters_and_mirrors_get_no_ruling():
    assert rulings_for([cluster("b", "c"), cluster("a", is_within_host=True)], {"a"}) == []


@pytest.mark.parametrize("module", [rules, merge, compare])
def test_shared_rules_name_no_vendor(module):
    vendors = r"(?i)ceph|etcd|proxmox|corosync|keepalived|postgres|redis|mariadb|k3s"
    assert not re.findall(vendors, Path(module.__file__).read_text())
