"""``blackstart drill``: starts the rack, runs drills through pytest, renders the report."""

from __future__ import annotations

import re
import sys
import time
from collections.abc import Sequence
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Literal

import click

from blackstart.cli.options import INVENTORY, prompt_before_pytest
from blackstart.errors import BlackstartError, Refusal, UsageError
from blackstart.invocation import module_command, program, pytest_command
from blackstart.loader.inventory import load
from blackstart.locate import MAIN_RACK, location_of
from blackstart.location import HERE, Location, give_to_caller
from blackstart.model.inventory import Inventory
from blackstart.monitoring import notify as telling
from blackstart.monitoring import publish as monitoring
from blackstart.monitoring.notify import DRILLS as REAL_DRILLS
from blackstart.monitoring.notify import drills_in
from blackstart.plugin.simulated import DRILLS, NOTHING_PROVEN
from blackstart.reports.findings.table import shortened
from blackstart.reports.findings.update import kept
from blackstart.safety.private import for_owner_only
from blackstart.shipped import PACKAGE, argument, as_typed, module_of

RESULTS = Path("reports/results")
LOG = Path("reports/drill.log")
QUIETLY = ("-qq", "--no-header", "--tb=line", "-oconsole_output_style=classic")
PLANNED = ("--no-header", "-rN")
"""For a plan, whose reasons stand in it already."""
FIRST_CONSENT = timedelta(days=30)
NEXT = f"""\
next: {program()} drill --each    every kind of fault once
      {program()} discover --help    an inventory of your own site
"""
MAIN_JOB = "scenarios/test_node_reboot.py"
"""The short tour: a node rebooted gracefully, another by power cut (docs/adr/0006)."""
BOTH = "--shipped=all"
"""An owner's scenarios, and those of blackstart beside them."""
Extent = Literal["each", "all"] | None


@click.command(context_settings={"ignore_unknown_options": True})
@INVENTORY
@click.option("--arm", help="The site's name; the rack arms itself, an owner's site never.")
@click.option(
    "--each", "extent", flag_value="each", help="The long tour: one drill for each kind of fault."
)
@click.option("--all", "extent", flag_value="all", help="Every scenario on every willing target.")
@click.option("--keep", is_flag=True, help="Leave the rack up afterwards.")
@click.option(
    "--simulated",
    is_flag=True,
    help="In seconds, on a site in memory: nothing is broken or proven.",
)
@click.option("--world", metavar="FILE", help="With --simulated: what the site does wrong.")
@click.argument("pytest_args", nargs=-1, type=click.UNPROCESSED)
def drill(  # noqa: PLR0913, PLR0917 - a parameter each
    inventory_file: str,
    arm: str | None,
    extent: Extent,
    keep: bool,
    simulated: bool,
    world: str | None,
    pytest_args: tuple[str, ...],
) -> None:
    """Break things on purpose and prove that they come back.

    Without an inventory of your own this is the short tour on the rack: a node rebooted gracefully,
    another by power cut. --each is the long one. Further arguments go to pytest, for instance -k
    power_cut or --plan; if they select scenarios, the tour does not.

    --each, --all and -k choose among blackstart's scenarios and yours in scenarios/; name that
    directory to have yours alone.

    --simulated takes seconds and needs neither rights nor consent. With --world FILE something goes
    wrong on the simulated site, and drills fail: docs/simulated.md.
    """
    inventory = load(Path(inventory_file))
    pytest_args = tuple(map(argument, pytest_args))
    if simulated:
        sys.exit(_simulated(inventory_file, extent, pytest_args, world))
    if world is not None:
        from blackstart.plugin.simulated import WORLD_ALONE

        raise UsageError(WORLD_ALONE)
    prompt_before_pytest(inventory)
    location = location_of(inventory)
    _simulated_before(location, inventory_file, extent, pytest_args)
    words = [f"--inventory={inventory_file}", f"--alluredir={RESULTS}", "--clean-alluredir"]
    if inventory.rack is not None:
        arm = arm or inventory.site
    if arm is not None:
        words.append(f"--arm={arm}")
    words = [*choice(extent, pytest_args), *words]
    if any(word.startswith(str(PACKAGE)) for word in (*words, *pytest_args)):
        words.append(f"--rootdir={Path.cwd()}")  # reports are written here, not beside the package
    if MAIN_JOB in words and module_of(Path(MAIN_JOB).absolute()) is None:
        click.echo(f"{MAIN_JOB} is yours and runs in place of blackstart's", err=True)
    brief = not says_more(pytest_args)
    if brief:
        words += ["--drill-log", str(_fresh(LOG)), *QUIETLY]
    planned = "--plan" in pytest_args
    words += [*(PLANNED if planned else ()), *pytest_args]
    with telling.told(inventory, pytest_args):
        if inventory.rack is None and not _own_choice(pytest_args) and not _by_name(pytest_args):
            require_consent(inventory, as_typed(inventory_file))
        code = location.run(pytest_command(*words), keep=keep)
    if code != UsageError.exit_code and not planned:
        options = f"--results={RESULTS}", "--open-hint", "--after-drill"
        HERE.run(module_command("blackstart", "report", *options))
        say_overdue(inventory, pytest_args)
        monitoring.tell_declared(inventory, telling.drills_in(pytest_args))
    if brief:
        click.echo(f"full log: {LOG}")
    if (code, inventory.rack, extent) == (0, MAIN_RACK, None) and not pytest_args:
        click.echo(NEXT)
    sys.exit(code)


def _simulated(
    inventory_file: str, extent: Extent, pytest_args: Sequence[str], world: str | None = None
) -> int:

    return simulate(inventory_file, choice(extent, pytest_args), pytest_args, world)


