"""The guard that refuses a drill while the owner's monitoring reports a critical problem."""

import shlex
from datetime import UTC, datetime

from blackstart.drills.safety.guards.base import (
    GuardResult,
    SafetyGuardApproval,
    SafetyGuardContext,
)
from blackstart.model.faults.table import kind_of
from blackstart.model.outages.impact import impact
from blackstart.model.results.finding import valid_acceptances
from blackstart.model.results.monitor_results import NO_CRITICAL_ALERT
from blackstart.observe.monitors.baseline import critical_alerts
lazy from blackstart.observe.monitors.reader import MonitorReader


class NoCriticalAlertGuard:
    """No critical alert is firing about a machine that goes down, and declared monitors answer."""

    name = "alerts"

    def refuse(self, request: SafetyGuardContext) -> GuardResult:
        """Refuse for each alert that is neither accepted nor waived as ``alerts:NAME``."""
        site = request.site
        reader: MonitorReader | None = site.monitors
        if reader is None or kind_of(request.plan.fault).beside:
            return None
        snapshots = reader.read(reader.servers())
        problems = [own.problem for own in snapshots if own.error and own.is_required]
        today, allowed = datetime.fromtimestamp(site.clock.wall(), UTC).date(), []
        down = impact(request.plan, reader.inventory, request.facts).hosts
        for machine, name, text in critical_alerts(snapshots, down):
            accepted = valid_acceptances(site.inventory.accept, (NO_CRITICAL_ALERT, machine), today)
            waiver = f"{self.name}:{name}"
            if entry := accepted.get(name) or accepted.get(None):
                allowed.append(f"{name} is accepted: {entry.reason}")
            elif waiver in request.terms.waive:
                allowed.append(f"{name} is waived: {request.terms.waive[waiver]}")
            else:
                problems.append(
                    f"{text}; repair that, or add: --waive {shlex.quote(f'{waiver}=REASON')}"
                )
        if problems:
            return "; ".join(problems)
        reads = (own.problem if own.error else f"read {own.server}" for own in snapshots)
        return SafetyGuardApproval("; ".join((*reads, *allowed)))
