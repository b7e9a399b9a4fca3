"""A drill on a schedule, as a service and a timer of systemd.

The service's own file holds the whole schedule, in a section that systemd ignores: there is no
second place that could say something else.
"""

from __future__ import annotations

import json
import os
import re
import shlex
import subprocess
import sys
from collections.abc import Mapping, Sequence
from contextlib import suppress
from datetime import UTC, date, datetime
from pathlib import Path
from typing import Annotated

import click
from pydantic import AfterValidator, AwareDatetime, BaseModel, ConfigDict, Field, ValidationError

from blackstart.errors import Unproven, UsageError
from blackstart.invocation import command_line
from blackstart.model.observed import Record
from blackstart.pace import paced
from blackstart.safety.private import private_directory, write_private

PREFIX = "blackstart-"
SECTION = "[X-Blackstart]"
_KEY = "Schedule="
STOP_S = 1800
"""How long systemd waits for a drill to roll back before it kills it."""
LATE_S = 600.0
"""A run may begin this many seconds after its time and its jitter; then it counts as missed."""
NAME = r"[a-z0-9][a-z0-9-]{0,40}"


def _one_line(text: str) -> str:
    if not text.isprintable():
        raise ValueError("it has a line break or another control character")
    return text


Text = Annotated[str, AfterValidator(_one_line)]


class Pause(BaseModel):
    """Days without drills, both included."""

    model_config = ConfigDict(frozen=True, extra="forbid")

    first: date
    last: date

    @classmethod
    def of(cls, text: str) -> Pause:
        """From ``2026-12-24`` or ``2026-12-24..2027-01-06``. Raises ``ValueError``."""
        first, dots, last = text.partition("..")
        found = cls(
            first=date.fromisoformat(first), last=date.fromisoformat(last if dots else first)
        )
        if found.last < found.first:
            raise ValueError(f"{text}: it ends before it begins")
        return found

    def __str__(self) -> str:
        return f"{self.first}..{self.last}" if self.first != self.last else f"{self.first}"


class Schedule(BaseModel):
    """When a drill runs by itself. ``calendar`` is in systemd's words (systemd.time(7)).

    ``directory`` is where it runs and writes its reports; ``words`` go to ``blackstart drill``.
    """

    model_config = ConfigDict(frozen=True, extra="forbid")

    name: Annotated[str, Field(pattern=f"^{NAME}$")]
    site: str
    inventory: Text
    directory: Text
    calendar: Text
    jitter_s: Annotated[int, Field(ge=0, le=86400)] = 0
    pauses: tuple[Pause, ...] = ()
    words: tuple[Text, ...] = ()

    @property
    def unit(self) -> str:
        """The name of its units, without a suffix."""
        return f"{PREFIX}{self.name}"

    def paused(self, today: date) -> Pause | None:
        """The pause that includes this day."""
        return next((it for it in self.pauses if it.first <= today <= it.last), None)

    def command(self, python: str, *, unattended: bool = True) -> list[str]:
        """The drill itself."""
        own = [f"--inventory={self.inventory}", f"--arm={self.site}", *self.words]
        return [python, "-P", "-m", "blackstart", "drill", *own, *["--unattended"] * unattended]


def service(schedule: Schedule, python: str, state: str = "") -> str:
    """The service's file. SIGTERM goes to the drill alone, which rolls back first.

    ``state`` is the directory of locks and halts, where it is not the usual one.
    """
    environment = f"Environment={_quoted(f'BLACKSTART_STATE={state}')}\n" if state else ""
    return f"""\
# Written by blackstart schedule add; taken away by: blackstart schedule remove {schedule.name}
[Unit]
Description=blackstart drill {schedule.name} on {schedule.site}
After=network-online.target
Wants=network-online.target

[Service]
Type=oneshot
WorkingDirectory={_percent(schedule.directory)}
{environment}ExecStart={_quoted(python)} -P -m blackstart schedule run {schedule.name} --timed
KillMode=mixed
TimeoutStopSec={STOP_S}

{SECTION}
{_KEY}{schedule.model_dump_json()}
"""


def timer(schedule: Schedule) -> str:
    """The timer's file. A missed run is started late, so that it can be told (``is_late``)."""
    return f"""\
[Unit]
Description=Time for the blackstart drill {schedule.name} on {schedule.site}

[Timer]
OnCalendar={_percent(schedule.calendar)}
RandomizedDelaySec={schedule.jitter_s}
Persistent=true

[Install]
WantedBy=timers.target
"""


def _percent(text: str) -> str:
    """``%`` begins a specifier in a unit's file."""
    return text.replace("%", "%%")


def _quoted(word: str) -> str:
    """A word in a unit's file (systemd.syntax(7))."""
    escaped = word.replace("\\", "\\\\").replace('"', '\\"')
    return _percent(f'"{escaped}"' if re.search(r"[^\w@%+=:,./-]", word) else escaped)


