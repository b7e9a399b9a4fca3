"""Warn once, ahead of the run, of each scheduled drill that would not run."""

from collections.abc import Collection
from pathlib import Path

import click

from blackstart.errors import Unproven
from blackstart.model.results.schedule_outlook import DrillPrecheckResult, RunRefusalReason
from blackstart.verify.automation import systemd
from blackstart.verify.automation.outlook import read_outlook
from blackstart.verify.automation.schedule import (
    DrillSchedule,
    next_drill_time,
    schedules_of,
    unit_name,
)
from blackstart.verify.automation.watch.timing import format_time


def track_schedules(
    inventory_file: Path, reported: Collection[str]
) -> tuple[tuple[str, ...], list[str]]:
    """Return the keys of all obstacles to a site's schedules, and the lines about the new ones."""
    keys: list[str] = []
    lines: list[str] = []
    for schedule in schedules_of(inventory_file):
        prefix = f"{schedule.name} "
        try:
            if (due := next_drill_time(schedule)) is None:
                continue
            outlook = _stopped_timer(schedule) or read_outlook(schedule, due)
        except Unproven as error:
            click.echo(f"could not check the schedule {schedule.name}: {error}", err=True)
            keys += [key for key in reported if key.startswith(prefix)]
            continue
        for heading, obstacles in (
            (f"on {format_time(due)} would be refused", outlook.obstacles),
            ("needs a longer consent", outlook.later_obstacles),
        ):
            texts = {prefix + obstacle.key: obstacle.text for obstacle in obstacles}
            keys += texts
            if new := dict.fromkeys(text for key, text in texts.items() if key not in reported):
                lines.append(f"The drill {schedule.name} {heading}")
                lines += [f"  {text}" for text in new]
    return tuple(keys), lines


def _stopped_timer(schedule: DrillSchedule) -> DrillPrecheckResult | None:
    if text := systemd.describe_stopped_timer(unit_name(schedule.name)):
        return DrillPrecheckResult(obstacles=(RunRefusalReason(key="timer", text=text),))
    return None
