"""Find the files that were written to the local disk below a mount point.

The search covers at most 200 directories below each mount point.
"""

from __future__ import annotations

import os
from collections.abc import Iterator, Sequence
from contextlib import contextmanager, suppress
from functools import partial
from itertools import islice

from blackstart.linux.canaries import CANARY_PREFIX
from blackstart.observe.hoststate.agent.jobs import Job, Json, run_jobs
from blackstart.observe.hoststate.agent.mounts import is_below, mount_at, mounts_of
from blackstart.observe.hoststate.agent.services import RunningServices

MAX_DIRECTORIES = 200
MAX_FILES = 10_000
MAX_NAMES = 3
_OPEN_TREE, _OPEN_TREE_CLONE, _AT_FDCWD = 428, 1, -100


def read_stray_files(services: RunningServices) -> Json:
    """Return the new files below each mount point of the baseline that is not mounted now."""
    mounts = mounts_of("self")
    mounted = {mount.path for mount in mounts}
    excluded = services.request["exclude_paths"]
    jobs: dict[str, Job] = {}
    for point in services.request["mount_points"]:
        if point in mounted or any(is_below(point, path) for path in excluded):
            continue
        parent = mount_at(point, mounts)
        if parent and not (parent.is_remote or services.disks.reason_to_spare(parent)):
            jobs[point] = partial(find_new_files, point, services.request["baseline_at"], excluded)
    results = run_jobs(jobs, services.timeout_s)
    return {point: result for point, result in results.items() if result.get("count")}


def find_new_files(point: str, since: float, excluded: Sequence[str]) -> Json:
    """Count the files that have changed since a Unix time, and name the newest.

    The change time is used because a copy may keep the modification time of its original.
    Raises ``OSError``.
    """
    newest_first = sorted(files_beneath(point), key=lambda file: -file[1].st_ctime)
    names = [
        name if name.isprintable() else ascii(name)
        for name, status in newest_first
        if status.st_ctime >= since
        if not any(is_below(f"{point}/{name}", path) for path in excluded)
    ]
    return {"count": len(names), "names": names[:MAX_NAMES]}


def files_beneath(point: str) -> list[tuple[str, os.stat_result]]:
    """Return the relative path and the status of each file with content. Raises ``OSError``."""
    parent, name = os.path.split(point)
    with _view_without_mounts(parent) as view:
        files = islice(_walk(f"{view}/{name}"), MAX_FILES)
        return [(path, status) for path, status in files if status.st_size]


def _walk(top: str) -> Iterator[tuple[str, os.stat_result]]:
    """Yield the files below a directory, without changing the access time of any directory."""
    directories = [""]
    for directory in islice(directories, MAX_DIRECTORIES):
        flags = os.O_RDONLY | os.O_DIRECTORY | os.O_NOATIME
        with suppress(FileNotFoundError), _closing(os.open(f"{top}/{directory}", flags)) as opened:
            for entry in islice(os.scandir(opened), MAX_FILES):
                path = os.path.join(directory, entry.name)
                if CANARY_PREFIX in path:
                    continue
                if entry.is_dir(follow_symlinks=False):
                    directories.append(path)
                else:
                    yield path, entry.stat(follow_symlinks=False)


@contextmanager
def _view_without_mounts(directory: str) -> Iterator[str]:
    """Provide a path to a directory without the mounts in it.

    The view that open_tree(2) creates is attached nowhere, and ends when its descriptor is closed.
    """
    import ctypes  # noqa: PLC0415 - it is slow to import, and most hosts do not need it

    flags = _OPEN_TREE_CLONE | os.O_CLOEXEC
    view = ctypes.CDLL(None, use_errno=True).syscall(
        _OPEN_TREE, _AT_FDCWD, os.fsencode(directory), flags
    )
    if view < 0:
        raise OSError(ctypes.get_errno(), "open_tree failed")
    with _closing(view):
        yield f"/proc/self/fd/{view}"


@contextmanager
def _closing(descriptor: int) -> Iterator[int]:
    try:
        yield descriptor
    finally:
        os.close(descriptor)
