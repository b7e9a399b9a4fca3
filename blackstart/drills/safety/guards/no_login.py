"""The ``no-login`` guard: a machine that cannot be read goes down only if that can be judged."""

from collections.abc import Iterator

from blackstart.drills.safety.guards.base import (
    GuardResult,
    PermissionRefusalMessage,
    SafetyGuardApproval,
    SafetyGuardContext,
)
from blackstart.drills.safety.guest_logins import describe_missing_login
from blackstart.model.site.without_ssh import (
    GRANT,
    hosts_guests,
    is_kubernetes_server,
    node_names_and_address,
    serves_storage,
)
from blackstart.model.values.ip_addresses import canonical_address
from blackstart.observe.clusters.rules import MemberLossOutcome, rulings_for
lazy from blackstart.model.hosts.fstab import server_in


class NoLoginGuard:
    """Requires that the storage, guests and votes of an affected node can be judged."""

    name = "no-login"

    def refuse(self, request: SafetyGuardContext) -> GuardResult:
        """Refuse if an affected node without a login has a role that cannot be judged.

        A simulation also gets a warning about a guest that would need a login for the fault.
        """
        plan = request.plan
        host, is_service = plan.undo_host or "", bool(plan.targeted_services)
        refusal = describe_missing_login(
            request.site.inventory, plan.fault, host, is_service=is_service
        )
        if refusal and request.site.simulated:
            return PermissionRefusalMessage(refusal)
        hosts = request.affected_nodes_without_login
        problems = [problem for host in hosts for problem in _unjudged_roles(request, host)]
        if not request.is_outlook:
            problems += _cluster_problems(request, hosts)
        problems += _unjudged_nas_guest(request)
        if problems:
            return (
                f"{'; '.join(problems)}; {GRANT}, or check this yourself and pass "
                f"--waive {self.name}=REASON"
            )
        if not hosts:
            return None
        return SafetyGuardApproval(
            f"no storage, unreadable guest or needed vote is known on {', '.join(hosts)}"
        )


def _unjudged_roles(request: SafetyGuardContext, host: str) -> Iterator[str]:
    """Describe each role of a node without a login whose health is unknown."""
    inventory = request.site.inventory
    if serves_storage(inventory, host) or _is_mounted_by_a_host(request, host):
        yield f"{host} serves storage, and its pools and disks cannot be read without a login"
    if hosts_guests(inventory, host) and inventory.nodes[host].api is None:
        yield f"{host} hosts guests, which cannot be read without a login or an API"
    cluster = request.facts.k3s
    if is_kubernetes_server(inventory, host) and cluster and not cluster.nodes.known:
        error = cluster.nodes.error
        yield f"etcd may need the vote of {host}, and Kubernetes cannot be read ({error})"


def _unjudged_nas_guest(request: SafetyGuardContext) -> Iterator[str]:
    """Describe a target that is a NAS guest, if neither it nor any of its clients can be read."""
    inventory = request.site.inventory
    target = request.plan.target
    guest = inventory.guests.get(target)
    has_mount = any(mount.server == target for mount in inventory.mounts.values())
    if guest is not None and guest.role == "nas" and not guest.ssh and not has_mount:
        yield f"{target} serves storage, and has neither a login nor a client in `mounts:`"


def _is_mounted_by_a_host(request: SafetyGuardContext, server: str) -> bool:
    names = node_names_and_address(request.site.inventory, server)
    mounts = (mount for host in request.facts.hosts.values() for mount in host.mounts.value or ())
    servers = (canonical_address(server_in(mount.source, mount.fstype)) for mount in mounts)
    return not names.isdisjoint(map(str.lower, servers))


def _cluster_problems(request: SafetyGuardContext, hosts: tuple[str, ...]) -> Iterator[str]:
    """Describe the clusters that other machines report, and that may need these hosts' votes."""
    for ruling in rulings_for(request.clusters if hosts else (), hosts):
        if ruling.outcome is MemberLossOutcome.UNSEEN:
            yield ruling.text
