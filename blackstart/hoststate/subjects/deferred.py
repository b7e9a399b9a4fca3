"""The files that the jobs of timers, sockets, path units and cron need."""

from __future__ import annotations

import shlex
from collections.abc import Mapping

from blackstart.hoststate.agent.mounts import NETWORK_FILE_SYSTEMS, is_below
from blackstart.hoststate.comparison import Comparison
from blackstart.hoststate.model import DeferredJob
from blackstart.hoststate.subject import Subject


def _lost_files(was: DeferredJob, now: DeferredJob) -> set[str]:
    lost = {*now.missing} - {*was.missing, *was.unread}
    if was.digest == now.digest:
        lost |= {*was.present} - {*now.present, *now.unread}
    return lost


def _compare_jobs(
    comparison: Comparison, old: Mapping[str, DeferredJob], new: Mapping[str, DeferredJob]
) -> None:
    mounts = (comparison.before.mounts.value or {}).items()
    remote = [path for path, mount in mounts if NETWORK_FILE_SYSTEMS.fullmatch(mount.type)]
    for name in sorted(old.keys() & new.keys()):
        is_crontab = name.startswith("/")
        for path in sorted(_lost_files(old[name], new[name])):
            job = f"a job in {name}" if is_crontab else f"the service that {name} starts"
            text = f"{job} needs {path}, which is missing or not executable"
            subject = f"{name}{path}"
            if comparison.rules.older or any(is_below(path, it) for it in remote):
                comparison.add_warning("jobs", text, subject)
            else:
                comparison.add_missing(
                    "jobs",
                    text,
                    f"namei -l {shlex.quote(path)}",
                    subject,
                    owner="" if is_crontab else name,
                    needs=(f"path {path}",),
                )


JOBS = Subject(
    "jobs",
    "programs of timers and cron",
    _compare_jobs,
    lambda output: {name: DeferredJob(**it) for name, it in output.agent("jobs").items()},
)
