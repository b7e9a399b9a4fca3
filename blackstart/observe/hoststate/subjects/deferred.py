"""What the jobs of timers, sockets, path units and cron need to start.

Deleting a cron job is not a loss.
"""

import shlex
from collections.abc import Iterator, Mapping

from blackstart.model.results.fixes import Fix
from blackstart.observe.hoststate.changes_builder import HostStateChangesBuilder
from blackstart.observe.hoststate.model import ScheduledJobFiles
from blackstart.observe.hoststate.subject_base import (
    HostStateTopic,
    HostStateTopicFlag,
    HostStateTopicGroup,
)
lazy from blackstart.linux.mounts import is_remote
lazy from blackstart.observe.hoststate.agent.mounts import is_below

Jobs = Mapping[str, ScheduledJobFiles]


def _lost_files(was: ScheduledJobFiles, now: ScheduledJobFiles) -> set[str]:
    lost = {*now.missing} - {*was.missing, *was.unread}
    if was.digest == now.digest:
        lost |= {*was.present} - {*now.present, *now.unread}
    return lost


def _may_have_been_broken(was: ScheduledJobFiles, path: str) -> bool:
    """Return whether a job had an obstacle, or an earlier version did not record this path."""
    return path not in was.present if was.obstacles is None else bool(was.obstacles)


def _describe(name: str) -> str:
    return f"a job in {name}" if name.startswith("/") else f"the service that {name} starts"


def _with_earlier_names(old: Jobs, new: Jobs) -> Iterator[tuple[str, str]]:
    """Yield each job's name, and the name that it had before; that of a new job is empty."""
    gone = {old[name].digest: name for name in old.keys() - new.keys() if name.startswith("/")}
    working = {it.digest for it in new.values() if not it.obstacles}
    for name, job in sorted(new.items()):
        if name in old:
            yield name, name
        elif not job.digest:
            yield name, ""
        elif job.digest not in working:  # otherwise it is a backup copy, or has no obstacle
            yield name, gone.get(job.digest, "")


def _compare_obstacles(comparison: HostStateChangesBuilder, old: Jobs, new: Jobs) -> None:
    for name, earlier in _with_earlier_names(old, new):
        was = old[earlier] if earlier else ScheduledJobFiles(obstacles={})
        if was.obstacles is None:
            continue
        for reason, advice in (new[name].obstacles or {}).items():
            fix = Fix.advice(advice if new[name].has_advice else f"check {name}")
            text = f"{_describe(name)} cannot start: {reason}"
            if reason in was.obstacles or any(path in reason for path in was.unread):
                continue
            if comparison.rules.older or was.obstacles or not earlier:
                comparison.add_warning("jobs", text, name, fix=fix)
            else:
                owner = "" if name.startswith("/") else name
                comparison.add_missing("jobs", text, fix, earlier, owner=owner, final=True)
            break


def _compare_jobs(comparison: HostStateChangesBuilder, old: Jobs, new: Jobs) -> None:
    mounts = (comparison.before.mounts.value or {}).items()
    remote = [path for path, mount in mounts if is_remote(mount.type)]
    _compare_obstacles(comparison, old, new)
    for name in sorted(old.keys() & new.keys()):
        for path in sorted(_lost_files(old[name], new[name])):
            text = f"{_describe(name)} needs {path}, which is missing or unusable"
            subject = f"{name}{path}"
            if (
                comparison.rules.older
                or _may_have_been_broken(old[name], path)
                or any(is_below(path, it) for it in remote)
            ):
                fix = "restore the file, or remove the job if it is obsolete"
                comparison.add_warning("jobs", text, subject, fix=fix)
            else:
                comparison.add_missing(
                    "jobs",
                    text,
                    Fix.advice("", f"namei -l {shlex.quote(path)}"),
                    subject,
                    owner="" if name.startswith("/") else name,
                    needs=(f"path {path}",),
                )


JOBS = HostStateTopic(
    "jobs",
    "programs of timers and cron",
    _compare_jobs,
    lambda output: {
        name: ScheduledJobFiles(**job, has_advice=True)
        for name, job in output.agent("jobs").items()
    },
    category=HostStateTopicGroup.UNITS,
    traits=HostStateTopicFlag.SECONDARY,
)
