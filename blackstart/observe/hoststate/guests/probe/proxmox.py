"""List the guests of a Proxmox VE node from its files, because each ``qm`` takes a second.

A shutdown from inside a guest is not recognised as deliberate. Neither is a bulk shutdown before
the node's reboot, because the node's own shutdown logs the same task.
"""

from __future__ import annotations

import json
import math
import os
import re
import socket
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager, suppress
from functools import partial
from pathlib import Path
from typing import Any, NamedTuple

from blackstart.linux.memory_files import open_memory_file
from blackstart.observe.hoststate.guests.probe.host import HypervisorProbeContext, Report
from blackstart.observe.hoststate.guests.probe.network import container_activity, machine_activity

_TASK = re.compile(
    r"^(UPID:[^:]+:\w+:\w+:([0-9A-F]{8}):([^:]+):([^:]*):([^:]+):)(?: [01]\b)?"
    r"(?: ([0-9A-F]{8}) ?(.*))?$",
    re.MULTILINE,
)
_START = re.compile(r"(qm|vz)(start|reboot|resume)")
_STOP = re.compile(r"(qm|vz|ha)(stop|shutdown|destroy|suspend|pause)")
_MAC = re.compile(r"(?:[0-9A-Fa-f]{2}:){5}[0-9A-Fa-f]{2}")
_VOLUME_KEY = re.compile(r"rootfs|(mp|ide|sata|scsi|virtio|efidisk|tpmstate)\d+")
_STORAGE_PATH = re.compile(r"^\w+: *(\S+)(?:\n[ \t]+.*)*?\n[ \t]+path +(\S+)", re.MULTILINE)
_FIRMWARE_DRIVES = re.compile("flash|efidisk|tpmstate")


class ProxmoxTaskLogEntry(NamedTuple):
    """An entry of the task log; ``ended`` is infinite while it runs."""

    began: int
    ended: float
    type: str
    guest: str
    user: str
    status: str
    log_file: str


def proxmox_guests(host: HypervisorProbeContext) -> Iterator[Callable[[], Report]]:
    """Yield a reader for each guest that runs or ran. Raises ``OSError`` without /etc/pve."""
    if not host.path("/etc/pve").is_dir():
        return
    if not host.path("/etc/pve/nodes").is_dir():
        raise OSError("/etc/pve is not mounted")
    tasks = _read_tasks(host) if host.expected else []
    for is_vm, pids in ((True, _machine_pids(host)), (False, _container_pids(host))):
        expected = {*host.expected_ids("proxmox", is_vm=is_vm)}
        for vmid in sorted(expected if host.only_expected else {*pids, *expected}):
            if vmid.isdecimal():
                yield partial(_read_guest, host, vmid, pids.get(vmid, ""), tasks, is_vm=is_vm)


def _machine_pids(host: HypervisorProbeContext) -> dict[str, str]:
    vmids = (file.stem for file in host.path("/run/qemu-server").glob("*.pid"))
    pids = {vmid: host.text(f"/run/qemu-server/{vmid}.pid").strip() for vmid in vmids}
    return {
        vmid: pid
        for vmid, pid in pids.items()
        if any(argument.endswith(f"/{vmid}.pid") for argument in host.arguments(pid))
    }


def _container_pids(host: HypervisorProbeContext) -> dict[str, str]:
    pids = {}
    for pid, (program, _) in host.processes.items():
        if program == "lxc-start":
            command = " ".join(host.arguments(pid))
            if match := re.search(r"(?: -n|^\[lxc monitor\] \S+) (\d+)\b", command):
                pids[match[1]] = pid
    return pids


