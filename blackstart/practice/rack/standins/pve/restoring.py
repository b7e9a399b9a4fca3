"""Restore a guest from one of the rack's backups, or destroy a guest.

The steps are in the same order as in Proxmox VE, so that an interrupted restore looks the same: the
configuration is a placeholder while the disks are written, and a failed restore leaves that
placeholder behind (PVE::QemuServer, restore_vma_archive). Messages are those of version 9.1.
"""

from __future__ import annotations

import uuid
from collections.abc import Mapping
from dataclasses import replace

from .errors import PveCommandError
from .guestconfig import PveGuestConfig, parse_config
from .guests import SHORT, GuestId, require_unlocked
from .guestviews import boot_disk_key
from .node import FakeProxmoxNode
from .power import Work, vitals_of
from .propertystring import size_bytes
from .tasks import RunningPveTask

_EMPTY = {"qemu": {"memory": "128"}, "lxc": {"lock": "create"}}
_CONTENT = {"qemu": "images", "lxc": "rootdir"}
_NOT_KEPT = ("lock", "parent", "unused")


def restore(
    node: FakeProxmoxNode, guest: GuestId, archive: str, store: str, changed: Mapping[str, str]
) -> Work:
    """Return the work of a task that restores a backup as a new guest.

    ``changed`` overrides values of the backed-up configuration. Raises ``PveCommandError``, before
    changing anything, if the guest's id is taken or the backup does not exist.
    """
    node.membership().require_quorum()
    node.storage.require_volume(archive)
    for other in (it for name in node.guests.nodes() for it in node.guests.of_node(name)):
        if other.vmid == guest.vmid:
            title = f"{SHORT[other.kind]} {other.vmid}"
            why = f"{title} already exists on node '{other.node}'"
            raise PveCommandError(f"unable to restore {guest.title} - {why}")
    node.guests.write(guest, PveGuestConfig(guest.kind, {"lock": "create"}))

    def restore_guest(task: RunningPveTask) -> None:
        with node.guests.locked(guest):
            try:
                config = _restore_disks(node, guest, archive, store, task)
            except (PveCommandError, OSError):
                if guest.kind == "lxc":
                    node.guests.remove(guest)
                    raise
                node.guests.write(guest, PveGuestConfig("qemu", _EMPTY["qemu"]))
                task.log_line(
                    "error before or during data restore, some or all disks were not completely "
                    f"restored. {guest.title} state is NOT cleaned up."
                )
                raise
            node.guests.write(guest, replace(config, values={**config.values, **changed}))

    return restore_guest


def _restore_disks(
    node: FakeProxmoxNode, guest: GuestId, archive: str, store: str, task: RunningPveTask
) -> PveGuestConfig:
    """Restore a backup's disks, and return its configuration, updated to use the new disks."""
    text = node.storage.archived_configuration(archive)
    config = parse_config(guest.kind, text.encode())
    node.guests.write(guest, PveGuestConfig(guest.kind, _EMPTY[guest.kind]))
    values = {
        key: value
        for key, value in config.values.items()
        if key.rstrip("0123456789") not in _NOT_KEPT
    }
    made: list[str] = []
    try:
        for drive in config.drives():
            name = f"{store}:{guest.vmid}/vm-{guest.vmid}"
            if drive.is_cloud_init:  # each start makes it anew
                volume = f"{name}-cloudinit.qcow2"
            elif drive.is_cdrom:
                continue
            else:
                volume = f"{name}-disk-{len(made)}.raw"
                size = size_bytes(drive.properties.get("size", ""))
                disk = node.storage.allocate(volume, size, _CONTENT[guest.kind])
                made.append(volume)
                task.log_line(f"map 'drive-{drive.key}' to '{disk}' (write zeros = 0)")
                if drive.key == boot_disk_key(config):
                    node.runtime.extract_backup_to_disk(disk, node.storage.volume_path(archive))
            values[drive.key] = ",".join([volume, *config.values[drive.key].split(",")[1:]])
    except (PveCommandError, OSError):
        for volume in made:
            node.storage.remove(volume)
            task.log_line(f"temporary volume '{volume}' successfully removed")
        raise
    if "vmgenid" in values:
        values["vmgenid"] = str(uuid.uuid4())
    return replace(config, values=values, pending={}, snapshots="")


def destroy(node: FakeProxmoxNode, guest: GuestId, *, unreferenced: bool) -> Work:
    """Return the work of a task that deletes a stopped guest and its disks.

    With ``unreferenced``, disks that carry its id but are not in its configuration are deleted too.
    Raises ``PveCommandError``, before changing anything, if the guest is running or protected.
    """

    def require_stopped() -> PveGuestConfig:
        config = node.guests.config(guest)
        if config.values.get("protection") == "1":
            raise PveCommandError(f"can't remove {guest.title} - protection mode enabled")
        if vitals_of(node, guest).running:
            raise PveCommandError(f"{guest.title} is running - destroy failed")
        return config

    require_stopped()

    def destroy_guest(task: RunningPveTask) -> None:
        with node.guests.locked(guest):
            config = require_stopped()
            require_unlocked(guest, config)
            own = {*_CONTENT.values()}
            used = {drive.volume for drive in config.drives()}
            for section in node.storage.declared_on_this_node():
                if not {*section.get_list("content")} & own or section.get_boolean("disable"):
                    continue
                try:
                    volumes = list(node.storage.volumes(section.name))
                except PveCommandError as error:
                    task.warn(error.text)
                    continue
                for volume in volumes:
                    if volume.vmid != guest.vmid or volume.content not in own:
                        continue
                    if unreferenced or volume.volid in used:
                        node.storage.remove(volume.volid)
            node.guests.remove(guest)

    return destroy_guest
