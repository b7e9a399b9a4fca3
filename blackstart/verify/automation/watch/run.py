"""Perform one run of the watch: verify the site, compare, notify and publish."""

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from datetime import UTC, datetime
from pathlib import Path

import click

from blackstart.drills.safety.site_lock import is_drill_running
from blackstart.errors import BlackstartError, Unproven, UsageError
from blackstart.loader.inventory import load
from blackstart.loader.stored import DamagedFile
from blackstart.model.results.finding import Finding, decide, is_critical_failure
from blackstart.model.results.verdict import Verdict, worst
from blackstart.model.site.inventory import Inventory
from blackstart.reports.findings.store import FindingStore, load_current_findings
from blackstart.reports.findings.table import describe_overdue_finding, overdue_findings
from blackstart.runtime.directories import site_path
from blackstart.runtime.redaction import mask
from blackstart.verify.automation import publish
from blackstart.verify.automation.message import Notification
from blackstart.verify.automation.notify import DRILLS, send_heartbeat, send_message
from blackstart.verify.automation.watch import verifying
from blackstart.verify.automation.watch.compare import compare_findings
from blackstart.verify.automation.watch.fingerprint import HostFingerprint
from blackstart.verify.automation.watch.reboots import detector_file
from blackstart.verify.automation.watch.report import (
    WatchRunEvents,
    affects_host,
    compose_notification,
    describe_host_changes,
)
from blackstart.verify.automation.watch.schedules import track_schedules
from blackstart.verify.automation.watch.state import (
    QueuedNotification,
    TwinResult,
    WatchState,
    find_site_of_inventory,
    lock_state,
    read_state,
    state_file,
    write_state,
)
from blackstart.verify.automation.watch.timing import due_and_deadline, format_time
from blackstart.verify.automation.watch.twins import (
    hosts_due_for_twin,
)

FingerprintReader = Callable[[Inventory], Mapping[str, HostFingerprint]]


@dataclass(frozen=True, slots=True)
class WatchOptions:
    """The options of one run.

    Attributes:
        calendar: The schedule that started this run; ``None`` for a run by hand.
        twin: When to boot twins (one of ``twins.POLICIES``); ``None`` for never.
        twin_options: Further arguments for ``verify --twin``.
        baseline: Whether this is the attended first run, which boots no twin. Its findings are
            on the user's screen, so they are not notified.
    """

    inventory_file: Path
    calendar: str | None = None
    twin: str | None = None
    twin_options: tuple[str, ...] = ()
    baseline: bool = False


@dataclass(frozen=True, slots=True)
class WatchResult:
    """The state after a run, and the notification about it, if there was anything to report."""

    state: WatchState
    notification: Notification | None


@dataclass(frozen=True, slots=True)
class _SiteObservation:
    """The site as one run saw it, with the findings of earlier twins included."""

    verdict: Verdict
    findings: tuple[Finding, ...]
    twins: dict[str, TwinResult]
    fingerprints: Mapping[str, HostFingerprint]


def run_watch(options: WatchOptions, read_fingerprints: FingerprintReader) -> WatchResult:
    """Verify a site once, notify about what changed, and publish the results.

    If the inventory does not load, the destinations of the previous run are notified. Raises
    ``UsageError`` if there was no such run, and ``OSError`` if the state cannot be saved.
    """
    started, inventory, error = datetime.now(UTC), None, ""
    try:
        inventory = load(options.inventory_file)
        site: str | None = inventory.site
    except UsageError as problem:
        site, error = find_site_of_inventory(options.inventory_file), str(problem)
        if site is None:
            raise
    assert site is not None
    with lock_state(site):
        if options.calendar is not None:
            detector_file(site).unlink(missing_ok=True)
        news = WatchRunEvents()
        before = _read_or_reset_state(site, news)
        if missed := before.describe_missed_run(started):
            news.notices.append(f"{missed}; this is the first run since then")
        after = before.model_copy(update={"verdict": Verdict.UNPROVEN, "error": mask(error)})
        if inventory is not None:
            after = _verify_and_compare(inventory, options, read_fingerprints, before, news)
        after = _with_next_run(after, options, started)
        silent = options.baseline and before.last_run is None
        if inventory is not None and not silent:
            obstacles, news.schedules = track_schedules(options.inventory_file, before.obstacles)
            after = after.model_copy(update={"obstacles": obstacles})
        notification = None if silent else compose_notification(before, after, news)
        after = _save_and_deliver(after, notification)
        if inventory is not None:
            publish.publish_results(inventory, site_path(DRILLS))
        # A withheld heartbeat makes the monitor raise the alarm that the watch could not send.
        if after.notify is not None and not after.outbox and not after.error:
            send_heartbeat(after.notify.alive)
    return WatchResult(after, notification)


