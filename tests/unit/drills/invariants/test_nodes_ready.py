"""nodes-ready: k3s nodes ready at the addresses they had, and every server's API."""

from dataclasses import replace
from itertools import combinations

import pytest

from blackstart.drills.invariants import k3s_nodes_ready
from blackstart.drills.invariants.base import DrillEvidence
from blackstart.model.results.verdict import Judgement, Verdict
from blackstart.model.snapshots.differences import compare, describe_uncompared_facts
from blackstart.model.snapshots.k3s_facts import K3sFacts, K3sNode
from tests.support.invariants.drill_evidence import When, good, lost, seen
from tests.support.invariants.nodes_ready import (
    BROKEN,
    GONE,
    INVENTORY,
    SOURCE,
    WELL,
    drill,
    node,
    with_nodes,
    with_server,
)

FAIL, UNPROVEN, PASS = Verdict.FAIL, Verdict.UNPROVEN, Verdict.PASS


def judged(evidence: DrillEvidence) -> dict[str, Judgement]:
    found = {item.target: item for item in k3s_nodes_ready().judge(evidence)}
    assert set(found) == {"k3s", "box", "far"}
    return found


def test_k3s_check_passes_when_nodes_and_api_server_are_ready() -> None:
    found = judged(drill())
    assert {item.verdict for item in found.values()} == {PASS}
    assert found["k3s"].reason == "2 k3s nodes are ready and have kept their addresses"
    assert found["box"].reason == "the k3s API server is ready and its certificate is valid"


@pytest.mark.parametrize("name", BROKEN)
def test_k3s_check_fails_for_an_unhealthy_cluster_or_api_server_and_other_targets_pass(
    name: str,
) -> None:
    evidence, target, said = BROKEN[name]
    found = judged(evidence)
    assert (found[target].verdict, found[target].reason) == (FAIL, said)
    assert {item.verdict for key, item in found.items() if key != target} == {PASS}


def test_k3s_check_passes_when_the_only_unready_node_joined_after_the_fault() -> None:
    later = K3sNode(name="new", ready=False, why="no condition Ready", addresses=())
    found = judged(drill(after=with_nodes(node("box"), node("far"), later)))
    assert found["k3s"].verdict is PASS


UNKNOWN = {
    "refused": (
        drill(after=WELL.model_copy(update={"nodes": lost(SOURCE, "403 nodes is forbidden")})),
        "k3s",
        f"the k3s node list could not be read: 403 nodes is forbidden ({SOURCE})",
    ),
    "not read": (
        drill(after=None),
        "k3s",
        "the k3s node list could not be read: no data was collected",
    ),
    "not read before": (
        drill(before=WELL.model_copy(update={"nodes": lost(SOURCE)})),
        "k3s",
        f"the k3s node list before the fault could not be read: no answer ({SOURCE})",
    ),
    "no node before": (
        drill(before=with_nodes()),
        "k3s",
        "the cluster had no node before the fault",
    ),
    "ill before": (
        drill(before=with_nodes(GONE, node("far"))),
        "k3s",
        "box was not ready before the fault: "
        "NodeStatusUnknown: Kubelet stopped posting node status.",
    ),
    "server silent": (
        drill(after=with_server(failing=lost("readyz box", "refused"))),
        "box",
        "the readiness of box could not be read: refused (readyz box)",
    ),
    "server ill before": (
        drill(before=with_server(failing=seen(("etcd failed",)))),
        "box",
        "box was not ready before the fault: etcd failed",
    ),
    "certificate unseen": (
        drill(after=with_server(verified=lost("tls box", "refused"))),
        "box",
        "the certificate of box could not be read: refused (tls box)",
    ),
}


@pytest.mark.parametrize("name", UNKNOWN)
def test_k3s_check_is_unproven_when_node_or_api_server_state_is_missing(name: str) -> None:
    evidence, target, said = UNKNOWN[name]
    found = judged(evidence)[target]
    assert (found.verdict, found.reason) == (UNPROVEN, said)


def test_k3s_check_is_unproven_when_no_k3s_cluster_is_declared() -> None:
    (found,) = k3s_nodes_ready().judge(good())
    assert (found.target, found.verdict) == ("home", UNPROVEN)


def poorer(facts: K3sFacts, fact: str) -> K3sFacts:
    """The same with one fact lost."""
    if fact in K3sFacts.model_fields:
        return facts.model_copy(update={fact: lost()})
    name, _, field = fact.partition(".")
    changed = facts.servers[name].model_copy(update={field: lost()})
    return facts.model_copy(update={"servers": {**facts.servers, name: changed}})


LEAVES = ("nodes", "version", "box.failing", "box.verified", "box.carried")
LOSSES: list[tuple[When, str]] = [(when, leaf) for when in ("before", "after") for leaf in LEAVES]


@pytest.mark.extended(keep=1)
@pytest.mark.parametrize("name", [*BROKEN, *UNKNOWN])
def test_removing_input_facts_never_turns_a_failed_or_unproven_k3s_check_into_a_pass(
    name: str,
) -> None:
    evidence = {**BROKEN, **UNKNOWN}[name][0]
    whole = judged(evidence)
    for losses in (pair for size in (1, 2) for pair in combinations(LOSSES, size)):
        less = evidence
        for when, fact in losses:
            facts = getattr(less, when)
            if facts.k3s is None:
                continue
            changed = facts.model_copy(update={"k3s": poorer(facts.k3s, fact)})
            less = (
                replace(less, before=changed) if when == "before" else replace(less, after=changed)
            )
        for target, item in judged(less).items():
            assert whole[target].verdict is PASS or item.verdict is not PASS, losses


@pytest.mark.parametrize(
    ("after", "path", "klass"),
    [
        (WELL.model_copy(update={"version": seen("v1.34.0+k3s1")}), "k3s/version", "identity"),
        (
            with_nodes(node("box"), GONE.model_copy(update={"name": "far"})),
            "k3s/nodes/far",
            "converging",
        ),
        (with_server(failing=seen(("etcd failed",))), "k3s/servers/box/failing", "converging"),
        (with_server(carried=seen(("192.0.2.9",))), "k3s/servers/box/carried", "identity"),
        (with_server(verified=seen(False)), "k3s/servers/box/verified", "identity"),
    ],
)
def test_changed_k3s_fact_is_reported_once_and_classified_as_permanent_or_possibly_transient(
    after: K3sFacts, path: str, klass: str
) -> None:
    evidence = drill(after=after)
    found = compare(evidence.before, evidence.after, rebooted=frozenset({"a1"}))
    assert [(item.path, item.klass) for item in found if item.path.startswith("k3s")] == [
        (path, klass)
    ]


def test_k3s_server_unreadable_after_the_fault_is_listed_as_not_compared() -> None:
    evidence = drill(after=None)
    told = describe_uncompared_facts(evidence.inventory, evidence.before, evidence.after)
    assert "k3s/servers/far after: not read" in told
    assert not [
        line
        for line in describe_uncompared_facts(INVENTORY, drill().before, drill().after)
        if "k3s" in line
    ]


def test_a_server_that_has_left_etcd_fails_although_it_is_ready() -> None:
    far = node("far", roles=("control-plane", "etcd"))
    before = with_nodes(node("box", roles=far.roles), far)
    judgement = judged(drill(before, with_nodes(node("box", roles=("control-plane",)), far)))["box"]
    assert judgement.verdict is FAIL
    assert "etcd member box is no longer part of the etcd of k3s" in judgement.reason
