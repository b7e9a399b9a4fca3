"""Find the files that the jobs of timers, sockets, path units and cron need. No job is run."""

from __future__ import annotations

import glob
import hashlib
import os
import pwd
import re
import shlex
import subprocess
from collections.abc import Iterator, Sequence
from contextlib import suppress
from functools import partial
from itertools import takewhile

from blackstart.hoststate.agent.disks import Disks
from blackstart.hoststate.agent.jobs import Json, read_text, run_jobs
from blackstart.hoststate.agent.mounts import mount_at, mounts_of, resolve
from blackstart.hoststate.agent.services import Services

SYSTEM_CRONTABS = ("/etc/crontab", "/etc/cron.d/*")
USER_CRONTABS = ("/var/spool/cron/crontabs/*", "/var/spool/cron/*", "/etc/crontabs/*")
DEBIAN = "/etc/debian_version"
IGNORED = "ignored "
"""Marks a file in cron.d that Debian's cron skips, because its name has a dot."""
_CRON_ENTRY = r"(?m)^[ \t]*(?:@\w+|[\d*]\S*(?:[ \t]+\S+){4})%s[ \t]+((?:\\.|[^%%\n])+)"
_COMMAND = re.compile(
    r"(?m)^ExecStart(Pre)?=\{ path=(.*?) ; argv\[\]=\S*(.*?) ; ignore_errors=(\w+)"
)
_INTERPRETER = re.compile(r"((ba|da|z)?sh|python|perl|php|node|ruby)[\d.]*")
_GUARD = re.compile(r"(^|[\s;(&|/])(\[\[?|test|if|command)\s")
_PREAMBLE = re.compile(r"\s*((cd|sleep)\s[^;&|]*(;|&&)\s*|\w+=\S*\s+)*")
_PATH = re.compile(r"/[\w.+@/ -]+")

Needs = dict[str, str]
"""The role of each path: ``program [USER]``, ``file``, or ``argument`` if it need not exist."""


def read_deferred_jobs(services: Services) -> Json:
    """Return the state of each job's files, by its trigger unit or its crontab."""
    job = partial(_read, services.request["triggered"], services.disks)
    found = run_jobs({"jobs": job}, 8 * services.timeout_s)["jobs"]
    if "failed" in found:
        services.failures["the commands of timers and cron"] = found.pop("failed")
    return found


def _read(triggered: dict[str, str], disks: Disks) -> Json:
    jobs = {**dict(_units(triggered)), **dict(_crontabs())}
    return {name: examine(needs, disks) for name, needs in jobs.items() if needs}


def _units(triggered: dict[str, str]) -> Iterator[tuple[str, Needs]]:
    if not triggered:
        return
    properties = "--property=Id,ExecStartPre,ExecStart,EnvironmentFiles"
    command = ["systemctl", "show", properties, "--", *triggered.values()]
    shown = subprocess.run(command, capture_output=True, check=True).stdout.decode(errors="replace")
    for trigger, block in zip(triggered, shown.split("\n\n")):
        yield trigger, needs_of_unit(block)


def needs_of_unit(shown: str) -> Needs:
    """Return what a service needs, from the output of ``systemctl show``.

    Only its first command counts, because that may create the files of the later ones.
    """
    files = re.findall(r"(?m)^EnvironmentFiles=(/[^*?\n]*) \(ignore_errors=no\)", shown)
    needs = dict.fromkeys(files, "file")
    commands = sorted(_COMMAND.findall(shown), key=lambda it: not it[0])
    for _, program, arguments, ignores_errors in commands[:1]:
        if ignores_errors == "no":
            needs |= needs_of_command(shlex.quote(program) + arguments)
    return needs


def _crontabs() -> Iterator[tuple[str, Needs]]:
    for pattern in (*SYSTEM_CRONTABS, *USER_CRONTABS):
        is_system = pattern in SYSTEM_CRONTABS
        entry = _CRON_ENTRY % (r"[ \t]+(\S+)" if is_system else "()")
        for path in glob.glob(pattern):
            needs: Needs = {}
            for user, line in re.findall(entry, read_text(path)):
                for name, role in needs_of_command(line).items():
                    needs[name] = role
                    if role == "program":
                        needs[name] = f"{role} {user or os.path.basename(path)}"
            if not (is_system and "." in os.path.basename(path)):
                yield path, needs
            elif os.path.exists(DEBIAN) and not re.search(r"\.(dpkg|ucf)-", path):
                yield IGNORED + path, needs


def needs_of_command(line: str) -> Needs:
    """Return the absolute paths in a line's first command, or none if the line tests for them."""
    lexer = shlex.shlex(_PREAMBLE.sub("", line, count=1), posix=True, punctuation_chars=True)
    lexer.whitespace_split = True
    try:
        words = [*takewhile(lambda it: not re.fullmatch(r"[();<>|&]+", it), lexer)]
    except ValueError:
        return {}
    if not words or _GUARD.search(line):
        return {}
    needs = dict.fromkeys(words, "argument") | dict.fromkeys(_script(words), "file")
    needs[words[0]] = "program"
    return {path: role for path, role in needs.items() if _PATH.fullmatch(path)}


def _script(words: Sequence[str]) -> list[str]:
    """Return the script that an interpreter is given, if any."""
    if not _INTERPRETER.fullmatch(os.path.basename(words[0])):
        return []
    return [it.partition(" ")[0] for it in words[1:] if not it.startswith("-")][:1]


def _is_executable(path: str, role: str) -> bool:
    """Return whether the role's user may execute a file; anyone counts if that is not known."""
    status, bits = os.stat(path), 0o111
    with suppress(KeyError, OSError):
        user = pwd.getpwnam(role.partition(" ")[2])
        if user.pw_uid and "system.posix_acl_access" not in os.listxattr(path):
            is_member = status.st_gid in os.getgrouplist(user.pw_name, user.pw_gid)
            bits = 0o100 if status.st_uid == user.pw_uid else 0o010 if is_member else 0o001
    return bool(status.st_mode & bits)


def examine(needs: Needs, disks: Disks) -> Json:
    """Return the fields of ``DeferredJob``. An argument is named only if it is a program."""
    mounts = mounts_of("self")
    found: Json = {"present": [], "missing": [], "unread": []}
    for path, role in sorted(needs.items()):
        mount = mount_at(resolve(path, mounts), mounts)
        if (mount and mount.is_remote) or disks.reason_to_spare(mount):
            found["unread"].append(path)
        elif os.path.isfile(path) and (role == "file" or _is_executable(path, role)):
            found["present"].append(path)
        elif role != "argument":
            found["missing"].append(path)
    return found | {"digest": hashlib.sha256(ascii(sorted(needs)).encode()).hexdigest()[:12]}
