"""services-answer: what a person would notice is back in its budget, and stays."""

import pytest

from blackstart.drills.invariants import services_answer
from blackstart.drills.invariants.base import DrillEvidence
from blackstart.model.results.verdict import Judgement, Verdict
from tests.support.invariants.drill_evidence import good, series, site, with_series
from tests.support.invariants.services_answer import BROKEN, SHOP

FAIL, UNPROVEN = Verdict.FAIL, Verdict.UNPROVEN


def shop(evidence: DrillEvidence) -> Judgement:
    (judged,) = services_answer().judge(evidence)
    return judged


def test_service_check_passes_when_the_service_recovers_within_the_recovery_time_objective() -> (
    None
):
    judged = shop(good())
    assert (judged.name, judged.target, judged.verdict) == ("services-answer", "shop", Verdict.PASS)
    assert judged.reason == "recovered after 34s to 35s"


@pytest.mark.parametrize("name", BROKEN)
def test_service_check_fails_when_the_service_does_not_recover(name: str) -> None:
    evidence, said = BROKEN[name]
    judged = shop(evidence)
    assert (judged.verdict, judged.reason) == (FAIL, said)


UNKNOWN = {
    "not asked": (good(probe_series=()), "service/shop was not probed during the drill"),
    "not held": (
        with_series(good(recovery_wait_ended_at=140.0), series(SHOP, (101.0, 135.0), ended=140.0)),
        "probe icmp service/shop succeeded for only 5.0s of the 10s hold time that "
        "confirms a recovery",
    ),
}


@pytest.mark.parametrize("name", UNKNOWN)
def test_service_check_is_unproven_when_probe_results_are_missing(name: str) -> None:
    evidence, said = UNKNOWN[name]
    judged = shop(evidence)
    assert (judged.verdict, judged.reason) == (UNPROVEN, said)


def test_service_check_is_unproven_when_no_service_is_declared() -> None:
    judged = shop(good(inventory=site(services={})))
    assert (judged.verdict, judged.target) == (UNPROVEN, "home")
