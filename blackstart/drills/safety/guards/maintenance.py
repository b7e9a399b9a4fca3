"""Guards on timing: no maintenance is running, storage is sound, and the UPS is on mains power."""

from blackstart.drills.preconditions.dependents import BlastRadius
from blackstart.drills.preconditions.power import declared_readings, power_problems
from blackstart.drills.preconditions.running_work import work_problems
from blackstart.drills.preconditions.storage import storage_problems
from blackstart.drills.safety.guards.base import (
    GuardResult,
    SafetyGuardApproval,
    SafetyGuardContext,
    skipped_hosts_note,
    unreadable_refusal,
)
from blackstart.drills.safety.guards.redundancy import refuse_unless_intact
from blackstart.drills.safety.guards.rest import hosts_shut_down
from blackstart.model.hosts.ups_status import ups_queries
from blackstart.model.outages.impact import SimpleDisruptiveOperation, impact
from blackstart.model.site.hosting import dhcp_hosts, maas_hosts
from blackstart.model.site.without_ssh import nodes_without_login


class NoMaintenanceRunningGuard:
    """Requires that no backup, migration, snapshot, scrub, resilver or upgrade is running.

    A shutdown inhibitor counts only on a host that the fault shuts down.
    """

    name = "busy"

    def refuse(self, request: SafetyGuardContext) -> GuardResult:
        """Refuse while a task or maintenance is running, or if that cannot be determined."""
        site = request.site
        tasks = site.cluster.running_tasks()
        if tasks.value is None:
            return unreadable_refusal("which tasks the cluster is running", tasks)
        offline = {request.plan.target} if request.plan.internet_cut else set()
        inside = [
            name
            for name, guest in site.inventory.guests.items()
            if guest.ssh or name == request.plan.undo_host
            if guest.running and name in request.expected_down | offline
        ]
        inspected = (*_nodes_to_inspect(request), *inside)
        hosts = request.read_hosts(self.name, site.circumstances.running_maintenance, inspected)
        placed = request.impact.inventory
        down = SimpleDisruptiveOperation(blast_radius=hosts_shut_down(request.plan, placed))
        problems = work_problems(BlastRadius(impact(down, placed)), tasks, hosts)
        if busy := [*(problem.text for problem in problems), *_interrupted_deployments(request)]:
            return (
                f"maintenance may be running: {'; '.join(busy)}; wait for it to finish, then try "
                "again"
            )
        unseen_work = skipped_hosts_note("maintenance on", nodes_without_login(site.inventory))
        return SafetyGuardApproval(
            "no cluster task is running, and no maintenance is running on "
            f"{', '.join(hosts) or 'a host with a login'}{unseen_work}"
        )


def _nodes_to_inspect(request: SafetyGuardContext) -> list[str]:
    inventory = request.site.inventory
    return [name for name in inventory.nodes if inventory.ssh_of(name) is not None]


def _interrupted_deployments(request: SafetyGuardContext) -> list[str]:
    """Describe the machines that MAAS is working on, if the fault affects MAAS or DHCP."""
    maas, inventory = request.facts.maas, request.site.inventory
    servers = (*maas_hosts(inventory), *dhcp_hosts(inventory))
    if maas is None or request.expected_down.isdisjoint(servers):
        return []
    if not maas.nodes.known and request.plan.lease_clients is not None:
        return [unreadable_refusal("whether MAAS is deploying a machine", maas.nodes)]
    busy = (node for node in maas.nodes.value or () if node.activity)
    return [f"{node.hostname} has the status {node.activity} in MAAS" for node in busy]


class StorageHealthyGuard:
    """Requires that no array, pool or storage is degraded, so a drill is not the second failure."""

    name = "storage"

    def refuse(self, request: SafetyGuardContext) -> GuardResult:
        """Refuse if an array or pool is degraded, or a storage is inactive."""
        site = request.site
        stores = site.cluster.stores()
        if stores.value is None:
            return unreadable_refusal("the state of the storages", stores)
        nodes = _nodes_to_inspect(request)
        hosts = request.read_hosts(self.name, site.circumstances.storage_health, nodes)
        if damage := [problem.text for problem in storage_problems(stores.value, hosts)]:
            return f"storage is degraded: {'; '.join(damage)}; repair that first"
        if refusal := refuse_unless_intact(request, self.name):
            return refusal
        inspected = "".join(
            f"; {host}: {', '.join(fact.value.seen)}" for host, fact in hosts.items() if fact.value
        )
        unseen_disks = skipped_hosts_note(
            "arrays, pools and disks of", nodes_without_login(site.inventory)
        )
        return SafetyGuardApproval(
            f"{len(stores.value)} storages are active{inspected}{unseen_disks}"
        )


class UpsOnMainsGuard:
    """Requires that every UPS is on mains power, since a battery might not last for the drill."""

    name = "ups"

    def refuse(self, request: SafetyGuardContext) -> GuardResult:
        """Refuse if a declared UPS is on battery, offers no protection, or cannot be read."""
        inventory = request.site.inventory
        if not inventory.supplies:
            return SafetyGuardApproval("no UPS is declared")
        statuses = {
            label: request.site.circumstances.ups_status(*query)
            for label, query in ups_queries(inventory).items()
        }
        for problem in power_problems(declared_readings(inventory, statuses), inventory.nodes):
            waive = ", or waive the guard 'ups' with a reason"
            return f"{problem.text}; {problem.fix}{waive if problem.key not in statuses else ''}"
        return SafetyGuardApproval(
            "; ".join(f"the UPS {label} reports {seen.value}" for label, seen in statuses.items())
        )
