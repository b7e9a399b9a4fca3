"""Count the files of one directory, within fixed limits."""

from __future__ import annotations

import os
import re
import stat
import struct
from collections import deque
from collections.abc import Callable
from contextlib import suppress
from itertools import islice

from blackstart.hoststate.agent.jobs import Json

MOST_ENTRIES = 1000
MOST_DATABASES = 8
MOST_WAL_FRAMES = 5000
SCRATCH = re.compile(
    r"(?i)cache|scratch|transcod|thumb|(^|[^a-z])(te?mp(dir)?|logs?|sessions?|spool|queue|locks?"
    r"|incomplete|trash|previews?|segments?|hls|staging|pg_wal|pg_stat(_tmp)?|wal)($|[^a-z])"
)
"""Matches the names of directories, options and variables whose files are not worth keeping."""
_SCRATCH_FILE = re.compile(
    r"(-wal|-shm|-journal|\.(pid|lock|te?mp|part|swp|cache|log(\.\w+)*))$"
    r"|^(sess_|te?mp[\w.-]{6,8}$|scratch)|(cache|session|thumb|queue).*\.(db|sqlite3?)$"
)
_SQLITE_FILE = re.compile(r"\.(db|sqlite3?|db3)$")


def count_files(path: str, is_excluded: Callable[[str], bool], *, shallow: bool = False) -> Json:
    """Count the files below a path, breadth first. Raises ``OSError`` if it cannot be listed.

    ``is_excluded`` takes a relative path. A ``shallow`` count lists only the directory itself.
    """
    counts = {"files": 0, "bytes": 0, "empty": 0}
    databases: dict[str, int] = {}
    queue, left = deque([""]), MOST_ENTRIES
    while queue and left > 0:
        relative = queue.popleft()
        try:
            with os.scandir(os.path.join(path, relative)) as listing:
                entries = sorted(islice(listing, left), key=lambda it: it.name)
        except OSError:
            if not relative:
                raise
            continue
        left -= len(entries)
        if any(it.name == "CACHEDIR.TAG" for it in entries):
            continue
        for entry in entries:
            name = os.path.join(relative, entry.name)
            if is_excluded(name) or _SCRATCH_FILE.search(entry.name):
                continue
            if shallow:
                counts["files"] += 1
            elif entry.is_dir(follow_symlinks=False):
                queue += [] if SCRATCH.search(entry.name) else [name]
            elif entry.is_file(follow_symlinks=False):
                with suppress(OSError):
                    status = entry.stat(follow_symlinks=False)
                    counts["files"] += 1
                    counts["empty"] += status.st_size == 0
                    if not _SQLITE_FILE.search(name):  # those are compared without free pages
                        counts["bytes"] += status.st_size
                    elif len(databases) < MOST_DATABASES:
                        databases[name] = sqlite_bytes(entry.path)
    return {**counts, "complete": left > 0, "sqlite": databases}


def sqlite_bytes(path: str) -> int:
    """Return the bytes in use in an SQLite database; 0 for any other file.

    Only headers are read, because opening the database would take locks and create files. The
    newest copy of the first page may be in the write-ahead log.
    """
    if not stat.S_ISREG(os.stat(path).st_mode):
        return 0
    with open(path, "rb") as file:
        header = file.read(100)
    if len(header) < 100 or not header.startswith(b"SQLite format 3\0"):
        return 0
    page_size = int.from_bytes(header[16:18], "big")
    page_size = 65536 if page_size == 1 else page_size
    with suppress(OSError), open(f"{path}-wal", "rb", buffering=0) as log:
        salt = log.read(32)[16:24]
        for number in range(MOST_WAL_FRAMES):
            frame = os.pread(log.fileno(), 124, 32 + number * (24 + page_size))
            if len(frame) < 124 or frame[8:16] != salt:
                break
            header = frame[24:] if frame[:4] == b"\0\0\0\1" else header
    pages, _, free = struct.unpack("!III", header[28:40])
    return int(max(pages - free, 1) * page_size)
