"""``blackstart history``: past drills, the status page and metrics. Read-only."""

import json
import sys
from datetime import UTC, datetime
from pathlib import Path

import click

from blackstart.cli.options import INVENTORY, JSON_AS_WELL, drills_option
from blackstart.errors import UsageError
from blackstart.loader.inventory import load
from blackstart.reports.history.record import history as read_history
from blackstart.reports.history.table import MOST, history_as_json, print_history, show_status
from blackstart.runtime.shipped import resolve_shipped
from blackstart.ui.output import console, write_atomically
from blackstart.ui.terminal import print_line
from blackstart.verify.automation import publish as monitoring
lazy from blackstart.reports.history.picture import draw
lazy from blackstart.reports.survival.collect import survival_of_site

WIDE = 200
"""Columns of text when the output is a file or a pipe: wide enough not to wrap."""


@click.command()
@INVENTORY
@drills_option("The directory of stored drills.")
@JSON_AS_WELL
@click.option(
    "--svg",
    type=click.Path(path_type=Path, dir_okay=False),
    help="Plot the recovery times in this SVG file.",
)
@click.option(
    "--metrics",
    type=click.Path(path_type=Path, dir_okay=False),
    help="Write Prometheus metrics to this file (*.prom).",
)
@click.option(
    "--page",
    type=click.Path(path_type=Path, dir_okay=False),
    help="Write the status page to this HTML file.",
)
@click.option(
    "--also",
    multiple=True,
    metavar="FILE",
    help="Add the site of this inventory to the status page; can be repeated.",
)
@click.option(
    "--all", "everything", is_flag=True, help="Show every problem, not only five of each kind."
)
def history(  # noqa: PLR0913, PLR0917 - a parameter each
    inventory_file: str,
    drills: Path,
    output: Path | None,
    svg: Path | None,
    metrics: Path | None,
    page: Path | None,
    also: tuple[str, ...],
    everything: bool,
) -> None:
    """Show past drills and write the status page.

    Lists each scenario's result and recovery time, and what was never drilled. A NO-GO from verify
    or an open critical finding is shown first. Reads stored results only.

    A recovery is "slower" if it took over 25% longer than usual and lies outside the earlier
    spread; five such runs in a row become the new baseline. A scenario is "flaky" if it failed,
    passed and failed again.

    The exit code covers the drills only. 0: the latest run of each scenario passed at its usual
    speed; 1: one failed, is slower or is flaky; 2: the inventory has errors; 3: one is unproven, or
    there are no drills.
    """
    now = datetime.now(UTC)
    if also and page is None:
        raise UsageError("--also is for the page: add --page FILE")
    inventory = load(Path(inventory_file))
    others = {name: load(Path(resolve_shipped(name))) for name in also}
    found = read_history(inventory, drills, now.date())
    try:  # the files come first, because the reader of a pipe may leave after the first line
        if svg is not None and not draw(found, svg):
            click.echo("no drill has a recovery time yet, so nothing was drawn", err=True)
        if metrics is not None:
            monitoring.write_metrics(inventory, drills, metrics)
        if page is not None:
            files = {other.site: name for name, other in others.items()}
            monitoring.write_page([inventory, *others.values()], drills, page, files)
    finally:
        terminal = console(output, None if sys.stdout.isatty() else WIDE)
        status = monitoring.read_status(inventory, found, drills)
        show_status(terminal, status)
        print_history(terminal, found, now, everything=everything)
        for boot in status.book.boots[0 if everything else -MOST :]:
            print_line(terminal, "reboot", boot.summary, "")
    if output is not None:
        reboots = [it.model_dump(mode="json") for it in status.book.boots]
        survival = survival_of_site(inventory, drills, now.date()).as_json()
        document = {**history_as_json(found), "reboots": reboots, "survival": survival}
        write_atomically(json.dumps(document, indent=2) + "\n", output)
    sys.exit(found.verdict.exit_code)
