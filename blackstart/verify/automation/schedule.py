"""Define scheduled drills, and store each one as a systemd service and timer.

The service file contains the whole schedule, in a section that systemd ignores, so there is no
second copy that could disagree with it.
"""

import json
import os
import re
import shlex
import sys
from collections.abc import Iterator
from contextlib import suppress
from datetime import UTC, date, datetime, time
from pathlib import Path
from typing import Annotated, Any, Literal

from pydantic import AfterValidator, BaseModel, ConfigDict, Field, ValidationError

from blackstart.errors import Unproven, UsageError
from blackstart.linux.systemd import escape_specifiers, quote_unit_word
from blackstart.model.site.inventory import Inventory
from blackstart.runtime.invocation import blackstart_command
from blackstart.verify.automation import systemd

PREFIX = "blackstart-"
SECTION = "[X-Blackstart]"
_KEY = "Schedule="
STOP_TIMEOUT_S = 1800
"""How long systemd lets a drill revert its faults before it kills the drill."""
MAX_DELAY_S = 600.0
"""A run that starts more than this after its time and its jitter counts as missed."""
NAME = r"[a-z0-9][a-z0-9-]{0,40}"


def _require_one_line(text: str) -> str:
    if not text.isprintable():
        raise ValueError("the value contains a line break or another control character")
    return text


SingleLine = Annotated[str, AfterValidator(_require_one_line)]


class SchedulePause(BaseModel):
    """A range of days on which no drill runs, including the first and the last."""

    model_config = ConfigDict(frozen=True, extra="forbid")

    first: date
    last: date

    @classmethod
    def parse(cls, text: str) -> SchedulePause:
        """Parse ``2026-12-24`` or ``2026-12-24..2027-01-06``. Raises ``ValueError``."""
        first, dots, last = text.partition("..")
        pause = cls(
            first=date.fromisoformat(first), last=date.fromisoformat(last if dots else first)
        )
        if pause.last < pause.first:
            raise ValueError(f"the range {text} ends before it begins")
        return pause

    def __str__(self) -> str:
        return f"{self.first}..{self.last}" if self.first != self.last else f"{self.first}"


class DrillSchedule(BaseModel):
    """A drill that runs unattended at set times.

    Attributes:
        directory: The working directory, in which the drill writes its reports.
        calendar: A calendar expression of systemd.time(7).
        command: The command that runs the drills. Only ``rehearse`` is stored.
        words: Further arguments for that command.
        refuses_blockers: Whether an open critical finding refuses a rehearsal too.
    """

    model_config = ConfigDict(frozen=True, extra="forbid")

    name: Annotated[str, Field(pattern=f"^{NAME}$")]
    site: str
    inventory: SingleLine
    directory: SingleLine
    calendar: SingleLine
    jitter_s: Annotated[int, Field(ge=0, le=86400)] = 0
    pauses: tuple[SchedulePause, ...] = ()
    command: Literal["drill", "rehearse"] = Field("drill", exclude_if=lambda name: name == "drill")
    words: tuple[SingleLine, ...] = ()
    refuses_blockers: bool = False

    def pause_on(self, day: date) -> SchedulePause | None:
        """Return the pause that includes this day, if any."""
        return next((it for it in self.pauses if it.first <= day <= it.last), None)

    def drill_command(self, python: str, *, unattended: bool = True) -> list[str]:
        """Return the command line that runs the drill."""
        options = [f"--inventory={self.inventory}", f"--arm={self.site}", *self.words]
        options += ["--refuse-blockers"] * (self.refuses_blockers and unattended)
        options += ["--unattended"] * unattended
        return [python, "-P", "-m", "blackstart", self.command, *options]

    def own_command(self, python: str, *, unattended: bool = True) -> list[str]:
        """Return ``drill_command`` for an installed schedule, whose refusals can then name it."""
        return [*self.drill_command(python, unattended=unattended), f"--of-schedule={self.name}"]

    def replacement_command(self, option: str) -> str:
        """Return the shell command that adds this schedule again, with an option for its drill."""
        options = [self.name, "--inventory", self.inventory, "--on", self.calendar]
        options += [f"--jitter={self.jitter_s}s"] * bool(self.jitter_s)
        options += [f"--except={pause}" for pause in self.pauses]
        options += ["--rehearse"] * (self.command == "rehearse")
        add = f"schedule add {shlex.join([*options, '--', option, *self.words])}"
        steps = [f"cd {shlex.quote(self.directory)}"] * (Path(self.directory) != Path.cwd())
        return " && ".join([*steps, blackstart_command(add)])


def next_drill_time(schedule: DrillSchedule, after: datetime | None = None) -> datetime | None:
    """Return the next time of a schedule outside its pauses, or ``None`` if there is none."""
    try:
        due = systemd.next_elapse(schedule.calendar, after or datetime.now(UTC))
        while pause := schedule.pause_on(due.astimezone().date()):
            end = datetime.combine(pause.last, time(23, 59, 59)).astimezone()
            due = systemd.next_elapse(schedule.calendar, end)
    except UsageError, ValueError, OverflowError:
        return None
    return due


def drill_times(schedule: DrillSchedule) -> Iterator[datetime]:
    """Yield the coming times of a schedule outside its pauses."""
    due = None
    while due := next_drill_time(schedule, due):
        yield due


