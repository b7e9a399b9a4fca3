"""The kill switch: a running drill reverts and stops, and no other may start.

One file for each site beside its lock, so that it works from any shell of this machine, for every
user and in any state of the drill's process.
"""

from __future__ import annotations

import json
from datetime import UTC, datetime
from pathlib import Path

from blackstart.errors import UsageError
from blackstart.safety.place import earlier_directories, no_place, read_shared, who, write_shared


def _file(leases: Path, site: str) -> Path:
    return leases / f"{site}.halted"


def halt(leases: Path, site: str, why: str) -> None:
    """Stop drills of a site until ``resume``; the file is written completely or not at all.

    An existing halt of another user stays. Raises ``UsageError`` when it cannot be written: a
    running drill then continues.
    """
    path = _file(leases, site)
    now = datetime.now(UTC).isoformat(timespec="seconds")
    try:
        write_shared(path, json.dumps({"who": who(), "since": now, "why": why}))
    except OSError as error:
        if isinstance(error, PermissionError) and path.is_file():
            return
        raise UsageError(no_place(path, error)) from error


def resume(leases: Path, site: str) -> bool:
    """Allow drills again; returns whether they were halted. Raises ``UsageError`` on failure."""
    found = False
    for directory in (leases, *earlier_directories(leases)):
        path = _file(directory, site)
        try:
            path.unlink()
            found = True
        except FileNotFoundError:
            continue
        except PermissionError as error:
            said = _said(path) or "drills are halted"
            raise UsageError(f"{site}: {said}; only that user or root can resume drills") from error
        except OSError as error:
            raise UsageError(no_place(path, error)) from error
    return found


def halted(leases: Path, site: str) -> str | None:
    """Who halted drills of this site, when and why; ``None`` when they are not halted.

    An unreadable file counts as a halt.
    """
    said = (_said(_file(directory, site)) for directory in (leases, *earlier_directories(leases)))
    return next((text for text in said if text is not None), None)


def _said(path: Path) -> str | None:
    try:
        holder = json.loads(read_shared(path))
        return f"drills were halted by {holder['who']} at {holder['since']}: {holder['why']}"
    except FileNotFoundError:
        return None
    except (OSError, ValueError, KeyError, TypeError):
        return "drills are halted (the halt file could not be read)"
