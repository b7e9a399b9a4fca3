"""Read the SMB shares and NFS exports that a host offers."""

from __future__ import annotations

import glob
import json
import re
import subprocess
from collections.abc import Iterator
from contextlib import suppress

from blackstart.linux.mounts import unescape
from blackstart.observe.hoststate.agent.jobs import read_text
from blackstart.observe.hoststate.agent.json_types import Share
from blackstart.observe.hoststate.agent.processes import HostProcess

_SHOW_EXPORTS = (
    *("busctl", "--json=short", "--auto-start=no", "call", "org.ganesha.nfsd"),
    *("/org/ganesha/nfsd/ExportMgr", "org.ganesha.nfsd.exportmgr", "ShowExports"),
)
_NO = ("no", "false", "0", "off")


def read_smb_shares(process: HostProcess) -> dict[str, Share]:
    """Return Samba's shares by name. smbd reads its files again for each new client."""
    file = process.option("-s", "--configfile") or "/etc/samba/smb.conf"
    sections: dict[str, dict[str, str]] = {}
    current: dict[str, str] = {}
    for line in _smb_lines(file):
        if line.startswith("["):
            current = sections.setdefault(line.strip("[] ").lower(), {})
        elif "=" in line:
            key, _, value = line.partition("=")
            current[key.replace(" ", "").lower()] = value.strip().strip('"')
    for name in glob.glob("/var/lib/samba/usershares/*"):
        lines = (line.partition("=") for line in read_text(name).splitlines())
        sections[name.rpartition("/")[2]] = {key: value for key, _, value in lines}
    return {
        f"SMB share {name}": {"path": it["path"], "access": ""}
        for name, it in sections.items()
        if name not in ("global", "printers", "print$") and it.get("path")
        if it.get("available", "yes").lower() not in _NO
    }


def _smb_lines(file: str, depth: int = 0) -> Iterator[str]:
    for line in map(str.strip, read_text(file).splitlines()):
        included = re.fullmatch(r"(?i)include *= *(/.*)", line)
        if included and depth < 4:
            yield from _smb_lines(included[1], depth + 1)
        elif not line.startswith(("#", ";")):
            yield line


def read_kernel_exports() -> dict[str, Share]:
    """Return what the kernel's NFS server exports now, which may differ from /etc/exports."""
    if read_text("/proc/fs/nfsd/threads").strip() in ("", "0"):
        return {}
    exports: dict[str, Share] = {}
    for path, client, access in re.findall(
        r"(?m)^(\S+)\s+(\S*)\((r[ow])", read_text("/var/lib/nfs/etab")
    ):
        plain = unescape(path)
        exports[f"NFS export {plain} to {client}"] = {"path": plain, "access": access}
    return exports


def read_ganesha_exports(process: HostProcess) -> dict[str, Share]:
    """Return what NFS-Ganesha exports now; without its D-Bus interface, what its file says."""
    text = re.sub(r"#.*", "", read_text(process.option("-f") or "/etc/ganesha/ganesha.conf"))
    paths = re.findall(r'(?i)\bpath *= *"?(/[^";]*)', text)
    if not process.container:
        with suppress(OSError, subprocess.SubprocessError, ValueError, LookupError):
            reply = json.loads(subprocess.check_output(_SHOW_EXPORTS, timeout=8))
            paths = [
                path for number, path, *_ in reply["data"][1] if number
            ]  # 0 is the pseudo root
    return {f"NFS export {path}": {"path": path, "access": ""} for path in paths}
