"""List the instances of Incus through its local socket.

Incus does not record who stopped an instance. A crash before the host's reboot therefore looks
deliberate, and a deliberate stop after it looks like a loss.
"""

from __future__ import annotations

import http.client
import json
import re
import socket
import time
from collections.abc import Callable, Iterator
from contextlib import closing, suppress
from datetime import datetime
from functools import partial
from pathlib import Path
from typing import Any
from urllib.parse import quote

from blackstart.observe.hoststate.guests.probe.host import HypervisorProbeContext, Report
from blackstart.observe.hoststate.guests.probe.network import container_activity, machine_activity

_SOCKETS = ("/var/lib/incus/unix.socket", "/run/incus/unix.socket")
_STATUSES = {"Running": "running", "Ready": "running", "Frozen": "paused"}


def incus_guests(host: HypervisorProbeContext) -> Iterator[Callable[[], Report]]:
    """Yield a reader for each instance that runs or ran. Raises ``OSError``."""
    if _socket(host) is None:
        return
    if not host.is_active("incus.service"):
        raise OSError("incus.service is not active")
    listed = _query(host, "/1.0/instances?recursion=1&all-projects=true")
    for is_vm in (True, False):
        expected = {*host.expected_ids("incus", is_vm=is_vm)}
        for instance in (entry for entry in listed if (entry["type"] != "container") == is_vm):
            guest_id = f"{instance['project']}_{instance['name']}".removeprefix("default_")
            if instance["status"] in _STATUSES or guest_id in expected:
                yield partial(_read_guest, host, guest_id, instance)
            expected.discard(guest_id)
        for guest_id in sorted(expected):
            yield partial(_read_deleted, host, guest_id, is_vm=is_vm)


def _socket(host: HypervisorProbeContext) -> Path | None:
    return next(filter(Path.exists, map(host.path, _SOCKETS)), None)


def _get(host: HypervisorProbeContext, path: str) -> bytes:
    with closing(http.client.HTTPConnection("incus")) as connection:
        connection.sock = socket.socket(socket.AF_UNIX)
        connection.sock.settimeout(host.timeout_s)
        connection.sock.connect(str(_socket(host)))
        connection.request("GET", path)
        response = connection.getresponse()
        if response.status != http.client.OK:
            raise OSError(f"Incus answers {response.status} to GET {path}")
        return response.read()


def _query(host: HypervisorProbeContext, path: str) -> Any:
    return json.loads(_get(host, path))["metadata"]


def _url(guest_id: str, part: str = "") -> str:
    project, _, name = guest_id.rpartition("_")
    return f"/1.0/instances/{quote(name)}{part}?project={quote(project or 'default')}"


def _unix_time(text: str) -> float:
    return datetime.fromisoformat(re.sub(r"\.\d+", "", text).replace("Z", "+00:00")).timestamp()


def _read_deleted(host: HypervisorProbeContext, guest_id: str, *, is_vm: bool) -> Report:
    guest: Report = {"id": guest_id, "is_vm": is_vm, "status": "absent"}
    # A daemon that has lost its database starts with an empty one, which has no storage pool.
    if _query(host, "/1.0/storage-pools") and guest_id not in host.expected_ids("", is_vm=is_vm):
        guest["event"] = host.event("stopped", "it was deleted from Incus", time.time())
    return guest


def _read_guest(host: HypervisorProbeContext, guest_id: str, instance: Report) -> Report:
    config, status = instance["expanded_config"], _STATUSES.get(instance["status"], "stopped")
    was_running = config.get("volatile.last_state.power") == "RUNNING"
    autostart = config.get("boot.autostart", "last-state").lower()
    guest: Report = {
        "id": guest_id,
        "is_vm": instance["type"] != "container",
        "uuid": config.get("volatile.uuid", ""),
        "status": status,
        "autostart": autostart in ("true", "1", "yes", "on")
        or (autostart == "last-state" and was_running),
        "is_temporary": instance["ephemeral"],
        "is_windows": "windows" in config.get("image.os", "").lower(),
    }
    node = instance["location"]
    if node not in ("", "none") and node != _query(host, "/1.0")["environment"]["server_name"]:
        return {**guest, "node": node}
    if status == "stopped":
        return {**guest, "event": _latest_event(host, guest_id, instance, was_running=was_running)}
    if status == "paused":
        return {**guest, "event": host.event("stopped", "Incus has frozen it", time.time())}
    state = _query(host, _url(guest_id, "/state"))
    guest.update(host.process(state["pid"]))
    if not guest["is_vm"]:
        return {**guest, "activity": container_activity(host, state["pid"])}
    nics = {
        config[f"volatile.{name}.host_name"]: device.get("hwaddr")
        or config.get(f"volatile.{name}.hwaddr", "")
        for name, device in instance["expanded_devices"].items()
        if device.get("type") == "nic" and f"volatile.{name}.host_name" in config
    }
    activity = machine_activity(host, guest_id, state["pid"], nics)
    activity["agent"] = state["processes"] > 0
    if not activity["agent"]:
        with suppress(OSError):
            activity.update(_read_disk_counters(host, instance))
    return {**guest, "activity": activity}


def _read_disk_counters(host: HypervisorProbeContext, instance: Report) -> Report:
    text = _get(host, f"/1.0/metrics?project={quote(instance['project'])}").decode()
    counters: Report = {}
    for field, labels, value in re.findall(r"incus_disk_(\w+_bytes)_total\{(.*)\} (\S+)", text):
        is_firmware = re.search(r'device="[^"]*flash', labels)
        if f'name="{instance["name"]}"' in labels.split(",") and not is_firmware:
            counters[field] = counters.get(field, 0) + int(float(value))
    return counters


def _latest_event(
    host: HypervisorProbeContext, guest_id: str, instance: Report, *, was_running: bool
) -> Report | None:
    """Return why an instance is stopped. The host's shutdown leaves it recorded as running."""
    url, started_at = _url(guest_id), _unix_time(instance["last_used_at"])
    for warning in _query(host, f"/1.0/warnings?recursion=1&project={quote(instance['project'])}"):
        at = _unix_time(warning["last_seen_at"])
        is_own = warning["entity_url"] in (url, url.removesuffix("?project=default"))
        if is_own and "autostart" in warning["type"] and at >= max(host.since, started_at):
            return host.event("failed", f"Incus: {warning['last_message']}", at)
    if started_at > host.since:
        return host.event("started", "", started_at)
    if was_running or instance["status"] != "Stopped":
        return None
    return host.event("stopped", "Incus has recorded the stop", host.since)


def incus_screen(host: HypervisorProbeContext, guest_id: str) -> bytes:
    """Return a machine's screen, if this version of Incus can take a screenshot."""
    if "instance_console_screenshot" not in _query(host, "/1.0")["api_extensions"]:
        return b""
    return _get(host, _url(guest_id, "/console") + "&type=vga")
