"""Find which cron job would start each server that runs outside a unit of its own.

Command lines may contain secrets, so only paths and the names of programs leave the host.
"""

from __future__ import annotations

import os
import pwd
import re
import shutil
import subprocess
from collections.abc import Callable, Iterator
from functools import cache, partial
from itertools import islice, product

from blackstart.observe.hoststate.agent.behaviour_processes import INTERPRETER, UNMANAGED
from blackstart.observe.hoststate.agent.crontabs import CronFile, read_cron_files
from blackstart.observe.hoststate.agent.jobs import Json, read_text, run_jobs
from blackstart.observe.hoststate.agent.mounts import mount_at, mounts_of, resolve
from blackstart.observe.hoststate.agent.processes import HostProcess
from blackstart.observe.hoststate.agent.services import RunningServices
from blackstart.observe.hoststate.agent.shell_commands import Shell, ShellCommand

DEFAULT_PATH = "/usr/bin:/bin"
MAX_LOG_LINES = 500
_VARIABLE = re.compile(r"""(?m)^[ \t]*(\w+)[ \t]*=[ \t]*["']?(.*?)["']?[ \t]*$""")
_LOGIN_PROGRAM = re.compile(r"(?i)(ba|da|z)?sh|sshd?|su|sudo|tmux|screen|cron|systemd")


def read_boot_jobs(services: RunningServices) -> Json:
    """Return the ``jobs``, each with the fields of ``BootJob``; nothing if they were not read."""
    if os.geteuid():
        return {}
    return run_jobs({"jobs": partial(_read, services)}, 4 * services.timeout_s)["jobs"]


def _read(services: RunningServices) -> Json:
    return {"jobs": [job for file in read_cron_files() for job in _jobs_of(file, services)]}


def _jobs_of(file: CronFile, services: RunningServices) -> Iterator[Json]:
    """Yield a file's @reboot jobs, and the other jobs that may start a server.

    An ordinary user's @reboot job may start any server of that user, through a compiled launcher.
    """
    processes = {process.pid: process for group in services.owners.values() for process in group}
    daemons = (process for process in processes.values() if process.name in ("cron", "crond"))
    daemon = next((process for process in daemons if not process.container), None)
    servers = {
        endpoint.inner: _lineage(endpoint.process, processes)
        for endpoint in services.endpoints
        if UNMANAGED.fullmatch(endpoint.owner) or endpoint.owner.startswith("run-")
        if not _LOGIN_PROGRAM.fullmatch(endpoint.process.name)
    }
    text = read_text(file.path)
    for number, (user, line) in enumerate(file.entries):
        at_boot = re.search(rf"(?m)^\s*@reboot\s+(\S+\s+)?{re.escape(line)}", text)
        if file.script or not (at_boot or servers):
            continue
        try:
            account = pwd.getpwnam(user)
        except KeyError:
            continue
        variables = {"HOME": account.pw_dir, "SHELL": "/bin/sh", "PATH": _default_path(daemon)}
        variables.update(_VARIABLE.findall(text[: at_boot.start()] if at_boot else text))
        is_dash = os.path.realpath(variables["SHELL"]).endswith("/dash")
        shell = Shell(variables, variables["HOME"], partial(_may_read, services), is_dash)
        commands = [*shell.commands(line)]
        rejection = next(iter(file.obstacles), "")
        job: Json = {"file": file.path, "number": number, "servers": {}, "possible_ports": []}
        for port, lineage in servers.items():
            is_owner = lineage[0].owner_ids[0] == account.pw_uid
            obstacle = _obstacle(commands, lineage, shell.may_read) if is_owner else None
            # Without a daemon, systemd-cron may run the job, in an unknown environment.
            if at_boot and daemon and obstacle is not None:
                job["servers"][port] = rejection or obstacle
            elif (at_boot and is_owner and account.pw_uid) or _mentions(line, commands, lineage):
                job["possible_ports"].append(port)
        if at_boot:
            is_running = any(_belongs_to(p, line, commands) for p in processes.values())
            yield job | {"has_ended": not is_running and _has_run(user, line)}
        elif job["possible_ports"]:
            yield job


