"""A drill on a schedule, as a service and a timer of systemd.

The service's own file holds the whole schedule, in a section that systemd ignores: there is no
second place that could say something else.
"""

from __future__ import annotations

import json
import os
import re
import shlex
import sys
from collections.abc import Sequence
from contextlib import suppress
from datetime import date
from pathlib import Path
from typing import Annotated

from pydantic import AfterValidator, BaseModel, ConfigDict, Field, ValidationError

from blackstart.errors import UsageError
from blackstart.invocation import command_line
from blackstart.monitoring import systemd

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


def cron_line(schedule: Schedule, python: str) -> str:
    """The command for cron(8), where there is no systemd."""
    drill = shlex.join(schedule.command(python)).replace("%", "\\%")
    return f"cd {shlex.quote(schedule.directory)} && {drill}"


def shell_references(values: Sequence[str]) -> tuple[str, ...]:
    """References to variables of a shell, which a service does not have."""
    return tuple(dict.fromkeys(item for item in values if re.fullmatch(r"env:\w+", item)))


def files(name: str) -> tuple[Path, Path]:
    """The service and the timer of a schedule. Raises ``UsageError`` for what cannot be a name."""
    if "/" in name:
        raise UsageError(
            f"{name!r} is not a name of a schedule; see: {command_line('schedule list')}"
        )
    stem = systemd.directory() / f"{PREFIX}{name}"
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
        systemd.systemctl("daemon-reload")
        _forget_runs(wanted.name)  # of units that were deleted by hand
        systemd.systemctl("enable", "--now", units[1].name)
    except BaseException:
        take_away(wanted.name)
        raise


def take_away(name: str) -> None:
    """Stop the timer and remove both units. A drill that runs goes on to its end."""
    units = files(name)
    systemd.systemctl("disable", "--now", units[1].name, check=False)
    _forget_runs(name)
    for file in units:
        file.unlink(missing_ok=True)
    systemd.systemctl("daemon-reload", check=False)


def _forget_runs(name: str) -> None:
    """Drop what outlasts the units: the stamp of ``Persistent=``, and a failed state.

    With an old stamp, a new timer of that name would start at once for a run that it never missed.
    """
    service_file, timer_file = files(name)
    if systemd.systemctl("clean", "--what=state", timer_file.name, check=False).returncode != 0:
        # That command needs D-Bus, which small installations lack.
        own = os.environ.get("XDG_DATA_HOME") or "~/.local/share"
        stamps = Path("/var/lib" if os.geteuid() == 0 else own).expanduser() / "systemd/timers"
        with suppress(OSError):
            (stamps / f"stamp-{timer_file.name}").unlink()
    systemd.systemctl("reset-failed", service_file.name, check=False)
