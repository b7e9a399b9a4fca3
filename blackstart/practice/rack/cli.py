"""The command line ``blackstart rack``."""

import json
import os
import sys
from collections.abc import Callable
from functools import wraps

import click

from blackstart.practice.rack import client, enter, host, lifecycle, record, ssh, status
from blackstart.practice.rack.demo.drills import DEFECTS, DRILLS, QUICK_DRILLS
from blackstart.practice.rack.errors import RackError, RackPrerequisiteError
from blackstart.practice.rack.phases import PhaseProgressDisplay
from blackstart.practice.rack.topology import MAIN, TOPOLOGIES
from blackstart.runtime.invocation import blackstart_command, program_command
lazy from blackstart.practice.rack.demo import tour
lazy from blackstart.practice.rack.twin_demo import tour as twin_tour

PASS_THROUGH = {"ignore_unknown_options": True, "allow_interspersed_args": False}


def _reporting_rack_errors[**P, R](command: Callable[P, R]) -> Callable[P, R]:
    """Show a rack's error without a traceback, and exit with its code."""

    @wraps(command)
    def guarded(*args: P.args, **kwargs: P.kwargs) -> R:
        try:
            return command(*args, **kwargs)
        except RackError as error:
            click.echo(f"rack: {error}", err=True)
            sys.exit(error.exit_code)

    return guarded


@click.group()
def rack() -> None:
    """Manage the built-in practice cluster of virtual machines."""


@rack.command()
@click.option(
    "--replace",
    "take_over",
    is_flag=True,
    help="First stop a rack that was started from another checkout.",
)
@click.option("--fresh", is_flag=True, help="Delete the disks and the saved state, and boot anew.")
@click.option("--topology", type=click.Choice(sorted(TOPOLOGIES)), default=MAIN, show_default=True)
@_reporting_rack_errors
def up(take_over: bool, fresh: bool, topology: str) -> None:
    """Start the rack from its saved state, or else build what is missing and boot it."""
    host.require_root()
    phases = PhaseProgressDisplay()
    done = lifecycle.up(TOPOLOGIES[topology], phases, take_over=take_over, fresh=fresh)
    click.echo(f"{done} ({phases.format_durations()})")


@rack.command()
@click.option("--topology", type=click.Choice(sorted(TOPOLOGIES)), default=MAIN, show_default=True)
@_reporting_rack_errors
def build(topology: str) -> None:
    """Download and build what the rack needs, so that 'rack up' works offline."""
    host.require_root()
    phases = PhaseProgressDisplay()
    lifecycle.prepare(phases)
    lifecycle.build(TOPOLOGIES[topology], phases)
    click.echo(f"the rack is built and can be started ({phases.format_durations()})")


@rack.command()
@click.option(
    "--quick",
    is_flag=True,
    help="Only restart MAAS and reboot the hypervisor, which runs as a container.",
)
@click.option(
    "--defect",
    type=click.Choice(list(DEFECTS)),
    help="Plant this defect, and run only the drill that detects it.",
)
@click.option(
    "--only",
    type=click.Choice(list(DRILLS)),
    multiple=True,
    help="Run only this drill. Repeatable.",
)
@click.option("--keep", is_flag=True, help="Leave the cluster running afterwards.")
@_reporting_rack_errors
def demo(quick: bool, defect: str | None, only: tuple[str, ...], keep: bool) -> None:
    """Run four real drills on two small virtual machines, or two on a container.

    The drills fill a hypervisor's memory, restart MAAS, stop the NAS and reboot the hypervisor. The
    first run builds the machines, which needs root and Debian's packages.

    Exit code 0: all drills passed, or the drill detected the planted defect; 1: otherwise; 3: a
    drill is unproven, or the machines cannot run here and the drills were only simulated.
    """
    if defect and only:
        raise click.UsageError("--defect selects its own drill; leave out --only")
    drills = QUICK_DRILLS if quick else DRILLS
    if unavailable := [name for name in only if name not in drills]:
        raise click.UsageError(f"--only {unavailable[0]} needs virtual machines; leave out --quick")
    if defect and DEFECTS[defect].drill not in drills.values():
        raise click.UsageError(f"--defect {defect} needs virtual machines; leave out --quick")
    tests = [test for name, test in drills.items() if name in only or not only]
    sys.exit(tour.run(tests, DEFECTS[defect] if defect else None, quick=quick, keep=keep))


