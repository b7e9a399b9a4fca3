"""Options that several commands share."""

from __future__ import annotations

import os
from collections.abc import Callable
from pathlib import Path
from typing import TYPE_CHECKING, Any, TypeVar

import click

from blackstart.invocation import DEFAULTS, started_with
from blackstart.shipped import named

if TYPE_CHECKING:
    from blackstart.model.inventory import Inventory

Command = TypeVar("Command", bound=Callable[..., Any])


def _inventory(context: click.Context, _option: click.Parameter, value: str) -> str:
    context.find_root().with_resource(started_with(inventory=value))
    return str(named(value))


def _drills(context: click.Context, _option: click.Parameter, value: Path) -> Path:
    context.find_root().with_resource(started_with(drills=value))
    return value


def inventory_option(about: str, unnamed: str = "") -> Callable[[Command], Command]:
    """The inventory file of a command, with its help text; ``unnamed``: what counts without it,
    where that is not the rack's."""
    return click.option(
        "--inventory",
        "inventory_file",
        default=DEFAULTS["inventory"],
        show_default=unnamed or True,
        callback=_inventory,
        help=about,
    )


def json_option(about: str) -> Callable[[Command], Command]:
    """A file for the result as JSON, beside the output for people; the command's ``output``."""
    return click.option(
        "--json",
        "output",
        type=click.Path(path_type=Path, dir_okay=False),
        help=f"{about.removesuffix('.')}; - is standard output.",
    )


def drills_option(about: str, *, checked: bool = True) -> Callable[[Command], Command]:
    """The directory of drills, with its help text; ``checked``: a file there is wrong usage."""
    return click.option(
        "--drills",
        type=click.Path(path_type=Path, file_okay=not checked),
        default=DEFAULTS["drills"],
        callback=_drills,
        show_default=True,
        help=about,
    )


INVENTORY = inventory_option("The site.")
JSON_AS_WELL = json_option("Write it as one JSON object into this file as well.")
JSON_PRINTED = click.option(
    "--json", "as_json", is_flag=True, help="Print it as JSON on standard output."
)


def prompt_before_pytest(inventory: Inventory) -> None:
    """Prompt for sudo passwords now: the pytest process of a command has no terminal."""
    if inventory.rack is None and os.isatty(0):
        from blackstart.access import ssh_runner

        with ssh_runner(inventory):
            pass
