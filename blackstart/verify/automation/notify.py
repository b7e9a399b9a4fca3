"""Send notifications and heartbeats to the destinations under the inventory's ``notify:`` key."""

from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from dataclasses import dataclass, replace
from datetime import UTC, datetime
from itertools import pairwise
from pathlib import Path
from uuid import uuid4

import click

from blackstart.drills.safety.journal import first_entries, journals, recorded_verdict
from blackstart.drills.safety.journal_append import reopen_journal
from blackstart.drills.safety.journal_steps import Delivery, FaultPlanned, PeopleTold
from blackstart.drills.safety.open_drills import awaits_second_half
from blackstart.drills.safety.site_lock import is_drill_running
from blackstart.drills.safety.state_directory import machine_directory
from blackstart.drivers.time import SystemClock
from blackstart.errors import BlackstartError, JournalError, Unproven, UsageError
from blackstart.model.results.pending_reboot import IF_REBOOT_PENDING
from blackstart.model.results.verdict import Verdict, worst
from blackstart.model.site.inventory import Inventory, Notify
from blackstart.model.values.durations import format_duration
from blackstart.reports.drill.directory import RecordedDrill, read_site_drills
from blackstart.reports.history.record import history
from blackstart.runtime import directories
from blackstart.runtime.invocation import blackstart_command
from blackstart.runtime.redaction import without_log_lines
lazy from blackstart.drivers.notify import ping_monitors, send, service_name
lazy from blackstart.reports.drill.summary import summary_of
lazy from blackstart.reports.findings.table import truncate_lines
lazy from blackstart.reports.findings.update import save_findings
lazy from blackstart.reports.history.pending_reboots import is_refusal_known
lazy from blackstart.secrets import resolve
lazy from blackstart.verify.automation import systemd
lazy from blackstart.verify.automation.consent_expiry import find_ending_consents
lazy from blackstart.verify.automation.message import (
    Notification,
    compose_drill_message,
    compose_message,
    shorten,
    with_absolute_paths,
)
lazy from blackstart.verify.automation.obstacles import find_obstacles
lazy from blackstart.verify.automation.schedule import read_schedule, unit_name
lazy from blackstart.verify.verification.status import read_site_status

DRILLS = directories.DRILLS
RUN_ID = "--run-id"
UNKNOWN, MONITOR = "unknown", "heartbeat monitor"


@dataclass(frozen=True, slots=True)
class NotificationResult:
    """The result of sending to one destination.

    Attributes:
        service: The kind of service, such as ntfy.
        error: Why the delivery failed; empty if it succeeded.
    """

    service: str
    error: str = ""


@contextmanager
def notifying_about_drills(
    inventory: Inventory, pytest_args: Sequence[str], left_out: Notification | None = None
) -> Iterator[Callable[[int], None]]:
    """Send one notification about the drills that ran in the block, even if it is interrupted.

    Nothing is sent without ``--unattended``, or with ``--twin`` or ``--no-report``. Pass pytest's
    exit code to the function that this yields. ``left_out`` reports what got no drill.
    """
    exit_codes: list[int] = []
    is_excluded = "--twin" in pytest_args or "--no-report" in pytest_args
    if inventory.notify is None or "--unattended" not in pytest_args or is_excluded:
        yield exit_codes.append
        return
    drills = drills_directory(pytest_args)
    before = list_journal_files(drills)
    try:
        yield exit_codes.append
    finally:
        exit_code, schedule = next(iter(exit_codes), None), _option(pytest_args, "--of-schedule")
        journal_files = list_new_journals(drills, before, _option(pytest_args, RUN_ID))
        if is_idle_run(pytest_args, exit_code, journal_files):
            send_with_heartbeat(inventory, None)
        else:
            notify_about_drills(
                inventory, drills, journal_files, exit_code, left_out, schedule=schedule
            )


def is_idle_run(
    pytest_args: Sequence[str], exit_code: int | None, new_journals: Collection[Path]
) -> bool:
    """Return whether a run had no drill because no update awaited a reboot."""
    return IF_REBOOT_PENDING in pytest_args and exit_code == 0 and not new_journals


