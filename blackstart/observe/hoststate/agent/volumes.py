"""Check that the volumes of stopped containers still exist, and still hold files."""

from __future__ import annotations

import os
from functools import partial

from blackstart.observe.hoststate.agent.jobs import Job, Json, run_jobs
from blackstart.observe.hoststate.agent.mounts import is_below, mount_at, mounts_of, resolve
from blackstart.observe.hoststate.agent.services import RunningServices

MISSING, EMPTY = "missing", "empty"


def read_lost_volumes(services: RunningServices) -> Json:
    """Return ``MISSING`` or ``EMPTY`` for each such path in the request's ``volumes``."""
    sources = [
        source
        for owner, paths in services.request["volumes"].items()
        if owner not in services.owners
        for source in paths
        if not any(is_below(source, excluded) for excluded in services.request["exclude_paths"])
    ]
    jobs: dict[str, Job] = {source: partial(_read_volume, source, services) for source in sources}
    results = run_jobs(jobs, services.timeout_s)
    return {source: result["state"] for source, result in results.items() if "state" in result}


def _read_volume(source: str, services: RunningServices) -> Json:
    """Return the state of a lost volume. Shares and sleeping disks are left alone."""
    mounts = mounts_of("self")
    if services.disks.reason_to_spare(mount_at(source, mounts)):
        return {}
    path = resolve(source, mounts)
    mount = mount_at(path, mounts)
    if services.disks.reason_to_spare(mount) or (mount and mount.is_remote):
        return {}
    try:
        with os.scandir(path) as entries:
            return {} if next(entries, None) else {"state": EMPTY}
    except FileNotFoundError:
        return {"state": MISSING}
    except OSError:  # a file, or a directory that this login may not read
        return {}