def _read_guest(
    host: HypervisorProbeContext,
    vmid: str,
    pid: str,
    tasks: list[ProxmoxTaskLogEntry],
    *,
    is_vm: bool,
) -> Report:
    file = f"{'qemu-server' if is_vm else 'lxc'}/{vmid}.conf"
    guest: Report = {"id": vmid, "is_vm": is_vm, "event": _latest_event(host, vmid, tasks)}
    text = host.text(f"/etc/pve/{file}").partition("\n[")[0]
    has_ha_error = not pid and _has_ha_error(host, f"{'vm' if is_vm else 'ct'}:{vmid}")
    if not text and not pid:
        return {**guest, **_find_in_cluster(host, vmid, file), "has_ha_error": has_ha_error}
    config = dict(re.findall(r"^(\w+): *(.*)$", text, re.MULTILINE))
    guest.update(
        name=config.get("name" if is_vm else "hostname", ""),
        autostart=config.get("onboot") == "1",
        is_highly_available=_ha_state(host, vmid) in ("started", "enabled"),
        is_temporary=text.startswith("#blackstart-copy-"),
        is_windows=is_vm and config.get("ostype", "").startswith("w"),
    )
    if not (process := host.process(pid)):
        guest.update(has_ha_error=has_ha_error, missing_bridges=_missing_bridges(host, config))
        guest["disk_paths"] = _disk_paths(host, config)
        return {**guest, "status": "stopped", "detail": config.get("lock", "")}
    guest.update(process, status="running")
    if is_vm:
        return {**guest, **_read_machine(host, vmid, pid, config)}
    init = host.init_of(pid)
    return {**guest, **host.process(init), "activity": container_activity(host, init)}


def _find_in_cluster(host: HypervisorProbeContext, vmid: str, file: str) -> Report:
    """Return the node that has a guest, with the status that this node has broadcast."""
    for path in host.path("/etc/pve/nodes").glob(f"*/{file}"):
        pattern = rf"^pve[^/]*-vm[^/]*/{vmid}:[^:]*:[^:]*:(running|stopped):"
        statuses = re.findall(pattern, host.text("/etc/pve/.rrd"), re.MULTILINE)
        return {"node": path.parts[-3], "status": min(statuses, default="unknown")}
    return {"status": "absent"}


def _ha_state(host: HypervisorProbeContext, vmid: str) -> str:
    pattern = rf"^(?:vm|ct): *{vmid} *$((?:\n[ \t]+.*)*)"
    section = re.search(pattern, host.text("/etc/pve/ha/resources.cfg"), re.MULTILINE)
    if section is None:
        return ""
    state = re.search(r"\n\s+state +(\w+)", section[1])
    return state[1] if state else "started"


def _has_ha_error(host: HypervisorProbeContext, sid: str) -> bool:
    with suppress(ValueError, LookupError, TypeError):
        services = json.loads(host.text("/etc/pve/ha/manager_status"))["service_status"]
        return bool(services[sid]["state"] == "error")
    return False


def _missing_bridges(host: HypervisorProbeContext, config: Mapping[str, str]) -> list[str]:
    nics = ",".join(value for key, value in config.items() if re.fullmatch(r"net\d+", key))
    bridges = set(re.findall(r"(?:^|,)bridge=([^,\s]+)", nics))
    return sorted(name for name in bridges if not host.path(f"/sys/class/net/{name}").exists())


def _disk_paths(host: HypervisorProbeContext, config: Mapping[str, str]) -> list[str]:
    """Return the paths of a guest's bind mounts, and of its disks on storages with a directory."""
    directories = dict(_STORAGE_PATH.findall(host.text("/etc/pve/storage.cfg")))
    paths = []
    for key in filter(_VOLUME_KEY.fullmatch, config):
        volume = config[key].partition(",")[0]
        storage, _, name = volume.partition(":")
        if volume.startswith("/"):
            paths.append(volume)
        elif storage in directories and name[:1].isdecimal():
            # The name of a linked clone begins with that of its base image.
            paths.append("/".join((directories[storage], "images", *name.split("/")[-2:])))
    return paths


def _read_machine(
    host: HypervisorProbeContext, vmid: str, pid: str, config: Mapping[str, str]
) -> Report:
    nics = {
        f"tap{vmid}i{key[3:]}": mac[0]
        for key, value in config.items()
        if re.fullmatch(r"net\d+", key) and (mac := _MAC.search(value))
    }
    activity = machine_activity(host, vmid, pid, nics)
    machine: Report = {"activity": activity}
    with suppress(OSError, ValueError), _monitor(host, vmid) as execute:
        status = execute("query-status")["status"]
        if status != "running":
            machine.update(status="asleep" if status == "suspended" else "paused", detail=status)
        activity["agent"] = any(
            device["label"] == "qga0" and device["frontend-open"]
            for device in execute("query-chardev")
        )
        disks = [
            disk["stats"]
            for disk in execute("query-blockstats")
            if not _FIRMWARE_DRIVES.search(f"{disk.get('device')} {disk.get('qdev')}")
        ]
        activity["read_bytes"] = sum(disk["rd_bytes"] for disk in disks)
        activity["written_bytes"] = sum(disk["wr_bytes"] for disk in disks)
    return machine


