"""Run twins on this computer, while the checks run."""

from __future__ import annotations

import time
from collections.abc import Callable, Collection, Iterable, Sequence
from dataclasses import replace
from pathlib import Path

from blackstart.cli.twins.options import TwinOptions
from blackstart.cli.twins.progress import TwinProgressDisplay, TwinStatus
from blackstart.cli.twins.trials import TwinTrialThreads, new_settings, trial_factory
from blackstart.connect.access import ssh_runner, ssh_targets
from blackstart.copies.twin import shell
from blackstart.copies.twin.loss import TwinRegression
from blackstart.copies.twin.trial import READING, TwinBootTest, TwinRunSettings
from blackstart.copies.twin.upgrade.modifying import ModifyingTwinTrial
from blackstart.model.site.inventory import Inventory
from blackstart.observe.suites.model import PytestSuite

POLL_S = 0.5


def run_trials(  # noqa: PLR0913
    options: TwinOptions,
    inventory: Inventory,
    names: Sequence[str],
    *,
    here: Collection[str],
    records: Path,
    run_checks: Callable[[], Inventory],
) -> list[ModifyingTwinTrial]:
    """Run a trial for each host in a thread, and meanwhile call ``run_checks``.

    The checks stay in the calling thread, which gets Ctrl-C. Their exception is raised at once.
    """
    display = TwinProgressDisplay()
    if options.engine is not None:
        display.echo(f"twin      on this computer, not on Dask workers: {options.local_reason}")
    targets = ssh_targets(inventory, None, here)
    with ssh_runner(inventory, None, here) as runner:  # it may prompt, so no thread runs yet
        settings = _with_terminal(
            new_settings(options, inventory, records, display.echo), display, options.shell
        )
        new = trial_factory(options, display.echo)
        trials = [new(name, targets[name], runner, settings) for name in names]
        for trial in trials:
            trial.suites = [PytestSuite((path,)) for path in options.suites]
        with display.showing(lambda: [*map(TwinStatus.of, trials)]):
            threads = TwinTrialThreads(trials)
            # On a small host, the checks would time out while its state is read.
            time.sleep(POLL_S)
            while any(it.stage == READING for it in trials):
                time.sleep(POLL_S)
            settings = replace(settings, inventory=run_checks())
            for trial in trials:
                trial.settings = settings
            display.checks_ended.set()
            while not threads.wait(POLL_S):
                pass
    return trials


def _with_terminal(
    settings: TwinRunSettings, display: TwinProgressDisplay, opens_shell: bool
) -> TwinRunSettings:
    def open_shell(trial: TwinBootTest) -> None:
        with display.suspended():
            display.take_new_losses(TwinStatus.of(trial))  # the shell begins with a list of them
            shell.visit(trial, display.echo)

    def boot_guests(trial: TwinBootTest) -> Iterable[TwinRegression]:
        display.checks_ended.wait()  # they find the addresses of undeclared guests
        return settings.boot_guests(trial) if settings.boot_guests else ()

    return replace(
        settings,
        passphrase=display.ask_passphrase,
        visit=open_shell if opens_shell else None,
        boot_guests=boot_guests,
    )
