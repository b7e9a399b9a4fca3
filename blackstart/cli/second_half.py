"""The program that finishes and publishes a reboot drill of this machine after the boot.

    python -m blackstart.cli.second_half DRILL_DIRECTORY
    python -m blackstart.cli.second_half --close DRILL_DIRECTORY
    python -m blackstart.cli.second_half --check INVENTORY

Only blackstart starts it: from the drill's unit, the next command, and the guard, respectively.
It is not armed, and cannot inject a fault.
"""

import json
import sys
from collections.abc import Iterator
from contextlib import chdir, contextmanager, suppress
from functools import partial
from os import environ
from pathlib import Path

from blackstart.connect.access import local_runner
from blackstart.connect.wiring import connect
from blackstart.drills.engine.log import DrillLogWriter
from blackstart.drills.engine.observers import CompositeDrillObserver, ProgressPrinter
from blackstart.drills.engine.own_reboot.boot_clock import ShiftedClock, measure_gap
from blackstart.drills.engine.own_reboot.checkpoint import RebootCheckpoint, read_checkpoint
from blackstart.drills.engine.own_reboot.second_half import run_second_half
from blackstart.drills.engine.own_reboot.unfinished import close_as_unproven
from blackstart.drills.engine.own_reboot.units import SHUTDOWN_VARIABLE, RebootUnits
from blackstart.drills.safety.journal import REBOOTING, DrillJournal
from blackstart.drills.safety.open_drills import CHECKPOINT
from blackstart.drills.safety.open_faults import unregister_closed_drills
from blackstart.drills.safety.options import DrillOptions
from blackstart.drills.safety.own_machine.unattended import read_logins
from blackstart.drills.safety.site_lock import hold_site_lock
from blackstart.drills.safety.state_directory import machine_directory
from blackstart.drivers.ssh.runner import SshRunner
from blackstart.drivers.time import SystemClock
from blackstart.errors import BlackstartError, DriverError, Refusal, describe_error
from blackstart.loader.inventory import load
from blackstart.model.site.inventory import Inventory
from blackstart.pace import longer_timeouts
from blackstart.reports.drill.directory import read_directory
from blackstart.runtime.directories import SiteDirectories, using_directories
from blackstart.runtime.invocation import repeating_options
from blackstart.runtime.permissions import private_umask
from blackstart.runtime.redaction import mask
from blackstart.runtime.signals import signals_as_interrupts
from blackstart.ui.terminal import echo
from blackstart.verify.automation.own_reboot import append_to_log, publish_run
from blackstart.verify.automation.schedule import reject_environment_secrets
from blackstart.verify.verification.earlier_losses import judge_earlier_losses


@contextmanager
def _entering_run(checkpoint: RebootCheckpoint) -> Iterator[Inventory]:
    """Restore the directories and options of the first half, and yield its inventory."""
    run = checkpoint.run
    with (
        chdir(run.directory),
        private_umask(),
        using_directories(SiteDirectories(run.reports.parent)),
        repeating_options(inventory=run.inventory, drills=run.drills_option),
    ):
        yield load(run.inventory)


def finish(directory: Path) -> None:
    """Judge and publish the drill in ``directory``. Any error makes it unproven."""
    checkpoint, leases = read_checkpoint(directory), machine_directory()
    with _entering_run(checkpoint) as inventory:
        reason, is_interrupted = "", False
        with hold_site_lock(inventory.site, "the second half of a reboot", SystemClock(), leases):
            try:
                _judge(directory, checkpoint, inventory)
            except (Exception, KeyboardInterrupt) as error:
                reason = f"the second half ended with an error: {describe_error(error)}"
                is_interrupted = isinstance(error, KeyboardInterrupt)
            close_as_unproven(directory, checkpoint, reason)
        publish_run(inventory, directory, checkpoint, with_allure=not is_interrupted)
        unregister_closed_drills(leases, inventory.site)


def _judge(directory: Path, checkpoint: RebootCheckpoint, inventory: Inventory) -> None:
    """Run the second half, unless the first half ended without sending its reboot command."""
    recorded = read_directory(directory)
    journal, before, begin = recorded.journal, recorded.facts_before, recorded.begin_entry.data
    if before is None or REBOOTING not in (entry.step for entry in journal.entries[-2:]):
        return
    began_at = journal.of("fault.injecting")[0].at
    gap = measure_gap(journal.of(REBOOTING)[0], began_at, environ.get(SHUTDOWN_VARIABLE, ""))
    clock = ShiftedClock(gap.offset_s)
    options = DrillOptions(
        begin["scenario"],
        begin["budget_s"],
        None,
        directory,
        directory.parent,
        machine_directory(),
        judge_earlier_losses=partial(judge_earlier_losses, directory.parent),
    )
    printer = ProgressPrinter(
        clock, partial(append_to_log, checkpoint.run), recorded.begin_entry.at
    )
    with (
        longer_timeouts(checkpoint.timeout_factors),
        connect(
            inventory,
            here=[checkpoint.node] * checkpoint.is_local,
            purpose="drills",
            census=before.undeclared_at_start,
            clock=clock,
        ) as site,
    ):
        observer = CompositeDrillObserver((printer,))
        log = DrillLogWriter(DrillJournal(directory, clock), observer, directory)
        try:
            run_second_half(
                site, options, log, journal=journal, before=before, checkpoint=checkpoint, gap=gap
            )
        finally:
            log.end()


def close_if_abandoned(directory: Path) -> None:
    """Close and publish a drill whose halves are neither queued nor running. Errors are printed."""
    try:
        checkpoint, leases = read_checkpoint(directory), machine_directory()
        with _entering_run(checkpoint) as inventory:
            runner = local_runner(inventory, SshRunner({}), [checkpoint.node])
            units = RebootUnits(runner, checkpoint.node, checkpoint.unit)
            if units.is_pending():
                return
            with hold_site_lock(inventory.site, "closing a reboot drill", SystemClock(), leases):
                if not (directory / CHECKPOINT).exists():  # the second half has finished
                    return
                with suppress(DriverError):  # without its checkpoint, the unit only removes itself
                    units.remove()
                close_as_unproven(directory, checkpoint)
            publish_run(inventory, directory, checkpoint, with_allure=False)
            unregister_closed_drills(leases, inventory.site)
    except Refusal:  # the first half is still running
        return
    except (BlackstartError, OSError, ValueError) as error:
        echo(f"blackstart: cannot close the reboot drill in {directory}: {error}", err=True)


def check(inventory_file: Path) -> None:
    """Resolve all secrets, and print the result of each login. Raises ``BlackstartError``."""
    inventory = load(inventory_file)
    reject_environment_secrets(inventory)
    with connect(inventory) as site:
        echo(json.dumps(read_logins(site)))


def main(arguments: list[str]) -> None:
    """Run the program; see the module's docstring."""
    try:
        with signals_as_interrupts():
            action = {"--check": check, "--close": close_if_abandoned}.get(arguments[0], finish)
            action(Path(arguments[-1]))
    except (BlackstartError, OSError) as error:
        sys.exit(mask(" ".join(str(error).split())))


if __name__ == "__main__":
    main(sys.argv[1:])
