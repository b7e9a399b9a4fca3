"""``/cluster/backup``: backup jobs of ``jobs.cfg``, and the guests that no job covers."""

from __future__ import annotations

from pathlib import Path
from typing import Any

from ..node import FakeProxmoxNode
from ..propertystring import parse
from ..routing import PveApiRequest, PveRoute
from ..sections import PveConfigSection, read_sections

_SWITCHES = ("all", "enabled", "protected", "quiet", "remove", "repeat-missed", "stdexcludes")


def _list_backup_jobs(call: PveApiRequest) -> list[dict[str, Any]]:
    return [_job_json(section) for section in _backup_job_sections(call.node.layout.etc_pve)]


def _backup_job_sections(etc_pve: Path) -> list[PveConfigSection]:
    return [s for s in read_sections(etc_pve / "jobs.cfg") if s.kind == "vzdump"]


def _job_json(section: PveConfigSection) -> dict[str, Any]:
    job: dict[str, Any] = {"id": section.name, "type": "vzdump", **section.settings}
    job |= {key: int(section.get_boolean(key)) for key in _SWITCHES if key in job}
    if "prune-backups" in job:
        kept = parse(job["prune-backups"], "keep-last")
        job["prune-backups"] = {name: int(count) for name, count in kept.items()}
    return job


def _list_guests_without_backup(call: PveApiRequest) -> list[dict[str, Any]]:
    """List the guests that no backup job covers; as in Proxmox VE, a disabled job counts."""
    node = call.node
    covered = _backed_up_vmids(node)
    missing = []
    for name in node.guests.nodes():
        for guest, config in node.guests.configs(name):
            if guest.vmid not in covered:
                entry = {"vmid": guest.vmid, "type": guest.kind}
                missing.append(entry | ({"name": config.name} if config.name else {}))
    return missing


def _backed_up_vmids(node: FakeProxmoxNode) -> set[int]:
    covered: set[int] = set()
    for section in _backup_job_sections(node.layout.etc_pve):
        everyone = {
            guest.vmid
            for name in node.guests.nodes()
            for guest in node.guests.of_node(name)
            if section.settings.get("node", name) == name
        }
        named = {int(word) for word in section.get_list("vmid") if word.isdigit()}
        if named:
            covered |= named & everyone
        elif section.get_boolean("all"):
            covered |= everyone - {int(word) for word in section.get_list("exclude")}
    return covered


_AUDIT = ("/", "Sys.Audit")
ENDPOINTS = (
    PveRoute("GET", "/cluster/backup", _list_backup_jobs, needs=_AUDIT),
    PveRoute(
        "GET", "/cluster/backup-info/not-backed-up", _list_guests_without_backup, needs=_AUDIT
    ),
)
