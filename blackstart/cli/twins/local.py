"""Run twins on this computer."""

from collections.abc import Collection, Sequence
from contextlib import nullcontext
from dataclasses import replace
from pathlib import Path

from blackstart.cli.twins.options import TwinOptions
from blackstart.cli.twins.progress import TwinProgressDisplay, TwinStatus
from blackstart.cli.twins.trials import TwinTrialThreads, new_settings, trial_factory
from blackstart.connect.access import ssh_runner, ssh_targets
from blackstart.copies.twin import shell
from blackstart.copies.twin.trial import TwinBootTest
from blackstart.copies.twin.upgrade.modifying import ModifyingTwinTrial
from blackstart.observe.hoststate.diagnosing.boot_causes import failed_checks_of
from blackstart.observe.suites.model import PytestSuite
from blackstart.runtime.signals import deferring_signals, signals_as_interrupts
from blackstart.verify.verification.request import CheckedSite

POLL_S = 0.5


def run_trials(
    options: TwinOptions,
    site: CheckedSite,
    names: Sequence[str],
    *,
    here: Collection[str],
    records: Path,
) -> list[ModifyingTwinTrial]:
    """Run a trial for each host in a thread. The calling thread gets the signals."""
    display, inventory = TwinProgressDisplay(), site.inventory

    def open_shell(trial: TwinBootTest) -> None:
        with display.suspended():
            display.take_new_losses(TwinStatus.of(trial))  # the shell begins with a list of them
            shell.visit(trial, display.echo)

    if options.engine is not None:
        display.echo(f"twin      on this computer, not on Dask workers: {options.local_reason}")
    targets = ssh_targets(inventory, None, here)
    with ssh_runner(inventory, None, here) as runner:  # it may prompt, so no thread runs yet
        settings = replace(
            new_settings(options, inventory, records, display.echo),
            passphrase=display.ask_passphrase,
            visit=open_shell if options.shell else None,
            states=site.states,
            failed_checks={name: failed_checks_of(name, site.findings) for name in names},
        )
        new = trial_factory(options, display.echo)
        trials = [new(name, targets[name], runner, settings) for name in names]
        for trial in trials:
            trial.suites = [PytestSuite((path,)) for path in options.suites]
        with (
            signals_as_interrupts() if options.cache else nullcontext(),
            display.showing(lambda: [*map(TwinStatus.of, trials)]),
        ):
            _run_until_done(trials)
    return trials


def _run_until_done(trials: Sequence[TwinBootTest]) -> None:
    """Wait for the trials, and keep the disk blocks of those that an interrupt cuts short."""
    try:
        threads = TwinTrialThreads(trials)
        while not threads.wait(POLL_S):
            pass
    except KeyboardInterrupt:
        with deferring_signals():
            for trial in trials:
                trial.caches.store_unfinished()
        raise
