"""Format guests for the API's lists and status responses."""

from __future__ import annotations

import os
from typing import Any

from .guestconfig import PveGuestConfig
from .guests import GuestId
from .propertystring import parse, size_bytes
from .runtime import GuestStatus

_PRESSURE = dict.fromkeys(
    (f"pressure{what}{how}" for what in ("cpu", "io", "memory") for how in ("some", "full")), 0
)


def guest_list_row(guest: GuestId, config: PveGuestConfig, vitals: GuestStatus) -> dict[str, Any]:
    """Return a row of ``/nodes/NODE/qemu`` or ``lxc``."""
    view: dict[str, Any] = {
        "vmid": guest.vmid,
        "name": config.name or f"{guest.kind}{guest.vmid}",
        "status": "running" if vitals.running else "stopped",
        "uptime": vitals.uptime_s,
        "cpu": 0,
        "cpus": _cpu_count(config),
        "mem": vitals.memory_bytes,
        "maxmem": config.memory_bytes(),
        "disk": 0,
        "maxdisk": _boot_disk_bytes(config),
        "netin": 0,
        "netout": 0,
    }
    view |= {key: config.values[key] for key in ("tags", "lock") if key in config.values}
    if config.values.get("template") == "1":
        view["template"] = 1
    if guest.kind == "qemu":
        view["memhost"] = vitals.memory_bytes
        view |= {"serial": 1} if "serial0" in config.values else {}
    else:
        view |= {"type": "lxc", "swap": 0, "maxswap": _swap_bytes(config)}
    if vitals.running:
        view |= {"pid": vitals.pid, "diskread": 0, "diskwrite": 0} | _PRESSURE
    return view


def current_status_json(
    guest: GuestId, config: PveGuestConfig, vitals: GuestStatus
) -> dict[str, Any]:
    """Return a guest's ``status/current``: its list row, plus fields shown only for a
    single guest.
    """
    view = guest_list_row(guest, config, vitals) | {"ha": {"managed": 0}}
    if guest.kind == "lxc":
        return view
    view["qmpstatus"] = view["status"]
    if config.has_agent:
        view["agent"] = 1
    if vitals.running:
        view["nics"] = {
            f"tap{guest.vmid}i{key[3:]}": {"netin": 0, "netout": 0}
            for key in sorted(config.values)
            if key.startswith("net") and key[3:].isdigit()
        }
    return view


def cluster_resource_entry(guest: GuestId, stats: dict[str, Any] | None) -> dict[str, Any]:
    """Return a guest's entry in ``/cluster/resources``, from its node's last published values."""
    view: dict[str, Any] = {
        "id": f"{guest.kind}/{guest.vmid}",
        "type": guest.kind,
        "node": guest.node,
        "vmid": guest.vmid,
    }
    if stats is None:
        return view | {"status": "unknown"}
    return view | stats


def resource_stats(guest: GuestId, config: PveGuestConfig, vitals: GuestStatus) -> dict[str, Any]:
    """Return the values about a guest that its node publishes every ten seconds."""
    row = guest_list_row(guest, config, vitals)
    shown = (
        "name",
        "status",
        "uptime",
        "cpu",
        "mem",
        "maxmem",
        "disk",
        "maxdisk",
        "netin",
        "netout",
        "tags",
        "lock",
        "memhost",
    )
    stats = {key: row[key] for key in shown if key in row}
    return stats | {
        "maxcpu": row["cpus"],
        "template": row.get("template", 0),
        "diskread": 0,
        "diskwrite": 0,
    }


def _cpu_count(config: PveGuestConfig) -> int:
    if config.kind == "lxc":
        return int(config.values.get("cores", os.cpu_count() or 1))
    return int(config.values.get("cores", "1")) * int(config.values.get("sockets", "1"))


def _swap_bytes(config: PveGuestConfig) -> int:
    return int(config.values.get("swap", "512")) * 2**20


def boot_disk_key(config: PveGuestConfig) -> str | None:
    """Return the key of the disk that the guest boots from, or None."""
    if config.kind == "lxc":
        return "rootfs"
    disks = [drive.key for drive in config.drives() if not drive.is_cdrom]
    order = parse(config.values.get("boot", ""), "legacy").get("order", "").split(";")
    named = [key for key in order if key in disks]
    plain = [key for key in disks if not key.startswith(("efidisk", "tpmstate"))]
    return next(iter(named + plain), None)


def _boot_disk_bytes(config: PveGuestConfig) -> int:
    key = boot_disk_key(config)
    for drive in config.drives():
        if drive.key == key:
            return size_bytes(drive.properties.get("size", ""))
    return 0
