"""Read the errors that services have logged: at their start, and most recently."""

from __future__ import annotations

import glob
import http.client
import json
import os
import re
import socket
import stat
import subprocess
import time
from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import closing, suppress
from datetime import datetime
from itertools import islice, takewhile

from blackstart.observe.hoststate.agent.containers import DOCKER_SOCKET
from blackstart.observe.hoststate.agent.jobs import Json, cut_between_words

START_S = 120
MOST_ENTRIES = 2500
MOST_STARTS = 5
MOST_LINES = 400
MOST_BYTES = 1 << 15
MOST_KINDS = 120
MOST_TIMES = 16
LONGEST_LINE = 1200
ERROR_WORDS = re.compile(
    r"err(?:or|no|\b)|fa(?:il|tal)|crit|emerg|panic|warn|refus|denied|can(?:not|'t)|could ?n|unable"
    r"|exception|timed out|no (?:such|space|route|data)|unreachable|invalid|missing|read-only"
    r"|not (?:found|exist|permitted|allowed|authori|a(?:vailable|ccessible))|unavailable|giving up"
    r"|\bbad |not known|unknown host|resolution|nxdomain|i/o timeout|unauthori|eai_again|enotfound"
    r"|eacces|enoent|unreach|gave up|stale (?:nfs )?file|host is down|is not connected"
    r"|already closed|has gone away"
)
_NUMBER = re.compile(r"\d+")
_TIME = re.compile(r"(?<!\d)(\d\d):(\d\d):(\d\d(?:\.\d+)?)|^\[?(\d{10})\b")
_DAY_S = 86400
_OWNER_FIELDS = ("CONTAINER_ID_FULL", "_SYSTEMD_USER_UNIT", "_SYSTEMD_UNIT")

Entry = tuple[float, str, bool]
"""A line's time on the monotonic clock, its text, and whether its priority marks it as an error."""


