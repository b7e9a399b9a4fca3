"""``blackstart watch``: run ``verify`` every night, and notify when the result changes."""

import os
import shlex
import subprocess
import sys
import time
from collections.abc import Callable, Mapping
from contextlib import suppress
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

import click

from blackstart.cli.options import INVENTORY
from blackstart.errors import BlackstartError, Unproven, UsageError
from blackstart.verify.automation.watch.timing import (
    DEFAULT_TIME,
    due_and_deadline,
    format_time,
    next_run,
)
from blackstart.verify.automation.watch.twins import ALWAYS, POLICIES
lazy from blackstart.cli.verify_twin import take_twin_options
lazy from blackstart.connect.access import command_runner, runner_without_sudo
lazy from blackstart.loader.inventory import load
lazy from blackstart.loader.site_directory import find_site_directories
lazy from blackstart.loader.stored import DamagedFile
lazy from blackstart.model.outages.subjects import hosts_with_login
lazy from blackstart.model.repairs.display import fix_fields
lazy from blackstart.model.results.verdict import Verdict
lazy from blackstart.model.site.inventory import Inventory
lazy from blackstart.model.values.text import count
lazy from blackstart.runtime.directories import WATCH, site_path, using_directories
lazy from blackstart.runtime.invocation import blackstart_command, module_command
lazy from blackstart.runtime.signals import (
    child_environment,
    run_forwarding_signals,
    signals_as_interrupts,
)
lazy from blackstart.ui.output import console
lazy from blackstart.ui.terminal import print_line
lazy from blackstart.verify.automation import publish, systemd
lazy from blackstart.verify.automation.message import Notification
lazy from blackstart.verify.automation.notify import DRILLS, find_destination_errors, send_message
lazy from blackstart.verify.automation.schedule import cron_command, reject_environment_secrets
lazy from blackstart.verify.automation.watch import reboots
lazy from blackstart.verify.automation.watch.fingerprint import HostFingerprint, read_fingerprints
lazy from blackstart.verify.automation.watch.run import WatchOptions, run_watch
lazy from blackstart.verify.automation.watch.server import serving_status
lazy from blackstart.verify.automation.watch.state import (
    DECISION_WORDS,
    WatchState,
    lock_state,
    read_state,
    state_file,
)
lazy from blackstart.verify.automation.watch.timer import (
    find_site_of_timer,
    install_watch_timers,
    installed_directory,
    poll_unit,
    remove_watch_timers,
    watch_unit,
)
lazy from blackstart.verify.verification.status import read_site_status

SCHEDULE = click.option(
    "--on",
    "calendar",
    default=DEFAULT_TIME,
    show_default=True,
    metavar="TIME",
    help="When to run: a local time of day, or a systemd.time(7) expression such as 'Mon 05:00'.",
)


def _add_twin_options[F: Callable[..., Any]](command: F) -> F:
    options = (
        click.option(
            "--twin",
            type=click.Choice(POLICIES),
            is_flag=False,
            flag_value=ALWAYS,
            help="Also boot a twin (QEMU copy) of each node: in every run (--twin alone), "
            "once a week, or "
            "when the node's kernel, packages or /etc have changed.",
        ),
        click.option("--races", is_flag=True, help="Passed to verify --twin."),
        click.option("--twin-limit", metavar="SIZE", help="Passed to verify --twin."),
        click.option("--twin-cache", metavar="DIR", help="Passed to verify --twin."),
    )
    for option in reversed(options):
        command = option(command)
    return command


@click.group()
def watch() -> None:
    """Run verify every night, and notify when the result changes.

    Each run updates the status page, the metrics and Home Assistant. A notification goes to the
    inventory's "notify:" destinations only if the decision changed, a finding is new, fixed or
    overdue, a host has rebooted, or a run was missed. A service that an update has broken is such
    a finding. The watch only reads from your hosts.
    """


