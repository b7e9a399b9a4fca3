"""Read cron's files, and find out why Debian's cron would skip one."""

from __future__ import annotations

import glob
import os
import pwd
import re
import shlex
import stat
import time
from collections.abc import Iterator
from dataclasses import dataclass

from blackstart.observe.hoststate.agent.jobs import read_text

SYSTEM_CRONTABS = ("/etc/crontab", "/etc/cron.d/*")
USER_CRONTABS = ("/var/spool/cron/crontabs/*", "/var/spool/cron/*", "/etc/crontabs/*")
SCRIPTS = tuple(f"/etc/cron.{it}/*" for it in ("hourly", "daily", "weekly", "monthly"))
DEBIAN_CRON = ("/etc/debian_version", "/usr/sbin/cron")
"""These files exist where Debian's cron runs. Other implementations accept more."""
SHADOW, NSSWITCH = "/etc/shadow", "/etc/nsswitch.conf"
_LEFT_BY_A_TOOL = re.compile(r"\.(dpkg-|ucf-|rpm)|~$|/tmp\.\w+$")
_ENTRY = r"(?m)^[ \t]*(?:@\w+|[\d*]\S*(?:[ \t]+\S+){4})%s[ \t]+((?:\\.|[^%%\n])+)"
_USER = r"[ \t]+(\S+)"
_NO_ENTRY = re.compile(r"""[ \t]*(#|$|("[^"=]*"|'[^'=]*'|[^\s=]+)\s*=)""")
_NICKNAME = re.compile(r"@(reboot|yearly|annually|monthly|weekly|daily|midnight|hourly)")
_RANGE = re.compile(r"(?:\*|([a-z\d]+)(?:-([a-z\d]+))?)(?:/([a-z\d]*))?", re.IGNORECASE)
_FIELDS = (
    ("minute", range(60), ""),
    ("hour", range(24), ""),
    ("day of the month", range(1, 32), ""),
    ("month", range(1, 13), "jan feb mar apr may jun jul aug sep oct nov dec"),
    ("day of the week", range(8), "sun mon tue wed thu fri sat"),
)
_NO_USER = ("an entry names no user", "put a user, such as root, between schedule and command")

Obstacles = dict[str, str]
"""The advice, in prose, for each reason why a job cannot start."""


@dataclass(frozen=True)
class CronFile:
    """A crontab, or a script that cron runs through run-parts. ``entries`` are users and lines."""

    path: str
    entries: list[tuple[str, str]]
    obstacles: Obstacles
    script: str = ""


def read_cron_files() -> Iterator[CronFile]:
    """Yield each file that has a job."""
    is_debian = all(map(os.path.exists, DEBIAN_CRON))
    for pattern in (*SYSTEM_CRONTABS, *USER_CRONTABS, *SCRIPTS):
        for path in glob.glob(pattern):
            if _LEFT_BY_A_TOOL.search(path) or not (text := read_text(path)):
                continue
            if pattern in SCRIPTS:
                obstacles = dict(_name_obstacles(path)) if is_debian else {}
                yield CronFile(path, [("root", shlex.quote(path))], obstacles, text)
                continue
            owner = os.path.basename(path) if pattern in USER_CRONTABS else ""
            found = re.findall(_ENTRY % ("()" if owner else _USER), text)
            entries = [(user or owner, line) for user, line in found]
            obstacles = dict(it for user in dict(entries) for it in _user_obstacles(user))
            if is_debian:
                obstacles.update(_file_obstacles(path, text, owner))
            if entries or obstacles:
                yield CronFile(path, entries, obstacles)


def _name_obstacles(path: str) -> Iterator[tuple[str, str]]:
    name = os.path.basename(path)
    if (valid := re.sub(r"[^\w-]", "-", name, flags=re.ASCII)) != name:
        advice = f"if its job should run, give {path} a name such as {valid}"
        yield "cron skips a file whose name has a dot or another special character", advice


def _file_obstacles(path: str, text: str, owner: str) -> Iterator[tuple[str, str]]:
    """Yield why cron rejects a whole crontab. That of the system has no ``owner``."""
    status = os.stat(path)
    mode = stat.S_IMODE(status.st_mode)
    if not owner:
        yield from _name_obstacles(path)
    if mode != 0o600 if owner else mode & 0o022:
        advice = f"give {path} the mode {'0600' if owner else '0644'}"
        yield "cron rejects the file's permissions", advice
    if status.st_uid and not (owner and user_id(owner) in (status.st_uid, None)):
        yield "cron rejects the file's owner", f"the owner of {path} must be {owner or 'root'}"
    if status.st_nlink > 1:
        yield "cron rejects a file with several hard links", f"remove the other links to {path}"
    *lines, unterminated = text.split("\n")
    if unterminated.strip(" \t")[:1] not in ("", "#"):
        yield "cron rejects a file whose last line has no newline", f"end {path} with a newline"
    for number, line in enumerate(lines, 1):
        if _NO_ENTRY.match(line):
            continue
        if field := invalid_field(line):
            yield (
                f"cron rejects the file for an invalid {field}",
                f"correct line {number} of {path}",
            )
        elif not owner and not re.match(_ENTRY % _USER, line):
            yield _NO_USER


def invalid_field(line: str) -> str:
    """Return the name of the first field of an entry's schedule that cron cannot parse, if any."""
    words = [*re.split(r"[ \t]+", line.lstrip(" \t")), *[""] * len(_FIELDS)]
    if words[0].startswith("@"):
        return "" if _NICKNAME.fullmatch(words[0]) else "schedule"
    for word, (field, numbers, names) in zip(words, _FIELDS):
        for part in word.lower().split(","):
            match = _RANGE.match(part)
            if match is None or not _is_valid_range(match, numbers, names.split()):
                return field
            if match.end() < len(part):  # cron ignores the rest of the field
                break
    return ""


def _is_valid_range(match: re.Match[str], numbers: range, names: list[str]) -> bool:
    first, last, step = match.groups()
    if first and not last and (step is not None or match.string[match.end() :][:1] == "-"):
        return False
    ends = filter(None, (first, last))
    return all(it in names or (it.isdigit() and int(it) in numbers) for it in ends) and (
        step is None or (step.isdigit() and int(step) > 0)
    )


def user_id(name: str) -> int | None:
    """Return a user's ID, or ``None`` if there is no such user."""
    try:
        return pwd.getpwnam(name).pw_uid
    except KeyError:
        return None


def missing_user(name: str) -> Iterator[tuple[str, str]]:
    """Yield an obstacle if a user does not exist, unless a directory server may know it."""
    sources = "".join(re.findall(r"(?m)^passwd:([^#\n]*)", read_text(NSSWITCH))).split()
    if user_id(name) is None and {*sources} <= {"files", "systemd", "compat"}:
        if re.fullmatch(r"\w[\w.-]{0,31}", name):
            yield f"the user {name} does not exist", f"create the user {name}, or remove the job"
        else:
            yield _NO_USER


def _user_obstacles(name: str) -> Iterator[tuple[str, str]]:
    yield from missing_user(name)
    expiry = re.search(rf"(?m)^{re.escape(name)}:(?:[^:\n]*:){{6}}(\d+):", read_text(SHADOW))
    if expiry and 0 < int(expiry[1]) <= time.time() // 86400:
        yield (
            f"the account of {name} has expired",
            "extend that account, or give the job to another user",
        )
