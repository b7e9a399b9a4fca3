"""``blackstart recover``, ``halt`` and ``resume``: revert open faults, and stop drills."""

from __future__ import annotations

import signal
import sys
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

import click

from blackstart.cli.options import INVENTORY, drills_option
from blackstart.cli.site import RACK_SITE, is_given
from blackstart.connect.locate import enter_location, location_of
from blackstart.connect.wiring import connect
from blackstart.drills.engine.recover import FaultRevertResult, LeftoverFaultReverter
from blackstart.drills.safety.halt import halt as halt_site
from blackstart.drills.safety.halt import resume as resume_site
from blackstart.drills.safety.open_faults import find_open_faults, open_faults_of_other_sites
from blackstart.drills.safety.site_lock import lease_directory
from blackstart.errors import BlackstartError, Unproven
from blackstart.loader.inventory import load
from blackstart.model.site.inventory import Inventory
from blackstart.model.values.text import count
from blackstart.pace import normal_timeouts
from blackstart.reports.drill.summary import write_summary
from blackstart.runtime.directories import RACK_INVENTORY
from blackstart.runtime.invocation import blackstart_command
from blackstart.runtime.location import SiteAccessLocation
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
    location = location_of(inventory) if list_only else enter_location(inventory)
    found = find_open_faults(drills, inventory.site, lease_directory(), since=location.made_at)
    good = not found.unread and not elsewhere
    with BackgroundPrinter() as aside:
        for line in elsewhere:
            aside.queue_line(line)
        if found.open:
            aside.queue_line(f"{inventory.site}: {count(len(found.open), 'open fault')}")
        elif good:
            nowhere = "" if drills.is_dir() else f" ({drills} does not exist)"
            aside.queue_line(f"{inventory.site} has no open faults{nowhere}")
        for fault in found.open:
            aside.queue_line(f"  {fault}")
        for error in found.unread:
            aside.queue_line(
                f"UNREADABLE DRILL JOURNAL, which may hide an unreverted fault: {error}", err=True
            )
        if list_only:
            good &= not found.open
        else:
            good &= _revert_open_faults(
                inventory, location, Path(inventory_file).stat().st_uid, drills, aside
            )
    if aside.lost:
        with suppress(OSError):
            click.echo(f"blackstart: some output could not be printed: {aside.lost}", err=True)
    if not good or aside.lost:
        sys.exit(Unproven.exit_code)


def _describe_other_sites(inventory: Inventory, drills: Path) -> list[str]:
    """Describe the open faults of other sites, each with the command that reverts it."""
    lines = []
    for site, found in open_faults_of_other_sites(
        drills, inventory.site, lease_directory()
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
            site, drills, lease_directory(), lambda text: aside.queue_line(f"  {text}"), owner
        )
        done = recovering.run()
        strays = recovering.leftover_deadman_files()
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
    for command in item.fault.plan.manual_undo_commands:
        aside.queue_line(f"  to revert it manually: {command}", err=True)


def _rewrite_summary(item: FaultRevertResult) -> str:
    """Rewrite a drill's summary; return the error from writing it or its journal, or ""."""
    directory = item.fault.journal.parent
    try:
        write_summary(directory)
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
    `blackstart resume`.
    """
    site = load(Path(inventory_file), own_faults=False).site
    halt_site(lease_directory(), site, why)
    click.echo(f"{site} is halted: a running drill will revert its fault and end")
    click.echo(f"to allow drills again, run: {blackstart_command('resume')}")


@click.command()
@INVENTORY
def resume(inventory_file: str) -> None:
    """Allow drills again after a halt."""
    site = load(Path(inventory_file), own_faults=False).site
    was = resume_site(lease_directory(), site)
    click.echo(f"{site}: drills may run again" if was else f"{site} was not halted")
