"""Check that each network mount answers, and count the files that its mount point hides."""

from __future__ import annotations

import os
from collections.abc import Sequence
from functools import partial

from blackstart.observe.hoststate.agent.jobs import READ_HANGS, TIMED_OUT, Job, Json, run_jobs
from blackstart.observe.hoststate.agent.mounts import is_below, mount_at, mounts_of
from blackstart.observe.hoststate.agent.services import RunningServices
from blackstart.observe.hoststate.agent.stray_files import files_beneath, find_new_files


def read_network_mounts(services: RunningServices) -> Json:
    """Return the ``error`` and the ``hidden_files`` of each network mount, by mount point."""
    mounts = mounts_of("self")
    automounts = [mount.path for mount in mounts if mount.type == "autofs"]
    since = services.request["baseline_at"]
    excluded = services.request["exclude_paths"]
    probes: dict[str, Job] = {}
    counts: dict[str, Job] = {}
    report: Json = {}
    for mount in mounts:
        point = mount.path
        parent = mount_at(os.path.dirname(point), mounts)
        if parent is None or parent.is_remote or not mount.is_remote:
            continue
        # A request would keep an automount from expiring, which is how a stale one recovers.
        if any(is_below(point, path) for path in (*automounts, *excluded)):
            continue
        probes[point], report[point] = partial(_probe, point), {}
        if not services.disks.reason_to_spare(parent):
            counts[point] = partial(count_hidden_files, point, since, excluded)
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


def count_hidden_files(point: str, since: float = 0, excluded: Sequence[str] = ()) -> Json:
    """Count the files beneath a mount, and name the newest since a time. Raises ``OSError``."""
    report: Json = {"hidden_files": len(files_beneath(point))}
    if since and report["hidden_files"]:
        report["hidden_names"] = find_new_files(point, since, excluded)["names"]
    return report