def _default_path(daemon: HostProcess | None) -> str:
    """Return the PATH of a job whose crontab sets none. With ``-P``, cron passes on its own."""
    if daemon is None or "-P" not in daemon.arguments:
        return DEFAULT_PATH
    variables = {**daemon.environment}
    variables.update(_VARIABLE.findall(read_text("/etc/environment")))
    return variables.get("PATH", DEFAULT_PATH)


def _may_read(services: RunningServices, path: str) -> bool:
    mounts = mounts_of("self")
    mount = mount_at(resolve(path, mounts), mounts)
    return not ((mount and mount.is_remote) or services.disks.reason_to_spare(mount))


def _lineage(process: HostProcess, processes: dict[int, HostProcess]) -> list[HostProcess]:
    """Return a process, followed by its ancestors in the same unit."""
    parent = processes.get(process.parent)
    if parent is None or parent.unit != process.unit:
        return [process]
    return [process, *_lineage(parent, processes)]


def _matching_arguments(command: ShellCommand, process: HostProcess) -> list[str]:
    """Return the process's arguments if they are the command's, except for their directories."""
    count = len(command.arguments)
    interpreter, arguments = process.arguments[:-count], process.arguments[-count:]
    if interpreter and not INTERPRETER.match(os.path.basename(interpreter[0])):
        return []
    is_same = [*map(os.path.basename, arguments)] == [*map(os.path.basename, command.arguments)]
    return arguments if is_same else []


def _obstacle(
    commands: list[ShellCommand], lineage: list[HostProcess], may_read: Callable[[str], bool]
) -> str | None:
    """Return why a job's command for a server fails, "" if it works, and ``None`` if unknown."""
    for process, command in product(lineage, commands):
        arguments, directory = _matching_arguments(command, process), process.link("cwd")
        if not (arguments and command.is_resolved and may_read(directory)):
            continue
        program = shutil.which(
            os.path.join(directory, arguments[0]) if "/" in arguments[0] else arguments[0],
            path=process.environment.get("PATH", DEFAULT_PATH),
        )
        if command.obstacle:
            is_elsewhere = program and command.program == command.arguments[0]
            return f"{command.obstacle}; it is {program}" if is_elsewhere else command.obstacle
        for running, scheduled in zip(arguments[1:], command.arguments[1:]):
            used = os.path.join(directory, running)
            needed = os.path.join(command.directory, scheduled)
            if not (may_read(used) and may_read(needed)):
                return None
            if os.path.isfile(used) and not os.path.exists(needed):
                return f"{needed} does not exist"
            if os.path.isfile(used) and not os.path.samefile(used, needed):
                return None
        # The interpreter of a virtual environment differs from the system's only in its directory.
        if program and os.path.samefile(*map(os.path.dirname, (program, command.program))):
            return ""
    return None


def _mentions(line: str, commands: list[ShellCommand], lineage: list[HostProcess]) -> bool:
    """Return whether a job names the program or script of a server, or of its parent."""
    names = set()
    for process in lineage:
        script = next((word for word in process.arguments[1:] if word[:1] != "-"), "")
        is_script = script and INTERPRETER.match(process.name)
        names.update(
            re.findall(r"\w[\w-]*", os.path.basename(script) if is_script else process.name)[:1]
        )
    text = " ".join([line, *(word for command in commands for word in command.arguments)])
    servers = (name for name in names if not _LOGIN_PROGRAM.fullmatch(name))
    return any(re.search(rf"(?i)\b{re.escape(name)}", text) for name in servers)


def _belongs_to(process: HostProcess, line: str, commands: list[ShellCommand]) -> bool:
    """Return whether a process is a job's shell, or one of its commands."""
    return bool(UNMANAGED.fullmatch(process.unit)) and (
        line in process.arguments
        or any(_matching_arguments(command, process) for command in commands)
    )


def _has_run(user: str, line: str) -> bool:
    return any(f"({user}) CMD (" in entry and line[:60].strip() in entry for entry in _first_log())


@cache
def _first_log() -> list[str]:
    """Return the first lines that cron has logged in this boot."""
    command = ["journalctl", "-b", "-q", "-o", "cat", "-t", "CRON", "-t", "CROND"]
    if not shutil.which(command[0]):
        return []
    with subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL) as journal:
        lines = islice(journal.stdout or (), MAX_LOG_LINES)
        return [line.decode(errors="replace") for line in lines]
