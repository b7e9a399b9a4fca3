"""``/nodes/NODE``: the hypervisor itself.

Certificates are read with a private function of Python's ``ssl``, made for its own tests: there is
no public one for a certificate file that is no authority.
"""

from __future__ import annotations

import hashlib
import ssl
import subprocess
import time
from _ssl import _test_decode_cert  # type: ignore[attr-defined, unused-ignore]
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from .. import hoststats
from ..errors import PveCommandError
from ..routing import PveApiRequest, PveRoute

UNITS = (
    "corosync",
    "cron",
    "pve-cluster",
    "pvedaemon",
    "pveproxy",
    "pvestatd",
    "sshd",
    "systemd-journald",
    "systemd-timesyncd",
)
"""Of Proxmox VE's list, the units that can exist here."""
_ASK_TIMEOUT_S = 40
_ASKED = ("Id", "Description", "LoadState", "ActiveState", "SubState", "UnitFileState")
Entry = dict[str, Any]


def _node_status(call: PveApiRequest) -> Entry:
    stats = call.node.broadcast.published_value(call.node.name, "stats") or {}
    return hoststats.node_status_stats() | {"cpu": stats.get("node", {}).get("cpu", 0)}


def _list_certificates(call: PveApiRequest) -> list[Entry]:
    """Return the cluster's authority and the node's own certificate, where they exist."""
    layout = call.node.layout
    files = (layout.ca_certificate_file, layout.certificate(layout.node))
    return [_certificate_json(path) for path in files if path.exists()]


def _certificate_json(path: Path) -> Entry:
    pem = path.read_text()
    decoded: dict[str, Any] = _test_decode_cert(path)
    entry: Entry = {
        "filename": path.name,
        "fingerprint": fingerprint(pem),
        "subject": _distinguished_name(decoded["subject"]),
        "issuer": _distinguished_name(decoded["issuer"]),
        "notbefore": int(ssl.cert_time_to_seconds(decoded["notBefore"])),
        "notafter": int(ssl.cert_time_to_seconds(decoded["notAfter"])),
        "pem": pem,
    }
    names = [str(value) for _, value in decoded.get("subjectAltName", ())]
    return entry | ({"san": names} if names else {})


def fingerprint(pem: str) -> str:
    """Return a certificate's SHA-256 fingerprint in pairs of digits, as Proxmox VE shows it."""
    digest = hashlib.sha256(ssl.PEM_cert_to_DER_cert(pem)).hexdigest().upper()
    return ":".join(digest[at : at + 2] for at in range(0, len(digest), 2))


def _distinguished_name(parts: tuple[tuple[tuple[str, str], ...], ...]) -> str:
    return "".join(f"/{key}={value}" for part in parts for key, value in part)


def _node_time(_call: PveApiRequest) -> Entry:
    """Return the present time of this machine; ``localtime`` is local time expressed as if it were
    UTC.
    """
    now = int(time.time())
    here = time.localtime(now)
    return {"time": now, "localtime": now + here.tm_gmtoff, "timezone": _time_zone()}


def _time_zone() -> str:
    try:
        return Path("/etc/timezone").read_text().strip() or "UTC"
    except FileNotFoundError:
        return "UTC"


def _list_services(call: PveApiRequest) -> list[Entry]:
    """Return the units' states now and at the next boot, from one call of systemctl(1)."""
    try:
        answer = subprocess.run(
            [call.node.layout.systemctl, "show", f"--property={','.join(_ASKED)}", *UNITS],
            capture_output=True,
            text=True,
            timeout=_ASK_TIMEOUT_S,
            check=True,
        ).stdout
    except (OSError, subprocess.SubprocessError) as error:
        raise PveCommandError(f"unable to get the state of services - {error}") from error
    blocks = answer.strip().split("\n\n")
    return [_service_json(name, block) for name, block in zip(UNITS, blocks, strict=False)]


def _service_json(name: str, block: str) -> Entry:
    said = dict(_parse_properties(block))
    missing = said.get("LoadState") == "not-found"
    return {
        "service": name,
        "name": name,
        "desc": said.get("Description", name),
        "state": said.get("SubState") or "unknown",
        "active-state": said.get("ActiveState") or "unknown",
        "unit-state": "not-found" if missing else said.get("UnitFileState") or "unknown",
    }


def _parse_properties(block: str) -> Iterator[tuple[str, str]]:
    for line in block.splitlines():
        key, equals, value = line.partition("=")
        if equals:
            yield key, value


def _get_hosts_file(call: PveApiRequest) -> Entry:
    """Return the content of ``/etc/hosts`` with its digest."""
    raw = call.node.layout.hosts.read_bytes()
    digest = hashlib.sha1(raw, usedforsecurity=False).hexdigest()
    return {"data": raw.decode(errors="replace"), "digest": digest}


def _empty_list(_call: PveApiRequest) -> list[Entry]:
    return []  # the rack has no ZFS pool, no thin pool, and replicates no guest


_AUDIT = ("/nodes/{node}", "Sys.Audit")
_AUDIT_ALL = ("/", "Sys.Audit")
ENDPOINTS = (
    PveRoute("GET", "/nodes/{node}/status", _node_status, needs=_AUDIT),
    PveRoute("GET", "/nodes/{node}/certificates/info", _list_certificates),
    PveRoute("GET", "/nodes/{node}/time", _node_time, needs=_AUDIT),
    PveRoute("GET", "/nodes/{node}/services", _list_services, needs=_AUDIT),
    PveRoute("GET", "/nodes/{node}/hosts", _get_hosts_file, needs=_AUDIT_ALL),
    PveRoute("GET", "/nodes/{node}/disks/zfs", _empty_list, needs=_AUDIT_ALL),
    PveRoute("GET", "/nodes/{node}/disks/lvmthin", _empty_list, needs=_AUDIT_ALL),
    PveRoute("GET", "/nodes/{node}/replication", _empty_list),
)
