"""Close the open drills whose journal is gone, once their hosts confirm the undo.

A CI runner wipes its checkout after a killed job, but keeps the list of open drills. So each entry
of that list has read-only commands that confirm the undo without the journal.
"""

import os
from collections.abc import Sequence
from pathlib import Path

from blackstart.drills.faults.base import FaultPlan
from blackstart.drills.faults.outlets import uses_switches
from blackstart.drills.faults.planned_undo import PROOF_TIMEOUT_S, undo_host
from blackstart.drills.safety.open_drills import (
    UndoCheck,
    read_open_drills,
    unregister_open_drill,
)
from blackstart.drivers.base import SiteDrivers
from blackstart.errors import DriverError
from blackstart.linux.systemd import NO_SYSTEMD
from blackstart.model.faults.table import kind_of
from blackstart.model.values.text import join_with_and
from blackstart.runtime.permissions import sudo_caller

HAS_BOOTED = (
    "! command -v systemctl >/dev/null || "
    f"systemctl is-system-running | grep -qxE 'running|degraded|{NO_SYSTEMD}'"
)


def undo_checks(plans: Sequence[FaultPlan]) -> list[UndoCheck]:
    """Return the checks that confirm the end of all faults, or none if one needs its journal."""
    checks: list[UndoCheck] = []
    for plan in plans:
        if kind_of(plan.fault).boots_before_block and not uses_switches(plan):
            checks += (UndoCheck(host, HAS_BOOTED) for host in plan.nodes_down or (plan.target,))
        elif not plan.undo or kind_of(plan.fault).reverted_by:
            return []
        checks += (UndoCheck(step.on(undo_host(plan)), step.proof()) for step in plan.undo)
    return checks


def is_trusted_user(user: int | None, inventory_owner: int | None = None) -> bool:
    """Return whether the commands that this uid has stored may run on the site's hosts."""
    caller = sudo_caller()
    return user in (None, 0, os.geteuid(), inventory_owner, caller.uid if caller else None)


def close_drills_without_journal(
    site: SiteDrivers, directory: Path, inventory_owner: int | None = None
) -> list[str]:
    """Unregister each drill whose journal is missing and whose undo is confirmed; describe them.

    The caller holds the site lock. Nothing is changed on any host.
    """
    messages = []
    entries, _ = read_open_drills(directory, site.qualified_name, site.made_at)
    for entry in entries:
        may_check = entry.is_journal_missing and is_trusted_user(entry.owner, inventory_owner)
        if may_check and entry.checks and _is_undone(site, entry.checks):
            unregister_open_drill(entry)
            hosts = join_with_and(dict.fromkeys(check.host for check in entry.checks))
            messages.append(
                f"the journal {entry.journal} is missing, but its undo is confirmed on {hosts}"
            )
    return messages


def _is_undone(site: SiteDrivers, checks: Sequence[UndoCheck]) -> bool:
    try:
        if any(site.deadmen.traces(host) for host in {check.host for check in checks}):
            return False
        return all(
            site.runner.run(host, command, timeout_s=PROOF_TIMEOUT_S).ok for host, command in checks
        )
    except DriverError:
        return False
