"""Read what a report needs of a site's record: its status, findings and scenarios."""

from collections.abc import Callable, Iterable, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass
from datetime import date
from functools import cached_property
from pathlib import Path

from blackstart.drills.safety import journal
from blackstart.drills.safety.drill_cache import READ_ERRORS
from blackstart.errors import BlackstartError
from blackstart.loader.inventory import load
from blackstart.model.site.inventory import Inventory
from blackstart.reports.drill.directory import inventory_locations
from blackstart.reports.drill.latest import LatestDrillResult, latest_results
from blackstart.reports.findings.card import FindingCards
from blackstart.reports.findings.store import FindingStore, load_current_findings
from blackstart.reports.history.record import (
    ScenarioHistory,
    StoredDrill,
    drills_of_site,
    group_by_scenario,
)
from blackstart.reports.history.status import StoredSiteStatus
from blackstart.runtime.directories import RACK_INVENTORY

StatusReader = Callable[[Inventory, str, Path], StoredSiteStatus]
"""Reads a site's status, given its inventory, that inventory's file and the directory of drills."""


@dataclass(frozen=True)
class ReportedSite:
    """A site in a report. Only real drills have a ``book``; a ``status`` needs the inventory."""

    name: str
    lines: Sequence[ScenarioHistory]
    book: FindingStore | None = None
    inventory: Inventory | None = None
    status: StoredSiteStatus | None = None

    @cached_property
    def latest(self) -> list[LatestDrillResult]:
        """The latest result of each scenario and target, failures first."""
        return latest_results(self.lines)

    def finding_cards(self, today: date, page_url: Callable[[str], str]) -> FindingCards:
        """Return the cards for a page of the report. They link only to drills that still exist."""
        drills = {attempt.drill for line in self.lines for attempt in line.attempts}
        return FindingCards(
            today,
            self.status.inventory if self.status else None,
            self.status.inventory_file if self.status else None,
            self.status.drills.absolute() if self.status else None,
            lambda drill: page_url(drill) if drill in drills else "",
        )


def review_drills(site: str, stored: Iterable[StoredDrill]) -> ReportedSite:
    """Return a site as only these drills show it."""
    return ReportedSite(site, tuple(group_by_scenario(drills_of_site(stored, site))))


def review_real_site(
    site: str, stored: Mapping[Path, StoredDrill], read_status: StatusReader | None
) -> ReportedSite:
    """Return a site with its record, as far as that can be read."""
    newest = [directory for directory, drill in stored.items() if drill.site == site][-1]
    inventory, file = _find_inventory(site, newest)
    if inventory is not None and read_status is not None:
        status = read_status(inventory, file, newest.parent)
        return ReportedSite(site, status.history.lines, status.book, inventory, status)
    book = FindingStore(site=site)
    with suppress(BlackstartError, OSError):
        book = load_current_findings(newest.parent, site)
    return ReportedSite(site, review_drills(site, stored.values()).lines, book, inventory)


def _find_inventory(site: str, drill: Path) -> tuple[Inventory | None, str]:
    """Load the inventory that a drill used, which may have moved together with ``reports/``."""
    try:
        begin = journal.read(drill / journal.FILE_NAME).begin
    except READ_ERRORS:
        return None, ""
    for file in inventory_locations(begin.inventory or RACK_INVENTORY, drill):
        with suppress(BlackstartError, *READ_ERRORS):
            if file.is_file() and (inventory := load(file, own_faults=False)).site == site:
                return inventory, str(file)
    return None, ""
