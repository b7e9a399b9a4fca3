"""The options of ``verify --twin``."""

import re
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import click

from blackstart.cli import verify_change
from blackstart.copies.twin.change.model import TwinChangeCommand
from blackstart.errors import UsageError
lazy from blackstart.copies.twin.resources import parse_limit
lazy from blackstart.copies.twin.stored import cache_directory


@dataclass(frozen=True, slots=True)
class TwinOptions:
    """The options of ``--twin``; ``limit`` is in bytes.

    With ``upgrade``, each twin is also upgraded: to ``release``, or within its present one. With
    ``change``, that is applied to each twin. With ``engine``, Dask workers run the twins, unless
    there is a ``local_reason``. With ``races``, each twin is finally tested for boot races.
    """

    shell: bool
    limit: int
    cache: Path | None
    upgrade: bool = False
    release: str = ""
    change: TwinChangeCommand | None = None
    suites: tuple[Path, ...] = ()
    engine: str | None = None
    races: bool = False

    @property
    def arguments(self) -> tuple[str, ...]:
        """The options that select the same test in another run."""
        release = ("--release", self.release) if self.release else ()
        suites = (f"--testinfra={it}" for it in self.suites)
        races = ("--races",) if self.races else ()
        change = self.change.arguments if self.change else ()
        return ("--twin", *races, *release, *change, *suites)

    @property
    def local_reason(self) -> str | None:
        """Why Dask workers cannot run these twins, if they cannot."""
        reasons = {
            "--shell needs this terminal": self.shell,
            "--twin-cache must not leave a host's blocks on a worker": self.cache,
            "a change needs this computer's files": self.change,
            "--testinfra needs this computer's files": self.suites,
        }
        return next((reason for reason, value in reasons.items() if value), None)


def twin_options[F: Callable[..., Any]](command: F) -> F:
    """Add ``--twin`` and its options to a command; ``take_twin_options`` reads them."""
    options = (
        click.option(
            "--twin",
            is_flag=True,
            help=(
                "Also boot a copy of each host from its disks in QEMU (a twin), and "
                "compare it with the host."
            ),
        ),
        click.option(
            "--races",
            is_flag=True,
            help=(
                "With --twin: boot the copy again with a late network, DNS server, disk or "
                "database, and name the services that do not recover."
            ),
        ),
        click.option(
            "--shell", is_flag=True, help="With --twin: open a shell in the host's copy in QEMU."
        ),
        click.option(
            "--release",
            metavar="CODENAME",
            help=(
                "With --twin --before upgrade: upgrade the host's copy in QEMU to this release, "
                "such as trixie."
            ),
        ),
        click.option(
            "--twin-limit",
            metavar="SIZE",
            help=(
                "Stop a twin (QEMU copy) that reads or writes more than this. Default: 4G, or 16G "
                "with --before upgrade."
            ),
        ),
        click.option(
            "--twin-cache",
            metavar="DIR",
            help=(
                "Cache disk blocks here for the next --twin run. They include the host's keys "
                "and user data."
            ),
        ),
        *verify_change.OPTIONS,
        click.option(
            "--testinfra",
            metavar="PATH",
            type=click.Path(exists=True, path_type=Path),
            multiple=True,
            help="With --twin: run this testinfra suite against the copy. Can be repeated.",
        ),
    )
    for option in reversed(options):
        command = option(command)
    return command


def take_twin_options(
    given: dict[str, Any], *, upgrade: bool = False, engine: str | None = None
) -> TwinOptions | None:
    """Remove the twin's options from a command's arguments. Raises ``UsageError``.

    ``upgrade`` is whether the command has ``--before upgrade``.
    """
    release = given.pop("release", None)
    if release is not None and not (given["twin"] and upgrade):
        raise UsageError("--release needs --twin --before upgrade")
    if release is not None and not re.fullmatch(r"[a-z]{2,30}", release):
        raise UsageError(f"--release {release!r}: write the release's codename, such as trixie")
    change = verify_change.take_change(given, twin=given["twin"], upgrade=upgrade)
    values = {name: given.pop(name) for name in ("shell", "twin_limit", "twin_cache")}
    suites = values["testinfra"] = given.pop("testinfra", ())
    races = values["races"] = bool(given.pop("races", False))
    if not given.pop("twin"):
        if stray := next((name for name, value in values.items() if value), None):
            raise UsageError(f"--{stray.replace('_', '-')} needs a twin; add --twin")
        return None
    limit = parse_limit(values["twin_limit"], upgrade=upgrade)
    kept = cache_directory(values["twin_cache"])
    return TwinOptions(
        values["shell"], limit, kept, upgrade, release or "", change, suites, engine, races
    )