def read(file: Path) -> Schedule:
    """The schedule in a service's file. Raises ``UsageError``."""
    name = file.stem.removeprefix(PREFIX)
    try:
        lines = file.read_text("utf-8").splitlines()
    except FileNotFoundError as error:
        raise UsageError(
            f"there is no schedule '{name}'; see: {command_line('schedule list')}"
        ) from error
    except (OSError, UnicodeDecodeError) as error:
        raise UsageError(f"{file}: cannot be read: {error}") from error
    held = [line.removeprefix(_KEY) for line in lines if line.startswith(_KEY)]
    try:
        return Schedule.model_validate(json.loads(held[-1]))
    except (IndexError, ValueError, ValidationError) as error:
        raise UsageError(
            f"{file}: this is not a schedule of this version; remove it with: "
            + command_line(f"schedule remove {shlex.quote(name)}")
        ) from error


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


def cron_line(schedule: Schedule, python: str) -> str:
    """The command for cron(8), where there is no systemd."""
    drill = shlex.join(schedule.command(python)).replace("%", "\\%")
    return f"cd {shlex.quote(schedule.directory)} && {drill}"


def shell_references(values: Sequence[str]) -> tuple[str, ...]:
    """References to variables of a shell, which a service does not have."""
    return tuple(dict.fromkeys(item for item in values if re.fullmatch(r"env:\w+", item)))


# --- Services and timers of systemd on this machine, for drills that run by themselves.
#
# Root's belong to the machine, a user's to that user.

ANSWER_S = paced(30.0)
BOOTED = Path("/run/systemd/system")
"""Exists only where systemd runs (sd_booted(3))."""


def directory() -> Path:
    """Where the units are."""
    if os.geteuid() == 0:
        return Path("/etc/systemd/system")
    return Path(os.environ.get("XDG_CONFIG_HOME") or "~/.config").expanduser() / "systemd/user"


def files(name: str) -> tuple[Path, Path]:
    """The service and the timer of a schedule. Raises ``UsageError`` for what cannot be a name."""
    if "/" in name:
        raise UsageError(
            f"{name!r} is not a name of a schedule; see: {command_line('schedule list')}"
        )
    stem = directory() / f"{PREFIX}{name}"
    return stem.with_name(f"{stem.name}.service"), stem.with_name(f"{stem.name}.timer")


def install(wanted: Schedule) -> None:
    """Write both units and start the timer; nothing is left of them when that fails.

    Raises ``UsageError`` for a name that is taken, ``Unproven`` with systemd's own words.
    """
    units = files(wanted.name)
    if any(map(os.path.lexists, units)):
        raise UsageError(
            f"there is a schedule '{wanted.name}' already; give this one another name, or first: "
            + command_line(f"schedule remove {wanted.name}")
        )
    state = os.environ.get("BLACKSTART_STATE", "")
    texts = service(wanted, sys.executable, state), timer(wanted)
    try:
        for file, text in zip(units, texts, strict=True):
            file.parent.mkdir(parents=True, exist_ok=True)
            file.write_text(text, "utf-8")
        systemctl("daemon-reload")
        _forget_runs(wanted.name)  # of units that were deleted by hand
        systemctl("enable", "--now", units[1].name)
    except BaseException:
        take_away(wanted.name)
        raise


def take_away(name: str) -> None:
    """Stop the timer and remove both units. A drill that runs goes on to its end."""
    units = files(name)
    systemctl("disable", "--now", units[1].name, check=False)
    _forget_runs(name)
    for file in units:
        file.unlink(missing_ok=True)
    systemctl("daemon-reload", check=False)


def _forget_runs(name: str) -> None:
    """Drop what outlasts the units: the stamp of ``Persistent=``, and a failed state.

    With an old stamp, a new timer of that name would start at once for a run that it never missed.
    """
    service_file, timer_file = files(name)
    if systemctl("clean", "--what=state", timer_file.name, check=False).returncode != 0:
        # That command needs D-Bus, which small installations lack.
        own = os.environ.get("XDG_DATA_HOME") or "~/.local/share"
        stamps = Path("/var/lib" if os.geteuid() == 0 else own).expanduser() / "systemd/timers"
        with suppress(OSError):
            (stamps / f"stamp-{timer_file.name}").unlink()
    systemctl("reset-failed", service_file.name, check=False)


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


# --- How the last timed run of a schedule ended. systemd forgets that at each boot.


class _LastRun(Record):
    written: AwareDatetime
    outcome: str


def save(schedule: Schedule, outcome: str) -> None:
    """Replace the record; a failure to write it is printed and stops nothing."""
    file = _file(schedule)
    try:
        private_directory(file.parent)
        write_private(file, _LastRun(written=datetime.now(UTC), outcome=outcome).model_dump_json())
    except OSError as error:
        click.echo(f"the result of {schedule.name} is not recorded: {error}", err=True)


def outcome_since(schedule: Schedule, triggered: datetime) -> str | None:
    """The recorded outcome; ``None`` without one, and for that of an earlier run."""
    try:
        record = _LastRun.model_validate_json(_file(schedule).read_bytes())
    except (OSError, ValidationError):
        return None
    return record.outcome if record.written >= triggered else None


def forget(schedule: Schedule) -> None:
    """Remove the record, and its directory with the last one."""
    with suppress(OSError):
        _file(schedule).unlink()
        _file(schedule).parent.rmdir()


def _file(schedule: Schedule) -> Path:
    from blackstart.monitoring.notify import drills_in

    reports = Path(schedule.directory, drills_in(schedule.words)).parent
    return reports / "schedules" / f"{schedule.name}.json"
