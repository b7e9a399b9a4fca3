"""``blackstart recover``, ``halt`` and ``resume``: roll back open faults, stop drills."""

from __future__ import annotations

import signal
import sys
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

import click

from blackstart.cli.options import INVENTORY, drills_option
from blackstart.cli.site import RACK_SITE, is_given
from blackstart.directories import RACK_INVENTORY
from blackstart.drill.recover import Recovered, Recovering
from blackstart.errors import BlackstartError, Unproven
from blackstart.invocation import command_line
from blackstart.loader.inventory import load
from blackstart.locate import entered, location_of
from blackstart.location import Location
from blackstart.model.inventory import Inventory
from blackstart.reports.drill.summary import write_summary
from blackstart.safety.halt import halt as halt_site
from blackstart.safety.halt import resume as resume_site
from blackstart.safety.lease import lease_directory
from blackstart.safety.open_faults import of_other_sites, survey
from blackstart.ui.output import BackgroundPrinter
from blackstart.wiring import connect

DRILLS = drills_option(
    "Where drills keep their journals; those on this machine's list are found without it.",
    checked=False,
)


@click.command()
@INVENTORY
@DRILLS
@click.option("--list", "list_only", is_flag=True, help="Show what is open; touch nothing.")
def recover(inventory_file: str, drills: Path, list_only: bool) -> None:
    """Put back whatever drills left broken, and prove it.

    Reads every journal of the site below --drills and on this machine's list of open drills,
    reverts open faults, newest first, proves that, and looks for dead-men that are no longer
    needed. Exit code 0: nothing is open and nothing is left; 3: a fault could not be rolled back,
    with the commands to do it by hand, or a journal cannot be read or written.

    Without --inventory it puts back the rack, and names what is open on every other site.
    """
    inventory = load(Path(inventory_file), own_faults=False)
    elsewhere = [] if is_given("inventory_file") else _elsewhere(inventory, drills)
    if elsewhere and not list_only and not location_of(inventory).is_up:
        raise Unproven("\n".join(elsewhere))
    location = location_of(inventory) if list_only else entered(inventory)
    found = survey(drills, inventory.site, lease_directory(), since=location.made_at)
    good = not found.unread and not elsewhere
    with BackgroundPrinter() as aside:
        for line in elsewhere:
            aside.say(line)
        if found.open:
            aside.say(f"{inventory.site}: {len(found.open)} open")
        elif good:
            nowhere = "" if drills.is_dir() else f": there is no {drills}"
            aside.say(f"nothing is open{nowhere}")
        for fault in found.open:
            aside.say(f"  {fault}")
        for error in found.unread:
            aside.say(f"CANNOT BE READ, so it may hide what is open: {error}", err=True)
        if list_only:
            good &= not found.open
        else:
            good &= _roll_back(
                inventory, location, Path(inventory_file).stat().st_uid, drills, aside
            )
    if aside.lost:
        with suppress(OSError):
            click.echo(f"blackstart: not all of this could be printed: {aside.lost}", err=True)
    if not good or aside.lost:
        sys.exit(Unproven.exit_code)


def _elsewhere(inventory: Inventory, drills: Path) -> list[str]:
    """What is open on other sites, each with the command that puts it back."""
    lines = []
    for site, found in of_other_sites(drills, inventory.site, lease_directory()).items():
        for fault in found.open:
            unknown = RACK_INVENTORY if site == RACK_SITE else f"INVENTORY-OF-{site}"
            again = command_line("recover", inventory=fault.inventory or unknown)
            lines.append(f"{site}: {fault} is open; put it back with: {again}")
        lines += (f"{site}: {error}" for error in found.unread)
    return lines


def _roll_back(
    inventory: Inventory, location: Location, owner: int, drills: Path, aside: BackgroundPrinter
) -> bool:
    """Revert, prove, and look for leftovers; true when nothing is open and all is on disk."""
    # A drill may have stopped a guest through a hypervisor that only its census had found.
    lacks_api = any(inventory.nodes[it.node].api is None for it in inventory.guests.values())
    with (
        _without_terminal(),
        connect(
            inventory,
            rack_secrets=location.secrets,
            made_at=location.made_at,
            purpose="drills" if lacks_api else None,
        ) as site,
    ):
        recovering = Recovering(
            site, drills, lease_directory(), lambda text: aside.say(f"  {text}"), owner
        )
        done = recovering.run()
        strays = recovering.strays()
    for item in done:
        _tell(item, aside)
    for host, left in strays.items():
        aside.say(f"LEFT on {host}: {', '.join(left)}", err=True)
    unwritten = [
        f"{item.fault.journal.parent}: {why}" for item in done if (why := _unwritten(item))
    ]
    for line in unwritten:
        aside.say(f"NOT WRITTEN DOWN, so run this again once that is mended: {line}", err=True)
    return not strays and not unwritten and all(item.proof.holds for item in done)


def _tell(item: Recovered, aside: BackgroundPrinter) -> None:
    if item.proof.holds:
        return
    aside.say(f"NOT PUT BACK: {item.fault}: {item.proof.detail}", err=True)
    for command in item.fault.plan.rescue:
        aside.say(f"  by hand: {command}", err=True)


def _unwritten(item: Recovered) -> str:
    """Update the drill's summary; returns why that, or the journal, could not be written."""
    directory = item.fault.journal.parent
    try:
        write_summary(directory)
    except (BlackstartError, OSError, ValueError) as error:
        return item.unwritten or f"no summary: {error}"
    return item.unwritten


@contextmanager
def _without_terminal() -> Iterator[None]:
    """Within the block a closing terminal does not interrupt; Ctrl-C does."""
    before = signal.signal(signal.SIGHUP, signal.SIG_IGN)
    try:
        yield
    finally:
        signal.signal(signal.SIGHUP, before)


@click.command()
@INVENTORY
@click.option("--why", default="stopped by hand", show_default=True, help="Kept with it.")
def halt(inventory_file: str, why: str) -> None:
    """Stop the running drill of a site (it reverts first), and refuse new ones."""
    site = load(Path(inventory_file), own_faults=False).site
    halt_site(lease_directory(), site, why)
    click.echo(f"{site}: a running drill reverts and ends; go on with: {command_line('resume')}")


@click.command()
@INVENTORY
def resume(inventory_file: str) -> None:
    """Let drills run again after ``halt``."""
    site = load(Path(inventory_file), own_faults=False).site
    was = resume_site(lease_directory(), site)
    click.echo(f"{site}: drills may run again" if was else f"{site}: was not halted")
