"""Combining the views of several machines."""

import pytest

from blackstart.model.snapshots.cluster import (
    ClusterMember,
    ClusterMemberHealth,
    MachineClusterReport,
)
from blackstart.observe.clusters.merge import merge
from tests.support.states.cluster_views import (
    ADDRESSES,
    INVENTORY,
    LEADER,
    cluster,
    keepalived,
    member,
    only_cluster,
)

OWN = ClusterMember(is_local=True, health=ClusterMemberHealth.HEALTHY)


def view(*members, names=(), **fields):
    return MachineClusterReport(clusters=(cluster(*members, **fields),), names=names)


def peer(alias, health=ClusterMemberHealth.HEALTHY, **fields):
    return ClusterMember(addresses=(alias,), health=health, **fields)


def healths(merged):
    return {each.machine: each.health for each in merged.members}


@pytest.mark.parametrize(
    "alias", [ADDRESSES["b"], "b", "B.home.test", "10.9.0.2", "beta.corp.test"]
)
def test_peer_is_found_by_any_of_its_names_or_addresses(alias):
    merged = only_cluster(a=view(OWN, peer(alias)), b=view(OWN, names=("beta", "10.9.0.2")))

    assert [each.host for each in merged.members] == ["a", "b"]


def test_address_of_a_bridge_on_several_hosts_identifies_none_of_them():
    bridge = ("172.17.0.1",)

    merged = only_cluster(
        a=view(OWN, peer(*bridge)),
        b=MachineClusterReport(names=bridge),
        c=MachineClusterReport(names=bridge),
    )

    assert sorted(each.host for each in merged.members) == ["", "a"]


@pytest.mark.parametrize("order", [1, -1])
def test_most_severe_report_about_a_member_wins(order):
    views = [
        ("a", view(OWN, peer("b", ClusterMemberHealth.UNHEALTHY))),
        ("b", view(OWN, peer("a"))),
    ]

    merged = only_cluster(**dict(views[::order]))

    assert healths(merged) == {"a": ClusterMemberHealth.HEALTHY, "b": ClusterMemberHealth.UNHEALTHY}


def test_members_own_report_decides_what_it_holds():
    claim = view(OWN, peer("b", holds=("leader",)), resources=(LEADER,))

    assert only_cluster(a=claim).holders(LEADER)
    assert not only_cluster(a=claim, b=view(OWN)).holders(LEADER)


def test_reports_without_an_id_are_one_cluster_only_if_they_share_a_member():
    views = {"a": view(OWN, peer("b"), id=""), "b": view(OWN, id=""), "c": view(OWN, id="")}

    assert [merged.hosts for merged in merge(INVENTORY, views)] == [("a", "b"), ("c",)]


def test_known_cluster_connects_members_that_no_longer_see_each_other():
    known = cluster("a", "b", id="")

    assert only_cluster([known], a=view(OWN, id=""), b=view(OWN, id="")).hosts == ("a", "b")


def test_known_member_whose_host_does_not_answer_is_unhealthy():
    known = only_cluster(a=keepalived(), b=keepalived("MASTER"))

    merged = only_cluster(
        [known], a=keepalived("MASTER"), b=MachineClusterReport(error="no route to host")
    )

    assert healths(merged) == {"a": ClusterMemberHealth.HEALTHY, "b": ClusterMemberHealth.UNHEALTHY}
    assert [holder.host for holder in merged.holders(merged.resources[0])] == ["a"]


def test_unused_configuration_counts_only_beside_a_working_member():
    unused = view(member("a", ClusterMemberHealth.UNHEALTHY), is_dormant=True)

    assert merge(INVENTORY, {"a": unused}) == ()
    assert healths(only_cluster(a=unused, b=view(OWN)))["a"] is ClusterMemberHealth.UNHEALTHY
