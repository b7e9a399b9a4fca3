"""The guard that keeps an outage of a NAS from corrupting data."""

from __future__ import annotations

import shlex
from dataclasses import replace

from blackstart.drills.faults.base import FaultPlan
from blackstart.drills.faults.nas_clients import (
    affected_mounts,
    interrupted_protocols,
    is_confirmed_at_server,
)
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
from blackstart.drills.safety.options import DrillOptions
from blackstart.drills.safety.scenario_id import select_scenario
from blackstart.model.faults.stalls import client_stall_s
from blackstart.model.faults.table import ShareScope, kind_of
from blackstart.model.hosts.open_writes import FileServerQuery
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
            return SafetyGuardApproval("the fault is not an outage of a NAS")
        inventory, outage = request.site.inventory, _outage_of(request, scope)
        required = dict.fromkeys([outage.target, *(mount.host for mount in outage.mounts)])
        hosts, query = list(required), None
        if scope != "client":
            hosts += [host for host in _hosts_with_login(inventory) if host not in required]
            query = FileServerQuery(outage.target, outage.protocols, needs_paths=scope == "exports")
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
            return self._refusal(request, rules, risks, unknown)
        clients = f", and {outage.target} reports no other client that writes" if query else ""
        return SafetyGuardApproval(
            f"no disk image or database is at risk on {', '.join(readable)}{clients}"
        )

    def _refusal(
        self,
        request: SafetyGuardContext,
        rules: OpenWriteRiskAnalyzer,
        risks: list[str],
        unknown: list[str],
    ) -> str:
        listed = risks[:MAX_LISTED]
        if len(risks) > MAX_LISTED:
            listed.append(f"and {len(risks) - MAX_LISTED} more")
        remedy = "Stop these writers first" if risks else "Fix that first"
        if not unknown and (seconds := _longest_safe_duration_s(request.plan, rules)):
            remedy += f", shorten the outage with --set duration={seconds}s"
            if request.terms.duration is None:
                remedy += " (and any drill.hold to match)"
        text = (
            f"the outage could destroy data: {'; '.join([*listed, *unknown])}. {remedy}, or accept "
            f"the risk with --waive {self.name}=REASON"
        )
        return text + twin_advice(request.site.inventory, request.terms, request.plan)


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


def _hosts_with_login(inventory: Inventory) -> list[str]:
    running = [name for name, guest in inventory.guests.items() if guest.running]
    return [host for host in (*inventory.nodes, *running) if inventory.ssh_of(host) is not None]
