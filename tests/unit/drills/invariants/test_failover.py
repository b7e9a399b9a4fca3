"""The failover invariant: the holder a is away from second 10 on."""

import pytest

from blackstart.drills.invariants.failover import (
    ClusterObservation,
    FailoverRecord,
    FloatingIpProbeSamples,
    judge_failover,
)
from blackstart.model.outages.samples import ProbeSample, ProbeSeries
from blackstart.model.snapshots.cluster import ClusterMemberHealth
from blackstart.observe.clusters.rules import MemberLossOutcome
from tests.support.states.cluster_views import cluster, keepalived, member, only_cluster

BEFORE = only_cluster(a=keepalived("MASTER"), b=keepalived())
WAITING, TAKEN = (only_cluster([BEFORE], b=keepalived(state)) for state in ("BACKUP", "MASTER"))


def dns(*outages, standbys="b"):
    samples = (
        ProbeSample(at=at, ok=not any(at in outage for outage in outages), detail="refused")
        for at in range(80)
    )
    series = ProbeSeries(probe="dns", kind="dns", subject="x", period_s=1.0, samples=tuple(samples))
    return FloatingIpProbeSamples("DNS", series, frozenset(standbys))


def judge(*services, back_at=50, taken_at=16, expected=MemberLossOutcome.SAFE):
    sightings = (
        ClusterObservation(at, TAKEN if taken_at <= at < back_at else WAITING, 10 <= at < back_at)
        for at in range(0, 80, 2)
    )
    failover = FailoverRecord(BEFORE, BEFORE.members[:1], expected, tuple(sightings), services)
    (result,) = judge_failover(failover)
    return result.verdict, result.reason


def test_working_failover_reports_the_new_holder_and_the_outage():
    assert judge(dns(range(10, 16))) == (
        "pass",
        "DNS at 192.0.2.53 moved to b, and was away for 7.0s",
    )


def test_outage_of_the_move_back_is_added():
    assert judge(dns(range(10, 16), range(50, 52)))[1].endswith("was away for 10s")


def test_service_that_stays_away_after_the_move_back_has_no_total_outage():
    assert "had not returned" in judge(dns(range(10, 16), range(70, 80)))[1]


def test_standby_that_does_not_serve_fails_although_the_service_returns():
    verdict, reason = judge(dns(range(10, 50)))

    assert verdict == "fail"
    assert reason.startswith("DNS at 192.0.2.53 moved to b, which did not answer for 32s (refused)")


def test_service_that_only_the_master_has_does_not_fail_the_standby():
    assert judge(dns(range(10, 50), standbys="")) == (
        "pass",
        "DNS at 192.0.2.53 was away for 41s: b does not provide it",
    )


def test_standby_that_does_not_take_over_fails():
    assert judge(dns(range(10, 50)), taken_at=999) == (
        "fail",
        "b did not take over the address 192.0.2.53 in the 38s for which a was away",
    )


@pytest.mark.parametrize("taken_at", [16, 999], ids=["held briefly", "never moved"])
def test_short_outage_is_reported_as_not_tested(taken_at):
    verdict, reason = judge(dns(range(10, 20)), back_at=20, taken_at=taken_at)

    assert (verdict, reason.partition(":")[0]) == ("pass", "not tested")


def test_address_without_a_known_standby_is_not_expected_to_move():
    verdict, reason = judge(dns(range(10, 50)), taken_at=999, expected=MemberLossOutcome.UNSEEN)

    assert verdict == "pass"
    assert reason.endswith("DNS at 192.0.2.53 was away for 41s")


def test_standby_that_is_not_read_may_serve():
    assert judge(dns(range(10, 16)), taken_at=999)[0] == "pass"


@pytest.mark.parametrize(
    ("down_s", "verdict", "text"),
    [(0, "pass", "kept its quorum"), (20, "pass", "kept its quorum"), (50, "fail", "c is down")],
    ids=["unaffected", "an election", "lost"],
)
def test_remaining_members_must_keep_their_quorum(down_s, verdict, text):
    before, away = (
        cluster("a", "b", "c", needs_quorum=True),
        member("a", ClusterMemberHealth.UNHEALTHY),
    )
    sightings = (
        ClusterObservation(
            at,
            cluster(away, "b", member("c", ClusterMemberHealth.UNHEALTHY) if at < down_s else "c"),
            True,
        )
        for at in range(0, 60, 2)
    )

    (result,) = judge_failover(
        FailoverRecord(before, before.members[:1], MemberLossOutcome.SAFE, (*sightings,))
    )

    assert result.verdict == verdict
    assert text in result.reason
