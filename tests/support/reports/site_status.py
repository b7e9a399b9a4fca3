"""Build a site's status from a history and findings that a test has in memory."""

from datetime import UTC, date, datetime, time
from pathlib import Path

from blackstart.model.site.inventory import Inventory
from blackstart.reports.findings.store import FindingStore
from blackstart.reports.history.record import DrillHistory
from blackstart.reports.history.status import StoredSiteStatus
from blackstart.reports.history.verifications import VerifyHistory


def status_of(
    inventory: Inventory, history: DrillHistory, book: FindingStore, today: date
) -> StoredSiteStatus:
    now = datetime.combine(today, time(), UTC)
    return StoredSiteStatus(inventory, history, book, VerifyHistory(), (), Path("drills"), now)
