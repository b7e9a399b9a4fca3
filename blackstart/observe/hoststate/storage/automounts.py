"""Distinguish an automount that has given up from one whose last attempt has failed."""

from __future__ import annotations

import shlex

from blackstart.observe.hoststate.comparison import HostStateChangesBuilder
from blackstart.observe.hoststate.model import SystemdUnit


def add_failed_automount(comparison: HostStateChangesBuilder, name: str, unit: SystemdUnit) -> None:
    """Record a failed automount. Programs now see the empty directory beneath it."""
    mount = f"{name.removesuffix('.automount')}.mount"
    text = f"{name} has failed"
    if "start-limit" in unit.result:
        text += (
            f": {mount} reached its start limit, so no access mounts it again "
            "(StartLimitIntervalSec=0 in its [Unit] section prevents that)"
        )
    reset = shlex.join(["systemctl", "reset-failed", "--", name, mount])
    comparison.add_loss(
        "units",
        text,
        f"{reset} && systemctl start -- {shlex.quote(name)}",
        name,
        after="failed",
        final=not unit.queued,
        ended_s=unit.ended_s,
        explains=(f"units/{mount}",),
    )


def is_retried_on_access(
    comparison: HostStateChangesBuilder, mount: SystemdUnit, trigger: str
) -> bool:
    """Return whether a mount was last tried during a drill's fault, and its automount still waits.

    Such a unit stays failed until the next access, which may be hours away.
    """
    fault = comparison.rules.fault
    if fault is None or comparison.rebooted or mount.attempt_s is None:
        return False
    tried_at = comparison.after.taken_at - mount.attempt_s
    return trigger.endswith(".automount") and tried_at <= fault.recovered_at
