"""Services and timers of systemd on this machine."""

from __future__ import annotations

import os
import re
import subprocess
from collections.abc import Mapping
from datetime import UTC, datetime
from pathlib import Path

from blackstart.errors import Unproven, UsageError
from blackstart.pace import paced

ANSWER_S = paced(30.0)
BOOTED = Path("/run/systemd/system")
"""Exists only where systemd runs (sd_booted(3))."""


def directory() -> Path:
    """Where the units are."""
    if os.geteuid() == 0:
        return Path("/etc/systemd/system")
    return Path(os.environ.get("XDG_CONFIG_HOME") or "~/.config").expanduser() / "systemd/user"


def next_after(answer: str) -> datetime:
    """The time in an answer of ``systemd-analyze calendar``. Raises ``ValueError`` without one.

    It has the local time, and a line with UTC unless the zone never differs from that, whatever
    the zone is called (GMT, -00).
    """
    line = re.search(r"\(in UTC\): (.+)", answer) or re.search(
        r"Next elapse: (.+ (UTC|UCT|GMT|[+-]00))$", answer, re.MULTILINE
    )
    if line is None:
        raise ValueError(answer.strip() or "no answer")
    return utc_time(line[1])


def utc_time(text: str) -> datetime:
    """A timestamp of systemd that is known to be in UTC. Raises ``ValueError``."""
    return datetime.fromisoformat(" ".join(text.split()[1:3])).replace(tzinfo=UTC)


def last_trigger(unit: str) -> datetime | None:
    """When a timer last started its service; after a boot, its first start if it never did."""
    done = _asked([*control(), "show", "--property=LastTriggerUSec", "--value", unit], TZ="UTC")
    try:
        return utc_time(done.stdout)
    except ValueError:
        return None


def following(calendar: str, after: datetime) -> datetime:
    """The next time of a calendar expression. Raises ``UsageError`` for one that has none."""
    words = ["systemd-analyze", "calendar", f"--base-time=@{after.timestamp():.0f}", "--", calendar]
    done = _asked(words)
    try:
        return next_after(done.stdout)
    except ValueError as error:
        said = (done.stderr or str(error)).strip()
        raise UsageError(
            f"--on {calendar!r}: {said}; write it as systemd.time(7) has it, such as 'Sat 03:00'"
        ) from error


def was_due(calendar: str, since: datetime, now: datetime) -> bool:
    """Whether a schedule had a time between the two. Raises ``UsageError`` for no calendar."""
    try:
        return following(calendar, since) <= now
    except UsageError:  # a single time that has passed never comes again
        following(calendar, datetime.fromtimestamp(0, UTC))
        return False


def shown(unit: str, *names: str) -> Mapping[str, str]:
    """Properties of a unit; those without a value are left out. Raises ``Unproven``."""
    answer = systemctl("show", f"--property={','.join(names)}", unit).stdout
    pairs = (line.partition("=") for line in answer.splitlines())
    return {name: value for name, _, value in pairs if value not in {"", "n/a"}}


def control() -> list[str]:
    """systemctl(1) for the manager that these units belong to."""
    return ["systemctl"] if os.geteuid() == 0 else ["systemctl", "--user"]


def systemctl(*words: str, check: bool = True) -> subprocess.CompletedProcess[str]:
    """Raises ``Unproven`` with systemd's own words, without ``check`` only when it is not there."""
    done = _asked([*control(), *words])
    if check and done.returncode != 0:
        raise Unproven(f"systemctl {' '.join(words)}: {done.stderr.strip()}")
    return done


def _asked(words: list[str], **variables: str) -> subprocess.CompletedProcess[str]:
    environment = {**os.environ, "LC_ALL": "C", **variables}
    try:
        return subprocess.run(
            words, capture_output=True, text=True, timeout=ANSWER_S, check=False, env=environment
        )
    except (OSError, subprocess.TimeoutExpired) as error:
        raise Unproven(f"{words[0]}: {error}") from error
