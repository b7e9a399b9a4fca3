"""The probe's entry point: list the guests of every manager, or take screenshots."""

from __future__ import annotations

import base64
import os
import re
import zlib
from collections.abc import Mapping
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from functools import partial
from pathlib import Path
from typing import Any

from blackstart.observe.hoststate.guests.probe.host import HypervisorProbeContext, Report, key_of
from blackstart.observe.hoststate.guests.probe.incus import incus_guests, incus_screen
from blackstart.observe.hoststate.guests.probe.libvirt import libvirt_guests, libvirt_screen
from blackstart.observe.hoststate.guests.probe.network import add_open_ports
from blackstart.observe.hoststate.guests.probe.proxmox import proxmox_guests, proxmox_screen

WORKERS = 8
_GUESTS = {"proxmox": proxmox_guests, "libvirt": libvirt_guests, "incus": incus_guests}
_SCREENS = {"proxmox": proxmox_screen, "libvirt": libvirt_screen, "incus": incus_screen}
_STARTERS = re.compile(r" (pve-guests|libvirt-guests|libvirtd|incus|incus-startup)\.service +start")


def read(request: Mapping[str, Any], root: Path = Path("/")) -> Report:
    """Return the fields of ``HypervisorState``, or the requested ``screens`` by key.

    Returns nothing without root, whose partial view would look like a loss.
    """
    if os.geteuid() != root.stat().st_uid:
        return {}
    host = HypervisorProbeContext(request, root)
    if "screens" in request:
        return _take_screenshots(host, request["screens"])
    # This comes first: a starter that ends during the read may have started another guest.
    jobs = host.output("systemctl", "list-jobs", "--no-legend", "--full") if host.expected else ""
    guests: dict[str, Report] = {}
    errors = {}
    with ThreadPoolExecutor(WORKERS) as pool:
        for manager, readers in _GUESTS.items():
            if host.only_expected and manager != "proxmox":
                continue
            try:
                found = [*pool.map(lambda reader: reader(), readers(host))]
            except (OSError, ValueError) as error:
                errors[manager] = str(error)
                continue
            for guest in found:
                key = key_of(guest["id"], is_vm=guest["is_vm"])
                if key not in guests or guests[key]["status"] == "absent":
                    guests[key] = {**guest, "manager": manager}
        list(pool.map(partial(add_open_ports, host), guests.values()))
    return {
        "guests": guests,
        "errors": errors,
        "uptime_s": host.uptime_s,
        "is_starting": bool(_STARTERS.search(jobs)),
    }


def _take_screenshots(host: HypervisorProbeContext, machines: Mapping[str, str]) -> Report:
    images = {}
    for guest_id, manager in machines.items():
        with suppress(OSError, ValueError):
            image = zlib.compress(_SCREENS[manager](host, guest_id))
            images[key_of(guest_id, is_vm=True)] = base64.b64encode(image).decode()
    return images