@contextmanager
def _monitor(host: HypervisorProbeContext, vmid: str) -> Iterator[Callable[..., Any]]:
    """Yield a function that executes a QMP command. QEMU serves one client at a time."""
    with socket.socket(socket.AF_UNIX) as connection:
        connection.settimeout(host.timeout_s)
        connection.connect(str(host.path(f"/run/qemu-server/{vmid}.qmp")))
        with connection.makefile("rb") as replies:

            def execute(command: str, **arguments: str) -> Any:
                request = {"execute": command, "arguments": arguments, "id": command}
                connection.sendall(json.dumps(request).encode() + b"\n")
                while (reply := json.loads(replies.readline())).get("id") != command:
                    pass
                if "error" in reply:
                    raise ValueError(reply["error"]["desc"])
                return reply["return"]

            replies.readline()
            execute("qmp_capabilities")
            yield execute


def proxmox_screen(host: HypervisorProbeContext, vmid: str) -> bytes:
    """Return a machine's screen, which QEMU writes into this process's memory."""
    with open_memory_file("screen", "rb") as memory, _monitor(host, vmid) as execute:
        path = f"/proc/{os.getpid()}/fd/{memory.fileno()}"
        execute("screendump", filename=path)
        return Path(path).read_bytes()


def _read_tasks(host: HypervisorProbeContext) -> list[ProxmoxTaskLogEntry]:
    tasks = {}
    for name in ("active", "index.1", "index"):
        for match in _TASK.finditer(host.text(f"/var/log/pve/tasks/{name}")):
            upid, began, kind, guest, user, ended, status = match.groups("")
            end = int(ended, 16) if ended else math.inf
            log_file = f"/var/log/pve/tasks/{began[-1]}/{upid}"
            if not ended:  # the lists are updated some time after a task's own log
                log = host.text(log_file)
                status = "".join(re.findall(r"^TASK (?:ERROR: )?(.*)\n\Z", log, re.MULTILINE))
            if int(began, 16) < host.booted_at:
                end = min(end, host.booted_at)
            tasks[upid] = ProxmoxTaskLogEntry(
                int(began, 16), end, kind, guest, user, status, log_file
            )
    return sorted(task for task in tasks.values() if task.began >= host.since)


def _logged_cause(host: HypervisorProbeContext, task: ProxmoxTaskLogEntry) -> str:
    """Return the first error that a task logged before its result, or else its last line."""
    lines = [line for line in host.text(task.log_file).splitlines() if line.strip()][:-1]
    errors = (line for line in lines if re.search("(?i)error|fail|no such|cannot|unable", line))
    return next(errors, "".join(lines[-1:]))


def _latest_event(
    host: HypervisorProbeContext, vmid: str, tasks: list[ProxmoxTaskLogEntry]
) -> Report | None:
    """Return the latest start or stop. A stop by the host's shutdown or a backup is no event."""
    for task in (task for task in reversed(tasks) if task.guest == vmid):
        has_succeeded = task.status == "OK" or task.status.startswith("WARNINGS")
        if _START.fullmatch(task.type) and "already running" not in task.status:
            kind = "started" if has_succeeded else "failed" if task.status else "starting"
            text = f"task {task.type}: {task.status}"
            if kind == "failed" and (cause := _logged_cause(host, task)):
                text += f" ({cause})"
            return host.event(kind, text, task.began)
        if _STOP.fullmatch(task.type) and (has_succeeded or not task.status):
            is_automatic = _ha_state(host, vmid) in ("started", "enabled") or any(
                other.began <= task.began <= other.ended
                for other in tasks
                if other.type == "vzdump"
                or (other.type == "stopall" and other.began < host.booted_at)
            )
            text = f"task {task.type} by {task.user}"
            return None if is_automatic else host.event("stopped", text, task.began)
    return None
