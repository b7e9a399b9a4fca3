"""Read what only a running daemon knows, and the programs that no unit starts."""

from __future__ import annotations

import csv
import os
import posixpath
import re
import socket
import termios
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from functools import partial
from itertools import takewhile

from blackstart.linux.canaries import CANARY_PREFIX
from blackstart.observe.hoststate.agent.behaviour_processes import UNMANAGED, ProcessFileDescriptors
from blackstart.observe.hoststate.agent.dns_unbound import LISTING_TOO_LONG, list_from_unbound
from blackstart.observe.hoststate.agent.jobs import Json, enter_root, read_text, run_jobs
from blackstart.observe.hoststate.agent.processes import HostProcess
from blackstart.observe.hoststate.agent.services import RunningServices

BOOT_JOB_S = 5
"""cron starts its @reboot jobs within this time of its own start."""
LONGEST_JOB_S = 86400
_PLUMBING = re.compile(
    r"(ba|da|z|fi|c|k)?sh|sshd?(-.*)?|sftp-server|scp|su|sudo|login|tmux.*|screen|SCREEN|mosh.*"
    r"|cron|CRON|crond|\w*-agent|\(sd-pam\)|dbus-.*|tail|cat|sleep|timeout|journalctl"
)
"""Matches the programs that make up a login or a job, or only display something in it."""
_INTERPRETER = re.compile(r"(python|node|ruby|perl|php)[\d.]*")


def read_programs(services: RunningServices) -> Json:
    """Return where each program runs that was started by hand or by cron, by its name.

    Programs that end with their login, and scheduled jobs, are left out.
    """
    own = read_text("/proc/self/cgroup")
    found = {}
    for unit, processes in services.owners.items():
        if not UNMANAGED.fullmatch(unit) or unit in own:
            continue
        is_cron, by_pid = "cron" in unit, {process.pid: process for process in processes}
        for process in processes:
            if _PLUMBING.fullmatch(process.name) or _is_canary_writer(process):
                continue
            lineage = _lineage(process, by_pid)
            if not (_is_scheduled(lineage) if is_cron else _serves_login(lineage)):
                found[_name_of(process)] = "cron" if is_cron else "a login session"
    return found


def _is_canary_writer(process: HostProcess) -> bool:
    """Return whether a process writes a canary; one that blocks on a mount outlasts its login."""
    # The directory follows the program's source, beyond the limit of ``arguments``.
    return CANARY_PREFIX in read_text(f"/proc/{process.pid}/cmdline", 1 << 16)


def _lineage(process: HostProcess, by_pid: Mapping[int, HostProcess]) -> list[HostProcess]:
    """Return a process, followed by its ancestors in the same unit."""
    lineage = [process]
    while lineage[-1].parent in by_pid and len(lineage) < len(by_pid):
        lineage.append(by_pid[lineage[-1].parent])
    return lineage


def _is_scheduled(lineage: Sequence[HostProcess]) -> bool:
    """Return whether a process is part of a job that cron has started by the clock."""
    if len(lineage) < 2 or not lineage[-1].name.startswith("cron"):
        return False
    job_s, daemon_s = (ProcessFileDescriptors(process).age_s for process in lineage[-2:])
    return job_s < min(daemon_s - BOOT_JOB_S, LONGEST_JOB_S)


def _serves_login(lineage: Sequence[HostProcess]) -> bool:
    """Return whether a process takes its input from a person, or from a login's client."""
    if _has_terminal(lineage[0]):
        return _is_interactive(lineage[0])
    detached = takewhile(lambda process: not _has_terminal(process), lineage)
    return any(
        all(process.link(f"fd/{number}").startswith(("pipe:", "socket:")) for number in (0, 1))
        for process in detached
    )


def _status(process: HostProcess) -> list[str]:
    """Return the state, parent, group, session, terminal and foreground group (proc(5))."""
    return read_text(f"/proc/{process.pid}/stat").rpartition(") ")[2].split()[:6] or ["0"] * 6


def _has_terminal(process: HostProcess) -> bool:
    return _status(process)[4] != "0"


def _is_interactive(process: HostProcess) -> bool:
    """Return whether a process is suspended, or reads single keys, as editors and prompts do."""
    state, _, group, _, _, foreground = _status(process)
    if state == "T" or group != foreground:
        return state == "T"
    for name in ("fd/0", "fd/1", "fd/2"):
        if re.match(r"/dev/(pts/|tty)\d", process.link(name)):  # opening a serial port resets it
            with suppress(OSError, termios.error):
                flags = os.O_RDONLY | os.O_NOCTTY | os.O_NONBLOCK
                with open(os.open(f"/proc/{process.pid}/{name}", flags), "rb", 0) as terminal:
                    return not termios.tcgetattr(terminal)[3] & termios.ICANON
    return False


def _name_of(process: HostProcess) -> str:
    """Return a program's name and that of its script; other arguments may be secret."""
    script = "".join(process.arguments[1:2])
    is_script = _INTERPRETER.fullmatch(process.name) and re.fullmatch(r"[\w/.-]+\.\w+", script)
    return f"{process.name} {posixpath.basename(script)}" if is_script else process.name


def read_daemons(services: RunningServices) -> Json:
    """Return each item that a daemon has in working order, with its owner."""
    jobs = {
        owner: partial(_READERS[process.name], process)
        for owner, processes in services.owners.items()
        for process in reversed(processes)
        if process.name in _READERS and services.request["requests"]
    }
    found: Json = {}
    for owner, items in run_jobs(jobs, 2 * services.timeout_s).items():
        if "failed" in items:
            services.gaps[f"{owner}: its running configuration"] = items.pop("failed")
        found |= {name: {"owner": owner, **fields} for name, fields in items.items()}
    return found


def _read_unbound(process: HostProcess) -> Json:
    found: Json = {}
    for kind in () if process.container else ("forward", "stub"):
        lines = list_from_unbound(process, f"list_{kind}s")
        if lines is None:
            return {"failed": LISTING_TOO_LONG}
        zones = re.findall(rf"(?m)^(\S+) IN {kind} (?!prime)", "\n".join(lines))
        found |= {f"the {kind} zone {it} of Unbound": {} for it in zones}
    return found


def _read_haproxy(process: HostProcess) -> Json:
    """Return the backends that pass HAProxy's own health checks."""
    file = process.option("-f")
    enter_root(process.pid)
    paths = re.findall(r"(?m)^\s*stats +socket +(?:unix@)?(/\S+)", read_text(file))
    if not paths:
        return {"failed": "it has no stats socket"}
    with socket.socket(socket.AF_UNIX) as connection:
        connection.connect(paths[0])
        connection.sendall(b"show stat\n")
        with connection.makefile() as reply:
            rows = [*csv.DictReader(reply)]
    return {
        f"the backend {it['# pxname']} of HAProxy": {"is_backend": True}
        for it in rows
        if it["svname"] == "BACKEND" and it["status"] == "UP"
    }


_READERS: dict[str, Callable[[HostProcess], Json]] = {
    "unbound": _read_unbound,
    "haproxy": _read_haproxy,
}
