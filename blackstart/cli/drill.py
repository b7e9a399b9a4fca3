"""``blackstart drill``: starts the rack if needed, runs drills through pytest, writes a report."""

import os
import re
import shlex
import sys
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from datetime import UTC, datetime
from pathlib import Path
from typing import Any, Literal

import click

from blackstart.cli.options import INVENTORY, prompt_before_pytest
from blackstart.cli.site import announce_site, is_given
from blackstart.drills.safety.journal import FILE_NAME, first_entries
from blackstart.errors import Refusal, UsageError
from blackstart.loader.inventory import load
from blackstart.model.faults.table import kind_of
from blackstart.model.site.inventory import Inventory
from blackstart.model.site.site_kind import SiteKind
from blackstart.plugin.publishing import DEFAULT_DRILLS, PARENT_REPORTS
from blackstart.plugin.settings import read_settings
from blackstart.plugin.simulated import NO_REAL_FAULT, NOTHING_PROVEN, WORLD_ALONE
from blackstart.runtime.directories import DRILLS, RACK_INVENTORY, site_path
from blackstart.runtime.invocation import (
    blackstart_command,
    program_command,
    pytest_command,
)
from blackstart.runtime.location import HERE, give_to_caller
from blackstart.runtime.shipped import (
    PACKAGE,
    resolve_test_argument,
    shipped_module_name,
    short_path,
)
from blackstart.ui.console import EscapingConsole
from blackstart.ui.terminal import echo, print_line
from blackstart.verify.automation.drill_run import DrillRun
from blackstart.verify.automation.notify import (
    drills_directory,
    notifying_about_drills,
    with_run_id,
)
lazy from blackstart.connect.locate import MAIN_RACK, location_of
lazy from blackstart.drivers.operating_system import require_linux
lazy from blackstart.model.site.consent_hint import first_reboot_hint
lazy from blackstart.verify.automation.message import Notification

TWIN_JOB = "scenarios/test_cold_start.py"
"""What ``--twin`` runs by default: the drill that few owners dare to run for real."""
VALUE_OPTIONS = frozenset(
    {
        "-k",
        "-m",
        "--drills",
        "--ignore",
        "--deselect",
        "--alluredir",
        "--junitxml",
        "--junit-xml",
        "--rootdir",
        "--testinfra",
        "--set",
        "--hosts",
        "--ansible-inventory",
    }
)
QUIETLY = ("-qq", "--no-header", "--tb=line", "-rN", "-oconsole_output_style=classic")
"""The pytest options that leave all output to blackstart's plugin."""
ROOT_HERE = "--rootdir=."
"""Relative, because pytest would expand a ``$`` in the name of the directory."""
MAIN_JOB = "scenarios/test_node_reboot.py"
"""The scenarios of the short tour: a graceful reboot and a power cut (ADR 0006)."""
BOTH = "--shipped=all"
"""The pytest option that runs the shipped scenarios together with the user's."""
Extent = Literal["each", "all"] | None


