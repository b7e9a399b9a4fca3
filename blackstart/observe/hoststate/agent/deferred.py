"""Find what the jobs of timers, sockets, path units and cron need to start. No job is run."""

from __future__ import annotations

import hashlib
import os
import pwd
import re
import shlex
import shutil
import subprocess
from collections.abc import Iterator, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from functools import partial
from itertools import takewhile

from blackstart.linux.systemd import parse_blocks, show_arguments
from blackstart.observe.hoststate.agent.crontabs import Obstacles, missing_user, read_cron_files
from blackstart.observe.hoststate.agent.disks import FilesystemDeviceIndex
from blackstart.observe.hoststate.agent.jobs import Json, read_text, run_jobs
from blackstart.observe.hoststate.agent.mounts import mount_at, mounts_of, resolve
from blackstart.observe.hoststate.agent.services import RunningServices

_COMMAND = re.compile(r"(?m)^\{ path=(.*?) ; argv\[\]=\S*(.*?) ; ignore_errors=(\w+)")
_CREATED = ("Runtime", "State", "Cache", "Logs", "Configuration", "Root")
"""With one of these directories, a unit's working directory need not exist beforehand."""
_PROPERTIES = (
    *("Id", "ExecStartPre", "ExecStart", "EnvironmentFiles", "User", "DynamicUser"),
    *(f"{it}Directory" for it in ("Working", *_CREATED)),
)
_INTERPRETER = re.compile(r"((ba|da|z)?sh|python|perl|php|node|ruby)[\d.]*")
_SHEBANG = re.compile(r"#![ \t]*(/[^ \t\n]+)[ \t]*([^ \t\n]*)")
_GUARD = re.compile(r"(^|[\s;(&|/])(\[\[?|test|if|command)\s")
_PREAMBLE = re.compile(r"\s*((cd|sleep)\s[^;&|]*(;|&&)\s*|\w+=\S*\s+)*")
_PATH = re.compile(r"/[\w.+@/ -]+")

Needs = dict[str, str]
"""Each path's role: ``program``, ``file``, ``directory``, or ``argument`` if it need not exist."""


@dataclass
class CronOrSystemdJob:
    """The jobs of one trigger unit or of one of cron's files.

    ``users`` has the user who runs each program, if that is known. ``script`` is the text of a job
    that is a script in cron's directories.
    """

    needs: Needs
    obstacles: Obstacles = field(default_factory=dict)
    users: dict[str, str] = field(default_factory=dict)
    script: str = ""


def read_deferred_jobs(services: RunningServices) -> Json:
    """Return the state of each job, by its trigger unit or its file."""
    job = partial(_read, services.request["triggered"], services.disks)
    found = run_jobs({"jobs": job}, 8 * services.timeout_s)["jobs"]
    if "failed" in found:
        services.failures["the commands of timers and cron"] = found.pop("failed")
    return found


def _read(triggered: dict[str, str], disks: FilesystemDeviceIndex) -> Json:
    jobs = {**dict(_units(triggered)), **dict(_cron_jobs())}
    return {name: examine(job, disks) for name, job in jobs.items()}


def _units(triggered: dict[str, str]) -> Iterator[tuple[str, CronOrSystemdJob]]:
    if not triggered:
        return
    services = [*dict.fromkeys(triggered.values())]
    done = subprocess.run(show_arguments(_PROPERTIES, services), capture_output=True, check=True)
    shown = dict(zip(services, parse_blocks(done.stdout.decode(errors="replace").split("\n"))))
    for trigger, service in triggered.items():
        if (job := job_of_unit(shown.get(service, {}))).needs:
            yield trigger, job


def job_of_unit(unit: dict[str, str]) -> CronOrSystemdJob:
    """Return what a service needs, given its properties.

    Only its first command counts, because that may create the files of the later ones.
    """
    files = re.findall(r"(?m)^(/[^*?\n]*) \(ignore_errors=no\)", unit.get("EnvironmentFiles", ""))
    job = CronOrSystemdJob(dict.fromkeys(files, "file"))
    directory = unit.get("WorkingDirectory", "")
    if re.match("/.", directory) and not any(unit.get(f"{kind}Directory") for kind in _CREATED):
        job.needs[directory] = "directory"
    commands = _COMMAND.findall(unit.get("ExecStartPre") or unit.get("ExecStart", ""))
    for program, arguments, ignores_errors in commands[:1]:
        if ignores_errors == "no":
            job.needs |= needs_of_command(shlex.quote(program) + arguments)
    # The name of an instance may be its user, and the instance of a socket is made up.
    is_made_up = unit.get("DynamicUser") == "yes" or unit.get("Id", "").endswith("@0.service")
    if not is_made_up and re.match(r"\D", user := unit.get("User", "")):
        job.obstacles.update(missing_user(user))
    return job


