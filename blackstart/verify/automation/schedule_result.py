"""Store the result of a schedule's last timed run, which systemd forgets at each boot."""

from contextlib import suppress
from datetime import UTC, datetime
from pathlib import Path

import click
from pydantic import AwareDatetime, ValidationError

from blackstart.model.values.observed import Record
from blackstart.runtime.permissions import private_directory, write_private
from blackstart.verify.automation.schedule import DrillSchedule
lazy from blackstart.verify.automation.notify import drills_directory

OUTCOMES = {"0": "pass", "1": "FAIL", "3": "unproven"}
"""The outcome that each exit code of a drill stands for."""
NOT_YET = "has not run yet"


class _LastScheduledRun(Record):
    written: AwareDatetime
    outcome: str


def describe_exit_code(code: int | str) -> str:
    """Return the outcome for an exit code of a drill."""
    return OUTCOMES.get(str(code), f"exit {code}")


def save_outcome(schedule: DrillSchedule, outcome: str) -> None:
    """Replace the stored result. Errors are printed, never raised."""
    file = _result_file(schedule)
    try:
        private_directory(file.parent)
        write_private(
            file, _LastScheduledRun(written=datetime.now(UTC), outcome=outcome).model_dump_json()
        )
    except OSError as error:
        click.echo(f"could not save the result of schedule {schedule.name}: {error}", err=True)


def outcome_since(schedule: DrillSchedule, triggered: datetime) -> str | None:
    """Return the stored result, or ``None`` if there is none or it is older than ``triggered``."""
    record = _read_last_run(schedule)
    return record.outcome if record and record.written >= triggered else None


def last_run_time(schedule: DrillSchedule) -> datetime | None:
    """Return when the result was last saved, by a timed run or by ``schedule add``."""
    record = _read_last_run(schedule)
    return record.written if record else None


def delete_outcome(schedule: DrillSchedule) -> None:
    """Delete the stored result, and its directory if that is then empty."""
    with suppress(OSError):
        _result_file(schedule).unlink()
        _result_file(schedule).parent.rmdir()


def _read_last_run(schedule: DrillSchedule) -> _LastScheduledRun | None:
    try:
        return _LastScheduledRun.model_validate_json(_result_file(schedule).read_bytes())
    except OSError, ValidationError:
        return None


def _result_file(schedule: DrillSchedule) -> Path:
    reports = Path(schedule.directory, drills_directory(schedule.words)).parent
    return reports / "schedules" / f"{schedule.name}.json"
