"""Announce the reboot of this machine, and publish its run of drills after the boot."""

from contextlib import suppress
from datetime import datetime
from pathlib import Path

from blackstart.drills.engine.own_reboot.checkpoint import RebootCheckpoint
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
from blackstart.verify.automation.message import Notification
from blackstart.verify.automation.notify import notify_about_drills, send_message
from blackstart.verify.automation.schedule import read_schedule, unit_name
from blackstart.verify.automation.schedule_result import describe_exit_code, save_outcome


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


def append_to_log(run: RunSettings, line: str) -> None:
    """Print a line, and add it to the log that the first half has begun."""
    echo(mask(line))
    if run.is_published:
        with suppress(OSError), (run.reports / DRILL_LOG).open("a") as log:
            log.write(f"{mask(line)}\n")


def publish_run(
    inventory: Inventory, directory: Path, checkpoint: RebootCheckpoint, *, with_allure: bool
) -> None:
    """Publish a finished reboot drill together with the drills that preceded it in its run."""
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
        if begin.get("run_id") == summary.run_id
    }
    if run.schedule and run.is_unattended:
        verdict = worst(stored_summary(journal.parent).verdict for journal in run_journals)
        with suppress(UsageError):  # the schedule may not exist
            schedule = read_schedule(systemd.unit_files(unit_name(run.schedule))[0])
            save_outcome(schedule, describe_exit_code(verdict.exit_code))
    if run.is_published:
        earlier = frozenset(journals(drills)) - run_journals
        recipients = inventory if run.is_unattended else _without_heartbeat(inventory)
        notify_about_drills(recipients, drills, earlier, None, schedule=run.schedule)
        publisher = DrillRun(inventory, SiteKind.REAL, drills, run.reports)
        publisher.include(journal.parent for journal in run_journals)
        publisher.publish(with_allure=with_allure)


def _without_heartbeat(inventory: Inventory) -> Inventory:
    """Drop ``notify.alive``, because a run by hand does not show that the schedules work."""
    notify = inventory.notify and inventory.notify.model_copy(update={"alive": None})
    return inventory.model_copy(update={"notify": notify})
