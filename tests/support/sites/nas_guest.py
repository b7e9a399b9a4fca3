"""A site whose NAS is a guest of the hypervisor ``pve``, with the client ``desk`` beside it."""

import json
from contextlib import suppress

from blackstart import default_invariants
from blackstart.drills.engine import DrillFailed, DrillUnproven
from blackstart.loader.inventory import parse

MEDIA = {"host": "desk", "path": "/mnt/media", "server": "nas", "export": "/srv/media"}


def consents(*faults, **limits):
    return {fault: {"until": "2099-12-31", **limits} for fault in faults}


def guest(vmid, **keys):
    mac = f"bc:24:11:00:00:{vmid - 100:02}"
    address = f"192.0.2.{vmid}"
    return {"vmid": vmid, "kind": "qemu", "node": "pve", "address": address, "mac": mac, **keys}


def nas_guest_document(**nas_keys):
    faults = consents("nas-stop", "nas-block", "nas-stale", "guest-stop", "guest-reboot")
    nas = {"role": "nas", "ssh": True, "may_break": faults, **nas_keys}
    return {
        "site": "home",
        "domain": "home.test",
        "hold": "5s",
        "settle": "5s",
        "backups": {"etc_pve": {"host": "pve", "path": "/srv/backups"}},
        "nodes": {
            "pve": {"address": "192.0.2.11", "api": "proxmox", "may_break": consents("reboot")},
            "desk": {"address": "192.0.2.12", "role": "host", "may_break": consents("nas-cut-off")},
        },
        "guests": {"nas": guest(120, **nas)},
        "mounts": {"media": dict(MEDIA)},
    }


def load(document):
    return parse(json.dumps(document, indent=1), "home.yaml")


def nas_guest_site(**nas_keys):
    return load(nas_guest_document(**nas_keys))


def run_drill(harness, fault):
    """Run a drill as the shipped scenarios do, and return its verdict."""
    drill = harness.drill()
    with suppress(DrillFailed, DrillUnproven), drill.fault(fault):
        drill.recovers(*default_invariants(drill.inventory))
    return harness.verdict()