def _read_or_reset_state(site: str, news: WatchRunEvents) -> WatchState:
    """Read the site's state. Move a damaged file aside, so that the watch keeps running."""
    try:
        return read_state(site) or WatchState(site=site)
    except DamagedFile:
        moved = state_file(site).replace(state_file(site).with_suffix(".damaged"))
        news.notices.append(
            f"The watch's state file was damaged and has been moved to {moved}, "
            "so known findings are reported again"
        )
        return WatchState(site=site)


def _verify_and_compare(
    inventory: Inventory,
    options: WatchOptions,
    read_fingerprints: FingerprintReader,
    before: WatchState,
    news: WatchRunEvents,
) -> WatchState:
    """Return the state after verifying the site, and add the differences to ``news``."""
    state = before.model_copy(update={"notify": inventory.notify})
    try:
        verifying.wait_for_drill(inventory.site)
        seen = _observe_site(inventory, options, read_fingerprints(inventory), before)
        if is_drill_running(inventory.site):  # it started during the verify
            verifying.wait_for_drill(inventory.site)
            seen = _observe_site(inventory, options, read_fingerprints(inventory), before)
    except (BlackstartError, OSError) as error:
        return state.model_copy(update={"verdict": Verdict.UNPROVEN, "error": mask(str(error))})
    today = datetime.now(UTC).date()
    book = _read_record(inventory)
    closed = {it.results[0].key: it.closed_by for it in book.findings if it.closed} if book else {}
    news.findings = compare_findings(
        before.problems, seen.findings, inventory.accept, today, closed
    )
    if book is not None:
        unreported = [it for it in book.boots if it.boot_id not in before.boots]
        news.reboots = [*{it.host: it for it in unreported}.values()]
        tracked = {
            "boots": tuple(it.boot_id for it in book.boots),
            "overdue": _track_overdue(book, inventory, before.overdue, news),
        }
        state = state.model_copy(update=tracked)
    news.host_changes = describe_host_changes(inventory, before, seen.fingerprints, news.findings)
    critical = list(filter(is_critical_failure, news.findings.problems))
    latest = {
        host: it.filled_from(before.latest.get(host)) for host, it in seen.fingerprints.items()
    }
    good = {
        host: fingerprint
        for host, fingerprint in latest.items()
        if not any(affects_host(it, host, inventory) for it in critical)
    }
    declared = inventory.nodes.keys() | inventory.guests.keys()
    return state.model_copy(
        update={
            "verdict": seen.verdict,
            "error": "",
            "problems": tuple(news.findings.problems),
            "twins": seen.twins,
            "latest": {k: it for k, it in (before.latest | latest).items() if k in declared},
            "good": {k: it for k, it in (before.good | good).items() if k in declared},
        }
    )


