"""``blackstart verify --twin``: its options, its progress display, and the hosts that it covers."""

from __future__ import annotations

import getpass
import os
import re
import shlex
import sys
import termios
import threading
import time
from collections.abc import Callable, Collection, Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from functools import cache, partial
from pathlib import Path
from typing import TYPE_CHECKING, Any, TypeVar

import click
from rich.live import Live
from rich.text import Text

from blackstart.cli import verify_change
from blackstart.errors import Unproven, UsageError
from blackstart.model.act import UPGRADE, Act
from blackstart.model.finding import Breaks, Finding, Severity
from blackstart.model.inventory import Inventory
from blackstart.model.verdict import Verdict
from blackstart.runtime.directories import VERIFIED, site_path
from blackstart.twin.change.model import Change
from blackstart.twin.loss import BOOTS, CLAIMS
from blackstart.ui.console import Console
from blackstart.verification.request import Twins

if TYPE_CHECKING:
    from blackstart.twin.emulator import Emulator
    from blackstart.twin.trial import Settings, Trial
    from blackstart.twin.upgrade.modifying import ModifyingTrial

RECORDS = VERIFIED / "twin"
LOG_INTERVAL_S = 60.0
"""Between two lines of progress about the same stage, where there is no terminal."""
F = TypeVar("F", bound=Callable[..., Any])


@dataclass(frozen=True, slots=True)
class TwinOptions:
    """The options of ``--twin``; ``limit`` is in bytes.

    With ``upgrade``, each twin is also upgraded: to ``release``, or within its present one. With
    ``change``, that is applied to each twin.
    """

    shell: bool
    limit: int
    cache: Path | None
    upgrade: bool = False
    release: str = ""
    change: Change | None = None
    suites: tuple[Path, ...] = ()

    @property
    def arguments(self) -> tuple[str, ...]:
        """The options that select the same test in another run."""
        release = ("--release", self.release) if self.release else ()
        suites = (f"--testinfra={it}" for it in self.suites)
        return ("--twin", *release, *(self.change.arguments if self.change else ()), *suites)


def twin_options(command: F) -> F:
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
            help="Stop a twin (QEMU copy) that reads or writes more than this. Default: 4G.",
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


def take_twin_options(given: dict[str, Any], *, upgrade: bool = False) -> TwinOptions | None:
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
    if not given.pop("twin"):
        if stray := next((name for name, value in values.items() if value), None):
            raise UsageError(f"--{stray.replace('_', '-')} needs a twin; add --twin")
        return None
    from blackstart.twin.resources import parse_limit
    from blackstart.twin.stored import cache_directory

    limit, kept = parse_limit(values["twin_limit"]), cache_directory(values["twin_cache"])
    return TwinOptions(values["shell"], limit, kept, upgrade, release or "", change, suites)


def boot_twins(
    options: TwinOptions | None,
    inventory: Inventory,
    act: Act | None,
    here: Collection[str],
    command: str,
) -> Twins:
    """Boot a twin of each node that the operation reboots.

    Args:
        here: The hosts that are this computer.
        command: The ``verify`` command for the same hosts, without ``--twin``.
    """
    if options is None:
        return Twins()
    from blackstart.connect.access import ssh_runner, ssh_targets
    from blackstart.suites.model import Suite
    from blackstart.twin import findings
    from blackstart.twin.change import findings as change_findings
    from blackstart.twin.change import suites
    from blackstart.twin.change.trial import ChangeTrial
    from blackstart.twin.upgrade import findings as upgrade_findings
    from blackstart.twin.upgrade.trial import UpgradeTrial

    names = [act.node] if act is not None and act.node else list(inventory.nodes)
    if options.shell and len(names) > 1:
        remedy = f"add --before reboot:{names[0]}"
        if options.upgrade:
            remedy = "name it on the command line, as in: verify root@HOST"
        raise UsageError(f"--shell is for one host; {remedy}")
    if inventory.rack is not None:
        raise UsageError("--twin: the rack's machines have no boot loader; name a real host")
    targets = ssh_targets(inventory, None, here)
    skipped = {
        name: "a twin is read over ssh; name this computer by its address instead of localhost"
        if name in here
        else "the inventory has no ssh login for this host"
        for name in names
        if name not in targets
    }
    trials: list[ModifyingTrial] = []
    display = _Progress(trials)
    try:
        if len(skipped) < len(names):
            with ssh_runner(inventory, None, here) as runner:
                settings = _settings(options, inventory, display)
                new = _trial_factory(options, display)
                trials += (new(it, targets[it], runner, settings) for it in names if it in targets)
                for trial in trials:
                    trial.suites = [Suite((path,)) for path in options.suites]
                display.run()
    except Unproven as error:
        skipped = dict.fromkeys(names, str(error))
    command = command.replace("verify  ", "verify ", 1).strip()
    if act is not None and act.node and len(inventory.nodes) > 1:
        command += f" --before {act}"
    upgraded = [trial for trial in trials if isinstance(trial, UpgradeTrial)]
    before = ("--before", UPGRADE) * options.upgrade
    again = f"{command} {shlex.join([*before, *options.arguments])}"
    documents = {trial.name: _document(trial) for trial in trials}
    for trial in upgraded:
        documents[trial.name]["upgrade"] = upgrade_findings.document(trial)
    changed = [trial for trial in trials if isinstance(trial, ChangeTrial)]
    for each in changed:
        documents[each.name]["change"] = change_findings.document(each)
    return Twins(
        findings=(
            *(item for trial in trials for item in findings.findings(trial, f"{command} --twin")),
            *(item for trial in upgraded for item in upgrade_findings.findings(trial, again)),
            *(item for trial in changed for item in change_findings.findings(trial, again)),
            *(item for trial in trials for item in suites.findings(trial, again, before[1:])),
            *(_no_twin(name, reason) for name, reason in skipped.items()),
        ),
        lines=(
            *map(findings.summary, trials),
            *(line for trial in upgraded for line in upgrade_findings.summary(trial)),
            *(line for trial in changed for line in change_findings.summary(trial)),
            *(f"no twin of {it} was booted in QEMU" for it in skipped),
        ),
        booted=any(trial.boots for trial in trials),
        screenshots={it.name: it.screenshot for it in trials if it.screenshot},
        document={"twins": {**{name: {"boots": []} for name in skipped}, **documents}},
    )


