"""Resolve paths with the mount table, without entering automount points or network mounts."""

from __future__ import annotations

import os
import posixpath
from collections.abc import Sequence

from blackstart.linux.mounts import MountInfoEntry, parse_mountinfo
from blackstart.observe.hoststate.agent.jobs import read_text

MOST_LINKS = 16
_TABLES: dict[str, list[MountInfoEntry]] = {}


def mounts_of(pid: int | str) -> list[MountInfoEntry]:
    """Return the mounts that a process sees. Each table is read once in a run of the agent."""
    try:
        view = os.readlink(f"/proc/{pid}/ns/mnt") + os.readlink(f"/proc/{pid}/root")
    except OSError:
        view = str(pid)
    if not _TABLES.get(view):
        _TABLES[view] = parse_mountinfo(read_text(f"/proc/{pid}/mountinfo", 8 << 20).splitlines())
    return _TABLES[view]


def is_below(path: str, directory: str) -> bool:
    """Return whether a path is a directory or lies below it."""
    return path == directory or path.startswith(directory.rstrip("/") + "/")


def mount_at(path: str, mounts: Sequence[MountInfoEntry]) -> MountInfoEntry | None:
    """Return the mount that holds a path without symbolic links."""
    holding = (it for it in reversed(mounts) if is_below(path, it.path))
    return max(holding, key=lambda it: len(it.path), default=None)


def resolve(path: str, mounts: Sequence[MountInfoEntry]) -> str:
    """Follow the symbolic links in a path, up to the first automount point or network mount."""
    stops = {it.path for it in mounts if it.is_remote or it.type == "autofs"}
    done, rest, links = "/", path.split("/")[::-1], 0
    while rest and done not in stops:
        following = posixpath.normpath(posixpath.join(done, rest.pop()))
        try:
            target = "" if following in stops or links >= MOST_LINKS else os.readlink(following)
        except OSError:
            target = ""
        if target:
            links += 1
            rest += target.split("/")[::-1]
            done = "/" if target.startswith("/") else done
        else:
            done = following
    return posixpath.normpath(posixpath.join(done, *rest[::-1]))
