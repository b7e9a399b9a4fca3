"""Combine the views that a site's hosts have of their clusters."""

import re
from collections.abc import Collection, Iterator, Mapping

from blackstart.model.site.inventory import Inventory
from blackstart.observe.hoststate.changes import join_first_names
from blackstart.observe.hoststate.kubernetes.model import KubernetesState
from blackstart.observe.hoststate.model import HostState

_CLUSTER_WIDE = re.compile(r"/(workloads/.+|answers/the (Ingress|HTTPRoute|LoadBalancer) .+)")


def cluster_wide_item(path: str) -> str:
    """Return the end of a loss's path if several nodes of a cluster see that loss, else nothing."""
    match = _CLUSTER_WIDE.search(path)
    return match[1] if match else ""


def with_guests(state: HostState) -> list[HostState]:
    """Return a host's state, and those of the guests that were read with it."""
    return [state, *state.guest_states.values()]


def clusters_in(*states: HostState) -> list[KubernetesState]:
    """Return the cluster as each Kubernetes node among these hosts and their guests sees it."""
    views = (own.kubernetes.value for state in states for own in with_guests(state))
    return [view for view in views if view is not None]


def has_workloads(states: Mapping[str, HostState]) -> bool:
    """Return whether any of these hosts, or one of their guests, has listed pods."""
    return any(state.workloads.value for host in states.values() for state in with_guests(host))


def is_read_on_server(addresses: Collection[str], states: Mapping[str, HostState]) -> bool:
    """Return whether a server has shown the whole cluster that has a node at one of these."""
    views = (view for view in clusters_in(*states.values()) if view.is_server)
    nodes = (node for view in views for node in view.nodes.values())
    return any(address in addresses for node in nodes for address in node.addresses)


def describe_unread_pods(inventory: Inventory, states: Mapping[str, HostState]) -> Iterator[str]:
    """Yield a line if the inventory declares k3s, and only its API was read."""
    if inventory.k3s is not None and states and not has_workloads(states):
        yield (
            "k3s: only its nodes are compared; its pods and Ingresses need a drill, or a login as "
            "root on a server or on that server's hypervisor"
        )


def describe_single_replicas(
    states: Mapping[str, HostState], down: Collection[str]
) -> Iterator[str]:
    """Yield a line for each cluster of several nodes that has workloads only on these hosts."""
    stopping = {view.node for host in down if host in states for view in clusters_in(states[host])}
    servers = {view.id: view for view in clusters_in(*states.values()) if view.is_server}
    for cluster in (view for view in servers.values() if view.nodes.keys() - stopping):
        names = [
            key.rpartition("/")[2]
            for key, workload in cluster.workloads.items()
            if workload.ready_pods and not workload.is_job
            if key.split("/")[1] not in ("daemonset", "staticpod")
            if all(pod.node in stopping for pod in workload.ready_pods)
        ]
        if names:
            yield f"Kubernetes has no replica on another node of: {join_first_names(names)}"