@click.command(context_settings={"ignore_unknown_options": True})
@INVENTORY
@click.option(
    "--arm",
    metavar="SITE",
    help=(
        "Allow real faults on the site with this name. Required for every site except the "
        "practice rack."
    ),
)
@click.option("--each", "extent", flag_value="each", help="Run one drill for each kind of fault.")
@click.option(
    "--all", "extent", flag_value="all", help="Run every scenario on every target that consents."
)
@click.option("--keep", is_flag=True, help="Leave the rack running afterwards.")
@click.option(
    "--simulated",
    is_flag=True,
    help="Run the drills on an in-memory model of the site. No real fault is injected.",
)
@click.option(
    "--world", metavar="FILE", help="With --simulated: a YAML file of failures to simulate."
)
@click.option(
    "--twin",
    is_flag=True,
    help="Run the drills on copies of the machines in QEMU (twins). The real site is only read.",
)
@click.option(
    "--twin-of",
    metavar="NAME",
    multiple=True,
    help="With --twin: copy only this node or guest, and the machines that it needs. Repeatable.",
)
@click.option(
    "--twin-limit",
    metavar="SIZE",
    help="With --twin: stop a twin that reads or writes more than this. Default: 4G.",
)
@click.option(
    "--twin-cache",
    metavar="DIR",
    help="With --twin: keep disk blocks here for the next run. They include keys and user data.",
)
@click.argument("pytest_args", nargs=-1, type=click.UNPROCESSED)
def drill(  # noqa: PLR0913, PLR0917 - a parameter each
    inventory_file: str,
    arm: str | None,
    extent: Extent,
    keep: bool,
    simulated: bool,
    world: str | None,
    pytest_args: tuple[str, ...],
    left_out: Notification | None = None,
    **twin_options: Any,
) -> None:
    """Inject a fault and measure the recovery.

    By default this runs two drills: it reboots one node gracefully, and cuts the power of another.
    On your own site, drills cause a real outage and run only with --arm SITE.

    If no site is set, the drills run on the practice cluster of virtual machines. The first run
    simulates them, and then builds those machines, which needs root and can take half an hour.

    \b
      blackstart drill --simulated       try it in seconds, without any machine
      blackstart drill --twin            break copies of your machines instead
      blackstart drill --plan            show the impact and run the guards only
      blackstart drill --arm home        run the drills on the site "home"
      blackstart drill --arm home -k dns run only the scenarios that match "dns"

    Other arguments are passed to pytest; -v shows every guard and invariant. --each, --all and -k
    select from both the shipped scenarios and yours in scenarios/. To run only yours, give that
    directory as an argument.

    --set NAME=VALUE overrides a parameter of the faults, such as duration=5m or share=90%. A
    stronger fault needs a limit in the target's consent (docs/reference/faults.md).

    --testinfra PATH requires your testinfra suite to pass before each fault and again after it
    (docs/how-to/monitors.md).

    A failed critical check or an open critical finding refuses a drill. On a terminal you are asked
    instead, unless you give --refuse-blockers (docs/reference/guards.md).

    --allow-self allows faults that affect this machine, if blackstart survives them. Its reboot is
    the last drill of a run, and is judged after the boot (docs/how-to/only-server.md).

    --if-reboot-pending reboots only the hosts on which an update awaits a reboot, one at a time. If
    there is none, the exit code is 0 (docs/how-to/upgrades.md).

    --waive GUARD=REASON overrides one guard, and records the reason. --attended confirms that
    someone at the machines can power them on. --unattended runs only drills that have passed three
    times while someone watched.

    --simulated needs neither root nor consent, and proves nothing about the real site. Use --world
    FILE to see drills fail (docs/how-to/simulated.md).

    --twin boots copies of the machines from their real disks on a private network. It needs no
    --arm, no consent and no BMC, and by default runs a cold start (docs/how-to/twin-drills.md).

    Exit code 0: all drills passed; 1: one failed; 2: usage, inventory or scenario error; 3: a drill
    was refused or is unproven, or none ran.
    """
    announce_site(short_path(inventory_file))
    inventory = load(Path(inventory_file))
    pytest_args = tuple(map(resolve_test_argument, _join_option_values(pytest_args)))
    check_settings(pytest_args)
    if twin_words := _twin_pytest_options(**twin_options):
        conflicts = ["--simulated"] * simulated + [f"--arm={arm}"] * bool(arm)
        conflicts += [f"--world={world}"] * bool(world)
        words = [*select_scenarios(extent, pytest_args, TWIN_JOB), *twin_words, *conflicts]
        sys.exit(_drill_twins(inventory, inventory_file, words, pytest_args, keep=keep))
    if simulated:
        scenarios = select_scenarios(extent, pytest_args)
        sys.exit(simulate(inventory, inventory_file, scenarios, pytest_args, world))
    if world is not None:
        raise UsageError(WORLD_ALONE)
    planned = "--plan" in pytest_args
    if inventory.rack is None:
        require_linux("a real drill")
    if inventory.rack is None and arm is None and not planned and not is_given("inventory_file"):
        raise _default_site_not_armed(inventory.site)
    prompt_before_pytest(inventory)
    _simulate_if_no_machines(inventory, inventory_file, extent, pytest_args)
    words = [f"--inventory={inventory_file}"]
    if inventory.rack is not None:
        arm = arm or inventory.site
    if arm is not None:
        words.append(f"--arm={arm}")
    words += ["--confirm-blockers"] * (os.isatty(0) and os.isatty(1))
    words = [*select_scenarios(extent, pytest_args), *words]
    if any(word.startswith(str(PACKAGE)) for word in (*words, *pytest_args)):
        words.append(ROOT_HERE)  # so that reports are not written to the package
    if MAIN_JOB in words and shipped_module_name(Path(MAIN_JOB).absolute()) is None:
        echo(f"your {MAIN_JOB} runs instead of the shipped file of that name", err=True)
    identified = with_run_id(pytest_args) if "--unattended" in pytest_args else pytest_args
    with (
        _publishing(inventory, SiteKind.REAL, identified) as (_, options),
        notifying_about_drills(inventory, identified, left_out) as report_exit_code,
    ):
        if (
            inventory.rack is None
            and not _has_path_arguments(pytest_args)
            and not _selects_by_keyword(pytest_args)
        ):
            require_consent(inventory, short_path(inventory_file))
        code = location_of(inventory).run(pytest_command(*words, *options), keep=keep)
        report_exit_code(code)
    if (code, inventory.rack, extent) == (0, MAIN_RACK, None) and not pytest_args:
        _print_labelled(
            "next", f"{blackstart_command('drill --each')}  # one drill for each kind of fault"
        )
        _print_labelled("", f"{blackstart_command('discover --help')}  # describe your own site")
    sys.exit(code)