@watch.command()
@INVENTORY
@SCHEDULE
@_add_twin_options
def enable(inventory_file: str, calendar: str, **twin: str | None) -> None:
    """Install systemd timers for the watch, and verify the site once as the baseline.

    The watch runs on its schedule, and a few minutes after each reboot of a host. Run this again
    to change the options.

    \b
      blackstart watch enable --inventory home.yaml
      blackstart watch enable --inventory home.yaml --on 05:00 --twin weekly,changed
    """
    file = Path(inventory_file).absolute()
    inventory = _load_real_site(file)
    command = _build_run_command(file, calendar, twin)
    reject_environment_secrets(inventory)
    _check_destinations(inventory)
    if obstacle := systemd.find_timer_obstacle():
        raise UsageError(
            f"{obstacle}; use {blackstart_command('watch serve')}, "
            f"or have cron run this at {calendar}: {cron_command(str(Path.cwd()), command)}"
        )
    _enter_watch_directory(inventory.site)
    poll_command = module_command("blackstart", "watch", "poll", f"--inventory={file}")
    install_watch_timers(inventory.site, calendar, command, poll_command)
    # The timer has neither an ssh agent nor a terminal, so the baseline must work without them.
    environment = child_environment()
    environment.pop("SSH_AUTH_SOCK", None)
    subprocess.run([*command, "--baseline"], env=environment, stdin=subprocess.DEVNULL, check=False)
    _print(
        "enabled",
        f"{watch_unit(inventory.site)}.timer; results are stored in {site_path('').absolute()}",
    )
    _print("page", str(publish.status_page_file(inventory).absolute()))
    if warning := systemd.logout_warning() or systemd.update_warning(str(Path.cwd()), command):
        _print("note", warning)
    if inventory.notify is None or not inventory.notify.to:
        _print("note", "no notifications will be sent: add `notify:` to the inventory")
    else:
        _print("next", blackstart_command("watch test", inventory=file))


@watch.command()
@INVENTORY
@click.option(
    "--on",
    "calendar",
    metavar="TIME",
    help="The schedule on which cron starts this command, so that a missed run is noticed.",
)
@_add_twin_options
@click.option("--baseline", is_flag=True, hidden=True)
def run(inventory_file: str, calendar: str | None, baseline: bool, **twin: str | None) -> None:
    """Run the watch once, now: verify, notify about changes, and publish the results.

    Exit code 0: go; 1: no-go; 2: the inventory or the command line has an error; 3: unproven.
    """
    file = Path(inventory_file).absolute()
    twin_options = _check_twin_options(twin)
    if calendar is not None:
        due_and_deadline(calendar, datetime.now(UTC))
    try:
        inventory = load(file)
    except UsageError:
        inventory = None  # run_watch reports this to the destinations of the previous run
    if inventory is not None:
        _reject_rack(inventory)
        _enter_watch_directory(inventory.site)
    options = WatchOptions(file, calendar, twin["twin"], twin_options, baseline)
    result = run_watch(options, _read_site_fingerprints)
    if result.notification is not None:
        _print("changes", f"{result.notification.title}\n{result.notification.body}")
    elif not baseline:
        _print("changes", "no changes since the previous run, so there is no new notification")
    _print_state(result.state)
    verdict = result.state.verdict or Verdict.UNPROVEN
    sys.exit(UsageError.exit_code if inventory is None else verdict.exit_code)


@watch.command(hidden=True)
@INVENTORY
def poll(inventory_file: str) -> None:
    """Run the watch if a host has rebooted. A timer repeats this."""
    _judge_reboots(Path(inventory_file).absolute())


