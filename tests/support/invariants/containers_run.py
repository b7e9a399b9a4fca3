"""Drill evidence for the invariant ``containers-run``."""

from blackstart.drills.invariants.base import DrillEvidence
from blackstart.model.snapshots.facts import ComposeContainer
from tests.support.invariants.drill_evidence import WEB, good, lost, put, seen

CONTAINERS, SENTINEL = "compose.shop.containers", "compose.shop.sentinel_sha256"
NO_POLICY = WEB.model_copy(update={"restart_policy": "no"})
EXITED = WEB.model_copy(update={"state": "exited"})
OTHER = ComposeContainer(service="db", state="running", image="db:1", restart_policy="always")


def then(
    before: tuple[ComposeContainer, ...], after: tuple[ComposeContainer, ...]
) -> DrillEvidence:
    evidence = put(good(), "before", CONTAINERS, seen(before))
    return put(evidence, "after", CONTAINERS, seen(after))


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