@contextmanager
def _publishing(
    inventory: Inventory, kind: SiteKind, pytest_args: Sequence[str]
) -> Iterator[tuple[DrillRun, list[str]]]:
    """Publish the drills that run in the block. Yield their run, and options for pytest."""
    default = (
        DEFAULT_DRILLS[kind] if kind is SiteKind.SIMULATED else site_path(DEFAULT_DRILLS[kind])
    )
    drills = drills_directory(pytest_args)
    drills = default if drills == site_path(DRILLS) else drills
    run = DrillRun(inventory, kind, drills, default.parent, HERE.run)
    options = [f"--drills={drills.absolute()}", f"{PARENT_REPORTS}={run.reports.absolute()}"]
    if not wants_pytest_output(pytest_args):
        options += QUIETLY
    is_published = not {"--plan", "--no-report"}.intersection(pytest_args)
    if is_published:
        _make_directory_for_caller(run.reports)
    is_complete = False
    try:
        yield run, [*options, *pytest_args]
        is_complete = True
    finally:
        if is_published:
            run.publish(with_allure=is_complete)


def _make_directory_for_caller(directory: Path) -> None:
    """Create a directory in which pytest can write, which runs as the user who ran sudo."""
    missing = [folder for folder in (directory, *directory.parents) if not folder.exists()]
    directory.mkdir(parents=True, exist_ok=True)
    give_to_caller(*missing)


def _join_option_values(words: Sequence[str]) -> Iterator[str]:
    """Join ``--drills DIR`` and ``-k checks`` into one word, which is not a test path."""
    remaining = iter(words)
    for word in remaining:
        if word in VALUE_OPTIONS and (value := next(remaining, None)) is not None:
            separator = "=" if word.startswith("--") or not value else ""
            yield f"{word}{separator}{value}"
        else:
            yield word


def check_settings(pytest_args: Sequence[str]) -> None:
    """Raise ``UsageError`` for an invalid ``--set``, before a rack or a timer is set up."""
    options = (word.partition("=") for word in _join_option_values(pytest_args))
    read_settings([value for name, _, value in options if name == "--set"])


def _twin_pytest_options(
    *, twin: bool, twin_of: Sequence[str], twin_limit: str | None, twin_cache: str | None
) -> list[str]:
    """Return pytest's form of ``--twin`` and its options; pytest validates them."""
    values = [("limit", twin_limit), ("cache", twin_cache), *(("of", name) for name in twin_of)]
    return ["--twin"] * twin + [f"--twin-{key}={value}" for key, value in values if value]


def _drill_twins(
    inventory: Inventory,
    inventory_file: str,
    words: Sequence[str],
    pytest_args: Sequence[str],
    *,
    keep: bool,
) -> int:
    """Run drills on twins, write their report, and return their exit code."""
    require_linux("--twin")
    prompt_before_pytest(inventory)
    site_options = f"--inventory={inventory_file}", ROOT_HERE, "-pno:cacheprovider"
    with _publishing(inventory, SiteKind.TWIN, pytest_args) as (_, options):
        command = pytest_command(*words, *site_options, *options)
        return location_of(inventory).run(command, keep=keep)


