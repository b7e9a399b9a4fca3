"""Find who may connect to the Unix sockets of the host's services. No connection is made."""

from __future__ import annotations

import os
import re
import stat
import struct
from contextlib import suppress
from functools import partial

from blackstart.observe.hoststate.agent.jobs import Json, read_text, run_jobs
from blackstart.observe.hoststate.agent.mounts import mount_at, mounts_of, resolve
from blackstart.observe.hoststate.agent.services import RunningServices

EVERYONE = "everyone"
_LISTENING = re.compile(r"(?m)^\w+: +\w+ \w+ 00010000 \w+ \w+ +(\d+) (/.*)")
_PRIVATE = re.compile(r"/run/user/|.*([0-9a-f]{12}|\d{5})")
"""Matches the sockets of a login, and those with a name that changes at each start."""
_DYNAMIC_IDS = range(61184, 65520)
"""systemd may give a service with DynamicUser= another of these at each start."""
_ACL_USER, _ACL_OWNING_GROUP, _ACL_GROUP = 0x02, 0x04, 0x08


def read_sockets(services: RunningServices) -> Json:
    """Return the owner and the permitted clients of each listening socket, by its path."""
    listening = {
        f"socket:[{inode}]": path
        for inode, path in _LISTENING.findall(read_text("/proc/net/unix", 8 << 20))
        if not _PRIVATE.match(path)
    }
    # A service's socket is also open in systemd if that has created it.
    by_priority = sorted(services.owners.items(), key=lambda it: it[0] != "init.scope")
    owners = {
        listening[link]: owner
        for owner, processes in by_priority
        if owner.endswith(".service") or owner == "init.scope"
        for process in processes[:64]
        for link in process.descriptors
        if link in listening
    }
    found = run_jobs({"sockets": partial(_read, services, owners)}, 4 * services.timeout_s)
    if "failed" in found["sockets"]:
        services.failures["the permissions of Unix sockets"] = found["sockets"].pop("failed")
    return found["sockets"]


def _read(services: RunningServices, owners: dict[str, str]) -> Json:
    mounts, found = mounts_of("self"), {}
    for path, owner in owners.items():
        mount = mount_at(resolve(path, mounts), mounts)
        if not ((mount and mount.is_remote) or services.disks.reason_to_spare(mount)):
            with suppress(OSError):  # the service has a directory tree of its own
                found[path] = {"owner": owner, "clients": clients_of(path)}
    return found


def clients_of(path: str) -> list[str]:
    """Return who, besides root, has the write permission that a connection needs."""
    status = os.stat(path)
    if status.st_mode & stat.S_IWOTH:
        return [EVERYONE]
    entries = [(_ACL_OWNING_GROUP, os.W_OK, 0)]
    with suppress(OSError):
        entries = [*struct.iter_unpack("<HHI", os.getxattr(path, "system.posix_acl_access")[4:])]
    allowed = [("user", status.st_uid)] * bool(status.st_mode & stat.S_IWUSR)
    # With an ACL, the group's bits in the mode are the mask of these entries.
    for tag, permissions, number in entries if status.st_mode & stat.S_IWGRP else ():
        if permissions & os.W_OK and tag in (_ACL_USER, _ACL_OWNING_GROUP, _ACL_GROUP):
            kind = "user" if tag == _ACL_USER else "group"
            allowed.append((kind, status.st_gid if tag == _ACL_OWNING_GROUP else number))
    return sorted({_name(kind, it) for kind, it in allowed if it and it not in _DYNAMIC_IDS})


def _name(kind: str, number: int) -> str:
    """Name a user or group from the local files, because a directory service may be down."""
    table = read_text("/etc/passwd" if kind == "user" else "/etc/group")
    names = re.findall(rf"(?m)^([^:\n]+):[^:\n]*:{number}:", table)
    return f"{kind} {names[0] if names else number}"
