"""Compare the sysctl files, fstab and Docker's settings with what is in effect.

Only files that were edited after they last took effect count: daemons and scripts change many of
these settings at every boot.
"""

from __future__ import annotations

import glob
import json
import os
import re
import subprocess
from collections.abc import Iterator
from contextlib import suppress
from typing import Any

from blackstart.linux.mounts import MountInfoEntry
from blackstart.observe.hoststate.agent.jobs import Json, read_text
from blackstart.observe.hoststate.agent.mounts import mount_at, mounts_of, resolve
from blackstart.observe.hoststate.agent.services import RunningServices

BOOT_MARKER = "/run/systemd/notify"
SYSCTL_FILES = tuple(f"{top}/sysctl.d/*.conf" for top in ("/usr/lib", "/usr/local/lib", "/etc"))
PROC_SYS, FSTAB, DAEMON_JSON = "/proc/sys", "/etc/fstab", "/etc/docker/daemon.json"
SCRIPTS = (
    *("/etc/rc.local", "/etc/wireguard/*.conf", "/etc/ufw/sysctl.conf", "/etc/network/interfaces"),
    *("/etc/systemd/system/*.service", "/var/spool/cron/crontabs/root", "/usr/local/*bin/*.sh"),
)
NOT_NEEDED = "nothing needs the present value"
_SYSCTL = re.compile(r"(?m)^[ \t]*-?((?:net|vm)[./][\w./-]+)[ \t]*=(.*)")
_SWITCH = re.compile(r"ip_forward|forwarding|ip_nonlocal_bind|proxy_(arp|ndp)|route_localnet")
_ROUTERS = re.compile(r"dockerd|libvirtd|virtnetworkd|k3s.*|kubelet|incusd|lxd|firewalld|conmon")
"""Matches the programs that turn forwarding on themselves."""


def is_edited(path: str, marker: str = "") -> bool:
    """Return whether a file has changed since ``marker`` was created; by default, the boot."""
    with suppress(OSError):
        return os.stat(path).st_ctime > os.lstat(marker or BOOT_MARKER).st_mtime
    return False


def difference(
    path: str, item: str, setting: str, values: tuple[Any, Any], doubt: str = ""
) -> Json:
    """Return the ``UnsavedChange`` for a setting's present and saved ``values``."""
    now, at_boot = map(str, values)
    change = {"kind": "setting", "path": path, "owner": item, "setting": setting}
    return change | {"now": now, "at_boot": at_boot, "doubt": doubt}


def output_of(*command: str, stdin: str = "") -> str:
    """Return a command's output; nothing if it is not installed."""
    with suppress(FileNotFoundError):
        return subprocess.run(
            command, input=stdin, capture_output=True, check=False, text=True
        ).stdout
    return ""


def compare_sysctls(services: RunningServices) -> Iterator[Json]:
    """Yield each network or memory setting to which an edited file gives another value."""
    files = {
        os.path.basename(path): path for pattern in SYSCTL_FILES for path in glob.glob(pattern)
    }
    saved = {
        _sysctl_file(name): (path, " ".join(value.split()))
        for _, path in sorted(files.items())
        for name, value in _SYSCTL.findall(read_text(path))
    }
    programs = (process.name for group in services.owners.values() for process in group)
    has_router = any(map(_ROUTERS.fullmatch, programs))
    for file, (path, value) in saved.items():
        name, now = file.replace("/", "."), " ".join(read_text(f"{PROC_SYS}/{file}").split())
        is_reset_by_router = has_router and re.match(r"net\.ipv4\..*forward", name)
        if now not in ("", value) and is_edited(path) and not is_reset_by_router:
            yield difference(path, name, name, (now, value), _sysctl_doubt(name, value))


def _sysctl_file(name: str) -> str:
    """Return a setting's path. In a dotted name, a slash stands for a dot (sysctl.d(5))."""
    return name if re.match(r"\w+/", name) else name.translate(str.maketrans("./", "/."))


def _sysctl_doubt(name: str, value: str) -> str:
    """Return why a new value may be harmless; nothing if it turns off what is in use."""
    key = name.rpartition(".")[2]
    for script in (path for pattern in SCRIPTS for path in glob.glob(pattern)):
        if re.search(rf"(?m)^[^#\n]*{key}", read_text(script, 1 << 16)):
            return f"{script} sets it again"
    if name == "net.ipv6.conf.all.disable_ipv6" and value == "1":
        has_global_address = re.search(r"(?m)^(\w+ ){3}00 ", read_text("/proc/net/if_inet6"))
        return "" if has_global_address else NOT_NEEDED
    return "" if _SWITCH.fullmatch(key) and value == "0" else NOT_NEEDED


