"""Find the scripts and cron jobs that may still change the host after its boot has finished."""

from __future__ import annotations

import glob
import re
import time
from collections.abc import Iterator, Mapping, Sequence

from blackstart.observe.hoststate.agent.behaviour_network import ServiceSockets
from blackstart.observe.hoststate.agent.behaviour_processes import ProcessFileDescriptors
from blackstart.observe.hoststate.agent.crontabs import SYSTEM_CRONTABS, USER_CRONTABS
from blackstart.observe.hoststate.agent.jobs import Json, read_text

HORIZON_S = 3600
AT_JOBS = ("/var/spool/cron/atjobs/*", "/var/spool/at/[a-z][0-9]*")
_SHELL = re.compile(r"(ba|da|a|z)?sh( .*)?|sleep")
_LOGIN = re.compile(r"(sshd?|dropbear|(\w+-)?getty|blackstart-\S*)[.@]")
_SCHEDULE = re.compile(r"(?m)^[ \t]*(?:([\d*]\S*)[ \t]+(\S+)[ \t]|@(hourly|daily|midnight))")
_CAP_NET_ADMIN, _CAP_SYS_ADMIN = 12, 21


def describe_upcoming(
    network: ServiceSockets, holders: Mapping[str, Sequence[ProcessFileDescriptors]]
) -> Json:
    """Return the owners that run a script, and the seconds until the next job of cron or at."""
    has_at_job = any(map(glob.glob, AT_JOBS))
    return {
        "scripts": [owner for owner, own in holders.items() if _may_act(network, owner, own)],
        "next_job_s": 0 if has_at_job else next_cron_job_s(time.time()),
    }


def _may_act(
    network: ServiceSockets, owner: str, holders: Sequence[ProcessFileDescriptors]
) -> bool:
    """Return whether an owner runs a script or a job, other than one that waits for a server."""
    if owner.startswith("container "):
        return any(map(_controls_host, holders))
    if owner.endswith(".mount"):  # mount.nfs retries in the background
        return not any("/dev/fuse" in holder.links.values() for holder in holders)
    if not owner.endswith(".service") or _LOGIN.match(owner):
        return False
    is_cron, parents = owner.startswith("cron"), {holder.process.parent for holder in holders}
    in_script: set[int] = set()
    for holder in holders:
        if any(map(network.accepts, holder.sockets.values())):
            continue
        is_job = is_cron and holder is not holders[0]
        if is_job or _SHELL.fullmatch(holder.name) or holder.process.parent in in_script:
            in_script.add(holder.pid)
    return bool(in_script - parents)


def _controls_host(holder: ProcessFileDescriptors) -> bool:
    """Return whether a container's process may mount, or may change the host's firewall."""
    match = re.search(r"CapEff:\s(\w+)", read_text(f"/proc/{holder.pid}/status"))
    capabilities = int(match[1], 16) if match else 0
    if capabilities >> _CAP_SYS_ADMIN & 1:
        return True
    return bool(capabilities >> _CAP_NET_ADMIN & 1) and holder.shares_host_network


def next_cron_job_s(now: float) -> int:
    """Return the seconds until the minute and hour of a crontab's entry match, up to an hour."""
    schedules = {*_schedules()}
    # The job of the present minute may be about to start.
    for at in range(int(now - 2) // 60 * 60 + 60, int(now) + HORIZON_S, 60):
        local = time.localtime(at)
        for minute, hour in schedules:
            if _matches(minute, local.tm_min) and _matches(hour, local.tm_hour):
                return max(int(at - now), 0)
    return HORIZON_S


def _schedules() -> Iterator[tuple[str, str]]:
    for pattern in (*SYSTEM_CRONTABS, *USER_CRONTABS):
        for path in glob.glob(pattern):
            entries = (line for line in read_text(path).splitlines() if not _does_nothing(line))
            for minute, hour, nickname in _SCHEDULE.findall("\n".join(entries)):
                yield (minute, hour) if minute else ("0", "*" if nickname == "hourly" else "0")


def _does_nothing(entry: str) -> bool:
    """Return whether a job runs an empty directory, or only on a host without systemd."""
    parts = re.search(r"root\s+(?:cd / && )?run-parts (?:--report )?(/\S+)$", entry)
    return not glob.glob(f"{parts[1]}/*") if parts else "! -d /run/systemd/system" in entry


def _matches(field: str, value: int) -> bool:
    """Return whether a field of a schedule includes a value, or cannot be parsed."""
    for part in field.split(","):
        match = re.fullmatch(r"(?:\*|(\d+)(?:-(\d+))?)(?:/0*([1-9]\d*))?", part)
        if match is None:
            return True
        first, last = int(match[1] or 0), int(match[2] or match[1] or 59)
        if value in range(first, last + 1, int(match[3] or 1)):
            return True
    return False
