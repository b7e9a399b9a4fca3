"""``blackstart report``: writes the report of drills and checks."""

import shlex
from contextlib import nullcontext
from pathlib import Path

import click

from blackstart.reports.drill.allure import render
from blackstart.runtime.permissions import private_umask
from blackstart.ui.heartbeat import ProgressHeartbeat
from blackstart.ui.terminal import format_line
from blackstart.verify.automation.publish import read_report_status

FOLDER = click.Path(file_okay=False, path_type=Path)


@click.command(context_settings={"help_option_names": ["-h", "--help"]})
@click.option(
    "--results",
    type=FOLDER,
    default="reports/results",
    show_default=True,
    help="The directory of Allure results, as written by --alluredir.",
)
@click.option(
    "--drills",
    type=FOLDER,
    help="The directory of stored drills to include.  [default: drills, beside --results]",
)
@click.option(
    "--out", type=FOLDER, help="The directory for the report.  [default: html, beside --results]"
)
@click.option(
    "--folder",
    is_flag=True,
    help="Write the Allure report as a folder for a web server, not as a single file.",
)
@click.option("--open-hint", is_flag=True, help="Print how to open the report.")
@click.option("--after-drill", is_flag=True, hidden=True)
def report(  # noqa: PLR0913, PLR0917 - an option each
    results: Path,
    drills: Path | None,
    out: Path | None,
    folder: bool,
    open_hint: bool,
    after_drill: bool,
) -> None:
    """Write an HTML report of past drills and checks.

    The overview shows the site's status, what failed and when it was repaired, and each scenario's
    latest result and recovery times. It needs no other software. The Allure report beside it has
    every step and attachment. It needs Node.js 26 or later and, the first time, access to the npm
    registry; the command says what is missing.

    Exit code 0: the report was written, whatever its verdicts; 1: there is nothing to report.
    """
    heartbeat = ProgressHeartbeat(lambda: click.echo(format_line("", "still writing the report")))
    with private_umask(), heartbeat.running() if after_drill else nullcontext():
        index = render(
            results,
            drills,
            out,
            single_file=not folder,
            say=click.echo,
            after_drill=after_drill,
            read_status=read_report_status,
        )
    if open_hint and folder:
        served = "python3 -m http.server --bind 127.0.0.1 8000 --directory "
        served += shlex.quote(str(index.parent))
        click.echo(f"to view the report at http://127.0.0.1:8000/, run: {served}")
    elif open_hint:
        click.echo(f"to view the report, open {index.as_uri()} in a browser")
