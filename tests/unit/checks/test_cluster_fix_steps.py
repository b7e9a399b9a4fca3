"""The fix of a cluster check that fails for several clusters."""

import pytest

from blackstart.errors import Found
from blackstart.helpers.clusters import MemberLossOutcome, expect_no_ruling_with_outcome
from blackstart.model.snapshots.cluster import ClusterMemberHealth
from blackstart.observe.clusters.rules import rulings_for
from tests.support.states.cluster_views import cluster, member


def combined_fix(*member_fixes):
    """Return the check's fix for clusters whose member c is down, one for each given fix."""
    clusters = [
        cluster("a", "b", member("c", ClusterMemberHealth.UNHEALTHY, fix=fix), id=str(number))
        for number, fix in enumerate(member_fixes)
    ]
    with pytest.raises(Found) as failure:
        expect_no_ruling_with_outcome(rulings_for(clusters, {"a"}), MemberLossOutcome.DEGRADED)
    return failure.value.fix


def test_step_that_clusters_share_appears_once():
    assert combined_fix("start x", "start y", "start x") == (
        "repair c first; on c: start x; on c: start y"
    )


def test_step_that_contains_a_semicolon_stays_complete():
    assert combined_fix("compact x; then disarm the alarm", "replace y; then disarm the alarm") == (
        "repair c first; on c: compact x; then disarm the alarm; "
        "on c: replace y; then disarm the alarm"
    )
