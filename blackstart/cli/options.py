"""Options that several commands share."""

import os
from collections.abc import Callable
from functools import partial
from pathlib import Path
from typing import Any

import click

from blackstart.cli.site import (
    DefaultSitePolicy,
    choose_inventory,
    enter_site_directories,
    is_given,
)
from blackstart.runtime.directories import site_path
from blackstart.runtime.invocation import DEFAULTS, repeating_options
from blackstart.runtime.shipped import resolve_shipped
lazy from blackstart.connect.access import ssh_runner
lazy from blackstart.model.site.inventory import Inventory

_SHOWN_DEFAULTS = {
    DefaultSitePolicy.DEFAULT_SITE: "the default site, else the practice cluster",
    DefaultSitePolicy.LAST_RESULT: "the site of the latest verify",
    DefaultSitePolicy.RACK_IF_NO_DEFAULT: "the practice cluster; required if a default site is set",
    DefaultSitePolicy.RACK: "the practice cluster that each incident names",
}


def _resolve_inventory(
    fallback: DefaultSitePolicy, context: click.Context, _option: click.Parameter, value: str | None
) -> str:
    if context.resilient_parsing:  # shell completion
        return ""
    file = choose_inventory(context, value, fallback)
    context.find_root().with_resource(repeating_options(inventory=file))
    if file != DEFAULTS["inventory"]:
        enter_site_directories(context, resolve_shipped(file))
    return str(resolve_shipped(file))


def _remember_drills(context: click.Context, _option: click.Parameter, value: Path) -> Path:
    context.find_root().with_resource(repeating_options(drills=value))
    return (
        site_path(value) if value == Path(DEFAULTS["drills"]) and not is_given("drills") else value
    )


def inventory_option[Command: Callable[..., Any]](
    about: str, fallback: DefaultSitePolicy = DefaultSitePolicy.DEFAULT_SITE
) -> Callable[[Command], Command]:
    """Return the ``--inventory`` option; ``fallback`` selects the site if it is not given."""
    return click.option(
        "--inventory",
        "inventory_file",
        metavar="FILE",
        callback=partial(_resolve_inventory, fallback),
        shell_complete=click.Path(dir_okay=False).shell_complete,
        help=f"{about}  [default: {_SHOWN_DEFAULTS[fallback]}]",
    )


def json_option[Command: Callable[..., Any]](about: str) -> Callable[[Command], Command]:
    """Return the ``--json FILE`` option, which the command receives as ``output``."""
    return click.option(
        "--json",
        "output",
        type=click.Path(path_type=Path, dir_okay=False),
        help=f"{about.removesuffix('.')}. Use - for standard output.",
    )


def drills_option[Command: Callable[..., Any]](
    about: str, *, checked: bool = True
) -> Callable[[Command], Command]:
    """Return the ``--drills`` option. If ``checked``, a path that is a file is a usage error."""
    return click.option(
        "--drills",
        type=click.Path(path_type=Path, file_okay=not checked),
        default=DEFAULTS["drills"],
        callback=_remember_drills,
        show_default=True,
        help=about,
    )


INVENTORY_HELP = "The inventory file of the site."
INVENTORY = inventory_option(INVENTORY_HELP)
NAMED_INVENTORY = inventory_option(INVENTORY_HELP, DefaultSitePolicy.RACK_IF_NO_DEFAULT)
"""``--inventory`` for a command that arms drills without ``--arm``."""
JSON_AS_WELL = json_option("Also write the result to this file as JSON.")
JSON_PRINTED = click.option("--json", "as_json", is_flag=True, help="Print the result as JSON.")


def prompt_before_pytest(inventory: Inventory) -> None:
    """Prompt for sudo passwords now, because the pytest child process has no terminal."""
    if inventory.rack is None and os.isatty(0):
        with ssh_runner(inventory):
            pass