def summarise(entries: Iterable[Entry], *, since: float, has_start: bool) -> Json:
    """Return the errors in a log, each with its latest times.

    The log is complete from ``since``; ``has_start`` means that it includes the service's start.
    """
    kinds: dict[str, Json] = {}
    ordered = sorted(dict.fromkeys(entries), key=lambda entry: entry[0])
    for index, (at, text, is_marked) in enumerate(ordered):
        if is_marked or ERROR_WORDS.search(text[:LONGEST_LINE].lower()):
            kind = kinds.setdefault(
                _NUMBER.sub("", text[:LONGEST_LINE]), {"first_at": at, "times": []}
            )
            kind |= {"line": cut_between_words(text, LONGEST_LINE), "is_marked": is_marked}
            kind["details"] = _continuation(ordered[index : index + 4])
            if not kind["times"] or at - kind["times"][-1] >= 0.95:
                kind["times"] = [*kind["times"][1 - MOST_TIMES :], round(at, 2)]
    errors = [*kinds.values()]
    if len(errors) > MOST_KINDS:
        errors, has_start = errors[: MOST_KINDS // 2] + errors[-MOST_KINDS // 2 :], False
    return {"errors": errors, "since": since, "has_start": has_start}


def _continuation(entries: Sequence[Entry]) -> list[str]:
    """Return the lines that complete the first one: after a colon, or around an indented line."""
    (at, first, _), *rest = entries
    lines = [cut_between_words(text, LONGEST_LINE) for time, text, _ in rest if time - at < 0.1]
    if lines and lines[0].startswith((" ", "\t")):
        return [*takewhile(lambda line: not _TIME.search(line[:60]), lines)]
    return lines[:1] if first.rstrip().endswith(":") else []


def read_journal(starts: Mapping[str, float], containers: Mapping[str, str]) -> Json:
    """Summarise the journal of each owner. ``containers`` has the ids of those that are no unit."""
    matches = {owner: f"CONTAINER_ID_FULL={containers[owner]}" for owner in containers}
    matches |= {owner: f"_SYSTEMD_UNIT={owner}" for owner in starts if owner not in containers}
    owners = {match.partition("=")[2]: owner for owner, match in matches.items()}
    entries: dict[str, list[Entry]] = {owner: [] for owner in starts}

    def read(most: int, *arguments: str) -> list[float]:
        times = []
        for record in _journal_records(most, arguments):
            times.append(int(record["__MONOTONIC_TIMESTAMP"]) / 1e6)
            names = (str(record.get(field)) for field in _OWNER_FIELDS)
            if owner := next((owners[name] for name in names if name in owners), ""):
                text = record.get("MESSAGE") or ""
                if isinstance(text, list):  # it has colours, or is not UTF-8
                    text = bytes(b for b in text if isinstance(b, int)).decode(errors="replace")
                # An engine gives that priority to all that a container prints on standard error.
                is_marked = str(record.get("PRIORITY", 6)) <= "3" and owner not in containers
                entries[owner].append((times[-1], text, is_marked))
        return times

    latest = read(MOST_ENTRIES, "--reverse")
    for own in entries.values():
        own.reverse()
    if not latest:
        raise OSError("the journal is empty or cannot be read")
    since = min(latest)
    missing = sorted(
        (owner for owner in starts if starts[owner] < since - 1), key=starts.__getitem__
    )
    complete = starts.keys() - missing
    for _ in range(MOST_STARTS if len(latest) == MOST_ENTRIES else 0):
        group = [owner for owner in missing if starts[owner] < starts[missing[0]] + START_S]
        if not group:
            break
        first, last = _wall(starts[group[0]]) - 1, _wall(starts[group[-1]]) + START_S
        most = min(MOST_ENTRIES, MOST_LINES * len(group))
        selection = _alternatives([matches[owner] for owner in group])
        times = read(most, f"--since=@{first}", f"--until=@{last}", *selection)
        if times:
            is_cut = len(times) == most
            complete |= {owner for owner in group if not is_cut or starts[owner] + 30 < times[-1]}
        missing = missing[len(group) :]
    return {
        owner: summarise(own, since=since, has_start=owner in complete)
        for owner, own in entries.items()
    }


def _alternatives(matches: Sequence[str]) -> list[str]:
    """Return the arguments that select any of these units or containers, and users' units."""
    of_users = (match.replace("_SYSTEMD_UNIT=", "_SYSTEMD_USER_UNIT=") for match in matches)
    return [word for match in sorted({*matches, *of_users}) for word in ("+", match)][1:]


def _journal_records(most: int, arguments: Sequence[str]) -> Iterator[Json]:
    fields = ",".join(("MESSAGE", "PRIORITY", *_OWNER_FIELDS))
    command = ["journalctl", "-b", "-q", "-o", "json", f"--output-fields={fields}", *arguments]
    with subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL) as journal:
        try:
            yield from map(json.loads, islice(journal.stdout or (), most))
        finally:
            journal.kill()


def _wall(monotonic: float) -> int:
    return int(monotonic + time.time() - time.monotonic())


def read_docker_log(container: str, start: float) -> Json:
    """Summarise the output of a Docker container. Raises ``OSError``."""
    entries = _docker_entries(container, f"tail={MOST_LINES}")
    since = entries[0][0] if entries else start
    has_start = since < start + (START_S if len(entries) < MOST_LINES else 0)
    if not has_start:
        with suppress(OSError):  # Docker searches a long log from its beginning
            period = f"since={_wall(start) - 1}&until={_wall(start) + START_S}"
            first = _docker_entries(container, period, timeout_s=1)
            entries, has_start = first + entries, bool(first)
    return summarise(entries, since=since, has_start=has_start)


