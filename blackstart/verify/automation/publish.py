"""Publish a site's results: the status page, Prometheus metrics, a Home Assistant device."""

from collections.abc import Callable, Iterable, Mapping
from contextlib import ExitStack, suppress
from dataclasses import replace
from datetime import UTC, datetime
from pathlib import Path

import click

from blackstart.errors import BlackstartError, UsageError, missing_dependency_error
from blackstart.model.results.finding import Finding, decide
from blackstart.model.results.verdict import Verdict, worst
from blackstart.model.results.verify_result import VERDICTS
from blackstart.model.site.inventory import Inventory
from blackstart.reports.findings.store import (
    exclusive_lock,
    findings_file,
)
from blackstart.reports.history.record import DrillHistory, history
from blackstart.reports.history.status import StatusHeadline, StoredSiteStatus
from blackstart.reports.history.verifications import (
    as_of_today,
    read_verifications,
)
from blackstart.runtime.directories import (
    DRILLS,
    VERIFIED,
    SiteDirectories,
    site_path,
    using_directories,
)
from blackstart.runtime.redaction import mask
lazy from blackstart.drivers.mqtt import publish
lazy from blackstart.loader.site_directory import find_site_directories
lazy from blackstart.predict.power.page import forecast_path, predicted_failure
lazy from blackstart.reports.history.amendments import amended
lazy from blackstart.reports.history.page import page
lazy from blackstart.secrets import resolve
lazy from blackstart.ui.output import write_atomically
lazy from blackstart.verify.automation.home_assistant import Payload, messages
lazy from blackstart.verify.automation.intervals import read_intervals
lazy from blackstart.verify.automation.metrics import (
    LatestGoNoGoDecision,
    current_decision,
    metrics,
    watch_metrics,
)
lazy from blackstart.verify.automation.watch.state import WatchState, read_state, state_file
lazy from blackstart.verify.verification.status import SiteStatus, read_site_status
lazy from blackstart.verify.verification.stored_states import read_running_services

READABLE = 0o644
"""The mode of the metrics file, which the collector reads as another user."""

PRIVATE = 0o600
"""The mode of the status page, which shows the site's weaknesses."""


def write_metrics(inventory: Inventory, drills: Path, file: Path) -> None:
    """Write the metrics atomically. Raises ``OSError`` or ``BlackstartError``."""
    write_atomically(render_metrics(inventory, drills), file, mode=READABLE)


def render_metrics(inventory: Inventory, drills: Path) -> str:
    """Return the site's metrics as text. Raises ``OSError`` or ``BlackstartError``."""
    status, decided, watch = _load_results(inventory, drills)
    return mask(metrics(status, decided) + watch_metrics(watch))


def write_page(
    inventories: Iterable[Inventory],
    drills: Path,
    file: Path,
    inventory_files: Mapping[str, str] | None = None,
) -> None:
    """Write the status page atomically. Raises ``OSError`` or ``BlackstartError``.

    ``inventory_files`` maps each additional site to its inventory file, for printed commands.
    """
    text = render_page(inventories, drills, inventory_files, file.parent)
    write_atomically(text, file, mode=PRIVATE, verbatim=True)


def render_page(
    inventories: Iterable[Inventory],
    drills: Path,
    inventory_files: Mapping[str, str] | None = None,
    folder: Path | None = None,
) -> str:
    """Return the status page as HTML, for a file in ``folder``; see ``write_page``."""
    now, files = datetime.now(UTC), inventory_files or {}
    sites = []
    for it in inventories:
        with ExitStack() as stack:
            own, is_default = drills, drills == site_path(DRILLS)
            if it.site in files:
                directories, _ = find_site_directories(Path(files[it.site]), it.site)
                stack.enter_context(using_directories(directories))
                own = site_path(DRILLS) if is_default else drills
            status = read_status(it, history(it, own, now.date()), own, files.get(it.site))
            sites.append(replace(status, services=read_running_services(it)))
    return page(sites, now, folder)


def read_status(
    inventory: Inventory, past: DrillHistory, drills: Path, inventory_file: str | None = None
) -> StoredSiteStatus:
    """Combine the past drills with the site's findings and ``verify`` runs.

    A damaged file is reported in the status, not raised. ``services`` is left empty, because only
    the status page needs the hosts' states.
    """
    status = read_site_status(inventory, drills, past.running)
    verified, errors = read_verifications(site_path(VERIFIED), inventory)
    errors += [it for it in status.errors if it not in errors]
    if status.last is not None:
        verified = as_of_today(verified, status.findings, inventory, status.now)
    power = ""
    if inventory.supplies:
        power = predicted_failure(forecast_path(drills, inventory.site))
    now = datetime.now(UTC)
    watch, watch_error = _read_watch_state(inventory.site)
    errors += [watch_error] if watch_error else []
    malfunctions = watch.list_malfunctions(now) if watch else []
    for twin in _unproven_twins(watch, status) if watch else ():
        malfunctions.append((f"The watch's twin of {twin.target} is unproven", twin.problem))
    notices = [StatusHeadline(Verdict.UNPROVEN, "UNPROVEN", *it) for it in malfunctions]
    return StoredSiteStatus(
        inventory,
        amended(past, status.book),
        status.book,
        verified,
        errors,
        drills,
        now,
        power,
        inventory_file,
        notices,
        status.decide(),
        status.findings,
        stale_after=watch.stale_after if watch else None,
        last=status.last,
        watch_due=watch.due if watch else None,
        intervals=read_intervals(drills, inventory.site) if past.lines else {},
    )