def _default_site_not_armed(site: str) -> Refusal:
    """Return the error for a bare ``drill``, which must not contact a real default site."""
    choices = (
        (blackstart_command("drill --simulated"), "no machine is contacted"),
        (blackstart_command("drill --twin"), "breaks copies of the machines"),
        (blackstart_command("drill --plan"), "read-only"),
        (blackstart_command(f"drill --arm {shlex.quote(site)}"), "causes a real outage"),
        (f"{program_command()} drill --inventory {RACK_INVENTORY}", "the practice cluster"),
    )
    listed = "".join(f"\n  {command}  # {effect}" for command, effect in choices)
    return Refusal(
        [
            f"real faults need --arm: the default site {site} is not armed, so no drill "
            f"ran. Choose one:{listed}"
        ]
    )


def _print_labelled(label: str, text: str) -> None:
    print_line(EscapingConsole(highlight=False), label, text, "bold")


def _simulate_if_no_machines(
    inventory: Inventory, inventory_file: str, extent: Extent, pytest_args: Sequence[str]
) -> None:
    """Run a simulated drill first if the rack's machines have not been built yet.

    If they cannot run on this computer at all, exit as unproven after the simulated drills.
    """
    location = location_of(inventory)
    if location.why_cannot_run is not None:
        echo(f"the practice cluster cannot run on this computer: {location.why_cannot_run}")
        echo("running simulated drills instead")
        simulate(inventory, inventory_file, select_scenarios(extent, pytest_args), pytest_args)
        sys.exit(Refusal.exit_code)
    if not pytest_args and location.prepare():
        echo(
            "running a simulated drill first; then the rack (the practice cluster of "
            "VMs) is built for the real drill"
        )
        simulate(inventory, inventory_file, select_scenarios(None, ()))


def require_consent(inventory: Inventory, file: str) -> None:
    """Raise ``Refusal``, with a command to run, if no host of the site consents to any fault."""
    consents = (inventory.may_break(name) for name in (*inventory.nodes, *inventory.guests))
    if any(kind_of(fault).has_drill for given in consents for fault in given):
        return
    if (hint := first_reboot_hint(inventory, datetime.now(UTC).date())) is None:
        problem = "drills need an ssh login, but every node has `ssh: none`"
        raise Refusal([f"{problem}; add a login for a node in {file}"])
    raise Refusal([f"no host of {inventory.site} consents to a fault yet; {hint}"])


def wants_pytest_output(pytest_args: Sequence[str]) -> bool:
    """Return whether the arguments ask for pytest's own header, tracebacks and summary."""
    pattern = r"-v+$|--verbose|--tb|-s$|-r[a-zA-Z]+$|--co$|--collect-only|--fixtures|--setup-"
    return any(re.match(pattern, word) for word in pytest_args)


def select_scenarios(
    extent: Extent, pytest_args: Sequence[str], default: str = MAIN_JOB
) -> list[str]:
    """Return the pytest arguments that select the scenarios to run."""
    tour = ["--tour"] if extent == "each" else []
    if _has_path_arguments(pytest_args):
        return tour
    if extent or _selects_by_keyword(pytest_args):
        return [resolve_test_argument("scenarios"), BOTH, *tour]
    return [resolve_test_argument(default), "--tour"]


def _selects_by_keyword(pytest_args: Sequence[str]) -> bool:
    return any(word.startswith("-k") for word in pytest_args)


def _has_path_arguments(pytest_args: Sequence[str]) -> bool:
    """Return whether the arguments name scenario files or directories."""
    return any(Path(word.split("::")[0]).exists() for word in pytest_args)


def simulate(
    inventory: Inventory,
    inventory_file: str,
    chosen: Sequence[str],
    pytest_args: Sequence[str] = (),
    world: str | None = None,
) -> int:
    """Run drills on an in-memory site, write their report, and return their exit code.

    ``chosen`` selects the scenarios, and ``world`` is a file of failures to simulate.
    """
    words = ["--simulated", f"--inventory={inventory_file}", ROOT_HERE]
    if world is not None:
        words.append(f"--world={world}")
    if chosen and Path(chosen[0]) == PACKAGE / MAIN_JOB:
        words.append("--assert=plain")  # that file has no assert statement
    with _publishing(inventory, SiteKind.SIMULATED, pytest_args) as (run, options):
        code = HERE.run(pytest_command(*chosen, *words, "-pno:cacheprovider", *options))
    if code != UsageError.exit_code:
        journals = (drill / FILE_NAME for drill in run.list_new_drills())
        begins = [begin for _, begin in first_entries(journals)]
        is_shipped = begins and not any(begin.user_code for begin in begins)
        echo(NOTHING_PROVEN if is_shipped else NO_REAL_FAULT)
    return code
