"""``blackstart graph``: shows a site's boot dependencies after a cold start. Read-only."""

import json
import sys
from dataclasses import replace
from datetime import UTC, datetime
from functools import partial
from pathlib import Path

import click

from blackstart.cli.options import INVENTORY, drills_option, json_option
from blackstart.cli.site import require_site
from blackstart.connect.locate import enter_location
from blackstart.connect.wiring import connect
from blackstart.loader.inventory import load
from blackstart.model.hosts.races import RACES
from blackstart.model.outages.operation import COLD_START
from blackstart.model.results.applicability import not_applicable_reasons
from blackstart.model.results.finding import valid_acceptances
from blackstart.model.site.inventory import Inventory
from blackstart.observe.hoststate.reading.dependency_survey import survey_orderings, survey_states
from blackstart.predict.forecast.boot_inputs import boot_inputs_of
from blackstart.predict.forecast.collect import calculate_expectation, read_boots
from blackstart.predict.forecast.model import ForecastOperation
from blackstart.predict.graph.build import boot_graph
from blackstart.predict.graph.observed import ObservedServices
from blackstart.predict.graph.outlook import analyse_boot_graph
from blackstart.reports.boot_graph.outlook import outlook_as_json, print_outlook
from blackstart.reports.drill.previous_times import boot_recovery_history, past_drills
from blackstart.reports.findings.store import FindingStore, findings_file, read
from blackstart.runtime.shipped import short_path
from blackstart.ui.output import console, write_atomically
lazy from blackstart.reports.boot_graph.picture import draw


@click.command()
@INVENTORY
@click.option(
    "--svg",
    type=click.Path(path_type=Path, dir_okay=False),
    help="Draw the graph in this SVG file. Needs the extra 'report'.",
)
@json_option("Write the graph and the prediction to this file as JSON.")
@click.option(
    "--all", "everything", is_flag=True, help="Show every line, not only five of each kind."
)
@drills_option("The directory of earlier drills, which provide measured start times.")
def graph(
    inventory_file: str, svg: Path | None, output: Path | None, everything: bool, drills: Path
) -> None:
    """Show the boot dependencies of a site after a cold start.

    The graph covers power, machines, mounts, guests and DNS names. The output lists dependency
    cycles that would never start, the start order, when each component is up, how to shorten that
    time, and single points of failure. It also shows what the running services use, and whether
    each dependency is ordered, unordered, or tested by `verify --twin --races`. Changes nothing.

    \b
      blackstart graph --svg boot.svg

    Exit code 0: everything starts; 1: something would not start; 2: inventory error; 3: something
    could not be read.
    """
    # This imports matplotlib, whose absence must end the command before it reads the site.
    draw_graph = draw if svg is not None else None
    inventory = load(Path(inventory_file))
    require_site(inventory)
    book = read(findings_file(drills, inventory.site))
    occasion = ForecastOperation(fault=COLD_START)
    with connect(
        inventory, rack_secrets=enter_location(inventory).secrets, purpose="checks"
    ) as site:
        inventory = site.inventory
        given = boot_inputs_of(site)
        boots = read_boots(site, given.facts, occasion)
        states, unobserved = survey_states(site)
        observed = ObservedServices(states, survey_orderings(site, states))
    expected = calculate_expectation(
        given, occasion, partial(past_drills, inventory.site, drills), boots
    )
    measured = [(item.drill, item.back_s) for item in boot_recovery_history(inventory.site, drills)]
    built = boot_graph(given, with_recorded_races(observed, book, inventory))
    told = analyse_boot_graph(built, inventory, measured).model_copy(
        update={"unobserved": unobserved}
    )
    file = short_path(inventory_file)
    print_outlook(console(output), told, everything=everything, inventory=file, expected=expected)
    if draw_graph is not None and svg is not None:
        draw_graph(told, svg)
    if output is not None:
        whole = {"taken_at": given.facts.taken_at, **outlook_as_json(told)}
        whole["outage"] = expected.model_dump(mode="json")
        write_atomically(json.dumps(whole, indent=2) + "\n", output)
    sys.exit(told.verdict.exit_code)


def with_recorded_races(
    observed: ObservedServices, book: FindingStore, inventory: Inventory
) -> ObservedServices:
    """Add the open races and the passed tests of the site's record."""
    today, excepted = datetime.now(UTC).date(), not_applicable_reasons(inventory)
    races = [(item.target, race) for item in book.open_findings for race in item.details.races]
    accepted = [
        (host, race)
        for host, race in races
        if (RACES, host) in excepted
        or valid_acceptances(inventory.accept, (RACES, host), today).keys() & {None, race.item}
    ]
    return replace(observed, tested=book.survived, races=races, accepted=accepted)
