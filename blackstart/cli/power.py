"""``blackstart power``: predicts the effect of a power failure of any duration. Read-only."""

import json
import sys
from datetime import UTC, datetime
from pathlib import Path

import click

from blackstart.cli.options import INVENTORY, drills_option, json_option
from blackstart.cli.site import require_site
from blackstart.connect.locate import enter_location
from blackstart.connect.wiring import connect
from blackstart.loader.inventory import load
from blackstart.model.results.verdict import Verdict
from blackstart.model.site.inventory import Inventory
from blackstart.model.snapshots.readiness import HypervisorAndBmcFacts
from blackstart.observe.collect.snapshots import HOSTS, READINESS, require_snapshots
from blackstart.predict.power import page
from blackstart.predict.power import report as text
from blackstart.predict.power.collect import reread_timed_out
from blackstart.predict.power.forecast import NO_UPS, PowerForecast, site_forecast
from blackstart.predict.power.timeline import render_svg_file
from blackstart.reports.drill.previous_times import measured_stops
from blackstart.runtime.invocation import blackstart_command
from blackstart.ui.output import console, write_atomically
from blackstart.ui.terminal import print_text


@click.command()
@INVENTORY
@click.option(
    "--svg",
    type=click.Path(path_type=Path, dir_okay=False),
    help="Draw the timeline in this SVG file.",
)
@json_option("Write the full prediction to this file as JSON.")
@click.option("--all", "everything", is_flag=True, help="Show every value, with its source.")
@drills_option("The directory of earlier drills, which measured how long machines take to stop.")
def power(
    inventory_file: str, svg: Path | None, output: Path | None, everything: bool, drills: Path
) -> None:
    """Predict what a power failure does to a site with a UPS.

    Shows which outage durations would leave machines off after mains power returns, whether the
    battery outlasts the shutdown, and the simplest sequence of outages that leaves something off.
    Changes nothing, and sends no command to the UPS.

    \b
      blackstart power --inventory home.yaml --svg power.svg

    Exit code 0: everything comes back; 1: something stays off or loses power while it runs; 2:
    inventory error; 3: a needed value is unknown, or the site has no UPS.
    """
    inventory = load(Path(inventory_file))
    require_site(inventory)
    forecast = _predict_power_failure(inventory, drills) if inventory.supplies else None
    trouble = page.save_forecast(drills, inventory.site, forecast)
    stamp = {"taken_at": datetime.now(UTC).timestamp()}
    if forecast is None:
        line = (
            f"{inventory.site}: {NO_UPS}; for a plain power cut, run: {blackstart_command('graph')}"
        )
        print_text(console(output), line)
        if output is not None:
            nothing = {"site": inventory.site, "decision": "unproven", "supplies": []}
            write_atomically(json.dumps(stamp | nothing, indent=2) + "\n", output)
        sys.exit(Verdict.UNPROVEN.exit_code)
    text.show(console(output), forecast, everything=everything)
    if trouble:
        click.echo(trouble, err=True)
    if svg is not None:
        write_atomically(render_svg_file(forecast), svg)
    if output is not None:
        write_atomically(json.dumps({**stamp, **text.document(forecast)}, indent=2) + "\n", output)
    sys.exit(forecast.verdict.exit_code)


def _predict_power_failure(inventory: Inventory, drills: Path) -> PowerForecast:
    """Read the site, and predict a power failure. Raises ``Unproven`` if nothing responds."""
    with connect(inventory, rack_secrets=enter_location(inventory).secrets) as site:
        looks = require_snapshots(site, only=(HOSTS, READINESS))
        hosts = reread_timed_out(site, looks[HOSTS])
    stops = measured_stops(inventory.site, drills)
    return site_forecast(inventory, hosts, looks.get(READINESS, HypervisorAndBmcFacts()), stops)