def notify_about_drills(  # noqa: PLR0913
    inventory: Inventory,
    drills: Path,
    journal_files: Collection[Path],
    exit_code: int | None,
    left_out: Notification | None = None,
    *,
    schedule: str | None = None,
) -> None:
    """Send one notification about the drills of one run, if the inventory has ``notify:``.

    ``exit_code`` is pytest's, if it has ended. The deliveries are recorded in each drill's journal.
    ``schedule`` names the schedule that started the drills.
    """
    if inventory.notify is None or awaits_second_half(file.parent for file in journal_files):
        return
    recorded = tuple(read_site_drills(journal_files, inventory.site))
    summary = _summarize_drills(inventory, drills, recorded, schedule)
    if len(recorded) == 1 and is_refusal_known(summary_of(recorded[0]), drills):
        send_with_heartbeat(inventory, None)
        return
    if summary.verdict is Verdict.PASS and exit_code == Verdict.FAIL.exit_code:
        headline = "the drills passed, but a test or fixture without a drill failed"
        lines = summary.body.splitlines()
        summary = compose_message(Verdict.FAIL, inventory.site, headline, lines)
    if left_out is not None:
        is_worse = worst([summary.verdict, left_out.verdict]) is not summary.verdict
        first, second = (left_out, summary) if is_worse else (summary, left_out)
        summary = replace(first, body=f"{first.body}\n{second.body}")
    warnings = _describe_ending_consents(inventory, recorded, schedule)
    steps = _describe_next_steps(inventory, drills, recorded, schedule)
    summary = replace(summary, body="\n".join([*warnings, summary.body, *steps]))
    sent_at = datetime.now(UTC)
    _record_deliveries(recorded, summary, sent_at, send_with_heartbeat(inventory, summary))


def _describe_ending_consents(
    inventory: Inventory, recorded: Sequence[RecordedDrill], name: str | None
) -> list[str]:
    """Warn of each consent of these drills that ends soon, or before one of the next two runs."""
    consents: list[tuple[str, str]] = []
    for drill in recorded:
        for planned in drill.journal.all(FaultPlanned):
            with suppress(ValueError):
                consents += planned.plan.parse().required_consents
    try:
        schedule = read_schedule(systemd.unit_files(unit_name(name))[0]) if name else None
        ending = [*find_ending_consents(inventory, consents, schedule, 2)]
    except UsageError, Unproven:
        ending = [*find_ending_consents(inventory, consents, None, 0)]
    return [with_absolute_paths(warning.text) for warning in ending]


def _describe_next_steps(
    inventory: Inventory, drills: Path, recorded: Sequence[RecordedDrill], name: str | None
) -> list[str]:
    """Say whether later runs are refused, and how to resume them."""
    if not recorded or inventory.rack is not None:
        return []
    status = read_site_status(inventory, drills)
    subject = f"The schedule {name}" if name else "The drill"
    obstacles = [*find_obstacles(status, recorded, name or "")]
    is_refused = any(drill.end_entry and drill.end_entry.refused for drill in recorded)
    if not name and (is_refused or not obstacles):
        return []
    if is_refused:  # the refusal has its own remedies
        retry = blackstart_command(f"schedule run {name}")
        return [
            f"No fault was injected. {subject} tries again at its next time.",
            f"  to run its drill sooner: {retry}",
        ]
    if not obstacles:
        is_fine = all(recorded_verdict(drill.journal) is Verdict.PASS for drill in recorded)
        return [] if is_fine else [f"{subject} is not blocked, and tries again at its next time."]
    return [
        f"{subject} is blocked until you do this:",
        *(shorten(with_absolute_paths(f"  {text}"), None) for text in obstacles),
    ]


def _record_deliveries(
    recorded: Sequence[RecordedDrill],
    sent: Notification,
    at: datetime,
    deliveries: Sequence[NotificationResult],
) -> None:
    """Append the deliveries to each drill's journal, without addresses or secrets."""
    outcomes = [
        Delivery(service=delivery.service, arrived=not delivery.error, why=delivery.error)
        for delivery in deliveries
    ]
    step = PeopleTold(sent=at.isoformat(timespec="seconds"), title=sent.title, to=outcomes)
    for item in recorded:
        try:
            with reopen_journal(item.directory, SystemClock(), machine_directory()) as journal:
                step.write_to(journal)
        except (BlackstartError, OSError) as error:
            click.echo(f"could not record the notification in {item.directory}: {error}", err=True)


def drills_directory(pytest_args: Sequence[str]) -> Path:
    """Return the directory that ``--drills`` names in pytest's arguments, or the default."""
    named = _option(pytest_args, "--drills")
    return directories.site_path(DRILLS) if named is None else Path(named)


def _option(pytest_args: Sequence[str], name: str) -> str | None:
    for argument, following in pairwise((*pytest_args, "")):
        if argument.startswith(f"{name}="):
            return argument.partition("=")[2]
        if argument == name:
            return following
    return None


def with_run_id(pytest_args: Sequence[str]) -> tuple[str, ...]:
    """Return pytest's arguments with a run ID, which identifies the drills of this run."""
    if _option(pytest_args, RUN_ID):
        return tuple(pytest_args)
    return (*pytest_args, f"{RUN_ID}={uuid4().hex}")


