"""How the last timed run of a schedule ended. systemd forgets that at each boot."""

from __future__ import annotations

from contextlib import suppress
from datetime import UTC, datetime
from pathlib import Path

import click
from pydantic import AwareDatetime, ValidationError

from blackstart.model.observed import Record
from blackstart.monitoring.schedule import Schedule
from blackstart.safety.private import private_directory, write_private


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