def _cron_jobs() -> Iterator[tuple[str, CronOrSystemdJob]]:
    for file in read_cron_files():
        job = CronOrSystemdJob({}, file.obstacles, script=file.script)
        for user, line in file.entries:
            needs = needs_of_command(line) | directories_of_command(line)
            job.needs |= needs
            job.users |= dict.fromkeys(needs, user)
        yield file.path, job


def _words(line: str) -> list[str]:
    """Split a line after its preamble. One that tests for its files has no words."""
    lexer = shlex.shlex(_PREAMBLE.sub("", line, count=1), posix=True, punctuation_chars=True)
    lexer.whitespace_split = True
    with suppress(ValueError):
        return [] if _GUARD.search(line) else [*lexer]
    return []


def needs_of_command(line: str) -> Needs:
    """Return the absolute paths in a line's first command."""
    words = [*takewhile(lambda it: not re.fullmatch(r"[();<>|&]+", it), _words(line))]
    needs = dict.fromkeys(words, "argument") | dict.fromkeys(_script(words), "file")
    needs |= dict.fromkeys(words[:1], "program")
    return {path: role for path, role in needs.items() if _PATH.fullmatch(path)}


def directories_of_command(line: str) -> Needs:
    """Return the directories that a shell enters and writes to before a line's first command."""
    words = [*takewhile(lambda it: not re.fullmatch(r"[();|&]+", it), _words(line))]
    targets = (it for sign, it in zip(words, words[1:]) if sign in (">", ">>", "&>", "&>>"))
    entered = re.findall(r"^\s*cd\s+(\S+)\s*&&", line) if words else []
    paths = (*entered, *map(os.path.dirname, targets))
    return {it: "directory" for it in paths if _PATH.fullmatch(it) and it != "/dev"}


def _script(words: Sequence[str]) -> list[str]:
    """Return the script that an interpreter is given, if any."""
    if not (words and _INTERPRETER.fullmatch(os.path.basename(words[0]))):
        return []
    return [it.partition(" ")[0] for it in words[1:] if not it.startswith("-")][:1]


def _is_executable(path: str, name: str) -> bool:
    """Return whether a user may execute a file; anyone counts if the user is not known."""
    status, bits = os.stat(path), 0o111
    with suppress(KeyError, OSError):
        user = pwd.getpwnam(name)
        if user.pw_uid and "system.posix_acl_access" not in os.listxattr(path):
            is_member = status.st_gid in os.getgrouplist(user.pw_name, user.pw_gid)
            bits = 0o100 if status.st_uid == user.pw_uid else 0o010 if is_member else 0o001
    return bool(status.st_mode & bits)


def _is_usable(path: str, role: str, user: str) -> bool:
    if role == "directory":
        return os.path.isdir(path)
    return os.path.isfile(path) and (role == "file" or _is_executable(path, user))


def examine(job: CronOrSystemdJob, disks: FilesystemDeviceIndex) -> Json:
    """Return the fields of ``ScheduledJobFiles``. An argument is named only if it is a program."""
    mounts = mounts_of("self")

    def is_readable(path: str) -> bool:
        mount = mount_at(resolve(path, mounts), mounts)
        return not ((mount and mount.is_remote) or disks.reason_to_spare(mount))

    found: Json = {"present": [], "missing": [], "unread": [], "obstacles": {**job.obstacles}}
    for path, role in sorted(job.needs.items()):
        if not is_readable(path):
            found["unread"].append(path)
        elif _is_usable(path, role, job.users.get(path, "")):
            found["present"].append(path)
            shebang = _SHEBANG.match(read_text(path, 256)) if role == "program" else None
            if shebang and not is_readable(shebang[1]):
                found["unread"].append(path)
            elif shebang:
                found["obstacles"].update(_interpreter_obstacles(path, *shebang.groups()))
        elif role != "argument":
            found["missing"].append(path)
    named = ascii(job.script or sorted(job.needs)).encode()
    return found | {"digest": hashlib.sha256(named).hexdigest()[:12] if job.needs else ""}


def _interpreter_obstacles(path: str, program: str, argument: str) -> Iterator[tuple[str, str]]:
    """Yield why the ``#!`` line of a script does not work."""
    is_looked_up = os.path.basename(program) == "env" and argument[:1].isalpha()
    name = argument if is_looked_up else program
    if name.endswith("\r"):
        yield f"{path} has Windows line endings", f"save {path} with Unix line endings"
    elif "=" not in name and not shutil.which(name):
        yield f"the interpreter of {path} is missing", f"check the first line of {path}"
