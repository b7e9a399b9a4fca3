"""The other name servers, while one is away: their answers of just that time, and enough."""

from dataclasses import replace

import pytest

from blackstart.drills.invariants.base import DrillEvidence
from blackstart.drills.invariants.dns_stays_available import dns_stays_available
from blackstart.model.results.verdict import Judgement, Verdict
from tests.support.invariants.dns_stays_available import HELD, evidence
from tests.support.invariants.drill_evidence import BEGAN, series, site, with_series


def judged(item: DrillEvidence) -> Judgement:
    (found,) = dns_stays_available().judge(item)
    assert found.name == "others-resolve"
    return found


def test_dns_failover_check_passes_when_the_second_server_answers_throughout_the_outage() -> None:
    found = judged(evidence())
    assert (found.target, found.verdict) == ("two", Verdict.PASS)
    assert "3 names resolved during the outage; no probe failed" in found.reason


@pytest.mark.parametrize(
    ("down", "verdict"),
    [
        ((BEGAN + 1, BEGAN + 4), Verdict.PASS),
        ((BEGAN + 1, BEGAN + 20), Verdict.FAIL),
        ((BEGAN + 1, BEGAN + 500), Verdict.FAIL),
        ((BEGAN + 50, BEGAN + 90), Verdict.FAIL),
        ((BEGAN + HELD + 2, BEGAN + 90), Verdict.PASS),
    ],
)
def test_dns_failover_check_counts_failed_queries_only_while_the_first_server_is_down(
    down: tuple[float, float], verdict: Verdict
) -> None:
    assert judged(with_series(evidence(), series("dns/two", down))).verdict is verdict


def test_dns_failover_check_fails_when_the_surviving_server_can_answer_only_from_cache() -> None:
    detail = "only from its cache: SERVFAIL to blackstart-1.lab.test"
    whole = series("dns/two")
    samples = tuple(
        it.model_copy(update={"detail": detail, "from_cache": it.at > BEGAN + 3})
        for it in whole.samples
    )
    found = judged(with_series(evidence(), whole.model_copy(update={"samples": samples})))
    assert found.verdict is Verdict.FAIL
    assert (
        f"two forwards to the server that was down, and could only answer {detail}" in found.reason
    )


def test_dns_failover_check_is_unproven_when_the_second_server_was_never_queried() -> None:
    empty = series("dns/two").model_copy(update={"samples": (), "asked": 0})
    assert judged(with_series(evidence(), empty)).verdict is Verdict.UNPROVEN
    none = evidence()
    kept = tuple(item for item in none.probe_series if item.subject != "dns/two")
    found = judged(replace(none, probe_series=kept))
    assert found.verdict is Verdict.UNPROVEN
    assert "dns/two was not probed" in found.reason


def test_dns_failover_check_is_unproven_with_fewer_queries_than_declared_names() -> None:
    seldom = series("dns/two", period=30.0)
    found = judged(with_series(evidence(min_healthy_s=1.0), seldom))
    assert found.verdict is Verdict.UNPROVEN
    assert "was queried only 2 times in 60s, too few for 3 declared names" in found.reason


def test_dns_failover_check_is_unproven_when_the_injected_outage_has_zero_duration() -> None:
    assert judged(evidence(fault_duration_s=0.0)).verdict is Verdict.UNPROVEN


def test_dns_failover_check_is_unproven_without_a_second_dns_server() -> None:
    for inventory in (site(), site(dns=None, certificates={})):
        (found,) = dns_stays_available().judge(evidence(inventory=inventory))
        assert found.verdict is Verdict.UNPROVEN
        assert "the inventory declares no DNS server other than far" in found.reason
