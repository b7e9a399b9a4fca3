"""Distinguish an automount that has given up from one whose last attempt has failed."""

from blackstart.observe.hoststate.changes_builder import HostStateChangesBuilder
from blackstart.observe.hoststate.model import SystemdUnit
from blackstart.observe.hoststate.subject_base import status_command


def add_failed_automount(comparison: HostStateChangesBuilder, name: str, unit: SystemdUnit) -> None:
    """Record a failed automount. Programs now see the empty directory beneath it."""
    mount = f"{name.removesuffix('.automount')}.mount"
    text = f"{name} has failed"
    if "start-limit" in unit.result:
        text += (
            f": {mount} reached its start limit, so no access mounts it again "
            "(StartLimitIntervalSec=0 in its [Unit] section prevents that)"
        )
    advice = f"once its source is available, reset the failed state of {mount}, and start {name}"
    comparison.add_loss(
        "units",
        text,
        status_command(mount).with_note(advice),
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
