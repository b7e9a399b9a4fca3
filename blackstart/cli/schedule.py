"""``blackstart schedule``: run drills unattended on systemd timers."""

import os
import shlex
import sys
from collections.abc import Iterable, Mapping
from contextlib import chdir, suppress
from datetime import UTC, datetime, timedelta
from itertools import islice, pairwise
from pathlib import Path
from uuid import uuid4

import click
from pydantic import ValidationError

from blackstart.cli.drill import check_settings
from blackstart.cli.options import NAMED_INVENTORY
from blackstart.cli.site import enter_site_directories
from blackstart.drills.safety.guards.rest import MIN_INTERVAL_H
from blackstart.drivers.operating_system import read_boot_start_s
from blackstart.drivers.time import SystemClock
from blackstart.errors import Refusal, Unproven, UsageError
from blackstart.loader.inventory import load
from blackstart.model.results.schedule_outlook import DrillPrecheckResult
from blackstart.model.values.durations import parse_duration
from blackstart.runtime.directories import sudo_password_directory
from blackstart.runtime.invocation import blackstart_command
from blackstart.runtime.signals import run_forwarding_signals
from blackstart.verify.automation import systemd
from blackstart.verify.automation.outlook import read_outlook
from blackstart.verify.automation.schedule import (
    MAX_DELAY_S,
    PREFIX,
    DrillSchedule,
    SchedulePause,
    cron_command,
    drill_times,
    find_environment_secrets,
    install_schedule,
    list_timer_files,
    next_drill_time,
    read_schedule,
    reject_environment_secrets,
    unit_name,
)
from blackstart.verify.automation.schedule_result import (
    NOT_YET,
    delete_outcome,
    describe_exit_code,
    last_run_time,
    outcome_since,
    save_outcome,
)
lazy from blackstart.model.results.verdict import Verdict
lazy from blackstart.reports.history.record import MissedScheduledRun, note_missed
lazy from blackstart.verify.automation import notify
lazy from blackstart.verify.automation.message import compose_message
lazy from blackstart.verify.automation.notify import drills_directory, find_destination_errors

MISSED = "the scheduled time passed while this machine was off, so no drill was run"
NO_OBSTACLE = "has no known obstacle"
CHECKED_RUNS = 60
"""How many coming runs of a new schedule must be far enough apart."""


@click.group()
def schedule() -> None:
    """Run drills unattended on a systemd timer.

    Root gets a system timer, and any other user a user timer. A drill can run unattended only after
    it has passed three attended runs on the same target. A site runs one drill at a time. A missed
    run is reported and is not repeated later. To schedule verify, use the watch command.
    """


