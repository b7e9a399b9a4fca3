"""``blackstart recover``, ``halt`` and ``resume``: revert open faults, and stop drills."""

import signal
import sys
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from datetime import UTC, datetime
from functools import partial
from pathlib import Path

import click

from blackstart.cli.options import INVENTORY, drills_option
from blackstart.cli.site import RACK_SITE, is_given, require_site
from blackstart.connect.locate import enter_location, location_of
from blackstart.connect.wiring import connect
from blackstart.drills.engine.recover import FaultRevertResult, LeftoverFaultReverter
from blackstart.drills.safety.guards.identity import with_confirmed_guests
from blackstart.drills.safety.halt import format_halt
from blackstart.drills.safety.halt import halt as halt_site
from blackstart.drills.safety.halt import resume as resume_site
from blackstart.drills.safety.host_lease import HostLeaseClient, HostLeaseStatus, hosts_to_read
from blackstart.drills.safety.open_faults import find_open_faults, open_faults_of_other_sites
from blackstart.drills.safety.site_lock import controller_id
from blackstart.drills.safety.state_directory import machine_directory, user_at_host
from blackstart.drills.workloads.leftovers import LeftoverCanary, find_leftover_canaries
from blackstart.errors import BlackstartError, Unproven, UsageError
from blackstart.loader.inventory import load
from blackstart.model.repairs.display import fix_lines
from blackstart.model.site.inventory import Inventory
from blackstart.model.values.text import count
from blackstart.pace import normal_timeouts
from blackstart.reports.drill.facts import save_summary
from blackstart.runtime.directories import RACK_INVENTORY
from blackstart.runtime.invocation import blackstart_command
from blackstart.runtime.location import SiteAccessLocation
from blackstart.runtime.redaction import mask
from blackstart.ui.output import BackgroundPrinter

DRILLS = drills_option(
    "The directory of drill journals. Not needed for drills that ran on this computer.",
    checked=False,
)


@click.command()
@INVENTORY
@DRILLS
@click.option(
    "--list",
    "list_only",
    is_flag=True,
    help="List the faults that are not yet reverted; change nothing.",
)
def recover(inventory_file: str, drills: Path, list_only: bool) -> None:
    """Revert the faults that interrupted drills left active.

    Reads the site's journals in --drills and on this computer's list of open drills. Reverts each
    open fault, newest first, confirms the revert, and looks for leftover dead-man timers. Without
    --inventory, it also lists the open faults of other sites.

    Exit code 0: no fault is open and nothing is left over; 3: a fault could not be reverted (the
    commands to do it manually are printed), or a journal could not be read or written.
    """
    inventory = load(Path(inventory_file), own_faults=False)
    elsewhere = [] if is_given("inventory_file") else _describe_other_sites(inventory, drills)
    if elsewhere and not list_only and not location_of(inventory).is_up:
        raise Unproven("\n".join(elsewhere))
    location = location_of(inventory) if list_only else _enter_site(inventory)
    scan = partial(
        find_open_faults, drills, inventory.site, machine_directory(), since=location.made_at
    )
    survey = scan()
    owner = Path(inventory_file).stat().st_uid
    good = not elsewhere
    with BackgroundPrinter() as aside:
        for line in elsewhere:
            aside.queue_line(line)
        if survey.open:
            aside.queue_line(f"{inventory.site}: {count(len(survey.open), 'open fault')}")
        elif good and not survey.unread:
            nowhere = "" if drills.is_dir() else f" ({drills} does not exist)"
            aside.queue_line(f"{inventory.site} has no open faults{nowhere}")
        for fault in survey.open:
            aside.queue_line(f"  {fault}")
        try:
            if list_only:
                good &= not survey.open
            else:
                good &= _revert_open_faults(inventory, location, owner, drills, aside)
                if survey.unread:  # the hosts may have confirmed the undo of a lost journal
                    survey = scan()
            leftovers = find_leftover_canaries(
                drills, inventory.site, machine_directory(), since=location.made_at, owner=owner
            )
            good &= _print_leftover_canaries([*leftovers], aside)
        finally:
            for error in survey.unread:
                aside.queue_line(
                    f"UNREADABLE DRILL JOURNAL, which may hide an unreverted fault: {error}",
                    err=True,
                )
    if aside.lost:
        with suppress(OSError):
            click.echo(f"blackstart: some output could not be printed: {aside.lost}", err=True)
    if not good or survey.unread or aside.lost:
        sys.exit(Unproven.exit_code)


