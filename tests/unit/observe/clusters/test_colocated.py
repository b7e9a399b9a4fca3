"""Primaries and replicas on one host, from the recorded output of real units and containers."""

import pytest

from blackstart.observe.clusters.compare import compare_cluster
from blackstart.observe.clusters.merge import merge
from blackstart.observe.clusters.rules import is_damaged, rulings_for
from tests.support.states.cluster_views import INVENTORY, recorded, view


def clusters(kind, known=(), without=None):
    servers = recorded(kind)["colocated"]["a"].split("server running\n")
    output = "server running\n".join(text for text in servers if f"name /{without} " not in text)
    return merge(INVENTORY, {"a": view(kind, output)}, known)


@pytest.mark.parametrize(
    ("kind", "primary", "replica", "outcomes"),
    [
        ("postgresql", "postgresql@15-main.service", "postgresql@15-copy.service", "safe safe"),
        ("redis", "redis-server.service", "replica.service", "degraded safe"),
        ("redis", "container db", "container copy", "degraded safe"),
        ("redis", "container pub", "container pubcopy", "degraded safe"),
        ("redis", "container locked", "container lockedcopy", "degraded unseen"),
    ],
    ids=["one identifier", "two ports", "by name", "by a published port", "with a password"],
)
def test_each_pair_is_a_cluster_of_its_own(kind, primary, replica, outcomes):
    (first,), (second,) = (rulings_for(clusters(kind), {"a"}, {key}) for key in (primary, replica))

    assert f"{first.outcome} {second.outcome}" == outcomes
    assert {member.units for member in first.cluster.members} == {(primary,), (replica,)}
    assert not is_damaged(first.cluster)


@pytest.mark.parametrize(("stopped", "lost"), [("cache", []), ("copy", ["container copy"])])
def test_only_a_missing_member_is_a_loss(stopped, lost):
    known = clusters("redis")
    now = clusters("redis", known, without=stopped)

    damage = [item for cluster in known for item in compare_cluster(cluster, now).damage]

    assert [item.member.instance for item in damage] == lost