def format_service(schedule: DrillSchedule, python: str, state: str = "") -> str:
    """Return the text of the service file.

    systemd sends SIGTERM only to the main process, so that the drill can revert its faults.
    ``state`` is the directory of locks and halts, if it is not the default one.
    """
    command = [python, "-P", "-m", "blackstart", "schedule", "run", schedule.name, "--timed"]
    environment = f"Environment={quote_unit_word(f'BLACKSTART_STATE={state}')}\n" if state else ""
    return f"""\
# Written by blackstart schedule add. To remove it: blackstart schedule remove {schedule.name}
[Unit]
Description=blackstart drill {schedule.name} on {schedule.site}
After=network-online.target
Wants=network-online.target

[Service]
Type=oneshot
WorkingDirectory={escape_specifiers(schedule.directory)}
{environment}{systemd.format_start(command)}
KillMode=mixed
TimeoutStopSec={STOP_TIMEOUT_S}

{SECTION}
{_KEY}{schedule.model_dump_json()}
"""


def format_timer(schedule: DrillSchedule) -> str:
    """Return the text of the schedule's systemd timer file.

    If a run was missed, systemd starts the service late; it then only reports the miss.
    """
    description = f"Timer for the scheduled drill {schedule.name} on {schedule.site}"
    return systemd.format_timer(description, schedule.calendar, schedule.jitter_s)


def read_schedule(file: Path) -> DrillSchedule:
    """Read the schedule from a service file. Raises ``UsageError``."""
    name = file.stem.removeprefix(PREFIX)
    try:
        lines = file.read_text().splitlines()
    except FileNotFoundError as error:
        raise UsageError(
            f"there is no schedule '{name}'; see: {blackstart_command('schedule list')}"
        ) from error
    except (OSError, UnicodeDecodeError) as error:
        raise UsageError(f"{file} could not be read: {error}") from error
    values = [line.removeprefix(_KEY) for line in lines if line.startswith(_KEY)]
    try:
        return DrillSchedule.model_validate(json.loads(values[-1]))
    except (IndexError, ValueError, ValidationError) as error:
        raise UsageError(
            f"{file} is damaged or was written by another version of blackstart; remove it with: "
            + blackstart_command(f"schedule remove {shlex.quote(name)}")
        ) from error


def cron_command(directory: str, command: list[str]) -> str:
    """Return a command for a crontab entry, for machines without systemd."""
    return f"cd {shlex.quote(directory)} && {shlex.join(command)}".replace("%", "\\%")


def find_environment_secrets(inventory: Inventory) -> list[str]:
    """Return the inventory's ``env:`` references, which a timer cannot resolve."""
    texts = _strings_in(inventory.model_dump(mode="json"))
    return [*dict.fromkeys(text for text in texts if re.fullmatch(r"env:\w+", text))]


def reject_environment_secrets(inventory: Inventory) -> None:
    """Raise ``UsageError`` if the inventory has ``env:`` secrets."""
    if references := find_environment_secrets(inventory):
        raise UsageError(
            f"a systemd timer cannot read your shell's variables: {', '.join(references)}; put "
            "each secret in a file that only you can read, and write file:/path in the inventory"
        )


def _strings_in(value: Any) -> Iterator[str]:
    if isinstance(value, str):
        yield value
    elif isinstance(value, dict | list):
        for item in value.values() if isinstance(value, dict) else value:
            yield from _strings_in(item)


def unit_name(name: str) -> str:
    """Return the systemd unit name of a schedule. Raises ``UsageError`` for an invalid name."""
    if "/" in name or "@" in name:
        raise UsageError(
            f"{name!r} is not a valid schedule name; see: {blackstart_command('schedule list')}"
        )
    return f"{PREFIX}{name}"


def list_timer_files() -> list[Path]:
    """Return the timer files of all scheduled drills, without those of the nightly watch."""
    timers = systemd.unit_directory().glob(f"{PREFIX}*.timer")
    return sorted(file for file in timers if "@" not in file.name)


def schedules_of(inventory_file: Path) -> Iterator[DrillSchedule]:
    """Yield the installed schedules that use an inventory."""
    for timer in list_timer_files():
        with suppress(UsageError):  # a damaged schedule names no site; `schedule list` reports it
            schedule = read_schedule(timer.with_suffix(".service"))
            if Path(schedule.inventory).resolve() == inventory_file.resolve():
                yield schedule


def install_schedule(schedule: DrillSchedule) -> None:
    """Install and start the timer of a schedule, in place of the site's one of that name.

    Raises ``UsageError`` if another site has the name, and ``Unproven`` for systemd's errors.
    """
    unit = unit_name(schedule.name)
    files, previous = systemd.unit_files(unit), []
    if systemd.is_installed(unit):
        if (site := read_schedule(files[0]).site) != schedule.site:
            raise UsageError(
                f"the site {site} has a schedule '{schedule.name}'; choose another name, or first "
                f"run: {blackstart_command(f'schedule remove {schedule.name}')}"
            )
        previous = [file.read_text() for file in files if file.exists()]
        systemd.remove_timer(unit)  # a running timer would catch up on the new calendar
    service = format_service(schedule, sys.executable, os.environ.get("BLACKSTART_STATE", ""))
    try:
        systemd.install_timer(unit, service, format_timer(schedule))
    except Unproven:
        if len(previous) == len(files):
            systemd.install_timer(unit, *previous)
        raise
