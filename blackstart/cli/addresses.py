"""``blackstart addresses``: what each source says of every guest's address. Read-only."""

from __future__ import annotations

import json
import sys
from pathlib import Path

import click

from blackstart.cli.options import INVENTORY, JSON_AS_WELL
from blackstart.loader.inventory import load
from blackstart.locate import entered
from blackstart.model.address_findings import findings
from blackstart.model.address_rows import address_book
from blackstart.reports.addresses import WIDE, document, show
from blackstart.ui.output import console, put
from blackstart.wiring import connect


@click.command()
@INVENTORY
@JSON_AS_WELL
def addresses(inventory_file: str, output: Path | None) -> None:
    """Compare what is declared, reserved, leased, configured, seen, in DNS, in certificates.

    Changes nothing. Exit code 0: all agree and no guest would move at the next start of the DHCP
    server; 1: something is wrong; 2: the inventory has problems; 3: something could not be read.
    """
    inventory = load(Path(inventory_file))
    with connect(inventory, rack_secrets=entered(inventory).secrets) as site:
        facts = site.facts()
    book = address_book(inventory, facts)
    judged = findings(book)
    # FORCE_COLOR makes rich treat every output as a terminal, but a pipe has no width.
    width = None if sys.stdout.isatty() else WIDE
    show(console(output, width), book, judged)
    if output is not None:
        text = json.dumps({"taken_at": facts.taken_at, **document(book, judged)}, indent=2)
        put(f"{text}\n", output)
    sys.exit(judged.verdict.exit_code)
