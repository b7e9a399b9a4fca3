"""The command line ``blackstart``."""

from __future__ import annotations

import gc
import io
import sys
from collections.abc import Mapping
from importlib import import_module
from typing import Any

import click

from blackstart.errors import BlackstartError, Unproven, UsageError, not_installed
from blackstart.ui.streams import filter_streams

COMMANDS: Mapping[str, tuple[str, str]] = {
    "addresses": (
        "blackstart.cli.addresses",
        "Compare what is declared, reserved, leased, configured, seen, in DNS, in certificates.",
    ),
    "discover": (
        "blackstart.cli.discover",
        "Write an inventory of nodes, guests and addresses, as APIs and hosts show them.",
    ),
    "doctor": (
        "blackstart.cli.doctor",
        "Ask every host and API once whether we can log in and read what we need.",
    ),
    "drill": ("blackstart.cli.drill", "Break things on purpose and prove that they come back."),
    "evidence": (
        "blackstart.cli.evidence",
        "Pack a drill into one file for a reviewer, or check such a file.",
    ),
    "explain": (
        "blackstart.cli.verify",
        "Show finding NUMBER of the last ``blackstart verify`` whole.",
    ),
    "findings": (
        "blackstart.cli.findings",
        "List findings, and assign owners and due dates.",
    ),
    "graph": (
        "blackstart.cli.graph",
        "What waits for what after a cold start: power, machines, mounts, guests, names.",
    ),
    "halt": (
        "blackstart.cli.recover",
        "Stop the running drill of a site (it reverts first), and refuse new ones.",
    ),
    "history": (
        "blackstart.cli.history",
        "Show past drills and write the status page.",
    ),
    "incidents": (
        "blackstart.cli.incidents",
        "Past outages, replayed on the rack: was each foreseen, and did it happen?",
    ),
    "init": (
        "blackstart.cli.init",
        "Write a folder to begin with: an inventory, a scenario, a check and a fault of your own.",
    ),
    "inventory": ("blackstart.cli.inventory", "The file in which an owner declares a site."),
    "look": (
        "blackstart.cli.look",
        "Write what a host says of its next boot, for a bug report about a check that is wrong.",
    ),
    "power": (
        "blackstart.cli.power",
        "What a power failure does to a site with a UPS, whenever the mains return.",
    ),
    "rack": ("blackstart.rack.cli", "A small cluster of real virtual machines on this host."),
    "recover": ("blackstart.cli.recover", "Put back whatever drills left broken, and prove it."),
    "rehearse": (
        "blackstart.cli.rehearse",
        "Restore guests and files beside the running site, from their newest backups.",
    ),
    "report": (
        "blackstart.cli.report",
        "Write a report of past drills and checks: verdicts, recovery times, timelines, trends.",
    ),
    "resume": ("blackstart.cli.recover", "Let drills run again after ``halt``."),
    "schedule": (
        "blackstart.cli.schedule",
        "Run drills by themselves, at times that suit the site.",
    ),
    "verify": (
        "blackstart.cli.verify",
        "Would it all come back? Decide before maintenance, for the act that you name.",
    ),
}
"""The module of each command, and its first sentence for ``blackstart --help``.

A module is imported when its command runs: drivers and charts take seconds to import.
"""
YOUNG = 20_000
"""New objects before Python looks for garbage. With its usual 700 a tenth of a command's time goes
into looking at facts that are all in use."""
EPILOG = """
Exit codes: 0 good, 1 fail, 2 usage or inventory, 3 unproven.

First steps:  blackstart rack up  |  blackstart drill  |  blackstart report

Your own site:  blackstart discover --help
"""


class _Commands(click.Group):
    """Imports a command when it is used, and reports an interrupted one as unproven."""

    def list_commands(self, ctx: click.Context) -> list[str]:  # noqa: ARG002 - click's
        """All names, without an import."""
        return sorted(COMMANDS)

    def get_command(self, ctx: click.Context, cmd_name: str) -> click.Command | None:
        """Import a command; ``None`` for an unknown name."""
        if cmd_name not in COMMANDS:
            return super().get_command(ctx, cmd_name)
        gc.disable()  # an import leaves no garbage, and looking for it takes a tenth of the time
        try:
            command: click.Command = getattr(import_module(COMMANDS[cmd_name][0]), cmd_name)
        finally:
            gc.freeze()
            gc.set_threshold(YOUNG)
            gc.enable()
        return command

    def format_commands(self, ctx: click.Context, formatter: click.HelpFormatter) -> None:
        """click's list of commands, without importing them."""
        names = self.list_commands(ctx)
        limit = formatter.width - 6 - max(map(len, names))
        told = {name: click.Command(name, help=COMMANDS[name][1]) for name in names}
        with formatter.section("Commands"):
            formatter.write_dl([(name, told[name].get_short_help_str(limit)) for name in names])

    def invoke(self, ctx: click.Context) -> Any:
        """An interrupted command has proven nothing; click would exit with 1, a no-go."""
        try:
            return super().invoke(ctx)
        except KeyboardInterrupt as error:
            raise Unproven(f"interrupted ({str(error) or 'Ctrl-C'})") from None


@click.group(cls=_Commands, epilog=EPILOG, context_settings={"help_option_names": ["-h", "--help"]})
@click.version_option(package_name="blackstart")
def blackstart() -> None:
    """If it all went off, would it all come back: by itself, in time, at the same addresses?"""


def main() -> None:
    """Run a command, and exit with the code of its error."""
    _escape_what_cannot_be_shown()
    filter_streams()
    try:
        blackstart()
    except BlackstartError as error:
        click.echo(f"blackstart: {error}", err=True)
        sys.exit(error.exit_code)
    except ModuleNotFoundError as error:
        remedy = not_installed(error)
        if remedy is None:
            raise
        click.echo(f"blackstart: {remedy}", err=True)
        sys.exit(remedy.exit_code)
    except OSError as error:  # a full disk, a missing directory
        where = f"{error.filename}: " if error.filename else ""
        click.echo(f"blackstart: {where}{error.strerror}", err=True)
        sys.exit(UsageError.exit_code)


def _escape_what_cannot_be_shown() -> None:
    """Escape characters that the terminal's encoding lacks (``LANG=C``), instead of failing."""
    for stream in (sys.stdout, sys.stderr):
        if isinstance(stream, io.TextIOWrapper):
            stream.reconfigure(errors="backslashreplace")
