"""Selects the site of a command, tells the user which one it is, and sets the default site."""

import os
import re
import shlex
import sys
from contextlib import suppress
from enum import Enum, auto
from pathlib import Path

import click
from click.core import ParameterSource

from blackstart.errors import UsageError
from blackstart.runtime.directories import (
    RACK_INVENTORY,
    SITE_SETTING,
    SITE_VARIABLE,
    DefaultInventoryPath,
    SiteDirectories,
    default_site,
    save_default_site,
    using_directories,
)
from blackstart.runtime.invocation import program_command, repeating_options
from blackstart.runtime.shipped import resolve_shipped
lazy from blackstart.connect.locate import location_of
lazy from blackstart.loader.inventory import load
lazy from blackstart.loader.site_directory import find_site_directories
lazy from blackstart.model.site.inventory import Inventory
lazy from blackstart.runtime.location import is_restarted
lazy from blackstart.ui.console import EscapingConsole
lazy from blackstart.ui.terminal import echo, print_line
lazy from blackstart.verify.verification.host_results import import_host_results

RACK_SITE = "rack"
"""The site name in the inventory of the built-in rack."""
_SITE_NAME = re.compile(r"""(?:^site|"site"): *["']?([\w.-]+)""", re.MULTILINE)
_LARGEST_BYTES = 1 << 18
_ANNOUNCED = "blackstart.site_announced"
_HAS_NO_SITE = "blackstart.has_no_site"


class DefaultSitePolicy(Enum):
    """Which site a command uses if ``--inventory`` is not given."""

    DEFAULT_SITE = auto()
    RACK = auto()
    RACK_IF_NO_DEFAULT = auto()
    """Use the rack, unless a real site is the default; ``--inventory`` is then required."""
    LAST_RESULT = auto()
    """The command finds the site in its stored results, and names it itself."""


def is_given(option: str) -> bool:
    """Return whether an option of the current command was given on the command line."""
    source = click.get_current_context().get_parameter_source(option)
    return source not in (None, ParameterSource.DEFAULT)


def choose_inventory(context: click.Context, given: str | None, fallback: DefaultSitePolicy) -> str:
    """Return the inventory that a command uses, and name it on standard error.

    A pipe gets that line only if the default site was used. Raises ``UsageError``.
    """
    if given is None and (fallback is DefaultSitePolicy.RACK or context.params.get("hosts")):
        return RACK_INVENTORY
    default = _usable_default(context, fallback) if given is None else None
    file = given if given is not None else default.file if default else RACK_INVENTORY
    context.meta[_HAS_NO_SITE] = given is None and default is None
    if fallback is not DefaultSitePolicy.LAST_RESULT and (default or sys.stderr.isatty()):
        announce_site(file, default)
    return file


def require_site(inventory: Inventory) -> None:
    """Raise ``UsageError`` if the command has fallen back to the rack, and that is not running."""
    context = click.get_current_context()
    if not context.meta.get(_HAS_NO_SITE) or location_of(inventory).is_up:
        return
    name = context.command_path.removeprefix(f"{context.find_root().info_name} ")
    choices = (
        (f"{name} --inventory FILE", "if you have an inventory; keep other arguments"),
        ("discover --host root@HOST -o home.yaml", "write one"),
        ("verify root@HOST", "check a host without one"),
        ("rack up", "start the practice cluster"),
    )
    listed = "".join(
        f"\n  {program_command()} {command}  # {effect}" for command, effect in choices
    )
    raise UsageError(f"no site is set in this directory, and no rack is up. Choose one:{listed}")


def enter_site_directories(context: click.Context, file: Path) -> None:
    """Use the site's own results and checks for the rest of the command."""
    site = _peek_site_name(file)
    directories, others = find_site_directories(file, site)
    if directories != SiteDirectories() and _is_rack(str(file)):
        return
    context.find_root().with_resource(using_directories(directories))
    for other in others if site else ():
        used = (directories.results / "reports").absolute()
        click.echo(
            f"blackstart: {site} has two sets of results: {used} is used, and {other / 'reports'} "
            "is ignored; move one of them away",
            err=True,
        )


def _usable_default(
    context: click.Context, fallback: DefaultSitePolicy
) -> DefaultInventoryPath | None:
    """Return the default site, or ``None`` if there is none or ``--arm`` names the rack.

    Raises ``UsageError`` if its inventory is missing, or if this command may not use it.
    """
    default = default_site()
    if default is None:
        return None
    if context.params.get("arm") == RACK_SITE and not _is_rack(default.file):
        return None  # even a real site that is named "rack" is armed only with --inventory
    if not resolve_shipped(default.file).exists() and fallback is not DefaultSitePolicy.LAST_RESULT:
        raise UsageError(
            f"the default inventory {default.file} (set in {default.source}) does not exist; "
            f"correct or remove {default.source}, or give --inventory FILE"
        )
    if fallback is DefaultSitePolicy.RACK_IF_NO_DEFAULT and not _is_rack(default.file):
        raise UsageError(
            "this command allows real faults, so it does not use the default site; add "
            f"--inventory {shlex.quote(default.file)}, or --inventory {RACK_INVENTORY} "
            "for the rack of practice VMs"
        )
    return default


def _is_rack(file: str) -> bool:
    with suppress(UsageError):
        return load(resolve_shipped(file), own_faults=False).rack is not None
    return False


def announce_site(file: str, default: DefaultInventoryPath | None = None) -> None:
    """Print the name and inventory of the site on standard error, once per command."""
    meta = click.get_current_context().meta
    if meta.get(_ANNOUNCED) or is_restarted():
        return
    meta[_ANNOUNCED] = True
    if default is not None:
        origin = f"{file}, set in {default.source}"
    else:
        origin = "the built-in practice cluster" if file == RACK_INVENTORY else file
    name = _peek_site_name(resolve_shipped(file))
    text = f"{name} ({origin})" if name else origin
    print_line(EscapingConsole(stderr=True, highlight=False), "site", text, "bold")


def _peek_site_name(file: Path) -> str:
    """Find the site's name without validating the inventory, which can take seconds."""
    with suppress(OSError):
        if file.is_file():  # reading a pipe would use it up
            with file.open(encoding="utf-8-sig", errors="replace") as opened:
                found = _SITE_NAME.search(opened.read(_LARGEST_BYTES))
            return found[1] if found else ""
    return ""


def adopt_as_default(file: Path) -> str:
    """Make a new inventory the default site, provided that it is inside the working directory.

    Returns a message that says whether it is now the default.
    """
    whole, here = file.resolve(), Path.cwd().resolve()
    if SITE_VARIABLE in os.environ:
        return f"the default site is unchanged, because {SITE_VARIABLE} is set"
    if not whole.is_relative_to(here):
        use = f"{program_command()} inventory use {shlex.quote(str(file))}"
        return f"to make it the default site of this directory, run: {use}"
    try:
        save_default_site(whole.relative_to(here))
    except OSError as error:
        return f"it is not the default site: cannot write {SITE_SETTING} ({error.strerror})"
    return f"the inventory is now the default site in this directory (saved in {SITE_SETTING})"


def adopt_host_results(file: Path) -> None:
    """Start a new inventory's record from the results of ``verify HOST``, and say so."""
    try:
        inventory = load(file, own_faults=False)
        directories, _ = find_site_directories(file, inventory.site)
        with using_directories(directories), repeating_options(inventory=file):
            lines = import_host_results(inventory)
    except (UsageError, OSError) as error:
        lines = [f"the earlier results of verify were not added to the record: {error}"]
    for line in lines:
        echo(line, err=True)
