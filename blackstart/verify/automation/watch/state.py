"""Store what the watch needs between runs, in ``reports/watch/SITE.json``."""

from contextlib import AbstractContextManager, suppress
from datetime import datetime, timedelta
from pathlib import Path

from pydantic import AwareDatetime, Field, field_validator

from blackstart.errors import Unproven, UsageError
from blackstart.loader.stored import load_record
from blackstart.model.results.finding import Finding
from blackstart.model.results.verdict import Verdict
from blackstart.model.site.inventory import Notify
from blackstart.model.values.observed import Record
from blackstart.runtime.directories import WATCH, site_path
from blackstart.verify.automation.watch.fingerprint import HostFingerprint
lazy from blackstart.runtime.files import locked
lazy from blackstart.runtime.permissions import private_directory, write_private
lazy from blackstart.verify.automation.watch.timing import format_time

FORMAT = 6
"""Format 1 has no ``boots``. In format 2, findings have no ``origin``, ``path`` or ``services``.
Format 3 has no ``obstacles``. In format 4, fixes are only text, and may be withdrawn.
Format 5 lacks some fields of the hosts' states.
"""
DECISION_WORDS = {Verdict.PASS: "go", Verdict.FAIL: "no-go", Verdict.UNPROVEN: "unproven"}


class TwinResult(Record):
    """The latest twin of one host.

    Attributes:
        booted: When a twin of the host was last booted; ``None`` if the last attempt booted none.
        digest: The digest of the host's fingerprint at that time.
        findings: What passed or is unproven. Failures are only in the site's findings record.
    """

    booted: AwareDatetime | None = None
    digest: str = ""
    findings: tuple[Finding, ...] = ()

    @field_validator("findings")
    @classmethod
    def _drop_failures(cls, findings: tuple[Finding, ...]) -> tuple[Finding, ...]:
        return tuple(finding for finding in findings if finding.verdict is not Verdict.FAIL)


class QueuedNotification(Record):
    """A notification that has not yet reached every destination.

    ``delivered`` has the references of the destinations that it has reached.
    """

    at: AwareDatetime
    verdict: Verdict
    title: str
    body: str
    delivered: tuple[str, ...] = ()


class WatchState(Record):
    """Everything that the watch remembers about one site.

    Attributes:
        inventory: The absolute path of the inventory.
        notify: The inventory's destinations, used when the inventory no longer loads.
        calendar: The schedule; ``None`` if the watch has only been run by hand.
        deadline: The time after which the run that is ``due`` counts as missed.
        verdict: The last run's decision, including earlier twin results.
        error: Why the last run could not run ``verify``; empty if it could.
        problems: The failed and unproven findings that have already been reported.
        overdue: The ID and due date of each overdue finding that has already been reported.
        boots: The id of each observed reboot that has already been reported.
        obstacles: The key of each obstacle to a scheduled drill that has already been reported.
        latest: Each host's most recent fingerprint.
        good: Each host's fingerprint from the last run in which it had no critical failure.
    """

    format: int = Field(default=FORMAT, ge=1, le=FORMAT)
    site: str
    inventory: str = ""
    notify: Notify | None = None
    calendar: str | None = None
    due: AwareDatetime | None = None
    deadline: AwareDatetime | None = None
    last_run: AwareDatetime | None = None
    verdict: Verdict | None = None
    error: str = ""
    problems: tuple[Finding, ...] = ()
    overdue: tuple[str, ...] = ()
    boots: tuple[str, ...] = ()
    obstacles: tuple[str, ...] = ()
    twins: dict[str, TwinResult] = Field(default_factory=dict)
    latest: dict[str, HostFingerprint] = Field(default_factory=dict)
    good: dict[str, HostFingerprint] = Field(default_factory=dict)
    outbox: tuple[QueuedNotification, ...] = ()

    @property
    def stale_after(self) -> datetime | None:
        """When the results are out of date; a watch without a schedule is taken to be nightly."""
        return self.deadline or (self.last_run + timedelta(hours=36) if self.last_run else None)

    def describe_missed_run(self, now: datetime) -> str:
        """Return a sentence about the scheduled run that was missed; empty if none was."""
        if self.due is None or self.deadline is None or now <= self.deadline:
            return ""
        return f"The watch missed its run on {format_time(self.due)}"

    def list_malfunctions(self, now: datetime) -> list[tuple[str, str]]:
        """Return a summary and a detail for each way in which the watch itself is not working."""
        malfunctions = []
        if missed := self.describe_missed_run(now):
            malfunctions.append((missed, "The results may be out of date."))
        if self.error:
            malfunctions.append(("The watch could not run verify", self.error))
        if self.outbox:
            detail = f"{len(self.outbox)} in the queue; the oldest is: {self.outbox[0].title}"
            malfunctions.append(("The watch could not deliver a notification", detail))
        return malfunctions


def state_file(site: str) -> Path:
    """Return the path of a site's state file."""
    return site_path(WATCH) / f"{site}.json"


def read_state(site: str) -> WatchState | None:
    """Read a site's state; return ``None`` if the watch has never run. Raises ``UnusableFile``."""
    return load_record(
        state_file(site), WatchState, "the next run of the watch replaces it", proven_fixes_since=5
    )


def find_site_of_inventory(inventory_file: Path) -> str | None:
    """Return the site that was last watched with this inventory file, without loading the file."""
    for file in sorted(
        site_path(WATCH).glob("*.json"), key=lambda it: it.stat().st_mtime, reverse=True
    ):
        with suppress(UsageError, OSError):
            state = read_state(file.stem)
            if state is not None and state.inventory == str(inventory_file):
                return state.site
    return None


def write_state(state: WatchState) -> None:
    """Write a site's state atomically. Raises ``OSError``."""
    private_directory(site_path(WATCH))
    state = state.model_copy(update={"format": FORMAT})
    write_private(state_file(state.site), state.model_dump_json(exclude_none=True) + "\n")


def lock_state(site: str) -> AbstractContextManager[int]:
    """Lock a site's state for the block. Raises ``Unproven`` if another run holds the lock."""
    private_directory(site_path(WATCH))
    busy = Unproven(f"the watch of {site} is already running; wait for it to end")
    return locked(state_file(site).with_suffix(".lock"), busy)
