"""List libvirt's guests from its files, with one read-only ``virsh`` call for their disks."""

from __future__ import annotations

import calendar
import os
import re
import time
from collections.abc import Callable, Iterator, Mapping
from functools import partial
from xml.etree import ElementTree as ET

from blackstart.linux.memory_files import open_memory_file
from blackstart.observe.hoststate.guests.probe.host import HypervisorProbeContext, Report
from blackstart.observe.hoststate.guests.probe.network import container_activity, machine_activity

SHORTEST_RUN_S = 300
"""A guest that shuts down sooner after its start may have done so by itself."""
_DAEMONS = ("libvirtd", "virtqemud")
_LOG_ENTRY = re.compile(
    r"^([\d-]{10} [\d:]{8})(\.\d+)\+0000: (?:starting up|shutting down, reason=(\w+))", re.MULTILINE
)
_STATUSES = {"running": "running", "blocked": "running", "pmsuspended": "asleep"}


def libvirt_guests(host: HypervisorProbeContext) -> Iterator[Callable[[], Report]]:
    """Yield a reader for each guest that runs or ran."""
    for driver in ("qemu", "lxc"):
        if host.path(f"/etc/libvirt/{driver}").is_dir():
            active = {file.stem for file in host.path(f"/run/libvirt/{driver}").glob("*.xml")}
            disks = _read_disk_counters(host) if active and driver == "qemu" else {}
            for name in sorted({*active, *host.expected_ids("libvirt", is_vm=driver == "qemu")}):
                yield partial(_read_guest, host, driver, name, disks.get(name, {}))


def _read_disk_counters(host: HypervisorProbeContext) -> dict[str, Report]:
    if not host.is_active(*_DAEMONS):
        return {}
    text = host.output(
        *host.virsh, "--readonly", "domstats", "--block", "--nowait", "--list-active"
    )
    return {
        name: {
            field: sum(map(int, counts))
            for field, short in (("read_bytes", "rd"), ("written_bytes", "wr"))
            if (counts := re.findall(rf"\.{short}\.bytes=(\d+)", block))
        }
        for name, block in re.findall(r"^Domain: '(.*)'((?:\n .*)*)", text, re.MULTILINE)
    }


def _read_guest(
    host: HypervisorProbeContext, driver: str, name: str, disks: Mapping[str, int]
) -> Report:
    guest: Report = {
        "id": name,
        "is_vm": driver == "qemu",
        "autostart": host.path(f"/etc/libvirt/{driver}/autostart/{name}.xml").exists(),
    }
    state = ET.fromstring(host.text(f"/run/libvirt/{driver}/{name}.xml") or "<none/>")  # noqa: S314
    pid = state.get("pid", "")
    if not (process := host.process(pid)):
        is_defined = host.path(f"/etc/libvirt/{driver}/{name}.xml").exists()
        event = _latest_event(host, driver, name)
        return {**guest, "status": "stopped" if is_defined else "absent", "event": event}
    status = _STATUSES.get(state.get("state", ""), "paused")
    guest.update(process, status=status, uuid=state.findtext("domain/uuid", ""))
    systems = (node.get("id", "") for node in state.iterfind("domain/metadata//{*}os"))
    guest["is_windows"] = any("microsoft.com" in system for system in systems)
    if status == "paused":
        guest["detail"] = state.get("reason", "")
        if guest["detail"] == "user":
            guest["event"] = host.event("stopped", "libvirt: paused by a user", time.time())
    if driver == "lxc":
        return {**guest, "activity": container_activity(host, host.init_of(pid))}
    nics = {
        target.get("dev", ""): mac.get("address", "")
        for nic in state.iterfind("domain/devices/interface")
        for target in nic.iterfind("target")
        for mac in nic.iterfind("mac")
    }
    agent = "domain/devices/channel/target[@name='org.qemu.guest_agent.0'][@state='connected']"
    guest["activity"] = {
        **machine_activity(host, name, pid, nics),
        **disks,
        "agent": state.find(agent) is not None,
    }
    return guest


def _latest_event(host: HypervisorProbeContext, driver: str, name: str) -> Report | None:
    """Return why a guest does not run, from its own log and from the daemon's."""
    entries = [
        (calendar.timegm(time.strptime(second, "%Y-%m-%d %H:%M:%S")) + float(fraction), reason)
        for second, fraction, reason in _LOG_ENTRY.findall(
            host.text(f"/var/log/libvirt/{driver}/{name}.log")
        )
    ]
    started_at = max((at for at, reason in entries if not reason), default=0.0)
    at, reason = entries[-1] if entries and entries[-1][0] >= host.since else (0.0, "")
    text = f"libvirt's log: shutting down, reason={reason}"
    is_of_this_boot = at >= host.booted_at
    if reason == "migrated":
        return host.event("moved", text, at)
    if (reason == "failed" or not is_of_this_boot) and (error := _autostart_error(host, name)):
        return host.event("failed", f"libvirt: {error}", time.time())
    has_run = started_at < host.since or at - started_at >= SHORTEST_RUN_S
    is_requested = reason in ("destroyed", "saved") or (reason == "shutdown" and has_run)
    if is_requested and (is_of_this_boot or at < _shutdown_time(host)):
        return host.event("stopped", text, at)
    if reason and is_of_this_boot:
        return host.event("failed" if reason == "failed" else "ended", text, at)
    return None


def _autostart_error(host: HypervisorProbeContext, name: str) -> str:
    daemons = (f"_COMM={daemon}" for daemon in (*_DAEMONS, "virtlxcd"))
    log = host.output("journalctl", "--boot", "-o", "cat", f"--since=@{host.since}", *daemons)
    log = re.sub(r"(?<=Child process \()(\w+=\S* )+", "", log)  # a hook's environment
    return "".join(re.findall(rf"Failed to autostart VM '{re.escape(name)}': (.*)", log)[-1:])


def _shutdown_time(host: HypervisorProbeContext) -> float:
    """Return when the host first began to shut down after the earlier state; 0 if unknown."""
    log = host.output(
        *("journalctl", "-q", "-o", "short-unix", f"--since=@{host.since}"),
        *("UNIT=multi-user.target", "UNIT=libvirt-guests.service", "JOB_TYPE=stop"),
    )
    return min(map(float, re.findall(r"^\d+\.\d+", log, re.MULTILINE)), default=0.0)


def libvirt_screen(host: HypervisorProbeContext, name: str) -> bytes:
    """Return a machine's screen, which ``virsh`` writes into this process's memory."""
    with open_memory_file("screen", "rb") as memory:
        if host.is_active(*_DAEMONS):
            path = f"/proc/{os.getpid()}/fd/{memory.fileno()}"
            host.output(*host.virsh, "screenshot", f"--domain={name}", f"--file={path}")
        return bytes(memory.read())
