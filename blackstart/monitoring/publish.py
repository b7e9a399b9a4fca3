"""Publish a site's results: the status page, Prometheus metrics, a Home Assistant device."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping
from datetime import UTC, date, datetime
from pathlib import Path
from typing import Any

import click

from blackstart.directories import VERIFIED
from blackstart.errors import BlackstartError, UsageError, missing_dependency_error
from blackstart.model.inventory import Inventory
from blackstart.model.verdict import Verdict
from blackstart.monitoring.home_assistant import messages
from blackstart.monitoring.metrics import Decided, metrics, read_last_decision, watch_metrics
from blackstart.monitoring.watch.state import WatchState, read_state, state_file
from blackstart.reports.findings.book import Book, load_current_findings
from blackstart.reports.history.record import History, history
from blackstart.reports.history.status import Headline, Status
from blackstart.reports.history.verifications import (
    log_file,
    read_log,
    read_verifications,
    with_run,
)
from blackstart.safety.private import private_directory
from blackstart.secrets import resolve
from blackstart.ui.output import write_atomically

READABLE = 0o644
"""The mode of the metrics file, which the collector reads as another user."""

PRIVATE = 0o600
"""The mode of the status page and the ``verify`` log, which show the site's weaknesses."""


def write_metrics(inventory: Inventory, drills: Path, file: Path) -> None:
    """Write the metrics atomically. Raises ``OSError`` or ``BlackstartError``."""
    write_atomically(render_metrics(inventory, drills), file, mode=READABLE)


def render_metrics(inventory: Inventory, drills: Path) -> str:
    """Return the site's metrics as text. Raises ``OSError`` or ``BlackstartError``."""
    watch, _ = _read_watch_state(inventory.site)
    return metrics(*_load_results(inventory, drills)) + watch_metrics(watch)


def write_page(
    inventories: Iterable[Inventory],
    drills: Path,
    file: Path,
    inventory_files: Mapping[str, str] | None = None,
) -> None:
    """Write the status page atomically. Raises ``OSError`` or ``BlackstartError``.

    ``inventory_files`` maps each additional site to its inventory file, for printed commands.
    """
    write_atomically(render_page(inventories, drills, inventory_files), file, mode=PRIVATE)


def render_page(
    inventories: Iterable[Inventory], drills: Path, inventory_files: Mapping[str, str] | None = None
) -> str:
    """Return the status page as HTML; the arguments are those of ``write_page``."""
    from blackstart.reports.history.page import page

    now, files = datetime.now(UTC), inventory_files or {}
    sites = [
        read_status(it, history(it, drills, now.date()), drills, files.get(it.site))
        for it in inventories
    ]
    return page(sites, now)


def read_status(
    inventory: Inventory, past: History, drills: Path, inventory_file: str | None = None
) -> Status:
    """Combine the past drills with the site's findings and ``verify`` runs.

    A damaged file is reported in the status, not raised.
    """
    verified, errors = read_verifications(VERIFIED, inventory)
    try:
        book = load_current_findings(drills, inventory.site)
    except (UsageError, OSError) as error:
        book = Book(site=inventory.site)
        errors.append(str(error))
    power = ""
    if inventory.supplies:
        from blackstart.power.page import forecast_path, predicted_failure

        power = predicted_failure(forecast_path(drills, inventory.site))
    now = datetime.now(UTC)
    watch, watch_error = _read_watch_state(inventory.site)
    errors += [watch_error] if watch_error else []
    malfunctions = watch.list_malfunctions(now) if watch else []
    notices = [Headline(Verdict.UNPROVEN, "UNPROVEN", *it) for it in malfunctions]
    return Status(
        inventory, past, book, verified, errors, drills, now.date(), power, inventory_file, notices
    )


def _read_watch_state(site: str) -> tuple[WatchState | None, str]:
    """Return the state of the site's nightly watch, if any, and the error in reading it."""
    try:
        return read_state(site), ""
    except (UsageError, OSError) as error:
        return None, str(error)


def log_verification(inventory: Inventory, document: Mapping[str, Any]) -> None:
    """Add a run of ``verify`` to the site's log. Errors are printed, never raised."""

    def append() -> None:
        file = log_file(VERIFIED, inventory.site)
        log = with_run(read_log(file), document, inventory)
        private_directory(file.parent)
        write_atomically(log.model_dump_json(indent=1) + "\n", file, mode=PRIVATE)

    _run_or_print_error("could not add this run to the status page's history", append)


def publish_results(inventory: Inventory, drills: Path) -> None:
    """Publish to the destinations in the inventory. Errors are printed, never raised.

    A site with a nightly watch gets a status page even without ``page:``, beside the watch's state.
    """
    if inventory.metrics is not None:
        file = Path(inventory.metrics).expanduser()
        _run_or_print_error(
            "could not write the metrics", lambda: write_metrics(inventory, drills, file)
        )
    if inventory.page is not None or state_file(inventory.site).exists():
        shown = status_page_file(inventory)
        _run_or_print_error(
            "could not write the status page", lambda: write_page([inventory], drills, shown)
        )
    reference = inventory.mqtt
    if reference is not None:
        _run_or_print_error(
            f"could not publish to {reference}",
            lambda: _publish_to_mqtt(inventory, drills, reference),
        )


def status_page_file(inventory: Inventory) -> Path:
    """Return the inventory's ``page:`` file, or else the default one of the nightly watch."""
    return Path(inventory.page or state_file(inventory.site).with_suffix(".html")).expanduser()


def _publish_to_mqtt(inventory: Inventory, drills: Path, reference: str) -> None:
    from blackstart.drivers.mqtt import publish

    url = resolve(reference, None).get_secret_value()
    watch, _ = _read_watch_state(inventory.site)
    publish(url, messages(*_load_results(inventory, drills), watch=watch))


def _load_results(
    inventory: Inventory, drills: Path
) -> tuple[Inventory, History, Book, Decided | None, date]:
    today = datetime.now(UTC).date()
    decided = read_last_decision(VERIFIED / f"{inventory.site}.json")
    past = history(inventory, drills, today)
    return inventory, past, load_current_findings(drills, inventory.site), decided, today


def _run_or_print_error(failure: str, action: Callable[[], None]) -> None:
    try:
        action()
    except (BlackstartError, OSError) as error:
        click.echo(f"{failure}: {error}", err=True)
    except ModuleNotFoundError as error:
        click.echo(f"{failure}: {missing_dependency_error(error) or error}", err=True)
