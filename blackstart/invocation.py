"""blackstart's own commands as a person has to type them, here and for the site of this run.

Messages get a command from ``command_line``. Without its ``--inventory`` it would be about the
rack, and a shell does not find ``blackstart`` in an environment that is not activated.
"""

from __future__ import annotations

import os
import shlex
import shutil
import sys
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from pathlib import Path

from blackstart.shipped import as_typed

DEFAULTS: Mapping[str, str] = {"inventory": "inventory/rack.yaml", "drills": "reports/drills"}
"""The options that say which site is meant and where its records are."""
TAKEN_BY: Mapping[str, frozenset[str]] = {
    "inventory": frozenset(
        {
            *("addresses", "doctor", "drill", "explain", "findings", "graph", "halt", "history"),
            *("incidents", "look", "power", "recover", "rehearse", "resume", "verify"),
        }
    ),
    "drills": frozenset({"findings", "graph", "history", "power", "recover", "report", "verify"}),
}
_given: dict[str, str] = {}


@contextmanager
def started_with(**options: str | Path) -> Iterator[None]:
    """Within the block, commands repeat these options of the present run."""
    before = dict(_given)
    _given.update({name: as_typed(value) for name, value in options.items()})
    try:
        yield
    finally:
        _given.clear()
        _given.update(before)


def inventory_file() -> str | None:
    """The inventory of this run, by a path that is right in every directory.

    ``None`` where a command finds it without being told.
    """
    file = _given.get("inventory")
    if file is None or file == DEFAULTS["inventory"]:
        return None
    return str(Path(file).absolute()) if Path(file).exists() else file  # or it is a shipped one


def module_command(module: str, *arguments: str) -> list[str]:
    """Return ``python -m MODULE`` without the working directory on the module search path."""
    return [sys.executable, "-P", "-m", module, *arguments]


def pytest_command(*arguments: str) -> list[str]:
    """Return the command line of a pytest child; see ``blackstart.plugin.child``.

    Start it with ``signals.child_environment()``, so that it does not outlive this process.
    """
    return module_command("pytest", "-pblackstart.plugin.child", *arguments)


def program(name: str = "blackstart") -> str:
    """What starts a program of this installation in the user's shell."""
    own, on_path = Path(sys.executable).with_name(name), shutil.which(name)
    if not os.access(own, os.X_OK):
        return name if on_path else f"{shlex.quote(sys.executable)} -m {name}"
    # tox extends PATH for its own commands only.
    if on_path and own.samefile(on_path) and "TOX_ENV_DIR" not in os.environ:
        return name
    return shlex.quote(str(own))


def command_line(words: str, **options: str | Path | None) -> str:
    """The line for a shell that runs a command; ``words`` are quoted already.

    It has ``--inventory`` and ``--drills`` of the present run, where the command takes them and
    they are not its defaults. ``options`` replace them.
    """
    wanted = _given | {name: str(value) for name, value in options.items() if value is not None}
    named = (
        f"--{name} {shlex.quote(wanted[name])}"
        for name, default in DEFAULTS.items()
        if words.partition(" ")[0] in TAKEN_BY[name] and wanted.get(name, default) != default
    )
    return " ".join([program(), words, *named])
