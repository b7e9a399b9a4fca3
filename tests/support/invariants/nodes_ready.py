"""Drill evidence for the invariant ``nodes-ready``."""

from dataclasses import replace
from typing import Any

from blackstart.drills.invariants.base import DrillEvidence
from blackstart.model.snapshots.k3s_facts import K3sFacts, K3sNode, K3sServer
from tests.support.invariants.drill_evidence import good, seen, site

INVENTORY = site(k3s={"servers": ["box", "far"], "token": "env:T", "ca": "file:/etc/ca.pem"})
SOURCE = "api k3s GET /api/v1/nodes"
ADDRESSES = {"box": "192.0.2.61", "far": "192.0.2.62"}


def node(name: str, **changes: Any) -> K3sNode:
    made = K3sNode(name=name, ready=True, why="KubeletReady", addresses=(ADDRESSES[name],))
    return made.model_copy(update=changes)


def nodes(*items: K3sNode) -> Any:
    return seen(items, SOURCE)


def server(name: str) -> K3sServer:
    return K3sServer(
        address=ADDRESSES[name],
        failing=seen((), f"readyz {name}"),
        carried=seen((ADDRESSES[name],), f"tls {name}"),
        verified=seen(True, f"tls {name}"),
    )


WELL = K3sFacts(
    version=seen("v1.33.6+k3s1"),
    nodes=nodes(node("box"), node("far")),
    servers={name: server(name) for name in ADDRESSES},
)


def drill(before: K3sFacts | None = WELL, after: K3sFacts | None = WELL) -> DrillEvidence:
    evidence = good(inventory=INVENTORY)
    return replace(
        evidence,
        before=evidence.before.model_copy(update={"k3s": before}),
        after=evidence.after.model_copy(update={"k3s": after}),
    )


def with_nodes(*items: K3sNode) -> K3sFacts:
    return WELL.model_copy(update={"nodes": nodes(*items)})


def with_server(**changes: Any) -> K3sFacts:
    changed = server("box").model_copy(update=changes)
    return WELL.model_copy(update={"servers": {**WELL.servers, "box": changed}})


GONE = node("box", ready=False, why="NodeStatusUnknown: Kubelet stopped posting node status.")
BROKEN = {
    "fallen silent": (
        drill(after=with_nodes(GONE, node("far"))),
        "k3s",
        f"box is not ready: NodeStatusUnknown: Kubelet stopped posting node status. ({SOURCE})",
    ),
    "no node any more": (
        drill(after=with_nodes(node("far"))),
        "k3s",
        f"box has left the k3s cluster ({SOURCE})",
    ),
    "joined again from another address": (
        drill(after=with_nodes(node("box", addresses=("192.0.2.220",)), node("far"))),
        "k3s",
        f"k3s lists box at 192.0.2.220 ({SOURCE}); before the fault it was at 192.0.2.61",
    ),
    "without an address": (
        drill(after=with_nodes(node("box", addresses=()), node("far"))),
        "k3s",
        f"k3s lists box at no address ({SOURCE}); before the fault it was at 192.0.2.61",
    ),
    "server without its datastore": (
        drill(after=with_server(failing=seen(("etcd failed",), "readyz box"))),
        "box",
        "box is not ready: etcd failed (readyz box)",
    ),
    "certificate of another address": (
        drill(after=with_server(verified=seen(False, "tls box: IP address mismatch"))),
        "box",
        "the certificate of box failed verification (tls box: IP address mismatch)",
    ),
}
