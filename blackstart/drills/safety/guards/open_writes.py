"""The guard that keeps an outage of a file server from corrupting data."""

import shlex
from collections.abc import Mapping
from dataclasses import replace
from typing import get_args

from blackstart.drills.faults.base import FaultPlan
from blackstart.drills.faults.nas_clients import (
    affected_mounts,
    interrupted_protocols,
    is_confirmed_at_server,
)
from blackstart.drills.faults.nas_servers import NFS_UNITS, SMB_UNITS
from blackstart.drills.preconditions.open_writes import (
    MAX_HARD_WAIT_S,
    OpenWriteRiskAnalyzer,
    PlannedShareOutage,
)
from blackstart.drills.safety.guards.base import (
    GuardResult,
    SafetyGuardApproval,
    SafetyGuardContext,
    unreadable_refusal,
)
from blackstart.drills.safety.guards.internet import refuse_remote_writes
from blackstart.drills.safety.guards.rest import hosts_shut_down
from blackstart.drills.safety.options import DrillOptions
from blackstart.drills.safety.scenario_id import select_scenario
from blackstart.model.faults.stalls import client_stall_s
from blackstart.model.faults.table import ShareScope, kind_of
from blackstart.model.hosts.open_writes import FileServerQuery, HostShareWrites, ShareProtocol
from blackstart.model.hypervisors.guest_access import enterable_containers
from blackstart.model.network.address_map import address_map
from blackstart.model.site.hosting import nas_hosts
from blackstart.model.site.inventory import Inventory
from blackstart.runtime.invocation import blackstart_command

MAX_LISTED = 8


class NoOpenWritesGuard:
    """Requires that no disk, database or unreadable client is writing to an interrupted share."""

    name = "open-writes"

    def refuse(self, request: SafetyGuardContext) -> GuardResult:
        """Refuse if the outage could corrupt an open file, or if that cannot be determined."""
        if cut := request.plan.internet_cut:
            return refuse_remote_writes(request, cut)
        scope = kind_of(request.plan.fault).interrupts_shares
        if scope is None:
            return self._refuse_shutdown(request)
        inventory, outage = request.site.inventory, _outage_of(request, scope)
        required = dict.fromkeys([outage.target, *(mount.host for mount in outage.mounts)])
        hosts, query = list(required), None
        if scope != "client":
            hosts += [host for host in _hosts_with_login(inventory) if host not in required]
            query = FileServerQuery([outage.target], outage.protocols, scope == "exports")
        facts = request.site.circumstances.open_writes(hosts, query)
        # Any other host that cannot be read is judged by the server, like an undeclared client.
        readable = {host: fact.value for host, fact in facts.items() if fact.value is not None}
        rules = OpenWriteRiskAnalyzer(inventory, outage, readable)
        risks = [*rules.on_clients(), *rules.on_server()]
        unknown = [
            unreadable_refusal(f"which files are open for writing on {host}", facts[host])
            for host in required
            if host not in readable
        ]
        unknown += rules.unlisted_clients()
        if risks or unknown:
            seconds = None if unknown else _longest_safe_duration_s(request.plan, rules)
            return self._refusal(request, risks, unknown, seconds)
        clients = f", and {outage.target} reports no other client that writes" if query else ""
        return SafetyGuardApproval(
            f"no disk image or database is at risk on {', '.join(readable)}{clients}"
        )

    def _refuse_shutdown(self, request: SafetyGuardContext) -> GuardResult:
        """Judge a fault that takes file servers down with their machines or services.

        Only a write that was seen refuses it; what cannot be read is a gap.
        """
        plan, inventory = request.plan, request.impact.inventory
        down = hosts_shut_down(plan, inventory)
        protocols = frozenset(get_args(ShareProtocol)) if down else _stopped_protocols(plan)
        if not protocols:
            return SafetyGuardApproval("the fault takes no file server down")
        servers, logins = down or (plan.target,), _hosts_with_login(inventory)
        containers = [name for name in enterable_containers(inventory) if name in servers]
        query = FileServerQuery(servers, protocols)
        facts = request.site.circumstances.open_writes([*logins, *containers], query)
        readable = {host: fact.value for host, fact in facts.items() if fact.value is not None}
        risks: list[str] = []
        gaps: list[str] = []
        for server in servers:
            outage = _shutdown_of(request, server, protocols, down, readable)
            rules = OpenWriteRiskAnalyzer(inventory, outage, readable)
            if not kind_of(plan.fault).may_lose_data:
                rules = replace(rules, writers="identified")
            risks += (*rules.on_clients(), *rules.on_server())
            rules = replace(rules, writers="all")
            gaps += (*rules.on_clients(), *rules.on_server(), *rules.unlisted_clients())
            if server not in readable and server in {*logins, *nas_hosts(inventory)}:
                reason = facts[server].error if server in facts else "it has no login"
                gaps.append(f"the clients of {server} could not be listed ({reason})")
        if risks:
            return self._refusal(request, risks, [])
        evidence = f"no disk image or database was seen at risk on a share of {', '.join(servers)}"
        if gaps:
            return SafetyGuardApproval(f"{evidence}, but {_list(gaps)}", is_unproven=True)
        return SafetyGuardApproval(evidence)

    def _refusal(
        self,
        request: SafetyGuardContext,
        risks: list[str],
        unknown: list[str],
        safe_duration_s: int | None = None,
    ) -> str:
        remedy = "Stop these writers first" if risks else "Fix that first"
        if safe_duration_s:
            remedy += f", shorten the outage with --set duration={safe_duration_s}s"
            if request.terms.duration is None:
                remedy += " (and any drill.hold to match)"
        problems = "; ".join(filter(None, [_list(risks), *unknown]))
        text = (
            f"the outage could destroy data: {problems}. {remedy}, or accept "
            f"the risk with --waive {self.name}=REASON"
        )
        return text + twin_advice(request.site.inventory, request.terms, request.plan)


