"""``blackstart inventory``: validates and edits an inventory, and sets the default site."""

import json
import os
from collections.abc import Mapping
from datetime import UTC, date, datetime
from pathlib import Path

import click

from blackstart.cli.inventory_edit import allow, sudo_password
from blackstart.cli.inventory_exceptions import accept, power_returns, tolerate
from blackstart.cli.options import JSON_PRINTED
from blackstart.errors import InventoryError, UsageError
from blackstart.loader.inventory import load
from blackstart.loader.schema import json_schema
from blackstart.model.hypervisors.guest_tools import API_ADVICE
from blackstart.model.site.inventory import Inventory
from blackstart.runtime.directories import (
    SITE_SETTING,
    SITE_VARIABLE,
    default_site,
    save_default_site,
)
from blackstart.runtime.shipped import resolve_shipped

Counts = dict[str, int]


@click.group(commands=[accept, allow, power_returns, sudo_password, tolerate])
def inventory() -> None:
    """Allow a fault, accept a finding, or check the inventory.

    An inventory is the YAML file that describes your site (docs/reference/inventory.md).
    """


@inventory.command(short_help="Report every problem in an inventory.")
@click.argument("file", type=click.Path(path_type=Path), required=False)
@click.option(
    "--inventory", "option", type=click.Path(path_type=Path), help="Another way to give FILE."
)
@JSON_PRINTED
def check(file: Path | None, option: Path | None, as_json: bool) -> None:
    """Report every problem in the inventory FILE, without contacting the site.

    Without FILE, this checks the default site's inventory.

    Exit code 0: the inventory is valid; 2: it has problems.
    """
    if file is not None and option is not None:
        raise UsageError("give the inventory once: as FILE or with --inventory")
    if (file := file or option) is None:
        default = default_site()
        if default is None:
            raise click.UsageError("give the inventory FILE; no default site is set")
        file = Path(default.file)
    try:
        site = load(resolve_shipped(file))
    except InventoryError as error:
        if as_json:
            click.echo(json.dumps({"ok": False, "file": str(file), "problems": error.problems}))
        for problem in error.problems:
            click.echo(problem, err=True)
        raise SystemExit(error.exit_code) from None
    today = datetime.now(UTC).date()  # the consent guard uses the UTC date, too
    if as_json:
        document = {
            "ok": True,
            "file": str(file),
            "site": site.site,
            "counts": count_declared_items(site),
            "may_break": _consent_dates(site, today, ended=False),
            "expired": _consent_dates(site, today, ended=True),
        }
        click.echo(json.dumps(document))
    else:
        click.echo(f"{file}: {summarise_inventory(site, today)}")
    for name, node in site.nodes.items():
        if node.api is None and site.guests_of(name):
            click.echo(f"warning: {name} has guests, but no `api:`; {API_ADVICE}", err=True)


@inventory.command(short_help="Make an inventory the default site of this directory.")
@click.argument("file", type=click.Path(path_type=Path))
def use(file: Path) -> None:
    """Make the inventory FILE the default site of this directory.

    Commands that you run here then need no --inventory. Drills still need --arm. The path is saved
    in the file .blackstart-inventory; delete that file to make the rack the default again. The
    environment variable BLACKSTART_INVENTORY overrides the file.
    """
    site = load(resolve_shipped(file)).site
    save_default_site(file)
    click.echo(f"the default site in this directory is {site} ({file}, saved in {SITE_SETTING})")
    if SITE_VARIABLE in os.environ:
        click.echo(f"unset {SITE_VARIABLE}, which overrides this setting", err=True)


@inventory.command()
def schema() -> None:
    """Print the JSON schema of inventories, for editors.

    Save the schema beside the inventory, and refer to it in the inventory's first line:

    \b
        blackstart inventory schema > inventory/schema.json
        # yaml-language-server: $schema=schema.json
    """
    click.echo(json.dumps(json_schema(), indent=1))


def count_declared_items(site: Inventory) -> Counts:
    """Count the declared items of each kind."""
    return {
        "nodes": len(site.nodes),
        "guests": len(site.guests),
        "name servers": len(site.dns.servers) if site.dns else 0,
        "names": len(site.dns.names) if site.dns else 0,
        "compose projects": len(site.compose),
        "services": len(site.services),
        "certificates": len(site.certificates),
    }


def summarise_inventory(site: Inventory, today: date) -> str:
    """Return one line with the site's name, its counts, and its valid and expired consents."""
    declared = ", ".join(
        _format_count(number, noun) for noun, number in count_declared_items(site).items() if number
    )
    willing = _format_consents(_consent_dates(site, today, ended=False), "until")
    ended = _format_consents(_consent_dates(site, today, ended=True), "on")
    broken = f"faults allowed on {willing}" if willing else "no faults are allowed"
    expired = f"; consent expired for {ended}" if ended else ""
    return f"site {site.site}: {declared}; {broken}{expired}"


def _format_consents(consents: Mapping[str, Mapping[str, str]], word: str) -> str:
    return ", ".join(
        f"{name} ({', '.join(f'{fault} {word} {day}' for fault, day in given.items())})"
        for name, given in consents.items()
        if given
    )


def _consent_dates(site: Inventory, today: date, *, ended: bool) -> dict[str, dict[str, str]]:
    """Return the expiry dates of each host's valid consents, or with ``ended`` the expired ones."""
    return {
        name: {
            fault: consent.until.isoformat()
            for fault, consent in site.may_break(name).items()
            if (consent.until < today) is ended
        }
        for name in (*site.nodes, *site.guests)
    }


def _format_count(number: int, plural: str) -> str:
    return f"{number} {plural.removesuffix('s') if number == 1 else plural}"
