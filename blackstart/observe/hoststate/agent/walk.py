"""Count the files of one directory, within fixed limits.

Only the first 1,000 entries below a directory are counted.
"""

from __future__ import annotations

import os
import re
from collections import deque
from collections.abc import Callable
from contextlib import suppress
from itertools import islice

from blackstart.linux.canaries import CANARY_PREFIX
from blackstart.observe.hoststate.agent.accounts import READ, SEARCH, ProcessCredentials
from blackstart.observe.hoststate.agent.jobs import Json
from blackstart.observe.hoststate.agent.sqlite import measure_databases

MOST_ENTRIES = 1000
MOST_DATABASES = 8
SCRATCH = re.compile(
    r"(?i)cache|scratch|transcod|thumb|(^|[^a-z])(te?mp(dir)?|logs?|sessions?|spool|queue|locks?"
    r"|incomplete|trash|previews?|segments?|hls|staging|pg_wal|pg_stat(_tmp)?|wal)($|[^a-z])"
)
"""Matches the names of directories, options and variables whose files are not worth keeping."""
SCRATCH_FILE = re.compile(
    r"(-wal|-shm|-journal|\.(pid|lock|te?mp|part|swp|cache|log(\.\w+)*))$"
    r"|^(sess_|te?mp[\w.-]{6,8}$|scratch|nohup\.out$)|(cache|session|thumb|queue).*\.(db|sqlite3?)$"
)
_SQLITE_FILE = re.compile(r"\.(db|sqlite3?|db3)$")


def count_files(
    path: str,
    is_excluded: Callable[[str], bool],
    *,
    shallow: bool = False,
    reader: ProcessCredentials | None = None,
) -> Json:
    """Count the files below a path, breadth first. Raises ``OSError`` if it cannot be listed.

    ``is_excluded`` takes a relative path. A ``shallow`` count lists only the directory itself.
    Symbolic links are not followed; ``links`` has their targets by relative path. ``unreadable``
    counts the files that the ``reader`` may not read.
    """
    counts = {"files": 0, "bytes": 0, "empty": 0, "unreadable": 0}
    databases: dict[str, str] = {}
    links: dict[str, str] = {}
    queue, left = deque([("", _denies(reader, SEARCH, path))]), MOST_ENTRIES
    while queue and left > 0:
        relative, is_closed = queue.popleft()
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
            is_scratch = entry.name.startswith(CANARY_PREFIX) or SCRATCH_FILE.search(entry.name)
            if is_scratch or is_excluded(name):
                continue
            if shallow:
                counts["files"] += 1
            elif entry.is_dir(follow_symlinks=False):
                inner = (name, is_closed or _denies(reader, SEARCH, entry.path))
                queue += [] if SCRATCH.search(entry.name) else [inner]
            elif entry.is_symlink():
                with suppress(OSError):
                    links[name] = os.readlink(entry.path)
            elif entry.is_file(follow_symlinks=False):
                with suppress(OSError):
                    status = entry.stat(follow_symlinks=False)
                    counts["files"] += 1
                    counts["empty"] += status.st_size == 0
                    counts["unreadable"] += is_closed or _denies(reader, READ, entry.path)
                    if not _SQLITE_FILE.search(name):  # those are compared without free pages
                        counts["bytes"] += status.st_size
                    elif len(databases) < MOST_DATABASES:
                        databases[name] = entry.path
    return {**counts, "complete": left > 0, "links": links, **measure_databases(databases)}


def _denies(reader: ProcessCredentials | None, access: int, path: str) -> bool:
    with suppress(OSError):
        return reader is not None and not reader.allow(access, path, os.stat(path))
    return False
