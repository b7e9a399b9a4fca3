"""The program that finishes and publishes a reboot drill of this machine after the boot.

    python -m blackstart.cli.second_half DRILL_DIRECTORY
    python -m blackstart.cli.second_half --killed SIGNAL
    python -m blackstart.cli.second_half --close DRILL_DIRECTORY
    python -m blackstart.cli.second_half --check INVENTORY

Only blackstart starts it. The drill's unit runs the first two forms, a later command runs
``--close``, and the guard runs ``--check``. It is not armed, and cannot inject a fault.
"""

import json
import sys
from collections.abc import Iterator
from contextlib import ExitStack, chdir, contextmanager, suppress
from functools import partial
from os import environ
from pathlib import Path
from typing import NoReturn

from pydantic import ValidationError

from blackstart.connect.access import local_runner
from blackstart.connect.wiring import connect
from blackstart.drills.engine.log import DrillLogWriter
from blackstart.drills.engine.observers import CompositeDrillObserver, ProgressPrinter
from blackstart.drills.engine.own_reboot.boot_clock import ShiftedClock, measure_gap
from blackstart.drills.engine.own_reboot.checkpoint import (
    FallbackContact,
    RebootCheckpoint,
    read_checkpoint,
)
from blackstart.drills.engine.own_reboot.second_half import run_second_half
from blackstart.drills.engine.own_reboot.unfinished import close_as_unproven
from blackstart.drills.engine.own_reboot.units import (
    CONTACT_VARIABLE,
    SHUTDOWN_VARIABLE,
    RebootUnits,
)
from blackstart.drills.safety.journal import (
    FILE_NAME,
    DrillJournal,
    read,
    recorded_verdict,
)
from blackstart.drills.safety.journal_steps import DrillRebooting, FaultInjecting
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
from blackstart.model.results.verdict import Verdict
from blackstart.model.site.inventory import Inventory
from blackstart.pace import longer_timeouts
from blackstart.reports.drill.directory import read_directory
from blackstart.runtime.directories import SiteDirectories, using_directories
from blackstart.runtime.invocation import repeating_options
from blackstart.runtime.permissions import private_umask
from blackstart.runtime.redaction import mask
from blackstart.runtime.signals import signals_as_interrupts
from blackstart.ui.terminal import echo
from blackstart.verify.automation.own_reboot import (
    NOT_JUDGED,
    append_to_log,
    report_unjudged_reboot,
    store_and_notify,
)
from blackstart.verify.automation.schedule import reject_environment_secrets
from blackstart.verify.verification.earlier_losses import judge_earlier_losses

ERROR_PRIORITY = "<3>"
"""The prefix that gives a line the priority ``err`` in the journal (sd-daemon(3))."""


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
        yield run.removed.subtract_from(load(run.inventory))


def finish(directory: Path) -> None:
    """Judge and publish the drill in ``directory``. Whatever fails, the owner gets a message."""
    with ExitStack() as stack:
        try:
            checkpoint, leases = read_checkpoint(directory), machine_directory()
            inventory = stack.enter_context(_entering_run(checkpoint))
            purpose, reason, is_interrupted = "the second half of a reboot", "", False
            with hold_site_lock(inventory.site, purpose, SystemClock(), leases):
                try:
                    _judge(directory, checkpoint, inventory)
                except (Exception, KeyboardInterrupt) as error:
                    reason = f"{checkpoint.node} {NOT_JUDGED}: {_describe(error)}"
                    is_interrupted = isinstance(error, KeyboardInterrupt)
                close_as_unproven(directory, checkpoint, reason)
            publisher = store_and_notify(inventory, directory, checkpoint)
        except Exception as error:
            _report_failure(_describe(error))
        unregister_closed_drills(leases, inventory.site)
        if publisher is not None:
            publisher.publish(with_allure=not is_interrupted)


