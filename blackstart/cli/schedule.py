"""``blackstart schedule``: drills that run by themselves, by timers of systemd."""

from __future__ import annotations

import os
import sys
from collections.abc import Iterator, Mapping
from contextlib import suppress
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Any

import click
from pydantic import ValidationError

from blackstart.cli.options import INVENTORY
from blackstart.errors import Unproven, UsageError
from blackstart.invocation import command_line
from blackstart.loader.inventory import load
from blackstart.model.quantities import parse_duration
from blackstart.monitoring import schedule as scheduled
from blackstart.monitoring import schedule_result, systemd
from blackstart.monitoring.schedule import (
    LATE_S,
    PREFIX,
    Pause,
    Schedule,
    cron_line,
    read,
    shell_references,
)
from blackstart.signals import run_to_its_end

MISSED = "its time passed while this machine was off; no drill was made"
ENDED = {"0": "pass", "1": "FAIL", "3": "unproven"}
"""What the exit code of a drill says."""
NOT_YET = "has not run yet"


@click.group()
def schedule() -> None:
    """Run drills by themselves, at times that suit the site.

    A timer of systemd starts each: the machine's own for root, else the user's. An unattended drill
    must have passed three times on the same target with a person watching; one site has one drill
    at a time, and a missed run is told and not made up for.
    """


@schedule.command(context_settings={"ignore_unknown_options": True})
@click.argument("name")
@INVENTORY
@click.option("--on", "calendar", required=True, help="When: 'Sat 03:00' (systemd.time(7)).")
@click.option("--jitter", default="0s", show_default=True, help="Begin up to this much later.")
@click.option(
    "--except",
    "pauses",
    multiple=True,
    metavar="DAY[..DAY]",
    help="No drill on these days, such as 2026-12-24..2027-01-06.",
)
@click.argument("drill_args", nargs=-1, type=click.UNPROCESSED)
def add(  # noqa: PLR0913, PLR0917 - a parameter each
    name: str,
    inventory_file: str,
    calendar: str,
    jitter: str,
    pauses: tuple[str, ...],
    drill_args: tuple[str, ...],
) -> None:
    """Have a drill run by itself. Further arguments are those of ``blackstart drill``.

    \b
      blackstart schedule add weekly --inventory inventory/home.yaml --on 'Sat 03:00' -- -k pve1
    """
    if "--simulated" in drill_args:
        raise UsageError(
            "a simulated drill proves nothing, so nobody needs it regularly; leave out --simulated"
        )
    inventory = load(Path(inventory_file))
    references = shell_references(tuple(_texts(inventory.model_dump(mode="json"))))
    if references:
        raise UsageError(
            f"a timer does not have the variables of your shell: {', '.join(references)}; keep "
            "each secret in a file that only you can read, and write file:/path in the inventory"
        )
    try:
        wanted = Schedule(
            name=name,
            site=inventory.site,
            inventory=str(Path(inventory_file).absolute()),
            directory=str(Path.cwd()),
            calendar=calendar,
            jitter_s=round(parse_duration(jitter)),
            pauses=tuple(map(Pause.of, pauses)),
            words=drill_args,
        )
    except ValidationError as error:
        wrong = "; ".join(f"{it['loc'][0]}: {it['msg']}" for it in error.errors())
        raise UsageError(f"this is not a schedule: {wrong}") from error
    except ValueError as error:
        raise UsageError(f"this is not a schedule: {error}") from error
    if not systemd.BOOTED.is_dir():
        line = cron_line(wanted, sys.executable)
        raise UsageError(f"systemd does not run here; a line for cron or a CI schedule: {line}")
    begins = systemd.following(calendar, datetime.now(UTC))
    scheduled.install(wanted)
    schedule_result.save(wanted, NOT_YET)
    click.echo(f"{name}: next on {begins:%a %Y-%m-%d %H:%M} UTC")
    if os.geteuid() != 0:
        click.echo("it runs while you are logged in; for always: loginctl enable-linger")
    click.echo(f"try it now, and stay with it: {command_line(f'schedule run {name}')}")


def _texts(value: Any) -> Iterator[str]:
    """All texts in JSON-like data."""
    if isinstance(value, str):
        yield value
    elif isinstance(value, dict | list):
        for item in value.values() if isinstance(value, dict) else value:
            yield from _texts(item)


