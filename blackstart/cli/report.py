"""``blackstart report``: writes the report of drills and checks."""

from __future__ import annotations

import shlex
from pathlib import Path

import click

from blackstart.reports.drill.allure import render
from blackstart.safety.private import for_owner_only

FOLDER = click.Path(file_okay=False, path_type=Path)


@click.command(context_settings={"help_option_names": ["-h", "--help"]})
@click.option(
    "--results",
    type=FOLDER,
    default="reports/results",
    show_default=True,
    help="What pytest's --alluredir wrote.",
)
@click.option(
    "--drills",
    type=FOLDER,
    help="Directories of drills; those without a result get one.  [default: drills, next to it]",
)
@click.option("--out", type=FOLDER, help="Where the report goes.  [default: html, next to it]")
@click.option(
    "--folder",
    is_flag=True,
    help="Allure's page with its data in files, for a web server, in place of one file.",
)
@click.option("--open-hint", is_flag=True, help="Say how to look at it.")
@click.option("--after-drill", is_flag=True, hidden=True)
def report(  # noqa: PLR0913, PLR0917 - an option each
    results: Path,
    drills: Path | None,
    out: Path | None,
    folder: bool,
    open_hint: bool,
    after_drill: bool,
) -> None:
    """Write a report of past drills and checks: verdicts, recovery times, timelines, trends.

    Its first page needs nothing else. Allure's page beside it has every step, attachment and trend,
    and needs Node.js 20 or later and, once, npm's registry; a line says what is missing, with its
    remedy. The exit code is 0 for every report that is written, whatever its verdicts are, and 1
    when there is nothing to show.
    """
    with for_owner_only():
        index = render(
            results, drills, out, single_file=not folder, say=click.echo, after_drill=after_drill
        )
    if open_hint and folder:
        served = "python3 -m http.server --bind 127.0.0.1 8000 --directory "
        served += shlex.quote(str(index.parent))
        click.echo(f"look at it: {served}, then http://127.0.0.1:8000/")
    elif open_hint:
        click.echo(f"look at it: open {index.as_uri()} in a browser")
