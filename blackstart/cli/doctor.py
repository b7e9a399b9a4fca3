"""``blackstart doctor``: which endpoints of an inventory are reachable, and what is missing."""

from __future__ import annotations

import json
import sys
from datetime import UTC, datetime
from pathlib import Path

import click

from blackstart.cli.options import INVENTORY, JSON_AS_WELL
from blackstart.doctor.report import document, show
from blackstart.doctor.rounds import examine
from blackstart.loader.inventory import load
from blackstart.locate import entered
from blackstart.model.reach import verdict_of
from blackstart.shipped import as_typed
from blackstart.ui.output import console, put
from blackstart.wiring import contact


@click.command()
@INVENTORY
@JSON_AS_WELL
def doctor(inventory_file: str, output: Path | None) -> None:
    """Ask every host and API once whether we can log in and read what we need.

    Changes nothing, accepts no unknown key or certificate, and ends within about a minute, even
    when endpoints hang. For a missing right it shows the command that grants it. Exit code 0: all
    reached; 1: something refuses or is wrong; 2: the inventory or the command line has an error; 3:
    something does not answer.
    """
    inventory = load(Path(inventory_file))
    secrets = entered(inventory).secrets
    taken_at = datetime.now(UTC).isoformat(timespec="seconds")
    with contact(inventory, rack_secrets=secrets) as contacts:
        things = examine(contacts)
    show(console(output), inventory, things, as_typed(inventory_file))
    if output is not None:
        text = json.dumps(document(inventory.site, taken_at, things), indent=2)
        put(f"{text}\n", output)
    sys.exit(verdict_of(things).exit_code)