def _describe(error: BaseException) -> str:
    text = describe_error(error)
    if isinstance(error, OSError) and error.strerror:
        text = ": ".join(filter(None, (str(error.filename or ""), error.strerror)))
    elif isinstance(error, ValidationError):
        first = error.errors()[0]
        text = f"its stored {error.title} is invalid ({first['loc']}: {first['msg']})"
    return mask(" ".join(text.split()))


def _report_failure(cause: str) -> NoReturn:
    """Notify the owner, and leave the cause in systemd's journal, where closing finds it."""
    with suppress(KeyError, ValueError):
        report_unjudged_reboot(
            FallbackContact.model_validate_json(environ[CONTACT_VARIABLE]), cause
        )
    sys.exit(f"{ERROR_PRIORITY}{cause}")


def _judge(directory: Path, checkpoint: RebootCheckpoint, inventory: Inventory) -> None:
    """Run the second half, unless the first half ended without sending its reboot command."""
    recorded = read_directory(directory)
    journal, before, begin = recorded.journal, recorded.facts_before, recorded.begin_entry
    if before is None or not any(isinstance(step, DrillRebooting) for step in journal.steps[-2:]):
        return
    began_at = journal.all(FaultInjecting)[0].at
    gap = measure_gap(journal.all(DrillRebooting)[0], began_at, environ.get(SHUTDOWN_VARIABLE, ""))
    clock = ShiftedClock(gap.offset_s)
    options = DrillOptions(
        begin.scenario,
        begin.budget_s,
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
    is_closing = False
    try:
        checkpoint, leases = read_checkpoint(directory, is_strict=False), machine_directory()
        with _entering_run(checkpoint) as inventory:
            runner = local_runner(inventory, SshRunner({}), [checkpoint.node])
            units = RebootUnits(runner, checkpoint.node, checkpoint.unit)
            if units.is_pending():
                return
            with hold_site_lock(inventory.site, "closing a reboot drill", SystemClock(), leases):
                if not (directory / CHECKPOINT).exists():  # the second half has finished
                    return
                cause, is_closing = "", True
                with suppress(DriverError):  # without its checkpoint, the unit only removes itself
                    units.remove()
                    cause = units.read_error(since=(directory / CHECKPOINT).stat().st_mtime)
                reason = cause and f"{checkpoint.node} {NOT_JUDGED}: {cause}"
                close_as_unproven(directory, checkpoint, reason)
            # The owner knows the cause, but not a verdict that could not be stored.
            is_reported = (
                bool(cause) and recorded_verdict(read(directory / FILE_NAME)) is Verdict.UNPROVEN
            )
            publisher = store_and_notify(inventory, directory, checkpoint, is_reported=is_reported)
            unregister_closed_drills(leases, inventory.site)
            if publisher is not None:
                publisher.publish(with_allure=False)
    except Refusal:  # the first half is still running
        return
    except (BlackstartError, OSError, ValueError) as error:
        # Without a checkpoint to read, the second half has just finished.
        if is_closing or (directory / CHECKPOINT).exists():
            echo(f"blackstart: cannot close the reboot drill in {directory}: {error}", err=True)


def check(inventory_file: Path) -> None:
    """Resolve all secrets, and print the result of each login. Raises ``BlackstartError``."""
    inventory = load(inventory_file)
    reject_environment_secrets(inventory)
    with connect(inventory) as site:
        echo(json.dumps(read_logins(site)))


def main(arguments: list[str]) -> None:
    """Run the program; see the module's docstring."""
    if arguments[0] == "--killed":
        _report_failure(f"blackstart was killed by SIG{arguments[-1]}")
    try:
        with signals_as_interrupts():
            action = {"--check": check, "--close": close_if_abandoned}.get(arguments[0], finish)
            action(Path(arguments[-1]))
    except (BlackstartError, OSError) as error:
        sys.exit(mask(" ".join(str(error).split())))


if __name__ == "__main__":
    main(sys.argv[1:])