def _enter_site(inventory: Inventory) -> SiteAccessLocation:
    require_site(inventory)
    return enter_location(inventory)


def _print_leftover_canaries(leftovers: list[LeftoverCanary], aside: BackgroundPrinter) -> bool:
    """List the canaries' directories that remain, and return whether there are none."""
    for leftover in leftovers:
        aside.queue_line(f"LEFTOVER of a canary: {leftover.location}", err=True)
    return not leftovers


def _describe_other_sites(inventory: Inventory, drills: Path) -> list[str]:
    """Describe the open faults of other sites, each with the command that reverts it."""
    lines = []
    for site, found in open_faults_of_other_sites(
        drills, inventory.site, machine_directory()
    ).items():
        for fault in found.open:
            unknown = RACK_INVENTORY if site == RACK_SITE else f"INVENTORY-OF-{site}"
            again = blackstart_command("recover", inventory=fault.inventory or unknown)
            lines.append(f"{site}: {fault} has not been reverted; revert it with: {again}")
        lines += (f"{site}: {error}" for error in found.unread)
    return lines


def _revert_open_faults(
    inventory: Inventory,
    location: SiteAccessLocation,
    owner: int,
    drills: Path,
    aside: BackgroundPrinter,
) -> bool:
    """Revert all open faults; return whether that is confirmed and recorded, with no leftovers."""
    # A drill may have stopped a guest through a hypervisor that only its census had found.
    lacks_api = any(inventory.nodes[it.node].api is None for it in inventory.guests.values())
    with (
        _ignoring_hangup(),
        normal_timeouts(),
        connect(
            inventory,
            rack_secrets=location.secrets,
            made_at=location.made_at,
            purpose="drills" if lacks_api or inventory.monitors.silence else None,
        ) as site,
    ):
        recovering = LeftoverFaultReverter(
            with_confirmed_guests(site),
            drills,
            machine_directory(),
            lambda text: aside.queue_line(f"  {text}"),
            owner,
        )
        done = recovering.run()
        strays = recovering.leftover_deadman_files(done)
        recovering.remove_stale_leases(skipped_hosts=strays)
    for item in done:
        _print_if_not_reverted(item, aside)
    for host, left in strays.items():
        aside.queue_line(f"LEFTOVER on {host}: {', '.join(left)}", err=True)
    unwritten = [
        f"{item.fault.journal.parent}: {why}" for item in done if (why := _rewrite_summary(item))
    ]
    for line in unwritten:
        aside.queue_line(f"NOT RECORDED (fix this, then run recover again): {line}", err=True)
    return not strays and not unwritten and all(item.proof.holds for item in done)


def _print_if_not_reverted(item: FaultRevertResult, aside: BackgroundPrinter) -> None:
    if item.proof.holds:
        return
    aside.queue_line(f"NOT REVERTED: {item.fault}: {item.proof.detail}", err=True)
    for report in item.moved:
        for line in fix_lines(report.fix) if report.fix else ():
            aside.queue_line(line, err=True)
    if item.moved and len(item.moved) == len(item.fault.plan.nodes_down):
        return  # the manual commands are for a node that is off, or at its declared address
    for command in item.fault.plan.manual_undo_commands:
        aside.queue_line(f"  to revert it manually: {command}", err=True)