def _list(problems: list[str]) -> str:
    omitted = len(problems) - MAX_LISTED
    return "; ".join(problems[:MAX_LISTED]) + (f"; and {omitted} more" if omitted > 0 else "")


def twin_advice(inventory: Inventory, terms: DrillOptions, plan: FaultPlan) -> str:
    """Return a sentence to append, with the command that runs an outage of shares on twins."""
    # A twin is read over ssh, so a NAS without a login cannot have one.
    if any(inventory.ssh_of(mount.server) is None for mount in affected_mounts(inventory, plan)):
        return ""
    if is_confirmed_at_server(inventory, plan) or plan.pod_servers:  # the other side may have none
        return ""
    selection = select_scenario(terms.scenario, terms.test)
    arguments = shlex.join(["drill", "--twin", *selection, *plan.strength.options()])
    return f". To drill copies of the machines instead, run: {blackstart_command(arguments)}"


def _is_open_ended(plan: FaultPlan) -> bool:
    return plan.strength.open_ended or plan.is_combined


def _longest_safe_duration_s(plan: FaultPlan, rules: OpenWriteRiskAnalyzer) -> int | None:
    """Return the longest duration with which the same outage would pass, if there is one."""
    if _is_open_ended(plan) or any(rules.on_server()):
        return None
    for seconds in range(int(MAX_HARD_WAIT_S), 0, -5):
        outage = replace(rules.outage, is_long=False, stall_s=client_stall_s(plan.fault, seconds))
        if not any(replace(rules, outage=outage).on_clients()):
            return seconds
    return None


def _outage_of(request: SafetyGuardContext, scope: ShareScope) -> PlannedShareOutage:
    plan, strength = request.plan, request.plan.strength
    mounts = affected_mounts(request.site.inventory, plan)
    protocols = interrupted_protocols(request.site.inventory, plan)
    stall_s = client_stall_s(plan.fault, strength.duration_s)
    is_long = _is_open_ended(plan) or strength.duration_s > MAX_HARD_WAIT_S
    return PlannedShareOutage(
        scope, plan.target, mounts, protocols, is_long, stall_s, plan.pod_servers
    )


def _stopped_protocols(plan: FaultPlan) -> frozenset[ShareProtocol]:
    """Return what the services that a fault stops serve. A kernel's server has only its unit."""
    units: dict[ShareProtocol, tuple[str, ...]] = {"nfs": NFS_UNITS, "smb": SMB_UNITS}
    return frozenset(
        protocol
        for protocol in units
        if protocol in plan.share_protocols or not plan.stopped_services.isdisjoint(units[protocol])
    )


def _shutdown_of(
    request: SafetyGuardContext,
    server: str,
    protocols: frozenset[ShareProtocol],
    down: tuple[str, ...],
    hosts: Mapping[str, HostShareWrites],
) -> PlannedShareOutage:
    """Return the outage of one server. If no machine goes ``down``, it is like ``nas-stop``."""
    plan, inventory = request.plan, request.site.inventory
    mounts = tuple(
        mount
        for mount in inventory.mounts.values()
        if mount.server == server and mount.protocol in protocols
    )
    machines = address_map(inventory, request.facts)
    guests = (name for name, node in machines.nodes.items() if node in plan.nodes_down)
    aliases = {*down, *(alias for name in (*down, *guests) for alias in machines.aliases_of(name))}
    aliases.update(*(hosts[name].addresses for name in down if name in hosts))
    duration_s = plan.strength.duration_s
    is_long = bool(down) or _is_open_ended(plan) or duration_s > MAX_HARD_WAIT_S
    stall_s = client_stall_s("nas-stop", duration_s)
    return PlannedShareOutage(
        "server", server, mounts, protocols, is_long, stall_s, down=frozenset(aliases)
    )


def _hosts_with_login(inventory: Inventory) -> list[str]:
    running = [name for name, guest in inventory.guests.items() if guest.running]
    return [host for host in (*inventory.nodes, *running) if inventory.ssh_of(host) is not None]
