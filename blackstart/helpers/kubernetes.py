"""Public helpers for the pods on a Kubernetes node."""

from blackstart.checking.kubernetes import (
    expect_no_kubernetes_risks,
    find_bare_pods,
    find_containers_needing_registry,
    find_data_outside_volumes,
    find_edits_that_k3s_reverts,
    find_node_name_change,
    find_unstartable_pods,
)
from blackstart.model.repairs.workloads import uncordon_node

__all__ = [
    "expect_no_kubernetes_risks",
    "find_bare_pods",
    "find_containers_needing_registry",
    "find_data_outside_volumes",
    "find_edits_that_k3s_reverts",
    "find_node_name_change",
    "find_unstartable_pods",
    "uncordon_node",
]
