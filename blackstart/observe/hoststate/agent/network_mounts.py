"""Check that each network mount answers, and count the files that its mount point hides."""

from __future__ import annotations

import os
from functools import partial
from itertools import islice

from blackstart.linux.canaries import CANARY_PREFIX
from blackstart.observe.hoststate.agent.jobs import READ_HANGS, TIMED_OUT, Job, Json, run_jobs
from blackstart.observe.hoststate.agent.mounts import is_below, mount_at, mounts_of
from blackstart.observe.hoststate.agent.services import RunningServices

MAX_DIRECTORIES = 200
_OPEN_TREE, _OPEN_TREE_CLONE, _AT_FDCWD = 428, 1, -100


def read_network_mounts(services: RunningServices) -> Json:
    """Return the ``error`` and the ``hidden_files`` of each network mount, by mount point."""
    mounts = mounts_of("self")
    automounts = [mount.path for mount in mounts if mount.type == "autofs"]
    probes: dict[str, Job] = {}
    counts: dict[str, Job] = {}
    report: Json = {}
    for mount in mounts:
        point = mount.path
        parent = mount_at(os.path.dirname(point), mounts)
        if parent is None or parent.is_remote or not mount.is_remote:
            continue
        # A request would keep an automount from expiring, which is how a stale one recovers.
        if any(is_below(point, path) for path in (*automounts, *services.request["exclude_paths"])):
            continue
        probes[point], report[point] = partial(_probe, point), {}
        if not services.disks.reason_to_spare(parent):
            counts[point] = partial(count_hidden_files, point)
    for point, result in run_jobs(probes, services.timeout_s).items():
        if error := result.get("failed"):
            report[point]["error"] = READ_HANGS if error == TIMED_OUT else error.lower()
    for point, result in run_jobs(counts, services.timeout_s).items():
        if "failed" not in result:
            report[point] |= result
    return report


def _probe(point: str) -> Json:
    os.statvfs(point)  # unlike a listing, this always queries the server
    return {}


def count_hidden_files(point: str) -> Json:
    """Count the files with content beneath a mount. Raises ``OSError``.

    open_tree(2) gives a private view of the parent directory without the mounts in it. The view is
    attached nowhere, and ends when its descriptor is closed.
    """
    import ctypes  # noqa: PLC0415 - it is slow to import, and most hosts do not need it

    parent, name = os.path.split(point)
    flags = _OPEN_TREE_CLONE | os.O_CLOEXEC
    view = ctypes.CDLL(None, use_errno=True).syscall(
        _OPEN_TREE, _AT_FDCWD, os.fsencode(parent), flags
    )
    if view < 0:
        raise OSError(ctypes.get_errno(), "open_tree failed")
    try:
        walk = islice(os.walk(f"/proc/self/fd/{view}/{name}"), MAX_DIRECTORIES)
        paths = (os.path.join(directory, file) for directory, _, files in walk for file in files)
        sizes = (os.lstat(path).st_size for path in paths if CANARY_PREFIX not in path)
        return {"hidden_files": sum(size > 0 for size in sizes)}
    finally:
        os.close(view)
