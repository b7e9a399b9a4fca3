"""The file that stores a site's tracked findings. It is written atomically, under a lock."""

from collections.abc import Callable, Collection, Iterator
from contextlib import contextmanager
from datetime import UTC, datetime
from functools import partial
from pathlib import Path

from pydantic import Field

from blackstart.errors import UsageError
from blackstart.loader.stored import load_record
from blackstart.model.hosts.races import ToleratedBootDelays
from blackstart.model.results.finding import CAME_BACK
from blackstart.model.results.verify_result import ObservedBoot
from blackstart.model.site.inventory import Inventory
from blackstart.model.values.observed import Record
from blackstart.pace import paced
from blackstart.reports.drill.twin_drills import drill_directory
from blackstart.reports.findings.drill_runs import read_summary, runs_of_drills, runs_of_twin_drills
from blackstart.reports.findings.tracked_finding import (
    ON_TWINS,
    OWNER,
    UNDECLARED,
    RecordedRun,
    TrackedFinding,
    apply_runs,
)
lazy from blackstart.reports.findings.declarations import has_lost_declaration
lazy from blackstart.reports.findings.drill_losses import ran_without_item, with_lost_services
lazy from blackstart.reports.findings.migration import (
    split_by_cause,
    with_drill_details,
    with_identity,
)
lazy from blackstart.reports.findings.strengths import is_too_weak, with_stronger_failure
lazy from blackstart.runtime.files import locked
lazy from blackstart.runtime.permissions import private_directory, private_file, write_private

FORMAT = 7
"""Format 1 has no ``boots``, and its findings have no ``details``. In format 2, boots have no
``coverage``, and results no ``origin``, ``path`` or ``services``. Format 3 has no races.
In format 4, boots have no ``warnings``, and their coverage does not name what is missing.
Format 5 has one finding for all losses of a host, and no repairs. In format 6, fixes are only
text, and may be withdrawn, and a scenario is known only by its name."""
WAIT_S = paced(10.0)
"""How long a writer waits for the lock."""


class FindingStore(Record):
    """The stored findings of one site.

    ``drills`` are the drills whose results are already included, and ``verified`` is when
    ``verify`` last ran. ``boots`` are the latest reboots that it observed, the oldest first.
    ``survived`` has the passes of each host's latest test for races. ``past`` has the closed
    findings of drills that have reopened since. The hosts' stored states include the last reads
    of all drills up to ``states_until``.
    """

    format: int = Field(default=FORMAT, ge=1, le=FORMAT)
    site: str
    verified: datetime | None = None
    drills: tuple[str, ...] = ()
    findings: tuple[TrackedFinding, ...] = ()
    boots: tuple[ObservedBoot, ...] = ()
    survived: dict[str, ToleratedBootDelays] = Field(default_factory=dict)
    past: tuple[TrackedFinding, ...] = ()
    states_until: str = ""

    def findings_of(self, drill: str) -> tuple[TrackedFinding, ...]:
        """Return a finding for each cause for which a drill failed, open or closed."""
        return tuple(own for own in (*self.past, *self.findings) if drill in own.failed_in)

    @property
    def open_findings(self) -> tuple[TrackedFinding, ...]:
        """The findings that no later run has shown to be fixed."""
        return tuple(item for item in self.findings if item.closed is None)


def findings_file(drills: Path, site: str) -> Path:
    """Return the path of a site's findings file, in ``findings`` beside the drills directory."""
    return drills.absolute().parent / "findings" / f"{site}.json"


def read(file: Path) -> FindingStore:
    """Read a findings file; a missing one is empty. Raises ``UsageError`` if it is damaged."""
    remedy = "restore it from a backup, or move it away and lose the findings' owners and due dates"
    return load_record(file, FindingStore, remedy, proven_fixes_since=7) or FindingStore(
        site=file.stem
    )


def update_under_lock(file: Path, act: Callable[[FindingStore], FindingStore]) -> FindingStore:
    """Apply ``act`` to the stored findings and save the result, while holding the file's lock.

    Raises ``OSError``, or ``UsageError`` if the file is damaged or stays locked.
    """
    private_directory(file.parent)
    with exclusive_lock(file.with_suffix(".lock")):
        before = read(file)
        now = act(before)
        if now != before:
            write_private(
                file, now.model_copy(update={"format": FORMAT}).model_dump_json(indent=1) + "\n"
            )
    return now