def _observe_site(
    inventory: Inventory,
    options: WatchOptions,
    fingerprints: Mapping[str, HostFingerprint],
    before: WatchState,
) -> _SiteObservation:
    """Run the checks, and the twins that are due. Raises ``Unproven`` if the checks cannot run."""
    now = datetime.now(UTC)
    twins = {host: it for host, it in before.twins.items() if host in inventory.nodes}
    due: dict[str, str] = {}
    if options.twin is None and options.calendar is not None:
        twins = {}  # this schedule boots no twins, so nothing would ever update their results
    elif options.twin is not None and not options.baseline:
        due = hosts_due_for_twin(
            options.twin,
            inventory,
            twins,
            fingerprints,
            now,
            book=_read_record(inventory),
            races="--races" in options.twin_options,
        )
    for host, reason in due.items():
        click.echo(f"booting a twin of {host}: {reason}", err=True)
    checks, runs = verifying.verify_with_twins(
        options.inventory_file,
        due,
        options.twin_options,
        all_nodes=len(due) == len(inventory.nodes),
    )
    for host, run in runs.items():
        of_twin = (it for it in run.findings if it.is_of_twin and it.target == host)
        booted = now if host in run.booted else None
        digest = fingerprints[host].digest if host in fingerprints else ""
        twins[host] = TwinResult(booted=booted, digest=digest, findings=tuple(of_twin))
    # The site's record, which verify reports, knows which failures of twins are still open.
    others = (it for twin in twins.values() for it in twin.findings if it not in checks.findings)
    findings = (*checks.findings, *others)
    verdict = worst((checks.verdict, decide(findings, None, inventory, now.date()).verdict))
    return _SiteObservation(verdict, findings, twins, fingerprints)


def _read_record(inventory: Inventory) -> FindingStore | None:
    try:
        return load_current_findings(site_path(DRILLS), inventory.site, inventory)
    except (BlackstartError, OSError) as error:
        click.echo(f"could not check for reboots and overdue findings: {error}", err=True)
        return None


def _track_overdue(
    book: FindingStore, inventory: Inventory, reported: Sequence[str], news: WatchRunEvents
) -> tuple[str, ...]:
    """Add newly overdue findings to ``news``, and return the keys of all overdue findings."""
    findings = overdue_findings(book, inventory, datetime.now(UTC).date())
    by_key = {f"{it.id} {it.due}": it for it in findings}
    news.overdue = [
        describe_overdue_finding(it) for key, it in by_key.items() if key not in reported
    ]
    return tuple(by_key)


def _with_next_run(state: WatchState, options: WatchOptions, started: datetime) -> WatchState:
    """Record this run and when the next one is due. A run by hand keeps the stored schedule."""
    calendar = options.calendar or state.calendar
    due, deadline = None, None
    if calendar is not None:
        try:
            due, deadline = due_and_deadline(calendar, datetime.now(UTC))
        except (UsageError, Unproven) as error:
            click.echo(f"could not determine when the next run is due: {error}", err=True)
    timing = {"calendar": calendar, "due": due, "deadline": deadline, "last_run": started}
    return state.model_copy(update={"inventory": str(options.inventory_file), **timing})


def _save_and_deliver(state: WatchState, notification: Notification | None) -> WatchState:
    """Queue the notification on disk, then deliver the queue, oldest first.

    A crash or a full disk can repeat a notification, but cannot lose one.
    """
    destinations = state.notify.to if state.notify else ()
    fresh = None
    if notification is not None and destinations:
        title, body = notification.title, notification.body
        now = datetime.now(UTC)
        fresh = QueuedNotification(at=now, verdict=notification.verdict, title=title, body=body)
        state = state.model_copy(update={"outbox": (*state.outbox, fresh)})
    try:
        write_state(state)
    finally:
        outbox = _deliver_queue(state.outbox, destinations, fresh)
    if outbox != state.outbox:
        state = state.model_copy(update={"outbox": outbox})
        write_state(state)
    return state


def _deliver_queue(
    outbox: Sequence[QueuedNotification],
    destinations: Sequence[str],
    fresh: QueuedNotification | None,
) -> tuple[QueuedNotification, ...]:
    """Send queued messages in order, and return those that a destination still lacks."""
    failed: set[str] = set()
    remaining = []
    for queued in outbox:
        body = queued.body
        if queued is not fresh:
            body = f"Delayed: this notification is from {format_time(queued.at)}.\n{body}"
        pending = [it for it in destinations if it not in (*queued.delivered, *failed)]
        results = send_message(pending, Notification(queued.verdict, queued.title, body))
        failed |= {reference for reference, it in results.items() if it.error}
        delivered = (*queued.delivered, *(it for it in pending if it not in failed))
        if not set(destinations) <= set(delivered):
            remaining.append(queued.model_copy(update={"delivered": delivered}))
    return tuple(remaining)