@watch.command()
@INVENTORY
def status(inventory_file: str) -> None:
    """Show the last and the next run, and whether the watch itself is working.

    Exit code 0: the watch is working, whatever it decided; 1: its timer is stopped, a run was
    missed, verify could not run, or a notification is undelivered; 3: it has not run yet.
    """
    file = Path(inventory_file).absolute()
    inventory = load(file)
    site = inventory.site
    _enter_watch_directory(site)
    stopped = False
    effects = {
        watch_unit(site): "the watch will not run",
        poll_unit(site): "reboots are judged late",
    }
    for unit in filter(systemd.is_installed, effects):
        timer = f"{unit}.timer"
        if systemd.read_properties(timer, "ActiveState").get("ActiveState") != "active":
            stopped = True
            _print("problem", f"the timer {timer} is stopped, so {effects[unit]}", "red")
            enable = shlex.join([*systemd.systemctl_prefix(), "enable", "--now", timer])
            for label, text in fix_fields(enable):
                _print(label, text)
    state = read_state(site)
    if state is None:
        enabling = blackstart_command("watch enable", inventory=file)
        raise Unproven(
            f"no watch of {site} has run in {site_path('').absolute()}; to start one: {enabling}"
        )
    _print_state(state)
    present = read_site_status(inventory, site_path(DRILLS))
    if present.last is not None and (decision := present.decide()).verdict is not state.verdict:
        _print("now", f"{decision.word.upper()}; for details: {blackstart_command('verify')}")
    sys.exit(int(stopped or bool(state.list_malfunctions(datetime.now(UTC)))))


@watch.command(name="test")
@INVENTORY
def send_test(inventory_file: str) -> None:
    """Send a test notification. The exit code is 1 if a destination did not accept it."""
    inventory = load(Path(inventory_file))
    if inventory.notify is None or not inventory.notify.to:
        raise UsageError(
            "the inventory has no notification destination; "
            "add `notify:` as in docs/how-to/watch.md"
        )
    title = f"TEST {inventory.site}: notifications from blackstart work"
    results = send_message(
        inventory.notify.to, Notification(Verdict.PASS, title, "This is a test.")
    )
    for reference, delivery in results.items():
        if not delivery.error:
            _print("sent", f"a test notification to {reference} ({delivery.service})")
    sys.exit(int(any(it.error for it in results.values())))


@watch.command()
@INVENTORY
def disable(inventory_file: str) -> None:
    """Remove the watch's timers and state. The findings and the history of verify are kept."""
    file, inventory = Path(inventory_file).absolute(), None
    site = find_site_of_timer(file)  # this also works if the inventory is broken or deleted
    try:
        inventory = load(file)
        site = site or inventory.site
    except UsageError:
        if site is None:
            raise
    unit = watch_unit(site)
    _enter_watch_directory(site)
    if not systemd.is_installed(unit) and not state_file(site).exists():
        raise UsageError(f"the watch of {site} is not enabled for this user")
    with lock_state(site):
        remove_watch_timers(site)
        with suppress(DamagedFile):
            for queued in (read_state(site) or WatchState(site=site)).outbox:
                _print("not sent", f"{queued.title}\n{queued.body}", "yellow")
        for suffix in (".json", ".html", ".lock", ".poll"):
            site_path(WATCH / f"{site}{suffix}").unlink(missing_ok=True)
    if inventory is not None:
        publish.publish_results(inventory, site_path(DRILLS))
    _print("disabled", f"the watch of {site}")


@watch.command()
@INVENTORY
@SCHEDULE
@_add_twin_options
@click.option(
    "--listen",
    default="127.0.0.1:8080",
    show_default=True,
    metavar="ADDRESS:PORT",
    help="Where to serve the status page. There is no login.",
)
@click.option(
    "--allow-host",
    multiple=True,
    metavar="NAME",
    help="A host name by which the page may be requested, besides localhost and IP addresses.",
)
def serve(
    inventory_file: str, calendar: str, listen: str, allow_host: tuple[str, ...], **twin: str | None
) -> None:
    """Run the watch in the foreground and serve the status page, as in a container.

    This needs no systemd. It verifies the site at startup, on schedule, and when a host has
    rebooted. The paths are / (the status page), /metrics and /health.
    """
    file = Path(inventory_file).absolute()
    inventory = _load_real_site(file)
    command = _build_run_command(file, calendar, twin)
    _check_destinations(inventory)
    _enter_watch_directory(inventory.site)
    with lock_state(inventory.site):
        pass  # fail now, not at night, if the directory is not writable
    with (
        signals_as_interrupts(),
        suppress(KeyboardInterrupt),
        serving_status(listen, file, allow_host) as url,
    ):
        _print("serving", f"the status page of {inventory.site} at {url}")
        while True:
            run_forwarding_signals(command)
            _judge_reboots_until(next_run(calendar, datetime.now(UTC)), file)


