"""containers-run: the same services, the same policies, the same data."""

import pytest

from blackstart.drills.invariants import containers_run
from blackstart.drills.invariants.base import DrillEvidence
from blackstart.model.results.verdict import Judgement, Verdict
from tests.support.invariants.containers_run import (
    BROKEN,
    CONTAINERS,
    EXITED,
    OTHER,
    SENTINEL,
    then,
)
from tests.support.invariants.drill_evidence import WEB, good, lost, put, seen, site

FAIL, UNPROVEN = Verdict.FAIL, Verdict.UNPROVEN


def shop(evidence: DrillEvidence) -> Judgement:
    (judged,) = containers_run().judge(evidence)
    return judged


@pytest.mark.parametrize(
    "evidence",
    [
        good(),
        then((WEB, OTHER), (OTHER, WEB)),
        then((WEB, EXITED), (WEB,)),
        then((WEB, WEB), (WEB, WEB)),
    ],
    ids=["alone", "another order", "a finished one is not lost", "two of one service"],
)
def test_container_check_passes_when_the_same_compose_services_run_and_their_data_persists(
    evidence: DrillEvidence,
) -> None:
    judged = shop(evidence)
    assert (judged.target, judged.verdict) == ("shop", Verdict.PASS)
    assert judged.reason == "web running as before, and the sentinel file is unchanged"


@pytest.mark.parametrize("name", BROKEN)
def test_container_check_fails_when_containers_or_their_data_changed_after_the_fault(
    name: str,
) -> None:
    evidence, said = BROKEN[name]
    judged = shop(evidence)
    assert (judged.verdict, judged.reason) == (FAIL, said)


UNKNOWN = {
    "containers not read": (
        put(good(), "after", CONTAINERS, lost("ssh box", "timeout")),
        "the containers of shop could not be read: timeout (ssh box)",
    ),
    "sentinel not read": (
        put(good(), "after", SENTINEL, lost("ssh box", "permission denied")),
        "the sentinel file /opt/shop/data/sentinel could not be read: permission denied (ssh box)",
    ),
    "not read": (
        put(good(), "after", "compose.shop", None),
        "the containers of shop could not be read: no data was collected; "
        "the sentinel file /opt/shop/data/sentinel could not be read: no data was collected",
    ),
    "not read before": (
        put(good(), "before", CONTAINERS, lost()),
        "the containers of shop before the fault could not be read: no answer (read)",
    ),
    "not running before": (then((EXITED,), (WEB,)), "web was not running before the fault"),
    "none before": (then((), (WEB,)), "web was not running before the fault"),
    "no sentinel before": (
        put(put(good(), "before", SENTINEL, seen("")), "after", SENTINEL, seen("")),
        "the sentinel file /opt/shop/data/sentinel did not exist before the fault; "
        "create it, so that the drill can detect data loss",
    ),
}


@pytest.mark.parametrize("name", UNKNOWN)
def test_container_check_is_unproven_when_container_state_is_missing(name: str) -> None:
    evidence, said = UNKNOWN[name]
    judged = shop(evidence)
    assert (judged.verdict, judged.reason) == (UNPROVEN, said)


def test_container_check_is_unproven_when_no_compose_project_is_declared() -> None:
    judged = shop(good(inventory=site(compose={})))
    assert (judged.verdict, judged.target) == (UNPROVEN, "home")
    assert judged.reason == "the inventory declares no Compose project"
