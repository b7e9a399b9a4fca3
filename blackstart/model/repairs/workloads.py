"""Fixes for the nodes and workloads of Kubernetes."""

from blackstart.model.repairs.kind import FixKind, Proof
from blackstart.model.results.fixes import Fix, FixEffect

UNCORDON_NODE = FixKind(
    "uncordon-node",
    Proof.EXEMPT,
    assumes="The maintenance for which the node was cordoned is over.",
    undo="Cordon the node with kubectl cordon. Pods that have started there stay until you drain "
    "it.",
    starts=True,
)
RESTART_WORKLOAD = FixKind(
    "restart-workload",
    Proof.EXEMPT,
    FixEffect.ADVICE,
    assumes="All pods of the workload may be replaced, on every node. Each run replaces them "
    "again.",
    undo="A restart cannot be undone: the old pods are deleted, with any data outside persistent "
    "volumes.",
    starts=True,
)


def kubectl_needs_root(kubectl: str) -> bool:
    """Return whether this form of kubectl, such as ``k3s kubectl``, uses root's credentials."""
    return kubectl != "kubectl"


def uncordon_node(kubectl: str, node: str) -> Fix:
    """Return the fix that lets a node accept pods again."""
    return UNCORDON_NODE.fix(f"{kubectl} uncordon {node}", needs_root=kubectl_needs_root(kubectl))


def restart_workload(kubectl: str, namespace: str, workload: str) -> Fix:
    """Return advice to replace the pods of a workload, given as ``KIND/NAME``."""
    command = f"{kubectl} -n {namespace} rollout restart {workload}"
    return RESTART_WORKLOAD.fix(command, needs_root=kubectl_needs_root(kubectl))
