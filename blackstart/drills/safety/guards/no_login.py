"""The ``no-login`` guard: a machine that cannot be read goes down only if that can be judged."""

from __future__ import annotations

from collections.abc import Iterator

from blackstart.drills.safety.guards.base import (
    GuardResult,
    SafetyGuardApproval,
    SafetyGuardContext,
)
from blackstart.model.hosts.fstab import server_in
from blackstart.model.site.without_ssh import (
    GRANT,
    hosts_guests,
    is_kubernetes_server,
    node_names_and_address,
    serves_storage,
)
from blackstart.model.snapshots.k3s_facts import K3sFacts, K3sNode
from blackstart.model.values.ip_addresses import canonical_address
from blackstart.observe.clusters.rules import MemberLossOutcome, rulings_for

CONTROL_PLANE_ROLES = frozenset({"control-plane", "master"})


class NoLoginGuard:
    """Requires that the storage, guests and votes of an affected node can be judged."""

    name = "no-login"

    def refuse(self, request: SafetyGuardContext) -> GuardResult:
        """Refuse if an affected node without a login has a role that cannot be judged."""
        hosts = request.affected_nodes_without_login
        if not hosts:
            return None
        problems = [problem for host in hosts for problem in _unjudged_roles(request, host)]
        problems += _cluster_problems(request, hosts)
        if problems:
            return (
                f"{'; '.join(problems)}; {GRANT}, or check this yourself and pass "
                f"--waive {self.name}=REASON"
            )
        return SafetyGuardApproval(
            f"nothing that cannot be judged is known to depend on {', '.join(hosts)}"
        )


def _unjudged_roles(request: SafetyGuardContext, host: str) -> Iterator[str]:
    """Describe each role of a node without a login whose health is unknown."""
    inventory = request.site.inventory
    if serves_storage(inventory, host) or _is_mounted_by_a_host(request, host):
        yield f"{host} serves storage, and its pools and disks cannot be read without a login"
    if hosts_guests(inventory, host) and inventory.nodes[host].api is None:
        yield f"{host} hosts guests, which cannot be read without a login or an API"
    if problem := _control_plane_problem(request, host):
        yield f"{host} is in the control plane of Kubernetes, and {problem}"


def _is_mounted_by_a_host(request: SafetyGuardContext, server: str) -> bool:
    names = node_names_and_address(request.site.inventory, server)
    mounts = (mount for host in request.facts.hosts.values() for mount in host.mounts.value or ())
    servers = (canonical_address(server_in(mount.source, mount.fstype)) for mount in mounts)
    return not names.isdisjoint(map(str.lower, servers))


def _cluster_problems(request: SafetyGuardContext, hosts: tuple[str, ...]) -> Iterator[str]:
    """Describe the clusters that other machines report, and that may need these hosts' votes."""
    for ruling in rulings_for(request.clusters, hosts):
        if ruling.outcome is MemberLossOutcome.UNSEEN:
            yield ruling.text


def _control_plane_problem(request: SafetyGuardContext, host: str) -> str | None:
    """Return why etcd may need a node's vote, or ``None`` if it does not.

    A control plane of one or two nodes stops in any case, as it does on nodes with a login.
    """
    inventory = request.site.inventory
    cluster = request.facts.k3s
    if cluster is None:
        return None
    if cluster.nodes.value is None:
        is_server = is_kubernetes_server(inventory, host)
        return f"its nodes could not be read ({cluster.nodes.error})" if is_server else None
    voters = _voting_nodes(cluster.nodes.value)
    address = str(inventory.nodes[host].address)
    others = [node for node in voters if address not in node.addresses and node.name != host]
    needed = len(voters) // 2 + 1
    if len(others) == len(voters) or len(others) < needed:
        return None
    doubts = [doubt for node in others if (doubt := _voter_problem(cluster, node))]
    if len(others) - len(doubts) >= needed:
        return None
    return f"etcd may need its vote: {', '.join(doubts)}"


def _voting_nodes(nodes: tuple[K3sNode, ...]) -> list[K3sNode]:
    """Return the members of etcd. Only k3s and RKE2 give them a role of their own."""
    members = [node for node in nodes if "etcd" in node.roles]
    return members or [node for node in nodes if CONTROL_PLANE_ROLES.intersection(node.roles)]


def _voter_problem(cluster: K3sFacts, node: K3sNode) -> str | None:
    """Return why a node's vote is in doubt. Its own API server tests its member of etcd."""
    if not node.ready:
        return f"{node.name} is not ready"
    for server in cluster.servers.values():
        if server.address in node.addresses:
            is_healthy = server.failing.value == ()
            return None if is_healthy else f"the API server of {node.name} is not ready"
    return f"{node.name} is missing from `k3s.servers`"