@schedule.command(context_settings={"ignore_unknown_options": True})
@click.argument("name")
@NAMED_INVENTORY
@click.option(
    "--on", "calendar", required=True, help="When to run, such as 'Sat 03:00' (systemd.time(7))."
)
@click.option(
    "--jitter", default="0s", show_default=True, help="Delay each run randomly by up to this long."
)
@click.option(
    "--except",
    "pauses",
    multiple=True,
    metavar="DAY[..DAY]",
    help="Skip the drill on these days, such as 2026-12-24..2027-01-06.",
)
@click.option("--rehearse", is_flag=True, help="Run the rehearse command instead of drill.")
@click.argument("drill_args", nargs=-1, type=click.UNPROCESSED)
def add(  # noqa: PLR0913, PLR0917 - one parameter per option
    name: str,
    inventory_file: str,
    calendar: str,
    jitter: str,
    pauses: tuple[str, ...],
    rehearse: bool,
    drill_args: tuple[str, ...],
) -> None:
    """Schedule a drill or a rehearsal. Further arguments are passed to its command.

    To change a schedule, add it again under the same name.

    \b
      blackstart schedule add weekly --inventory inventory/home.yaml --on 'Sat 03:00' -- -k pve1
      blackstart schedule add updates --inventory home.yaml --on 'Sun 03:00' -- --if-reboot-pending
      blackstart schedule add backups --inventory home.yaml --on 'Sun 04:00' --rehearse -- web
    """
    if rehearse and (unfit := {"--plan", "--upgrade"}.intersection(drill_args)):
        raise UsageError(f"a rehearsal with {min(unfit)} cannot be scheduled")
    if "--simulated" in drill_args:
        raise UsageError(
            "a simulated drill proves nothing about the site and cannot be scheduled; "
            "remove --simulated"
        )
    if "--twin" in drill_args:
        raise UsageError(
            "a twin drill sends no notification and cannot be scheduled; remove --twin, or boot "
            "twins every night with the watch command"
        )
    check_settings(drill_args)
    inventory = load(Path(inventory_file))
    try:
        new = DrillSchedule(
            name=name,
            site=inventory.site,
            inventory=str(Path(inventory_file).absolute()),
            directory=str(Path.cwd()),
            calendar=calendar,
            jitter_s=round(parse_duration(jitter)),
            pauses=tuple(map(SchedulePause.parse, pauses)),
            command="rehearse" if rehearse else "drill",
            words=drill_args,
            refuses_blockers=True,
        )
    except ValidationError as error:
        problems = "; ".join(f"{it['loc'][0]}: {it['msg']}" for it in error.errors())
        raise UsageError(f"invalid schedule: {problems}") from error
    except ValueError as error:
        raise UsageError(f"invalid schedule: {error}") from error
    if obstacle := systemd.find_timer_obstacle():
        reject_environment_secrets(inventory)
        line = cron_command(new.directory, new.drill_command(sys.executable))
        raise UsageError(f"{obstacle}; use this in cron or CI: {line}")
    systemd.next_elapse(calendar, datetime.now(UTC))  # rejects an invalid calendar
    runs = list(islice(drill_times(new), CHECKED_RUNS))
    _reject_frequent_outages(new, runs)
    if find_environment_secrets(inventory):
        click.echo(f"{name} is not added; its first run {_describe_outlook(new)}")
        reject_environment_secrets(inventory)
    is_replacement = systemd.is_installed(unit_name(name))
    install_schedule(new)
    save_outcome(new, NOT_YET)
    if is_replacement:
        click.echo(f"replaced the schedule {name}; the passes of its drills still count")
    click.echo(f"{name}: next runs: {_format_times(runs[:3]) or 'none'}")
    click.echo(f"the next run {_describe_outlook(new)}")


def _format_times(times: Iterable[datetime]) -> str:
    return ", ".join(f"{time:%a %Y-%m-%d %H:%M} UTC" for time in times)


def _reject_frequent_outages(new: DrillSchedule, runs: list[datetime]) -> None:
    """Raise ``UsageError`` if the guard ``rested`` could refuse a run because of the one before.

    Raises ``Unproven`` if runs are close together, and it is unknown what their drills take down.
    """
    min_gap = timedelta(hours=MIN_INTERVAL_H, seconds=new.jitter_s)
    close_runs = next((pair for pair in pairwise(runs) if pair[1] - pair[0] <= min_gap), None)
    if close_runs and read_outlook(new, runs[0]).takes_host_down:
        raise UsageError(
            f"--on {new.calendar!r} has runs too close together ({_format_times(close_runs)}); "
            f"drills that take a host down must be more than {MIN_INTERVAL_H} hours apart"
            + ", plus the --jitter"
            * bool(new.jitter_s)
        )


def _describe_outlook(stored: DrillSchedule, *, with_notes: bool = True) -> str:
    """Say whether the next run would be refused, with a line for each obstacle and each note."""
    if (due := next_drill_time(stored)) is None:
        return "will start no drill"
    try:
        outlook = read_outlook(stored, due)
        summary = "WOULD BE REFUSED:" if outlook.obstacles else NO_OBSTACLE
    except Unproven as error:
        outlook, summary = DrillPrecheckResult(), f"was not checked, because {error}"
    refusals = dict.fromkeys(obstacle.text for obstacle in outlook.obstacles)
    warnings = [obstacle.text for obstacle in outlook.later_obstacles]
    by_cron = stored.directory, stored.drill_command(sys.executable)
    warnings += filter(None, [systemd.logout_warning(), systemd.update_warning(*by_cron)])
    notes = [*outlook.notes]
    with suppress(UsageError):  # an invalid inventory is among the obstacles
        inventory = load(Path(stored.inventory))
        warnings += (f"cannot notify: {error}" for error in find_destination_errors(inventory))
        if inventory.notify is None or not inventory.notify.to:
            test = blackstart_command("watch test", inventory=stored.inventory)
            notes.append(f"no result is sent; add `notify:` as in the README, then run: {test}")
    if warnings and summary == NO_OBSTACLE:
        summary = "would be allowed, but:"
    lines = [*refusals, *(f"warning: {text}" for text in warnings)]
    lines += [f"note: {text}" for text in notes] * with_notes
    if len(refusals) == 1:
        summary += f" {lines.pop(0)}"
    return "\n  ".join([summary, *lines])


