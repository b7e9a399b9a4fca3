"""The files that the jobs of timers, sockets, path units and cron need."""

from __future__ import annotations

import shlex
from collections.abc import Mapping

from blackstart.hoststate.agent.deferred import IGNORED
from blackstart.hoststate.agent.mounts import NETWORK_FILE_SYSTEMS, is_below
from blackstart.hoststate.comparison import Comparison
from blackstart.hoststate.model import DeferredJob
from blackstart.hoststate.subject import Subject


def _lost_files(was: DeferredJob, now: DeferredJob) -> set[str]:
    lost = {*now.missing} - {*was.missing, *was.unread}
    if was.digest == now.digest:
        lost |= {*was.present} - {*now.present, *now.unread}
    return lost


def _report_ignored_crontabs(
    comparison: Comparison, old: Mapping[str, DeferredJob], new: Mapping[str, DeferredJob]
) -> None:
    """Record each crontab that was renamed to a file that cron skips."""
    active = {it.digest for name, it in new.items() if not name.startswith(IGNORED)}
    ignored = {it.digest: name for name, it in new.items() if name not in old}
    for name in sorted(it for it in old.keys() - new.keys() if it.startswith("/")):
        if (digest := old[name].digest) in ignored and digest not in active:
            path = ignored[digest].removeprefix(IGNORED)
            text = f"the jobs of {name} no longer run: cron skips {path}, whose name has a dot"
            comparison.add_missing("jobs", text, shlex.join(["mv", path, name]), name, final=True)


def _compare_jobs(
    comparison: Comparison, old: Mapping[str, DeferredJob], new: Mapping[str, DeferredJob]
) -> None:
    mounts = (comparison.before.mounts.value or {}).items()
    remote = [path for path, mount in mounts if NETWORK_FILE_SYSTEMS.fullmatch(mount.type)]
    _report_ignored_crontabs(comparison, old, new)
    for name in sorted(it for it in old.keys() & new.keys() if not it.startswith(IGNORED)):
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
