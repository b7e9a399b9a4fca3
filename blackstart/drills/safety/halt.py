"""The kill switch: make a running drill revert and stop, and prevent new ones from starting.

A halt is one file per site, next to the site's lock. So it works from any shell on this machine,
for any user, and whatever state the drill's process is in. The drills of other controllers are
halted through ``host_lease``.
"""

import json
import os
from datetime import UTC, datetime
from pathlib import Path

from blackstart.drills.safety.state_directory import (
    machine_directory,
    read_shared,
    unwritable_state_message,
    user_at_host,
    write_shared,
)
from blackstart.errors import UsageError
from blackstart.runtime.permissions import sudo_caller


def _halt_file(leases: Path, site: str) -> Path:
    return leases / f"{site}.halted"


def _stored_halt_files(leases: Path, site: str) -> list[Path]:
    """Return the site's halt file, and those that 0.1.0 left in a home directory."""
    states = [os.environ.get("XDG_STATE_HOME") or "~/.local/state"]
    if caller := sudo_caller():
        states.append(f"~{caller.name}/.local/state")
    homes = (os.path.expanduser(f"{state}/blackstart/leases") for state in states)  # noqa: PTH111 - never raises
    earlier = (_halt_file(Path(home), site) for home in homes if leases == machine_directory())
    return [_halt_file(leases, site), *filter(os.path.lexists, earlier)]


def halt(leases: Path, site: str, why: str) -> None:
    """Stop a site's drills until ``resume``, by writing its halt file atomically.

    Another user's existing halt is kept. Raises ``UsageError`` if the file cannot be written, in
    which case a running drill continues.
    """
    path = _halt_file(leases, site)
    now = datetime.now(UTC).isoformat(timespec="seconds")
    try:
        write_shared(path, json.dumps({"who": user_at_host(), "since": now, "why": why}))
    except OSError as error:
        if isinstance(error, PermissionError) and path.is_file():
            return
        raise UsageError(unwritable_state_message(path, error)) from error


def resume(leases: Path, site: str) -> bool:
    """Allow drills again, and return whether they were halted. Raises ``UsageError`` on failure."""
    found = False
    for path in _stored_halt_files(leases, site):
        try:
            path.unlink()
            found = True
        except FileNotFoundError:
            continue
        except PermissionError as error:
            said = _describe_halt_file(path) or "drills are halted"
            raise UsageError(f"{site}: {said}; only that user or root can resume drills") from error
        except OSError as error:
            raise UsageError(unwritable_state_message(path, error)) from error
    return found


def halt_reason(leases: Path, site: str) -> str | None:
    """Describe who halted this site's drills, when and why, or return ``None`` if nobody did.

    An unreadable halt file counts as a halt.
    """
    return next(filter(None, map(_describe_halt_file, _stored_halt_files(leases, site))), None)


def format_halt(user: str, since: str, reason: str) -> str:
    """Describe who halted drills, when and why."""
    return f"drills were halted by {user} at {since}: {reason}"


def _describe_halt_file(path: Path) -> str | None:
    try:
        holder = json.loads(read_shared(path))
        return format_halt(holder["who"], holder["since"], holder["why"])
    except FileNotFoundError:
        return None
    except OSError, ValueError, KeyError, TypeError:
        return "drills are halted (the halt file could not be read)"