@schedule.command(name="list")
def list_schedules() -> None:
    """List the schedules, with the last result and the next run of each.

    It says whether the next run would be refused for a reason that is already known.

    Exit code 0: all timers are active; 1: a timer is not, so its drill will not run.
    """
    timers = list_timer_files()
    if not timers:
        click.echo(
            f"there is no schedule; to add one, see: {blackstart_command('schedule add --help')}"
        )
    inactive = 0
    for file in timers:
        name, service = file.stem.removeprefix(PREFIX), file.with_suffix(".service")
        timer = systemd.read_properties(
            file.name, "ActiveState", "NextElapseUSecRealtime", "LastTriggerUSec"
        )
        active = timer.get("ActiveState") == "active"
        recorded = None
        try:
            stored = read_schedule(service)
            if triggered := systemd.last_trigger_time(file.name):
                recorded = outcome_since(stored, triggered)
            about = f"{stored.site}, {stored.calendar}"
            about += f", rehearse {shlex.join(stored.words)}" * (stored.command == "rehearse")
        except UsageError as error:
            about, active = str(error), False
        if active:
            due = timer.get("NextElapseUSecRealtime")
            upcoming = f"next {due}, which {_describe_outlook(stored)}" if due else "next never"
            click.echo(f"{name}: {about}; {upcoming}")
        else:
            inactive += 1
            start = " ".join([*systemd.systemctl_prefix(), "start", file.name])
            click.echo(f"{name}: {about}; THE TIMER IS STOPPED, so the drill will not run: {start}")
        properties = systemd.read_properties(
            service.name, "ActiveState", "Result", "ExecMainStatus", "ExecMainStartTimestamp"
        )
        click.echo(f"  {_describe_last_run(timer.get('LastTriggerUSec'), properties, recorded)}")
        if properties.get("Result", "success") != "success":
            click.echo(f"  for the reason, see: {systemd.log_command(service.stem)}")
    sys.exit(1 if inactive else 0)


def _describe_last_run(
    triggered: str | None, properties: Mapping[str, str], recorded: str | None = None
) -> str:
    """Describe the outcome of a schedule's last run, from systemd and the stored result.

    The stored result is needed because systemd's exit status 0 does not prove a pass: systemd also
    reports 0 for a skipped day, and for a service that has not run since the last boot.
    """
    if properties.get("ActiveState") == "activating":
        return "is running now"
    if triggered is None:
        return NOT_YET
    code, result = properties.get("ExecMainStatus", "?"), properties.get("Result", "?")
    if result == "exit-code":
        outcome = describe_exit_code(code)
    elif result != "success":  # the status is then a signal number, or 0
        outcome = f"did not finish ({result})"
    elif recorded is not None:
        outcome = recorded
    elif "ExecMainStartTimestamp" in properties:
        outcome = describe_exit_code(code)
    else:
        outcome = "result unknown, none was recorded for this drill before the last boot"
    return NOT_YET if outcome == NOT_YET else f"last {triggered}: {outcome}"


@schedule.command()
@click.argument("name")
def remove(name: str) -> None:
    """Remove a schedule. A drill that is already running is left to finish."""
    unit = unit_name(name)
    if not systemd.is_installed(unit):
        raise UsageError(
            f"there is no schedule '{name}'; see: {blackstart_command('schedule list')}"
        )
    reminders = []
    with suppress(UsageError):  # a damaged schedule is removed, too
        stored = read_schedule(systemd.unit_files(unit)[0])
        delete_outcome(stored)
        reminders = _describe_stored_passwords(Path(stored.inventory))
    systemd.remove_timer(unit)
    click.echo(f"removed the schedule {name}; the inventory keeps its consents")
    for reminder in reminders:
        click.echo(reminder)


