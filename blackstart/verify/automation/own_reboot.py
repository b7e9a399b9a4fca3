"""Announce the reboot of this machine, and publish its run of drills after the boot."""

import os
from contextlib import suppress
from dataclasses import replace
from datetime import datetime
from pathlib import Path

from tenacity import RetryError, Retrying, retry_if_result, stop_after_delay, wait_fixed

from blackstart.drills.engine.own_reboot.checkpoint import FallbackContact, RebootCheckpoint
from blackstart.drills.safety.journal import first_entries, journals
from blackstart.drills.safety.open_drills import CHECKPOINT
from blackstart.drills.safety.options import RunSettings
from blackstart.errors import UsageError
from blackstart.model.results.verdict import Verdict, worst
from blackstart.model.site.inventory import Inventory
from blackstart.model.site.site_kind import SiteKind
from blackstart.reports.drill.allure_results import write_result
from blackstart.reports.drill.files import write_files
from blackstart.reports.drill.summary import stored_summary
from blackstart.reports.drill.terminal import brief_result_lines
from blackstart.runtime.directories import ALLURE_RESULTS, DRILL_LOG
from blackstart.runtime.redaction import mask
from blackstart.ui.terminal import echo
from blackstart.verify.automation import systemd
from blackstart.verify.automation.drill_run import DrillRun
from blackstart.verify.automation.message import Notification, compose_message
from blackstart.verify.automation.notify import notify_about_drills, send_message
from blackstart.verify.automation.schedule import read_schedule, unit_name
from blackstart.verify.automation.schedule_result import describe_exit_code, save_outcome

NOT_JUDGED = "is up, but the drill could not be judged or stored"
DELIVERY_S, PAUSE_S = 600, 15


def announce_reboot(inventory: Inventory, node: str, due: datetime) -> list[str]:
    """Notify the owner that a node goes down, and return an error for each failed delivery."""
    notification = Notification(
        Verdict.PASS,  # an announcement must not look like a failure
        f"{inventory.site}: {node} is going down for a reboot drill",
        f"A result should follow by {due:%a %H:%M %Z}. If none does, {node} has not come back: "
        "blackstart runs on it, and can report nothing until it has booted.",
    )
    deliveries = send_message(inventory.notify.to if inventory.notify else (), notification)
    return [
        f"the reboot could not be announced through {delivery.service}: {delivery.error}"
        for delivery in deliveries.values()
        if delivery.error
    ]


def report_unjudged_reboot(contact: FallbackContact, cause: str) -> None:
    """Notify the owner that the node is up. This reads no file but those with the URLs.

    The boot may not have finished, so a failed delivery is repeated for several minutes.
    """
    lines = [
        f"  cause: {cause}",
        "Its services may be down, and no drill runs until you have removed the cause.",
        f"  then check the services: {contact.command}",
    ]
    headline = f"{contact.node} {NOT_JUDGED}"
    notification = replace(
        compose_message(Verdict.UNPROVEN, contact.site, headline, lines), is_urgent=True
    )
    with suppress(OSError):
        os.chdir(contact.directory)
    pending = contact.to

    def deliver() -> tuple[str, ...]:
        nonlocal pending
        results = send_message(pending, notification)
        pending = tuple(reference for reference, result in results.items() if result.error)
        return pending

    with suppress(RetryError):
        Retrying(
            retry=retry_if_result(bool), stop=stop_after_delay(DELIVERY_S), wait=wait_fixed(PAUSE_S)
        )(deliver)


def append_to_log(run: RunSettings, line: str) -> None:
    """Print a line, and add it to the log that the first half has begun."""
    echo(mask(line))
    if run.is_published:
        with suppress(OSError), (run.reports / DRILL_LOG).open("a") as log:
            log.write(f"{mask(line)}\n")


def store_and_notify(
    inventory: Inventory,
    directory: Path,
    checkpoint: RebootCheckpoint,
    *,
    is_reported: bool = False,
) -> DrillRun | None:
    """End the run of a finished reboot drill. Return it, if it has pages to publish."""
    run, drills = checkpoint.run, directory.parent
    summary = write_files(directory)
    (directory / CHECKPOINT).unlink()
    for line in brief_result_lines(summary, directory):
        append_to_log(run, line)
    default_results = run.reports / ALLURE_RESULTS if run.is_published else None
    for results in filter(None, (run.allure_directory, default_results)):
        write_result(directory, results)
    run_journals = {
        journal
        for journal, begin in first_entries(journals(drills))
        if begin.run_id == summary.run_id
    }
    if run.schedule and run.is_unattended:
        verdict = worst(stored_summary(journal.parent).verdict for journal in run_journals)
        with suppress(UsageError):  # the schedule may not exist
            schedule = read_schedule(systemd.unit_files(unit_name(run.schedule))[0])
            save_outcome(schedule, describe_exit_code(verdict.exit_code))
    if not run.is_published:
        return None
    if not is_reported:
        recipients = inventory if run.is_unattended else _without_heartbeat(inventory)
        notify_about_drills(recipients, drills, run_journals, None, schedule=run.schedule)
    publisher = DrillRun(inventory, SiteKind.REAL, drills, run.reports)
    publisher.include(journal.parent for journal in run_journals)
    return publisher


def _without_heartbeat(inventory: Inventory) -> Inventory:
    """Drop ``notify.alive``, because a run by hand does not show that the schedules work."""
    notify = inventory.notify and inventory.notify.model_copy(update={"alive": None})
    return inventory.model_copy(update={"notify": notify})