def _docker_entries(container: str, query: str, timeout_s: float | None = None) -> list[Entry]:
    with closing(http.client.HTTPConnection("docker")) as connection:
        connection.sock = socket.socket(socket.AF_UNIX)
        connection.sock.settimeout(timeout_s)
        connection.sock.connect(DOCKER_SOCKET)
        path = f"/containers/{container}/logs?stdout=1&stderr=1&timestamps=1&{query}"
        connection.request("GET", path)
        response = connection.getresponse()
        if response.status != 200:
            raise OSError("its logging driver cannot be read")
        data = response.read(MOST_LINES * LONGEST_LINE) + response.readline(MOST_BYTES)
    text = data.decode(errors="replace")
    offset = time.time() - time.monotonic()
    return [
        (datetime.fromisoformat(f"{stamp}+00:00").timestamp() - offset, line, False)
        for stamp, line in re.findall(r"(\d{4}-\d\d-\d\dT[\d:]{8}\.\d{3})\d*Z (.*)", text)
    ]


def read_pod_log(directory: str, start: float) -> Json:
    """Summarise the output of a pod's container, from the kubelet's file. Raises ``OSError``."""
    paths = glob.glob(f"{glob.escape(directory)}/*.log")
    if not paths:
        raise OSError("the kubelet has no log of it")
    path, most = max(paths, key=os.path.getmtime), MOST_LINES * LONGEST_LINE // 4
    with open(path, "rb") as file:
        beginning = _pod_entries(file.read(most) + file.readline(MOST_BYTES))
        is_cut = file.seek(max(os.path.getsize(path) - most, 0)) > 0
        entries = _pod_entries(file.read(most)) if is_cut else beginning
    is_rotated = bool(glob.glob(f"{glob.escape(path)}.*"))
    since = entries[0][0] if entries and (is_cut or is_rotated) else start
    first = [entry for entry in beginning if entry[0] < start + START_S]
    return summarise([*first, *entries], since=since, has_start=not is_rotated)


def _pod_entries(data: bytes) -> list[Entry]:
    offset = time.time() - time.monotonic()
    pattern = r"(?m)^(\d{4}-\d\d-\d\dT[\d:]{8})(\.\d+)?(Z|[+-][\d:]{5}) std\w+ [FP] (.*)"
    entries = []
    for second, fraction, zone, line in re.findall(pattern, data.decode(errors="replace")):
        at = datetime.fromisoformat(second + zone.replace("Z", "+00:00")).timestamp()
        entries.append((at + float(fraction or 0) - offset, line, False))
    return entries


def read_log_file(path: str, start: float, rotated: str = "") -> Json:
    """Summarise the end of a log file, whose predecessor is ``rotated``. Raises ``OSError``.

    Formats and time zones vary, so lines are dated by their distance from the last one, which was
    written when the file was modified.
    """
    status = os.stat(path)
    if not stat.S_ISREG(status.st_mode):
        raise OSError("not a regular file")
    with open(path, "rb") as file:
        is_cut = file.seek(max(status.st_size - MOST_BYTES, 0)) > 0
        lines = file.read(min(status.st_size, MOST_BYTES)).decode(errors="replace").splitlines()
    if any("\0" in line for line in lines[-3:]):
        raise OSError("not a text file")
    at, following = status.st_mtime - time.time() + time.monotonic(), None
    entries: list[Entry] = []
    undated: list[str] = []
    for line in reversed(lines[1:] if is_cut else lines):
        undated.append(line)
        if match := _TIME.search(line[:60]):
            hours, minutes, seconds, epoch = (float(part or 0) for part in match.groups())
            clock = epoch or hours * 3600 + minutes * 60 + seconds
            if following is not None:  # threads may write slightly out of order
                at -= (following - clock + 5) % _DAY_S - 5
            entries += [(at, text, False) for text in undated]
            following, undated = clock, []
    entries += [(at, text, False) for text in undated]
    has_start = at < start + (START_S / 2 if lines and not is_cut else 5)
    # Without times, the errors of a start cannot be told from those of the shutdown before it.
    has_start &= following is not None or not lines
    with suppress(OSError):
        has_start &= os.lstat(rotated).st_mtime < _wall(start)
    return summarise(entries[::-1], since=at, has_start=has_start)