def _simulated_before(
    location: Location, inventory_file: str, extent: Extent, pytest_args: Sequence[str]
) -> None:
    """Show a simulated drill while there are no machines yet.

    Where none can run, simulated drills are all there is: the command ends with them, unproven.
    """
    if location.obstacle is not None:
        click.echo(f"no machines can run here: {location.obstacle}\nwhat remains is simulated:")
        _simulated(inventory_file, extent, pytest_args)
        sys.exit(Refusal.exit_code)
    if not pytest_args and location.prepare():
        click.echo("first a simulated drill, then machines are built for a real one")
        _simulated(inventory_file, None, ())


def say_overdue(inventory: Inventory, pytest_args: Sequence[str]) -> None:
    """One line for each finding that should have been mended by now."""
    late, trouble = kept(inventory, telling.drills_in(pytest_args))
    for line in shortened(late):
        click.echo(f"overdue: {line}")
    if trouble:
        click.echo(trouble, err=True)


def require_consent(inventory: Inventory, file: str) -> None:
    """Raises ``Refusal`` with the first entry to write, where nothing on the site may be broken."""
    if any(inventory.may_break(name) for name in (*inventory.nodes, *inventory.guests)):
        return
    open_to_us = [name for name in inventory.nodes if inventory.ssh_of(name) is not None]
    if not open_to_us:
        said = "blackstart has no login on any node (`ssh: none`), so none can be broken"
        raise Refusal([f"{said}; give one a login in {file}"])
    hosts = sorted(open_to_us, key=lambda name: inventory.nodes[name].role == "nas")
    until = (datetime.now(UTC) + FIRST_CONSENT).date()
    raise Refusal(
        [
            f"nothing may be broken on {inventory.site} yet. To allow a reboot of {hosts[0]}, "
            f"write this below `{hosts[0]}:` in {file}, and give the same command again:\n"
            f"    may_break: {{reboot: {{until: {until}}}}}"
        ]
    )


def says_more(pytest_args: Sequence[str]) -> bool:
    """Whether the caller wants pytest's own output, or only a plan."""
    return any(
        word == "--plan" or re.match(r"-v+$|--verbose|--tb|-s$", word) for word in pytest_args
    )


def _fresh(log: Path) -> Path:
    """An empty log that belongs to the calling user."""
    log.parent.mkdir(parents=True, exist_ok=True)
    log.write_text("", "utf-8")
    give_to_caller(log.parent, log)
    return log


def choice(extent: Extent, pytest_args: Sequence[str]) -> list[str]:
    """The tests for pytest, with ``--tour`` where one drill for each kind of fault is enough."""
    tour = ["--tour"] if extent == "each" else []
    if _own_choice(pytest_args):
        return tour
    if extent or _by_name(pytest_args):
        return [argument("scenarios"), BOTH, *tour]
    return [argument(MAIN_JOB), "--tour"]


def _by_name(pytest_args: Sequence[str]) -> bool:
    """Whether scenarios are chosen with ``-k``; each of them names the consent that it lacks."""
    return any(word.startswith("-k") for word in pytest_args)


def _own_choice(pytest_args: Sequence[str]) -> bool:
    """Whether files with scenarios are named."""
    return any(Path(word.split("::")[0]).exists() for word in pytest_args)


# --- ``blackstart drill --simulated``: the same drills on a site in memory, and their report.
#
# It needs no rights, starts no machine and takes seconds.

HOME = Path(DRILLS).parent
"""Apart from real drills: nothing here is counted among them."""
SIMULATED_LOG = HOME / "drill.log"
TOUR = argument(MAIN_JOB)
LATER = f"{program()} report --results {HOME}/results"


def simulate(
    inventory_file: str,
    chosen: Sequence[str] = (TOUR, "--tour"),
    pytest_args: Sequence[str] = (),
    world: str | None = None,
) -> int:
    """Run drills and write their report; the exit code of the drills.

    ``chosen`` selects the scenarios, by default those of the short tour; ``world`` is a file with
    what the site does wrong.
    """
    own = ["--simulated", f"--inventory={inventory_file}", f"--rootdir={Path.cwd()}"]
    command = pytest_command(*chosen, *own, "-pno:cacheprovider")
    if world is not None:
        command.append(f"--world={world}")
    brief, planned = not says_more(pytest_args), "--plan" in pytest_args
    if brief:
        made = [folder for folder in (HOME.parent, HOME) if not folder.exists()]
        HOME.mkdir(parents=True, exist_ok=True)
        SIMULATED_LOG.write_text("", "utf-8")
        give_to_caller(*made, SIMULATED_LOG)
        command += [f"--drill-log={SIMULATED_LOG}", *QUIETLY]
    began = time.time()
    code = HERE.run([*command, *(PLANNED if planned else ()), *pytest_args])
    if code != UsageError.exit_code and not planned:
        drills = drills_in(pytest_args)
        _report(Path(DRILLS) if drills == REAL_DRILLS else drills, began)
    if brief:
        click.echo(f"full log: {SIMULATED_LOG}")
    if code != UsageError.exit_code:
        click.echo(NOTHING_PROVEN)
    return code


def _report(drills: Path, since: float) -> None:
    """The first page of the report; Allure's would take longer than the drills."""
    from blackstart.reports.drill.allure import render_at_once

    try:
        with for_owner_only():
            page = render_at_once(drills, since, HOME / "html", LATER)
        give_to_caller(page.parent)
    except (BlackstartError, OSError) as error:
        click.echo(f"no report: {error}", err=True)
    else:
        click.echo(f"report: {page} (every step, with Allure: {LATER})")
