"""The guard that requires a copy of ``/etc/pve`` before a Proxmox VE node goes down."""

from blackstart.drills.safety import etc_pve
from blackstart.drills.safety.guards.base import (
    GuardResult,
    SafetyGuardApproval,
    SafetyGuardContext,
    unreadable_refusal,
)
from blackstart.errors import DriverError
from blackstart.model.site.inventory import Backup
from blackstart.model.values.durations import format_duration

CLOCKS_APART_S = 120.0
"""Seconds by which a file may be newer than its host's clock, for coarse file systems."""
DECLARE = (
    "add backups: {etc_pve: {host: HOST, path: /DIRECTORY}} to the inventory, "
    "or waive the guard 'etc-pve-backup' with a reason"
)


class EtcPveBackupGuard:
    """Requires a fresh declared backup, or else that the drill can save a copy itself."""

    name = "etc-pve-backup"

    def refuse(self, request: SafetyGuardContext) -> GuardResult:
        """Refuse if the declared backup is missing or old, or no usable copy can be made."""
        if not request.members_down:
            return SafetyGuardApproval("no Proxmox node goes down")
        declared = request.site.inventory.backups.etc_pve
        return (
            _check_copy_possible(request)
            if declared is None
            else _check_declared_backup(request, declared)
        )


def _check_copy_possible(request: SafetyGuardContext) -> GuardResult:
    for node in () if request.site.simulated else request.members_down:
        try:
            encrypted = etc_pve.read(request.site.runner, node).encrypted
        except DriverError as error:
            return f"the drill cannot copy /etc/pve of {node} ({error}); {DECLARE}"
        if encrypted:
            return (
                f"backups on {', '.join(encrypted)} cannot be restored without their key in "
                f"/etc/pve/priv, and the drill's own copy of /etc/pve has no keys; {DECLARE}"
            )
    return SafetyGuardApproval(
        "the drill first saves a copy of /etc/pve, without keys and passwords"
    )


def _check_declared_backup(request: SafetyGuardContext, declared: Backup) -> GuardResult:
    seen = request.site.circumstances.newest_file(declared.host, declared.path)
    where = f"{declared.host}:{declared.path}"
    advice = (
        f"make a backup before the drill: a tar archive of /etc/pve, with mode 0600, in {where}"
    )
    if seen.value is None:
        return f"{unreadable_refusal('the age of the /etc/pve backup', seen)}; {advice}"
    age_s = seen.value.age_s
    if age_s < -CLOCKS_APART_S:
        return (
            f"the newest backup of /etc/pve in {where} is dated in the future; set that host's "
            "clock"
        )
    if age_s > declared.max_age:
        return (
            f"the newest backup of /etc/pve in {where} is {age_s / 86400:.1f} days old (limit: "
            f"{declared.max_age / 86400:.1f}); {advice}"
        )
    return SafetyGuardApproval(
        f"the newest backup of /etc/pve in {where} is {format_duration(max(age_s, 0.0))} old"
    )