def _describe_stored_passwords(file: Path) -> list[str]:
    """Return a line for each password that ``inventory sudo-password`` saved for this inventory."""
    inventory = load(file, own_faults=False)
    logins = filter(None, map(inventory.ssh_of, (*inventory.nodes, *inventory.guests)))
    paths = {Path((login.sudo_password or "").removeprefix("file:")) for login in logins}
    return [
        f"a sudo password is still stored in {path}; unless another timer needs it, "
        f"delete that file and its `sudo_password:` in {file}"
        for path in sorted(paths)
        if path.parent == sudo_password_directory() and os.path.lexists(path)
    ]


@schedule.command()
@click.argument("name")
@click.option(
    "--timed",
    is_flag=True,
    help=(
        "Run as the timer does: unattended, and skip the drill if it is late or on an --except day."
    ),
)
def run(name: str, timed: bool) -> None:
    """Run a schedule's drill now, attended. The exit code is that of the drill."""
    stored = read_schedule(systemd.unit_files(unit_name(name))[0])
    now = datetime.now(UTC)
    with suppress(OSError), chdir(stored.directory):
        enter_site_directories(click.get_current_context(), Path(stored.inventory))
    if timed:
        pause = stored.pause_on(now.astimezone().date())
        if pause is not None:
            click.echo(f"{name}: the drill is skipped today (--except {pause})")
            save_outcome(stored, f"skipped (--except {pause})")
            return
        uptime_s = SystemClock().monotonic() - read_boot_start_s()
        earliest = now - timedelta(seconds=min(MAX_DELAY_S + stored.jitter_s, uptime_s))
        if not systemd.elapsed_between(stored.calendar, earliest, now):
            _refuse_unless_missed(stored, now)
            missed = f"{name}: {MISSED}"
            _record_missed_run(stored, now, MISSED)
            save_outcome(stored, describe_exit_code(Unproven.exit_code))
            inventory = load(Path(stored.inventory))
            notify.send_with_heartbeat(
                inventory, compose_message(Verdict.UNPROVEN, stored.site, missed)
            )
            raise Unproven(missed)
        save_outcome(stored, describe_exit_code(Unproven.exit_code))  # a reboot may end this run
    started_in = Path.cwd()
    os.chdir(stored.directory)
    drills, run_id = notify.drills_directory(stored.words), uuid4().hex
    before = notify.list_journal_files(drills)
    command = stored.own_command(sys.executable, unattended=timed)
    code = run_forwarding_signals([*command, f"{notify.RUN_ID}={run_id}"])
    new_journals = notify.list_new_journals(drills, before, run_id)
    is_idle = notify.is_idle_run(stored.words, code, new_journals)
    if timed:
        save_outcome(stored, "no reboot was pending" if is_idle else describe_exit_code(code))
    if timed and not (new_journals or is_idle):
        reason = f"the run ended with exit code {code} before any drill started"
        _record_missed_run(stored, now, reason)
    if not timed and code == 0:
        with chdir(started_in):
            click.echo(f"the timer's next run {_describe_outlook(stored, with_notes=False)}")
    sys.exit(code)


def _refuse_unless_missed(stored: DrillSchedule, now: datetime) -> None:
    """Raise ``Refusal`` unless a run has been due since the last one, or since the installation."""
    service_file = systemd.unit_files(unit_name(stored.name))[0]
    installed_at = datetime.fromtimestamp(service_file.stat().st_mtime, UTC)
    times = filter(None, (installed_at, last_run_time(stored)))
    # A time in the future was stored while the clock was wrong.
    since = max((time for time in times if time <= now), default=datetime.fromtimestamp(0, UTC))
    if not systemd.elapsed_between(stored.calendar, since, now):
        command = blackstart_command(f"schedule run {stored.name}")
        raise Refusal([f"{stored.name}: no run is due; to run its drill now, use: {command}"])


def _record_missed_run(stored: DrillSchedule, noticed: datetime, reason: str) -> None:
    """Record a missed run beside the drills. Errors are printed, so that it is still notified."""
    missed = MissedScheduledRun(schedule=stored.name, seen=noticed, why=reason)
    try:
        note_missed(Path(stored.directory, drills_directory(stored.words)), stored.site, missed)
    except OSError as error:
        click.echo(f"could not record the missed run: {error}", err=True)