def read_report_status(inventory: Inventory, file: str, drills: Path) -> StoredSiteStatus:
    """Read the status that the status page shows, for a report of these drills."""
    if drills.match(str(DRILLS)):
        directories = SiteDirectories(results=drills.parents[1])
    else:
        directories, _ = find_site_directories(Path(file), inventory.site)
    with using_directories(directories):
        past = history(inventory, drills, datetime.now(UTC).date())
        status, shown = read_status(inventory, past, drills, file), status_page_file(inventory)
        return replace(status, page_file=shown.absolute() if shown.is_file() else None)


def _read_watch_state(site: str) -> tuple[WatchState | None, str]:
    """Return the state of the site's nightly watch, if any, and the error in reading it."""
    try:
        return read_state(site), ""
    except (UsageError, OSError) as error:
        return None, str(error)


def publish_results(inventory: Inventory, drills: Path) -> None:
    """Publish to the destinations in the inventory. Errors are printed, never raised.

    A site with a nightly watch gets a status page even without ``page:``, beside the watch's state.
    """
    with ExitStack() as stack:
        # Without the lock, a slow run could publish an older status over a newer one.
        with suppress(UsageError, OSError):
            lock = findings_file(drills, inventory.site).with_suffix(".publish.lock")
            stack.enter_context(exclusive_lock(lock))
        _publish(inventory, drills)


def _publish(inventory: Inventory, drills: Path) -> None:
    if inventory.metrics is not None:
        file = site_path(Path(inventory.metrics).expanduser())
        _run_or_print_error(
            "could not write the metrics", lambda: write_metrics(inventory, drills, file)
        )
    publish_page(inventory, drills)
    reference = inventory.mqtt
    if reference is not None:
        _run_or_print_error(
            f"could not publish to {reference}",
            lambda: _publish_to_mqtt(inventory, drills, reference),
        )


def publish_page(inventory: Inventory, drills: Path) -> None:
    """Write the site's status page, if it has one. Errors are printed, never raised."""
    if inventory.page is not None or state_file(inventory.site).exists():
        shown = status_page_file(inventory)
        _run_or_print_error(
            "could not write the status page", lambda: write_page([inventory], drills, shown)
        )


def status_page_file(inventory: Inventory) -> Path:
    """Return the inventory's ``page:`` file, or else the default one of the nightly watch."""
    if inventory.page is None:
        return state_file(inventory.site).with_suffix(".html")
    return site_path(Path(inventory.page).expanduser())


def _publish_to_mqtt(inventory: Inventory, drills: Path, reference: str) -> None:
    url = resolve(reference, None).get_secret_value()
    publish(url, render_mqtt_messages(inventory, drills))


def render_mqtt_messages(inventory: Inventory, drills: Path) -> Mapping[str, Payload]:
    """Return the payloads for Home Assistant, by topic."""
    return messages(*_load_results(inventory, drills))


def _load_results(
    inventory: Inventory, drills: Path
) -> tuple[StoredSiteStatus, LatestGoNoGoDecision | None, WatchState | None]:
    """Return the site's status and decision, and the watch's state with that decision."""
    status = read_site_status(inventory, drills)
    decided = current_decision(status)
    watch, _ = _read_watch_state(inventory.site)
    if watch is not None and decided is not None:
        own = [Verdict.UNPROVEN] * bool(watch.error or _unproven_twins(watch, status))
        watch = watch.model_copy(update={"verdict": worst([VERDICTS[decided.decision], *own])})
    past = history(inventory, drills, status.now.date())
    return read_status(inventory, past, drills), decided, watch


def _unproven_twins(watch: WatchState, status: SiteStatus) -> tuple[Finding, ...]:
    findings = (it for twin in watch.twins.values() for it in twin.findings)
    return decide(findings, None, status.inventory, status.now.date()).unseen


def _run_or_print_error(failure: str, action: Callable[[], None]) -> None:
    try:
        action()
    except (BlackstartError, OSError) as error:
        click.echo(f"{failure}: {error}", err=True)
    except ModuleNotFoundError as error:
        click.echo(f"{failure}: {missing_dependency_error(error) or error}", err=True)