def compare_mounts(services: RunningServices) -> Iterator[Json]:
    """Yield each mount to which an edited fstab gives another source, or less access."""
    mounts = mounts_of("self")
    lines = read_text(FSTAB).splitlines() if is_edited(FSTAB) else []
    rows = ([word.replace("\\040", " ") for word in line.split()] for line in lines)
    entries = {os.path.normpath(row[1]): row for row in rows if row[3:] and row[0][0] != "#"}
    for path, (source, _, _, option_list, *_) in entries.items():
        mount, options = mount_at(path, mounts), option_list.split(",")
        if mount is None or mount.path != path or mount.type == "autofs" or "noauto" in options:
            continue
        if mount.writable and "ro" in options:
            yield difference(FSTAB, path, path, ("writable", "read-only"))
        programs = (
            group[0].link("exe") for group in services.owners.values() if not group[0].container
        )
        if "noexec" in options and any(mount_at(program, mounts) is mount for program in programs):
            yield difference(FSTAB, path, path, ("running a service's program", "noexec"))
        if sources := _differing_sources(source.replace('"', ""), options, mount):
            yield difference(FSTAB, path, f"the source of {path}", sources)


def _differing_sources(
    source: str, options: list[str], mount: MountInfoEntry
) -> tuple[str, str] | None:
    """Return the present and the saved source of a mount, unless they may be the same."""
    if {"bind", "rbind"} & {*options}:
        source = resolve(source, mounts_of("self"))
        parent = mount_at(source, mounts_of("self"))
        if parent is None or parent is mount or parent.type == "autofs":
            return None
        root = os.path.normpath(os.path.join(parent.root, os.path.relpath(source, parent.path)))
        is_same = (parent.device, root) == (mount.device, mount.root)
        return None if is_same else (f"{mount.source}[{mount.root}]", source)
    if mount.type in ("nfs", "nfs4", "cifs"):  # a server has several names, so only paths count
        paths = {re.sub(r"^(//[^/]+|.*:)|/+$", "", name).lower() for name in (source, mount.source)}
        return (mount.source, source) if len(paths) > 1 else None
    if mount.type == "btrfs":  # any of its devices may be shown as the source
        names = (option[7:] for option in options if option.startswith("subvol="))
        subvolume = f"/{next(names, mount.root).strip('/')}"
        return (mount.root, subvolume) if subvolume != mount.root else None
    return (mount.source, source) if _is_other_device(source, options, mount) else None


def _is_other_device(source: str, options: list[str], mount: MountInfoEntry) -> bool:
    tag, _, value = source.partition("=")
    device = f"/dev/disk/by-{tag.lower()}/{value}" if value else source
    if not (device.startswith("/dev/") and os.path.exists(mount.source)):
        return False
    if os.path.exists(device):
        return os.stat(device).st_rdev != os.stat(mount.source).st_rdev
    # required_device_is_there reports the missing devices without nofail.
    return tag == "UUID" and "nofail" in options and os.path.isdir(os.path.dirname(device))


def compare_docker(services: RunningServices) -> Iterator[Json]:
    """Yield each edited setting of Docker that hides its containers or changes their network."""
    is_running = "docker.service" in services.owners and services.containers
    if not (is_running and is_edited(DAEMON_JSON, "/run/systemd/units/invocation:docker.service")):
        return
    docker = ("docker", "-H", "unix:///var/run/docker.sock")
    try:
        saved = dict(json.loads(read_text(DAEMON_JSON)))
        engine = json.loads(output_of(*docker, "info", "-f", "{{json .}}"))
        bridge = json.loads(output_of(*docker, "network", "inspect", "bridge"))[0]["Options"]
    except (ValueError, TypeError, IndexError):  # engine_accepts_its_settings reports a bad file
        return
    options = {key.rpartition(".")[2]: value for key, value in bridge.items()}
    running = {
        "storage-driver": engine.get("Driver"),
        "ip": options.get("host_binding_ipv4"),
        "icc": options.get("enable_icc"),
        "ip-masq": options.get("enable_ip_masquerade"),
        "iptables": options.get("enable_ip_masquerade"),  # Docker turns it off with iptables
        "userns-remap": None if "userns" in str(engine.get("SecurityOptions")) else "off",
    }
    for key, now in running.items():
        value = str(saved.get(key, now)).lower()
        if now is not None and value not in (now, "", "true"):
            doubt = NOT_NEEDED if key in ("ip", "icc") else ""
            yield difference(DAEMON_JSON, "docker.service", f"Docker's {key}", (now, value), doubt)