def list_journal_files(drills: Path) -> frozenset[Path]:
    """Return the journal files in a directory of drills; none if it cannot be read."""
    with suppress(JournalError):
        return frozenset(journals(drills))
    return frozenset()


def list_new_journals(drills: Path, earlier: frozenset[Path], run_id: str | None) -> set[Path]:
    """Return the journals that are not among the ``earlier`` ones, nor those of another run."""
    new = {*list_journal_files(drills)} - earlier
    begins = first_entries(new if run_id else ())
    return new - {journal for journal, begin in begins if begin.run_id not in ("", run_id)}


def _summarize_drills(
    inventory: Inventory, drills: Path, recorded: Sequence[RecordedDrill], schedule: str | None
) -> Notification:
    late, _ = save_findings(inventory, drills)
    lines = [f"overdue: {item}" for item in truncate_lines(late)]
    if not recorded:
        headline = "no drill was run" + f" by the schedule {schedule}" * bool(schedule)
        headline += ", because another one was running" * is_drill_running(inventory.site)
        output = systemd.log_command(unit_name(schedule)) if schedule else "the command's output"
        return compose_message(
            Verdict.UNPROVEN, inventory.site, headline, [f"for the reason, see: {output}", *lines]
        )
    names = {item.directory.name for item in recorded}
    slower = tuple(_describe_slow_recoveries(inventory, drills, names))
    return compose_drill_message(inventory.site, recorded, lines, slower, inventory)


def _describe_slow_recoveries(
    inventory: Inventory, drills: Path, drill_names: Collection[str]
) -> Iterator[str]:
    for line in history(inventory, drills, datetime.now(UTC).date()).lines:
        if line.newest_decided_drill.drill in drill_names:
            for item in line.slower:
                took, usual = format_duration(item.took_s), format_duration(item.usual_s)
                yield f"{line.scenario}: {item.subject} recovered in {took}, usually {usual}"


def find_destination_errors(inventory: Inventory) -> Iterator[str]:
    """Yield an error for each destination that could never be notified. Nothing is sent."""
    destinations = inventory.notify or Notify()
    for reference in filter(None, (*destinations.to, destinations.alive)):
        try:
            url = resolve(reference, None).get_secret_value()
        except UsageError as error:
            yield str(error)
            continue
        if reference in destinations.to and service_name(url) == UNKNOWN:
            yield (
                f"{reference} does not contain a URL that Apprise recognises, such as "
                "ntfys://HOST/TOPIC"
            )


def send_with_heartbeat(
    inventory: Inventory, notification: Notification | None
) -> tuple[NotificationResult, ...]:
    """Send a message, if any, and then the heartbeat. Errors are printed, never raised."""
    if inventory.notify is None:
        return ()
    deliveries = send_message(inventory.notify.to, notification) if notification else {}
    return (*deliveries.values(), *send_heartbeat(inventory.notify.alive))


def send_message(
    references: Iterable[str], notification: Notification
) -> dict[str, NotificationResult]:
    """Send a message to the Apprise URL behind each reference, and return each one's result.

    Errors are printed, never raised.
    """

    def send_to(urls: Mapping[str, str]) -> Mapping[str, str]:
        good = notification.verdict is Verdict.PASS
        title, body = map(without_log_lines, (notification.title, notification.body))
        return send(
            urls,
            title,
            body,
            good=good,
            urgent=notification.is_urgent or notification.verdict is Verdict.FAIL,
        )

    return _deliver_to_references(references, send_to, service_name)


def send_heartbeat(reference: str | None) -> tuple[NotificationResult, ...]:
    """Request the URL of the heartbeat monitor, if there is one. Errors are printed."""
    references = [reference] if reference else []
    return tuple(_deliver_to_references(references, ping_monitors, lambda _: MONITOR).values())


def _deliver_to_references(
    references: Iterable[str],
    send_to: Callable[[Mapping[str, str]], Mapping[str, str]],
    service_name: Callable[[str], str],
) -> dict[str, NotificationResult]:
    urls: dict[str, str] = {}
    services: dict[str, str] = {}
    errors: dict[str, str] = {}
    for reference in references:
        services[reference] = UNKNOWN
        try:
            urls[reference] = resolve(reference, None).get_secret_value()
        except BlackstartError as error:
            errors[reference] = str(error)
    services |= {reference: service_name(url) for reference, url in urls.items()}
    errors |= send_to(urls) if urls else {}
    for reference, reason in errors.items():
        click.echo(f"could not notify {reference}: {reason}", err=True)
    # Deliveries end up in evidence packs, which should not name the user's secret files.
    errors |= dict.fromkeys(services.keys() - urls.keys(), "the notification URL could not be read")
    return {it: NotificationResult(service, errors.get(it, "")) for it, service in services.items()}