@schedule.command(name="list")
def list_schedules() -> None:
    """Show each schedule: when it ran, how that ended, when it runs next.

    Exit code 0: all timers run; 1: one does not, so that its drill never begins.
    """
    found = sorted(systemd.directory().glob(f"{PREFIX}*.timer"))
    if not found:
        click.echo(f"there is no schedule; begin with: {command_line('schedule add --help')}")
    dead = 0
    for file in found:
        name, service = file.stem.removeprefix(PREFIX), file.with_suffix(".service")
        timer = systemd.shown(file.name, "ActiveState", "NextElapseUSecRealtime", "LastTriggerUSec")
        runs = timer.get("ActiveState") == "active"
        recorded = None
        try:
            held = read(service)
            if triggered := systemd.last_trigger(file.name):
                recorded = schedule_result.outcome_since(held, triggered)
            about = f"{held.site}, {held.calendar}"
        except UsageError as error:
            about, runs = str(error), False
        if runs:
            click.echo(f"{name}: {about}; next {timer.get('NextElapseUSecRealtime', 'never')}")
        else:
            dead += 1
            start = " ".join([*systemd.control(), "start", file.name])
            click.echo(f"{name}: {about}; ITS TIMER IS OFF, so it never runs: {start}")
        ended = systemd.shown(
            service.name, "ActiveState", "Result", "ExecMainStatus", "ExecMainStartTimestamp"
        )
        click.echo(f"  {_last(timer.get('LastTriggerUSec'), ended, recorded)}")
    sys.exit(1 if dead else 0)


def _last(at: str | None, ended: Mapping[str, str], recorded: str | None = None) -> str:
    """How the last run ended, by systemd's properties of the service and the run's own record.

    systemd also shows status 0 for a service that has not run since the boot, and for a day that
    was left out.
    """
    if ended.get("ActiveState") == "activating":
        return "runs now"
    if at is None:
        return NOT_YET
    code, result = ended.get("ExecMainStatus", "?"), ended.get("Result", "?")
    if result == "exit-code":
        outcome = _outcome(code)
    elif result != "success":  # the status is then the number of a signal, or 0
        outcome = f"did not finish ({result})"
    elif recorded is not None:
        outcome = recorded
    elif "ExecMainStartTimestamp" in ended:
        outcome = _outcome(code)
    else:
        outcome = "result unknown, none was recorded before the last boot"
    return NOT_YET if outcome == NOT_YET else f"last {at}: {outcome}"


def _outcome(code: int | str) -> str:
    return ENDED.get(str(code), f"exit {code}")


@schedule.command()
@click.argument("name")
def remove(name: str) -> None:
    """Take a schedule away. A drill that runs now goes on to its end."""
    if not any(map(os.path.lexists, scheduled.files(name))):
        raise UsageError(f"there is no schedule '{name}'; see: {command_line('schedule list')}")
    with suppress(UsageError):  # a damaged schedule is removed, too
        schedule_result.forget(read(scheduled.files(name)[0]))
    scheduled.take_away(name)
    click.echo(f"{name}: taken away")


@schedule.command()
@click.argument("name")
@click.option("--timed", is_flag=True, help="As its timer does: not on days left out, nor late.")
def run(name: str, timed: bool) -> None:
    """Run a schedule's drill now, with you watching. Exit code: that of the drill."""
    from blackstart.model.verdict import Verdict
    from blackstart.monitoring import notify as telling
    from blackstart.monitoring.message import compose

    held = read(scheduled.files(name)[0])
    now = datetime.now(UTC)
    if timed:
        pause = held.paused(now.astimezone().date())
        if pause is not None:
            click.echo(f"{name}: no drill today ({pause})")
            schedule_result.save(held, f"no drill on that day ({pause})")
            return
        since = now - timedelta(seconds=LATE_S + held.jitter_s)
        if not systemd.was_due(held.calendar, since, now):
            missed = f"{name}: {MISSED}"
            _note_missed(held, name, now, MISSED)
            schedule_result.save(held, _outcome(Unproven.exit_code))
            telling.tell(load(Path(held.inventory)), compose(Verdict.UNPROVEN, held.site, missed))
            raise Unproven(missed)
    os.chdir(held.directory)
    drills = telling.drills_in(held.words)
    before = telling.journals_in(drills)
    code = run_to_its_end(held.command(sys.executable, unattended=timed))
    if timed:
        schedule_result.save(held, _outcome(code))
    if timed and telling.journals_in(drills) == before:
        why = f"it ended before any drill began, with exit code {code}"
        _note_missed(held, name, now, why)
    sys.exit(code)


def _note_missed(held: Schedule, name: str, seen: datetime, why: str) -> None:
    """Keep it beside the drills; what cannot be kept is printed, and people are told anyway."""
    from blackstart.monitoring.notify import drills_in
    from blackstart.reports.history.record import Missed, note_missed

    missed = Missed(schedule=name, seen=seen, why=why)
    try:
        note_missed(Path(held.directory, drills_in(held.words)), held.site, missed)
    except OSError as error:
        click.echo(f"no record is kept of it: {error}", err=True)
