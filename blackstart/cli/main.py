"""The entry point of the ``blackstart`` command."""

import gc
import io
import sys
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from importlib import import_module
from typing import Any, NoReturn

import click
lazy from click.shell_completion import CompletionItem

from blackstart.errors import BlackstartError, Unproven, UsageError, missing_dependency_error
from blackstart.runtime.processes import allow_forks
from blackstart.ui.streams import ERASE_LINE, can_redraw, filter_streams, unfiltered
lazy from blackstart.drills.safety.own_machine.abandoned import close_abandoned_reboots
lazy from blackstart.ui.terminal import echo

GROUPS: Mapping[str, Mapping[str, str]] = {
    "Drill and watch your site": {
        "discover": "Generate an inventory from your hosts and APIs.",
        "inventory": "Allow a fault, accept a finding, or check the inventory.",
        "drill": "Inject a fault and measure the recovery.",
        "schedule": "Run drills unattended on a systemd timer.",
        "watch": "Run verify every night, and notify when the result changes.",
        "status": "Show the state of the site, and what its timers do next.",
        "verify": "Check whether hosts would come back after a reboot.",
    },
    "Check without changing anything": {
        "doctor": "Test the connection and login to every host, API and switch.",
        "explain": "Show one finding of the latest verify in full.",
        "graph": "Show the boot dependencies of a site after a cold start.",
        "power": "Predict what a power failure does to a site with a UPS.",
        "addresses": "Compare declared addresses with DHCP, DNS and the hosts.",
    },
    "Control and extend drills": {
        "halt": "Stop the running drill, and block new ones.",
        "resume": "Allow drills again after a halt.",
        "recover": "Revert the faults that interrupted drills left active.",
        "rehearse": "Test backups by restoring them beside the running site.",
        "init": "Create a starter project with an example of each extension.",
    },
    "Review results": {
        "history": "Show past drills and write the status page.",
        "findings": "List findings, and assign owners and due dates.",
        "report": "Write an HTML report of past drills and checks.",
        "evidence": "Pack a drill into one file for an auditor, or check a pack.",
    },
    "Practise and report bugs": {
        "rack": "Manage the built-in practice cluster of virtual machines.",
        "incidents": "Replay past outages on the practice cluster.",
        "look": "Record an anonymised snapshot of a host for a bug report.",
    },
}
"""The commands by task, with the summaries that ``blackstart --help`` shows."""
_MODULES = {
    "explain": "blackstart.cli.verify",
    "halt": "blackstart.cli.recover",
    "resume": "blackstart.cli.recover",
    "rack": "blackstart.practice.rack.cli",
}
COMMANDS: Mapping[str, tuple[str, str]] = {
    name: (_MODULES.get(name, f"blackstart.cli.{name}"), summary)
    for group in GROUPS.values()
    for name, summary in group.items()
}
"""The module and summary of each command. A module is imported only when its command runs."""
GC_THRESHOLD = 100_000
"""Allocations between garbage collections. Python's default costs a tenth of a command's
run time, although nearly all objects stay in use."""
EPILOG = """
\b
Get started:
  blackstart verify localhost     check this computer
  blackstart drill --simulated    watch a drill without touching a machine
  blackstart discover --help      describe your own site

Without --inventory, commands use the default site: $BLACKSTART_INVENTORY, or the inventory that
discover or init last wrote in this directory. If neither is set, they use the rack, the built-in
practice cluster.

\b
Shell completion (for zsh, replace bash with zsh):
  eval "$(_BLACKSTART_COMPLETE=bash_source blackstart)"

Exit codes: 0 passed, 1 failed, 2 usage or inventory error, 3 unproven.
"""


class _LazyCommandGroup(click.Group):
    """A click group that imports each command only when it is used."""

    def list_commands(self, ctx: click.Context) -> list[str]:  # noqa: ARG002 - click's
        """Return the names of all commands, without importing them."""
        return sorted(COMMANDS)

    def get_command(self, ctx: click.Context, cmd_name: str) -> click.Command | None:
        """Import and return a command, or return ``None`` for an unknown name."""
        if cmd_name not in COMMANDS:
            return super().get_command(ctx, cmd_name)
        gc.disable()  # imports create almost no garbage, so collecting would only cost time
        try:
            with _loading_notice(cmd_name, shown=not ctx.resilient_parsing):
                module = import_module(COMMANDS[cmd_name][0])
        finally:
            gc.freeze()
            gc.set_threshold(GC_THRESHOLD)
            gc.enable()
        command: click.Command = getattr(module, cmd_name)
        return command

    def format_commands(self, ctx: click.Context, formatter: click.HelpFormatter) -> None:
        """List the commands by task, without importing them."""
        width = max(map(len, self.list_commands(ctx)))
        for title, group in GROUPS.items():
            with formatter.section(title):
                formatter.write_dl([(name.ljust(width), text) for name, text in group.items()])

    def shell_complete(self, ctx: click.Context, incomplete: str) -> list[CompletionItem]:
        """Complete command names and options, without importing any command."""
        names = (name for name in self.list_commands(ctx) if name.startswith(incomplete))
        commands = [CompletionItem(name, help=COMMANDS[name][1]) for name in names]
        return commands + click.Command.shell_complete(self, ctx, incomplete)

    def invoke(self, ctx: click.Context) -> Any:
        """Run the command, and report Ctrl-C as unproven; click's exit code 1 would mean NO-GO."""
        try:
            return super().invoke(ctx)
        except KeyboardInterrupt as error:
            raise Unproven(f"interrupted ({str(error) or 'Ctrl-C'})") from None


@contextmanager
def _loading_notice(name: str, *, shown: bool) -> Iterator[None]:
    """Show a temporary line on a terminal while a command is imported, which can take seconds."""
    if not (shown and can_redraw(sys.stderr)):
        yield
        return
    terminal = unfiltered(sys.stderr)
    terminal.write(f"starting {name} ...")
    terminal.flush()
    try:
        yield
    finally:
        terminal.write(ERASE_LINE)
        terminal.flush()


@click.group(
    cls=_LazyCommandGroup, epilog=EPILOG, context_settings={"help_option_names": ["-h", "--help"]}
)
@click.version_option(package_name="blackstart")
def blackstart() -> None:
    """Test whether your servers come back after a reboot or a power cut: without help, in time,
    and at the same addresses."""
    close_abandoned_reboots()


def main() -> None:
    """Run the command line; on an error, print it and exit with its exit code."""
    _escape_unencodable_output()
    filter_streams()
    allow_forks()
    try:
        blackstart()
    except BlackstartError as error:
        _exit_with_error(str(error), error.exit_code)
    except ModuleNotFoundError as error:
        remedy = missing_dependency_error(error)
        if remedy is None:
            raise
        _exit_with_error(str(remedy), remedy.exit_code)
    except OSError as error:  # such as a full disk or a missing directory
        where = f"{error.filename}: " if error.filename else ""
        _exit_with_error(f"{where}{error.strerror}", UsageError.exit_code)
    finally:
        gc.freeze()  # the interpreter would scan every object several times as it exits


def _exit_with_error(message: str, exit_code: int) -> NoReturn:
    echo(f"blackstart: {message}", err=True)
    sys.exit(exit_code)


def _escape_unencodable_output() -> None:
    """Escape characters that the terminal's encoding lacks (``LANG=C``), instead of failing."""
    for stream in (sys.stdout, sys.stderr):
        if isinstance(stream, io.TextIOWrapper):
            stream.reconfigure(errors="backslashreplace")