@rack.command()
@_reporting_rack_errors
def twin() -> None:
    """Show on one small virtual machine how booting a copy finds a problem that the checks miss.

    The first run builds the machine's disk, which needs root and Debian's packages. Exit code 0:
    the copy revealed the problem.
    """
    twin_tour.run(PhaseProgressDisplay())


@rack.command()
@_reporting_rack_errors
def down() -> None:
    """Stop the rack and remove everything that it left on this computer, except its cache."""
    host.require_root()
    click.echo("the rack is down" if lifecycle.down() else "no rack was up")


@rack.command("status")
@click.option("--json", "as_json", is_flag=True, help="Print it as JSON on standard output.")
@_reporting_rack_errors
def show_status(as_json: bool) -> None:
    """Show the state of the rack's machines.

    The exit code is 1 unless the rack is up and ready, every machine is on, and no incident's drift
    is applied.
    """
    host.require_root()
    now = status.add_machine_details(status.read_status())
    click.echo(json.dumps(now.as_json(), indent=1) if as_json else now.as_text())
    sys.exit(0 if now.healthy else 1)


@rack.command("ssh", context_settings=PASS_THROUGH)
@click.argument("name", metavar="HOST")
@click.argument("command", nargs=-1, type=click.UNPROCESSED)
@_reporting_rack_errors
def open_ssh(name: str, command: tuple[str, ...]) -> None:
    """Open a root shell on a machine or guest of the rack, or run one command there."""
    running, machine, guest = status.running_host(name)
    if not enter.is_inside_rack():
        host.require_root()
    command = command[1:] if command[:1] == ("--",) else command
    words = ssh.ssh_command_line(
        running.home_directory(),
        machine.address,
        ssh.guest_command(guest, command) if guest else command,
        terminal=not command,
    )
    sys.stdout.flush()
    os.execvp(words[0], words)  # noqa: S606 - ssh replaces this process


@rack.command("exec", context_settings=PASS_THROUGH)
@click.argument("command", nargs=-1, required=True, type=click.UNPROCESSED)
@_reporting_rack_errors
def execute(command: tuple[str, ...]) -> None:
    """Run a command inside the rack's network, with the current directory and environment."""
    words = command[1:] if command[0] == "--" else command
    if not words:
        raise RackPrerequisiteError(
            "no command was given", f"{program_command()} rack exec -- CMD ..."
        )
    enter.execute(words)


@rack.command()
@click.argument("name", metavar="HOST")
@click.argument("verb", type=click.Choice(["on", "off", "cycle"]))
@_reporting_rack_errors
def power(name: str, verb: str) -> None:
    """Switch a machine on or off; 'off' cuts the power without a shutdown."""
    _, machine, guest = status.running_host(name)
    if guest:
        raise RackPrerequisiteError(
            f"'{name}' is a guest",
            f"switch the power of the machine that hosts the guest: {machine.name}",
        )
    host.require_root()
    client.call("POST", f"/machines/{name}/{verb}", timeout=30.0)
    click.echo(f"{name}: {'off' if verb == 'off' else 'on'}")


@rack.command()
@_reporting_rack_errors
def reset() -> None:
    """Restore every machine to its saved state, even one that is switched off."""
    host.require_root()
    running = record.read()
    if running is None:
        raise RackPrerequisiteError("no rack is up", blackstart_command("rack up"))
    phases = PhaseProgressDisplay()
    lifecycle.reset(TOPOLOGIES[running.topology], phases)
    click.echo(f"the rack was restored to its saved state ({phases.format_durations()})")
