"""Builds blackstart command lines, for messages to the user and for child processes.

Messages get commands from ``blackstart_command``, which adds two things: ``--inventory``, so that
the command applies to the same site from any directory, and the program's full path where a shell
would not find ``blackstart``.
"""

import os
import shlex
import shutil
import sys
from collections.abc import Iterator, Mapping
from contextlib import contextmanager, suppress
from pathlib import Path

from blackstart.runtime.directories import RACK_INVENTORY, default_site
from blackstart.runtime.shipped import short_path

DEFAULTS: Mapping[str, str] = {"inventory": RACK_INVENTORY, "drills": "reports/drills"}
"""The default values of the options that select the site and its stored drills."""
CHILD_PLUGIN = "-pblackstart.plugin.child"
TAKEN_BY: Mapping[str, frozenset[str]] = {
    "inventory": frozenset(
        {
            *("addresses", "doctor", "drill", "explain", "findings", "graph", "halt", "history"),
            *("incidents", "look", "power", "recover", "rehearse", "resume", "verify", "watch"),
            *("inventory accept", "inventory allow", "inventory power-returns"),
            *("inventory sudo-password", "inventory tolerate", "status"),
        }
    ),
    "drills": frozenset(
        {"findings", "graph", "history", "power", "recover", "report", "status", "verify"}
    ),
}
"""The commands that accept each of these options."""
_given: dict[str, str] = {}


@contextmanager
def repeating_options(**options: str | Path) -> Iterator[None]:
    """Make ``blackstart_command`` repeat these options of the current run during the block."""
    before = dict(_given)
    _given.update({name: short_path(value) for name, value in options.items()})
    try:
        yield
    finally:
        _given.clear()
        _given.update(before)


def clear_repeated_options() -> None:
    """Forget the options of the current run, in a fork that runs another command."""
    _given.clear()


def inventory_file() -> str | None:
    """Return the absolute path of the current run's inventory, or ``None`` for the rack's."""
    file = _given.get("inventory")
    if file is None or file == DEFAULTS["inventory"]:
        return None
    return str(Path(file).absolute()) if Path(file).exists() else file  # else a shipped file


def module_command(module: str, *arguments: str) -> list[str]:
    """Return ``python -m MODULE`` without the working directory on the module search path."""
    return [sys.executable, "-P", "-m", module, *arguments]


def pytest_command(*arguments: str) -> list[str]:
    """Return the command line of a pytest child; see ``blackstart.plugin.child``.

    Start it with ``signals.child_environment()``, so that it does not outlive this process.
    """
    return module_command("pytest", CHILD_PLUGIN, *(it for it in arguments if it != CHILD_PLUGIN))


def program_command(name: str = "blackstart") -> str:
    """Return the shell command that starts a program of this installation."""
    own, on_path = Path(sys.executable).with_name(name), shutil.which(name)
    if not os.access(own, os.X_OK):
        return name if on_path else f"{shlex.quote(sys.executable)} -m {name}"
    # tox extends PATH for its own commands only.
    if on_path and own.samefile(on_path) and "TOX_ENV_DIR" not in os.environ:
        return name
    return shlex.quote(str(own))


def blackstart_command(arguments: str, **options: str | Path | None) -> str:
    """Return a shell command line for blackstart; ``arguments`` must already be quoted.

    It repeats the current run's ``--inventory`` and ``--drills`` if the command accepts them and
    they differ from the defaults. ``options`` override these values.
    """
    given = {name: str(value) for name, value in options.items() if value is not None}
    wanted = {**DEFAULTS, **_given, **given}
    implied = {**DEFAULTS, "inventory": ""} if _has_default_site() else DEFAULTS
    command = {" ".join(arguments.split()[:length]) for length in (1, 2)}
    named = (
        f"--{name} {shlex.quote(wanted[name])}"
        for name, default in implied.items()
        if command & TAKEN_BY[name] and wanted[name] != default
    )
    return " ".join([program_command(), arguments, *named])


def sudo_password_command(host: str) -> str:
    """Return the command that stores a host's sudo password for runs without a terminal."""
    return blackstart_command(f"inventory sudo-password {shlex.quote(host)}")


def merge_command(inventory: str) -> str:
    """Return the command that brings an inventory up to date with its hosts."""
    return blackstart_command(f"discover --merge {shlex.quote(inventory)}")


def _has_default_site() -> bool:
    """Return whether a command without ``--inventory`` might use a site other than the rack."""
    with suppress(OSError):
        return default_site() is not None
    return True
