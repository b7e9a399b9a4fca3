"""Decide what to snapshot on a host, without changing it."""

import secrets
import time
from dataclasses import dataclass
from datetime import UTC, datetime

from blackstart.copies.twin.frozen import btrfs, lvm, zfs
from blackstart.copies.twin.frozen.layout import (
    BlockDeviceLayout,
    SnapshottableStorage,
    read_layout,
)
from blackstart.copies.twin.host import HostHardwareProfile
from blackstart.drills.safety.halt import halt_reason
from blackstart.drills.safety.state_directory import machine_directory
from blackstart.drivers.base import CommandRunner
from blackstart.errors import DriverError, Unreachable
from blackstart.model.site.consent_hint import consent_command
from blackstart.model.site.inventory import Inventory
from blackstart.runtime.invocation import blackstart_command, inventory_file

CONSENT = "twin-snapshot"
"""The name under ``may_break:`` that allows snapshots."""


@dataclass(frozen=True, slots=True)
class DiskSnapshotPlan:
    """What would be snapshotted on a host.

    Attributes:
        lines: Each snapshot, or why there is none, and what is read from the running host.
        sources: The volume groups, pools and file systems to snapshot.
        name: The unique name of the snapshots and of their dead-man timer.
    """

    lines: tuple[str, ...]
    sources: tuple[SnapshottableStorage, ...] = ()
    name: str = ""


def plan(
    runner: CommandRunner, inventory: Inventory, name: str, host: HostHardwareProfile
) -> DiskSnapshotPlan:
    """Plan the snapshots of a host. Without consent, no command runs on it.

    Raises ``Unreachable`` if the host does not answer.
    """
    if reason := _refusal(inventory, name):
        return DiskSnapshotPlan((f"no snapshot: {reason}",))
    try:
        return plan_layout(read_layout(runner, name, host))
    except Unreachable:
        raise
    except (DriverError, ValueError, LookupError) as error:
        return DiskSnapshotPlan((f"no snapshot: could not read the storage layout: {error}",))


def plan_layout(layout: BlockDeviceLayout) -> DiskSnapshotPlan:
    """Plan the snapshots of everything in a layout that supports them."""
    name = f"blackstart-twin-{secrets.token_hex(6)}"
    found: list[SnapshottableStorage | str] = [
        *lvm.find(layout, name),
        *zfs.find(layout, name),
        *btrfs.find(layout, name),
    ]
    sources = tuple(it for it in found if not isinstance(it, str))
    lines = [line for source in sources for line in source.lines]
    lines += [it for it in found if isinstance(it, str)]
    if not sources:
        return DiskSnapshotPlan(tuple(lines) or ("no snapshot: the host has no LVM, ZFS or btrfs",))
    covered = {it for source in sources for name in source.devices for it in _mounts(layout, name)}
    local = (name for name, device in layout.devices.items() if device.place is not None)
    if live := sorted({it for name in local for it in _mounts(layout, name)} - covered):
        lines.append(f"read from the running host: {', '.join(live)}")
    return DiskSnapshotPlan(tuple(lines), sources, name)


def _mounts(layout: BlockDeviceLayout, name: str) -> tuple[str, ...]:
    return layout.devices[name].mounts


def _refusal(inventory: Inventory, name: str) -> str | None:
    """Return why the owner does not allow a snapshot now, if so."""
    consent, now = inventory.may_break(name).get(CONSENT), time.time()
    today = datetime.fromtimestamp(now, UTC).date()
    if consent is None and inventory_file() is None:  # there is no file to edit
        return f"it needs an inventory in which {name} consents to {CONSENT}"
    if consent is None or today > consent.until:
        remedy = f"to allow one, run: {consent_command(inventory, name, CONSENT, {}, today)}"
        if consent is None:
            return remedy
        return f"the consent of {name} to {CONSENT} expired on {consent.until}; {remedy}"
    if inventory.window is not None and inventory.window.open_for_s(now) is None:
        return "the current time is outside the maintenance window"
    if reason := halt_reason(machine_directory(), inventory.site):
        return f"{reason}; to allow snapshots again, run: {blackstart_command('resume')}"
    return None