def _judge_reboots_until(moment: datetime, file: Path) -> None:
    """Wait for the next scheduled run, and poll for reboots meanwhile."""
    while (remaining_s := (moment - datetime.now(UTC)).total_seconds()) > 0:
        time.sleep(min(remaining_s, reboots.INTERVAL_S))
        _judge_reboots(file)


def _judge_reboots(file: Path) -> None:
    """Run the watch without twins if a host has rebooted, or its recovery is to be confirmed."""
    with suppress(BlackstartError, OSError):  # the scheduled run reports these
        if reboots.poll_boots(load(file), runner_without_sudo):
            command = module_command("blackstart", "watch", "run", f"--inventory={file}")
            run_forwarding_signals(command)


def _load_real_site(file: Path) -> Inventory:
    inventory = load(file)
    _reject_rack(inventory)
    return inventory


def _reject_rack(inventory: Inventory) -> None:
    if inventory.rack is not None:
        raise UsageError(
            "the watch is for your own site, not for the practice rack; name your site "
            "with --inventory"
        )


def _enter_watch_directory(site: str) -> None:
    """Change to the working directory of the site's timer, so that all commands share one state."""
    directory = installed_directory(site)
    if directory is not None and directory.is_dir():
        context = click.get_current_context()
        file = Path(context.params["inventory_file"]).absolute()
        os.chdir(directory)
        context.with_resource(using_directories(find_site_directories(file, site)[0]))


def _check_twin_options(twin: Mapping[str, str | None]) -> tuple[str, ...]:
    """Validate the twin's options, and return those for ``verify``. Raises ``UsageError``."""
    take_twin_options({**twin, "shell": False})
    cache = twin["twin_cache"] and Path(twin["twin_cache"]).expanduser().absolute()
    values = {"--twin-limit": twin["twin_limit"], "--twin-cache": cache}
    races = ("--races",) if twin.get("races") else ()
    return (*races, *(f"{option}={value}" for option, value in values.items() if value))


def _build_run_command(file: Path, calendar: str, twin: Mapping[str, str | None]) -> list[str]:
    """Validate the options, and return the command of each scheduled run. Raises ``UsageError``."""
    due_and_deadline(calendar, datetime.now(UTC))
    policy = [f"--twin={twin['twin']}"] if twin["twin"] else []
    options = [f"--inventory={file}", f"--on={calendar}", *policy, *_check_twin_options(twin)]
    return module_command("blackstart", "watch", "run", *options)


def _check_destinations(inventory: Inventory) -> None:
    """Raise an error now for a destination that could never be notified."""
    if error := next(find_destination_errors(inventory), None):
        raise UsageError(error)


def _read_site_fingerprints(inventory: Inventory) -> Mapping[str, HostFingerprint]:
    """Read the fingerprints of a site's hosts; login problems are left for ``verify`` to report."""
    with suppress(BlackstartError), command_runner(inventory) as runner:
        return read_fingerprints(runner, hosts_with_login(inventory))
    return {}


def _print_state(state: WatchState) -> None:
    if state.verdict is not None and state.last_run is not None:
        word = DECISION_WORDS[state.verdict].upper()
        failed = sum(it.verdict is Verdict.FAIL for it in state.problems)
        when = format_time(state.last_run)
        _print("watch", f"{word} for {state.site} on {when}, with {count(failed, 'open finding')}")
    for host, twin in state.twins.items():
        if twin.booted is None:
            _print(
                "twin",
                f"the last attempt booted no twin of {host} in QEMU; the next run tries again",
            )
        else:
            _print("twin", f"a twin of {host} was last booted on {format_time(twin.booted)}")
    for summary, detail in state.list_malfunctions(datetime.now(UTC)):
        _print("problem", f"{summary}. {detail}", "red")
    _print("next run", format_time(state.due) if state.due else "none is scheduled")


def _print(label: str, text: str, style: str = "") -> None:
    print_line(console(None), label, text, style)