def migrated(book: FindingStore, drills: Path) -> FindingStore:
    """Return findings of any format in the current one, with the help of their drills."""
    findings = [with_drill_details(finding, drills, book.site) for finding in book.findings]
    if book.format <= 5:
        findings = [cause for finding in findings for cause in split_by_cause(finding, drills)]
    if book.format <= 6:
        findings = [with_identity(finding, drills) for finding in findings]
    return book.model_copy(update={"format": FORMAT, "findings": tuple(findings)})


def with_new_runs(
    book: FindingStore,
    drills: Path,
    verified: RecordedRun | None = None,
    inventory: Inventory | None = None,
) -> FindingStore:
    """Return the findings updated with new drills, a ``verify`` run and the present inventory.

    Raises ``JournalError`` if the drills directory cannot be read.
    """
    book, known = migrated(book, drills), frozenset(book.drills)
    found = (
        *runs_of_drills(drills, book.site, known, inventory),
        *runs_of_twin_drills(drills, book.site, known, inventory),
    )
    runs = filter(None, (*(run for _, run in found), verified))
    findings, past = book.findings, [*book.past]
    is_blind, merge = partial(_is_blind, drills), partial(with_stronger_failure, drills)
    for run in sorted(runs, key=lambda run: run.at):
        earlier, findings = findings, apply_runs(findings, [run], is_blind, merge)
        pairs = zip(earlier, findings, strict=False)
        past += (old for old, new in pairs if old.failed_in and old.closed and not new.closed)
    if inventory is not None:
        findings = tuple(_close_if_undeclared(finding, inventory) for finding in findings)
    changes = {
        "drills": tuple(sorted({*book.drills, *(name for name, _ in found if name)})),
        "findings": tuple(with_lost_services(drills, finding) for finding in findings),
        "past": tuple(past),
        "verified": verified.at if verified else book.verified,
    }
    return book.model_copy(update=changes)


def _close_if_undeclared(finding: TrackedFinding, inventory: Inventory) -> TrackedFinding:
    if finding.closed is not None or not has_lost_declaration(finding, inventory):
        return finding
    # Keep ``seen``, so that a run which has already begun can still reopen it.
    closed = finding.closed_at(datetime.now(UTC), UNDECLARED)
    return closed.model_copy(update={"seen": finding.seen})


def _is_blind(drills: Path, finding: TrackedFinding, run: RecordedRun) -> bool:
    """Return whether a drill could not have shown a finding again."""
    return is_too_weak(drills, finding, run) or ran_without_item(drills, finding, run)


def closed_by_owner(book: FindingStore, ids: Collection[str], at: datetime) -> FindingStore:
    """Close findings, and with the last loss of a reboot also the findings that predicted them."""
    losses = [finding for finding in book.open_findings if finding.claim == CAME_BACK]
    hosts = {loss.target for loss in losses} - {
        loss.target for loss in losses if loss.id not in ids
    }
    findings = (
        it.closed_at(at, OWNER)
        if it.id in ids or (it.details.vanished and it.target in hosts)
        else it
        for it in book.findings
    )
    return book.model_copy(update={"findings": tuple(findings)})


def repaired_by_owner(book: FindingStore, ids: Collection[str], at: datetime) -> FindingStore:
    """Mark open findings as repaired."""
    findings = (
        finding.repaired_at(at, OWNER) if finding.id in ids and not finding.closed else finding
        for finding in book.findings
    )
    return book.model_copy(update={"findings": tuple(findings)})


def load_current_findings(
    drills: Path, site: str, inventory: Inventory | None = None
) -> FindingStore:
    """Return a site's findings including its latest drills, without writing anything."""
    return with_new_runs(read(findings_file(drills, site)), drills, inventory=inventory)


def has_record(book: FindingStore, drills: Path) -> bool:
    """Return whether a stored run could have opened a finding. A plan or a refusal could not."""
    if book.verified or book.findings:
        return True
    names = (name.removesuffix(ON_TWINS) for name in book.drills)
    summaries = (read_summary(drill_directory(drills, name)) for name in names)
    # The findings outlast a drill whose directory was deleted.
    return any(summary is None or summary.marks.injected_at is not None for summary in summaries)


@contextmanager
def exclusive_lock(lock: Path) -> Iterator[None]:
    """Hold an exclusive lock on a file. Raises ``UsageError`` if it is not free within 10 s."""
    problem = "another process has locked this file for too long; stop that process"
    with locked(lock, UsageError(f"{lock.with_suffix('.json')}: {problem}"), WAIT_S) as descriptor:
        private_file(descriptor, lock.parent)
        yield
