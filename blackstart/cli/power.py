"""``blackstart power``: what a power failure does, whenever the mains return. Read-only."""

from __future__ import annotations

import json
import sys
from datetime import UTC, datetime
from pathlib import Path

import click

from blackstart.cli.options import INVENTORY, drills_option, json_option
from blackstart.collect.looking import HOSTS, READINESS, require_all
from blackstart.collect.power import reread_timed_out
from blackstart.invocation import command_line
from blackstart.loader.inventory import load
from blackstart.locate import entered
from blackstart.model.inventory import Inventory
from blackstart.model.readiness import Readiness
from blackstart.model.verdict import Verdict
from blackstart.power import page
from blackstart.power import report as text
from blackstart.power.forecast import NO_UPS, Forecast, site_forecast
from blackstart.power.picture import svg_file
from blackstart.reports.drill.earlier import measured_stops
from blackstart.ui.output import console, put
from blackstart.wiring import connect


@click.command()
@INVENTORY
@click.option(
    "--svg", type=click.Path(path_type=Path, dir_okay=False), help="Draw it into this file."
)
@json_option("Write all of it into this file as JSON.")
@click.option("--all", "everything", is_flag=True, help="Show every number, with its source.")
@drills_option("Earlier drills: they know how long machines take to stop.")
def power(
    inventory_file: str, svg: Path | None, output: Path | None, everything: bool, drills: Path
) -> None:
    """What a power failure does to a site with a UPS, whenever the mains return.

    Shows the windows in which returning mains leave machines off, whether the battery outlasts the
    shutdown, the shortest history that leaves something off, and where each number comes from.
    Changes nothing, and gives no order to a UPS.

    \b
      blackstart power --inventory home.yaml --svg power.svg

    Exit code 0: everything comes back; 1: something stays off or loses power while it runs; 2: the
    inventory has problems; 3: something is not known, or there is no UPS.
    """
    inventory = load(Path(inventory_file))
    forecast = _forecast(inventory, drills) if inventory.supplies else None
    trouble = page.save(drills, inventory.site, forecast)
    stamp = {"taken_at": datetime.now(UTC).timestamp()}
    if forecast is None:
        line = f"{inventory.site}: {NO_UPS}; for a plain power cut, see {command_line('graph')}"
        console(output).print(line, markup=False, soft_wrap=True)
        if output is not None:
            nothing = {"site": inventory.site, "decision": "unproven", "supplies": []}
            put(json.dumps(stamp | nothing, indent=2) + "\n", output)
        sys.exit(Verdict.UNPROVEN.exit_code)
    text.show(console(output), forecast, everything=everything)
    if trouble:
        click.echo(trouble, err=True)
    if svg is not None:
        put(svg_file(forecast), svg)
    if output is not None:
        put(json.dumps({**stamp, **text.document(forecast)}, indent=2) + "\n", output)
    sys.exit(forecast.verdict.exit_code)


def _forecast(inventory: Inventory, drills: Path) -> Forecast:
    """Read the site. Raises ``Unproven`` without any answer."""
    with connect(inventory, rack_secrets=entered(inventory).secrets) as site:
        looks = require_all(site, only=(HOSTS, READINESS))
        hosts = reread_timed_out(site, looks[HOSTS])
    stops = measured_stops(inventory.site, drills)
    return site_forecast(inventory, hosts, looks.get(READINESS, Readiness()), stops)