def _rewrite_summary(item: FaultRevertResult) -> str:
    """Rewrite a drill's summary; return the error from writing it or its journal, or ""."""
    directory = item.fault.journal.parent
    try:
        save_summary(directory)
    except (BlackstartError, OSError, ValueError) as error:
        return item.unwritten or f"the summary could not be written: {error}"
    return item.unwritten


@contextmanager
def _ignoring_hangup() -> Iterator[None]:
    """Ignore SIGHUP during the block, so that a closed terminal does not interrupt a revert."""
    before = signal.signal(signal.SIGHUP, signal.SIG_IGN)
    try:
        yield
    finally:
        signal.signal(signal.SIGHUP, before)


@click.command()
@INVENTORY
@click.option("--why", default="stopped by hand", show_default=True, help="The reason to record.")
def halt(inventory_file: str, why: str) -> None:
    """Stop the running drill, and block new ones.

    The running drill reverts its fault before it ends. Drills stay blocked until you run
    `blackstart resume`. A drill that another computer is running is halted through the site's
    hosts; if there is none, only this computer's drills are blocked.
    """
    inventory = load(Path(inventory_file), own_faults=False)
    require_site(inventory)
    site = inventory.site
    halt_site(machine_directory(), site, why)
    click.echo(f"{site} is halted on this computer: a running drill will revert its fault and end")
    for line in _halt_other_controllers(inventory, why):
        click.echo(line)
    click.echo(f"to allow drills again, run: {blackstart_command('resume')}")


@click.command()
@INVENTORY
def resume(inventory_file: str) -> None:
    """Allow drills again after a halt.

    Lifts the halt on this computer and on the site's hosts. Another computer on which `halt` was
    run stays halted until you run `resume` there.
    """
    inventory = load(Path(inventory_file), own_faults=False)
    site = inventory.site
    was_halted = resume_site(machine_directory(), site)
    statuses = _run_on_hosts(inventory, "resume")
    for host, status in statuses.items():
        if status.halt:
            raise UsageError(f"cannot lift the halt on {host}: {status.error}")
        if not status.responded:
            click.echo(f"a halt may remain on {host}: {status.error}")
        was_halted |= status.resumed
    click.echo(f"{site}: drills may run again" if was_halted else f"{site} was not halted")


def _halt_other_controllers(inventory: Inventory, why: str) -> Iterator[str]:
    """Halt the drill that holds the lease on the hosts, and yield what was and was not reached."""
    now = datetime.now(UTC).isoformat(timespec="seconds")
    statuses = _run_on_hosts(inventory, "halt", REASON=format_halt(user_at_host(), now, why))
    halted = {status.holder for status in statuses.values() if status.holder and status.halt}
    for holder in sorted(halted):
        yield f"halted the drill of {holder}; it will revert its fault at its next lease renewal"
    failures = [
        f"cannot halt another computer's drill through {host}: {status.error}"
        for host, status in statuses.items()
        if not status.responded or (status.holder and not status.halt)
    ]
    yield from failures
    if not halted:
        if statuses and not failures:
            yield "no drill of another computer holds the lease"
        yield "this does not halt other computers or state directories; run halt there too"


def _run_on_hosts(
    inventory: Inventory, operation: str, **values: str
) -> dict[str, HostLeaseStatus]:
    """Run a lease operation on the site's hosts, except on a rack, which only this computer has."""
    hosts = hosts_to_read(inventory)
    if inventory.rack is not None or not hosts:
        return {}
    try:
        with connect(inventory) as site:
            if site.background_runner is None:
                return {}
            runner = with_confirmed_guests(site).runner
            client = HostLeaseClient(runner, controller_id(inventory.site, machine_directory()))
            return client.run_all(hosts, operation, **values)
    except BlackstartError as error:
        return {", ".join(hosts): HostLeaseStatus(responded=False, error=mask(str(error)))}