def _trial_factory(options: TwinOptions, display: _Progress) -> Callable[..., ModifyingTrial]:
    from blackstart.twin.change.trial import ChangeTrial
    from blackstart.twin.upgrade.modifying import ModifyingTrial
    from blackstart.twin.upgrade.trial import UpgradeTrial

    if options.change is not None:
        return partial(ChangeTrial, change=options.change, echo=display.echo)
    return partial(UpgradeTrial, release=options.release) if options.upgrade else ModifyingTrial


def _settings(options: TwinOptions, inventory: Inventory, display: _Progress) -> Settings:
    from blackstart.secrets import resolve_path
    from blackstart.twin import emulator, shell
    from blackstart.twin.guests.trials import boot_guests
    from blackstart.twin.trial import Settings

    @cache
    def find_emulator(architecture: str) -> Emulator:
        qemu = emulator.find(display.echo, architecture)
        display.echo(f"twin      {qemu}; the host's disks are only read")
        return qemu

    def open_shell(trial: Trial) -> None:
        with display.suspended():
            shell.visit(trial, display.echo)

    return Settings(
        inventory=inventory,
        find_emulator=find_emulator,
        records=site_path(RECORDS),
        authorities={
            label: resolve_path(service.ca, None, private=False)
            for label, service in inventory.services.items()
            if service.ca
        },
        limit=options.limit,
        keep_blocks=options.cache,
        passphrase=display.ask_passphrase,
        visit=open_shell if options.shell else None,
        boot_guests=boot_guests,
    )


def _no_twin(name: str, reason: str) -> Finding:
    return Finding(
        check=BOOTS,
        target=name,
        verdict=Verdict.UNPROVEN,
        severity=Severity.CRITICAL,
        breaks=Breaks.BOOT,
        claim=CLAIMS[BOOTS],
        problem=f"no twin was booted: {reason}",
    )


def _document(trial: Trial) -> dict[str, Any]:
    return {
        "boots": trial.boots,
        "emulator": str(trial.emulator or ""),
        "guests": trial.booted_guests,
        "generic_kernel": trial.kernel is not None,
        "seconds": round(trial.seconds, 1),
        "bytes_read": trial.cache.fetched if trial.cache else 0,
        "screenshot": str(trial.screenshot) if trial.screenshot else None,
    }


class _Progress:
    """Runs trials in threads, and shows each one's stage on standard error."""

    def __init__(self, trials: Sequence[Trial]) -> None:
        self._trials = trials
        self._console = Console(stderr=True, highlight=False)
        self._live = Live(
            console=self._console,
            auto_refresh=False,
            transient=True,
            redirect_stdout=False,
            redirect_stderr=False,
        )
        self._terminal = threading.RLock()
        self._logged: dict[str, tuple[str, float]] = {}

    def echo(self, text: str) -> None:
        self._console.print(Text(text), soft_wrap=True)

    def run(self) -> None:
        """Return when all trials have ended. Their QEMUs die with this process."""
        errors: list[BaseException] = []

        def run_one(trial: Trial) -> None:
            try:
                trial.run()
            except BaseException as error:  # a defect must not become a verdict
                errors.append(error)

        threads = [threading.Thread(target=run_one, args=(it,), daemon=True) for it in self._trials]
        modes = termios.tcgetattr(0) if os.isatty(0) else None
        for thread in threads:
            thread.start()
        try:
            while alive := [thread for thread in threads if thread.is_alive()]:
                if self._terminal.acquire(blocking=False):
                    self._show()
                    self._terminal.release()
                alive[0].join(0.5)
        finally:
            self._live.stop()
            if modes is not None and modes != termios.tcgetattr(0):  # interrupted at a prompt
                termios.tcsetattr(0, termios.TCSANOW, modes)
        if errors:
            raise errors[0]

    def _show(self) -> None:
        if self._console.is_interactive and self._console.file.isatty():
            self._live.start()
            self._live.update(Text("\n".join(map(_progress_line, self._trials))), refresh=True)
            return
        for trial in self._trials:
            stage, at = self._logged.get(trial.name, ("waiting", time.monotonic()))
            if trial.stage != stage or time.monotonic() - at > LOG_INTERVAL_S:
                self._logged[trial.name] = (trial.stage, time.monotonic())
                self.echo(_progress_line(trial))

    @contextmanager
    def suspended(self) -> Iterator[None]:
        """Leave the terminal to a prompt or a shell."""
        with self._terminal:
            self._live.stop()
            yield

    def ask_passphrase(self, host: str, prompt: str) -> str | None:
        if not sys.stdin.isatty():
            return None
        with self.suspended():
            self.echo(f"The twin of {host} asks: {prompt}")
            try:
                return getpass.getpass("Passphrase to send to the twin (Enter to stop): ")
            except EOFError:
                return None


def _progress_line(trial: Trial) -> str:
    minutes, seconds = divmod(int(trial.seconds), 60)
    mebibytes = trial.cache.fetched >> 20 if trial.cache else 0
    return f"twin      {trial.name}: {minutes}:{seconds:02}, {mebibytes} MiB read, {trial.stage}"
