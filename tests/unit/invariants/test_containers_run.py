"""containers-run: the same services, the same policies, the same data."""

from __future__ import annotations

import pytest

from blackstart.invariants import containers_run
from blackstart.invariants.base import DrillEvidence
from blackstart.model.facts import Container
from blackstart.model.verdict import Judgement, Verdict
from tests.support.invariants.drill_evidence import WEB, good, lost, put, seen, site

FAIL, UNPROVEN = Verdict.FAIL, Verdict.UNPROVEN
CONTAINERS, SENTINEL = "compose.shop.containers", "compose.shop.sentinel_sha256"
NO_POLICY = WEB.model_copy(update={"restart_policy": "no"})
EXITED = WEB.model_copy(update={"state": "exited"})
OTHER = Container(service="db", state="running", image="db:1", restart_policy="always")


def shop(evidence: DrillEvidence) -> Judgement:
    (judged,) = containers_run().judge(evidence)
    return judged


def then(before: tuple[Container, ...], after: tuple[Container, ...]) -> DrillEvidence:
    evidence = put(good(), "before", CONTAINERS, seen(before))
    return put(evidence, "after", CONTAINERS, seen(after))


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


BROKEN = {
    "no containers, data intact": (
        then((WEB,), ()),
        "Docker has lost all containers of the project (the data is intact); redeploy it: "
        "docker compose --project-directory /opt/shop up -d",
    ),
    "no containers, data not seen": (
        put(then((WEB,), ()), "after", SENTINEL, lost()),
        "Docker has lost all containers of the project (the data could not be confirmed intact); "
        "redeploy it: docker compose --project-directory /opt/shop up -d",
    ),
    "exited": (then((WEB,), (EXITED,)), "web: 0 of 1 containers are running (exited)"),
    "gone": (then((WEB, OTHER), (WEB,)), "db: 0 of 1 containers are running (gone)"),
    "one of two": (
        then((WEB, WEB), (WEB, EXITED)),
        "web: 1 of 2 containers are running (exited, running)",
    ),
    "one more": (then((WEB,), (WEB, OTHER)), "db: 1 of 0 containers are running (running)"),
    "restart no": (
        then((NO_POLICY,), (NO_POLICY.model_copy(update={"state": "exited"}),)),
        "web: 0 of 1 containers are running (exited); with restart policy no, Docker does not "
        "start it again; "
        "set restart: unless-stopped",
    ),
    "restart policy unset": (
        then(
            (WEB.model_copy(update={"restart_policy": ""}),),
            (EXITED.model_copy(update={"restart_policy": ""}),),
        ),
        "web: 0 of 1 containers are running (exited); with restart policy no, Docker does not "
        "start it again; "
        "set restart: unless-stopped",
    ),
    "other policy": (
        then((WEB,), (NO_POLICY,)),
        "web has restart policy no; before the fault it had unless-stopped",
    ),
    "wiped volume": (
        put(good(), "after", SENTINEL, seen("")),
        "the sentinel file /opt/shop/data/sentinel is gone: the volume was wiped or is not mounted",
    ),
    "other content": (
        put(good(), "after", SENTINEL, seen("def")),
        "the sentinel file /opt/shop/data/sentinel has different content than before the fault",
    ),
}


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
