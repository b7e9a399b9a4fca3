"""Add observations to the record of a site, or of hosts without an inventory.

``verify``, the watch, twins and drills all add theirs to a ``SiteStateStore``, as
``VerifyEvidence``.

The failure of a host's twin is reported both with and without an inventory, provided that both use
the same name, address and ssh port for the host.
"""

import glob
from collections.abc import Iterable, Iterator, Mapping
from contextlib import suppress
from dataclasses import dataclass, field, replace
from datetime import UTC, datetime
from functools import partial
from itertools import product
from pathlib import Path

from blackstart.drivers.base import SiteDrivers
from blackstart.errors import BlackstartError, UsageError
from blackstart.loader.stored import UnusableFile
from blackstart.model.outages.subjects import hosts_with_login
from blackstart.model.results.finding import CAME_BACK, LOSS_CHECKS, SURVIVE_UPDATES, Finding
from blackstart.model.results.monitor_results import CHECK as MONITORS_AGREE
from blackstart.model.site.inventory import Inventory
from blackstart.observe.hoststate.diagnosing.boot_causes import failed_checks_of
from blackstart.observe.hoststate.diagnosing.guest_starts import failed_guest_checks
from blackstart.reports.findings.drill_runs import read_summary, time_span
from blackstart.reports.findings.store import (
    FindingStore,
    findings_file,
    migrated,
    read,
    update_under_lock,
    with_new_runs,
)
from blackstart.reports.findings.table import describe_overdue_finding, overdue_findings
from blackstart.reports.findings.tracked_finding import ON_TWINS, OWNER, VERIFY, TrackedFinding
from blackstart.verify.verification import open_failures
from blackstart.verify.verification.evidence import VerifyEvidence, apply_evidence
from blackstart.verify.verification.losses import path_of_key
from blackstart.verify.verification.observation import DrillRegressionStatus
from blackstart.verify.verification.rereading import of_real_drills, read_items
from blackstart.verify.verification.state_files import memory_file, named_hosts_directory
from blackstart.verify.verification.stored_states import (
    StoredHostRecord,
    read_memory,
    update_memory,
)
lazy from blackstart.verify.verification.drilled_hosts import drilled_hosts

HOST_FINDINGS = "findings.json"
MAX_NEW_DRILLS = 10
"""How many drills' host states one run adds, if an earlier version has left more."""


@dataclass
class SiteStateStore:
    """The stored findings and host states of a site, during one run.

    Attributes:
        hosts: The host arguments, if there is no inventory. Each such host has its own record.
        warnings: What could not be saved.
        overdue: A line for each finding that is past its due date.
    """

    inventory: Inventory
    drills: Path
    hosts: str = ""
    warnings: list[str] = field(default_factory=list)
    overdue: list[str] = field(default_factory=list)
    _unreadable: list[str] = field(default_factory=list)

    def _memory_file(self, host: str) -> Path:
        return memory_file(self.inventory, host, named=bool(self.hosts))

    def _named_findings_file(self, host: str) -> Path:
        return memory_file(self.inventory, host, named=True).with_name(HOST_FINDINGS)

    def _findings_file(self, host: str) -> Path:
        if self.hosts:
            return self._named_findings_file(host)
        return findings_file(self.drills, self.inventory.site)

    def add_drills(self) -> None:
        """Add the drills that have ended: their findings, their boots and their last reads.

        A drill's directory is its evidence, so any later run completes this after a crash.
        """
        if self.hosts or self.inventory.rack is not None or not self.drills.is_dir():
            return
        try:
            update_under_lock(self._findings_file(""), self._with_drilled_hosts)
        except (BlackstartError, OSError) as error:
            self.warnings.append(f"the drills could not be added to the record: {error}")

    def _with_drilled_hosts(self, book: FindingStore) -> FindingStore:
        book = self._with_drills(book)
        real = (name for name in book.drills if not name.endswith(ON_TWINS))
        for name in [name for name in real if name > book.states_until][-MAX_NEW_DRILLS:]:
            if summary := read_summary(self.drills / name):
                hosts = [*drilled_hosts(self.inventory, self.drills, summary)]
                for host in hosts:
                    with suppress(UnusableFile):  # ``read_memories`` reports it
                        update_memory(self._memory_file(host.name), host.update)
                states = {host.name: host.after.state for host in hosts if host.after}
                boots = {host.name: host.boot for host in hosts if host.boot}
                evidence = VerifyEvidence(time_span(summary)[1], (), states, boots, of_verify=False)
                book = apply_evidence(book, evidence, self.inventory, self.drills)
            book = book.model_copy(update={"states_until": name})
        return book

    def expected_items(self) -> tuple[TrackedFinding, ...]:
        """Return the open findings of real drills, whose items a run should read again."""
        with suppress(BlackstartError, OSError):  # ``add`` and the status report it
            if not self.hosts:
                return of_real_drills(
                    self._with_drills(read(self._findings_file(""))).open_findings
                )
        return ()

    def open_results(self, check: str) -> tuple[Finding, ...]:
        """Return the failures of a check that are still open."""
        results: list[Finding] = []
        for file in {self._findings_file(host) for host in hosts_with_login(self.inventory)}:
            with suppress(BlackstartError, OSError):  # ``add`` and the status report it
                own = (finding for finding in read(file).open_findings if finding.claim == check)
                results += (result for finding in own for result in finding.results)
        return tuple(results)

    def reread(self, site: SiteDrivers) -> Mapping[str, DrillRegressionStatus]:
        """Read the expected items again, add their states to the record, and return them."""
        began = datetime.now(UTC)
        if items := read_items(site, self.drills, self.expected_items()):
            evidence = VerifyEvidence(began, (), items=items, of_verify=False)
            self._update(self._findings_file(""), evidence, {})
        return items

    def read_memories(self) -> dict[str, StoredHostRecord]:
        """Return what is remembered of each host, without the losses that the owner has closed."""
        self.add_drills()
        memories = {}
        for host in hosts_with_login(self.inventory):
            try:
                memory = read_memory(self._memory_file(host))
            except UsageError as error:
                self._unreadable.append(str(error))
                continue
            if memory.good and (closed := self._all_losses_closed_at(host)):
                memory = _without_losses(memory, closed)
            memories[host] = memory
        return memories

    def closed_paths(self, memories: Mapping[str, StoredHostRecord]) -> list[str]:
        """Return the single losses that the owner has closed, and that are still remembered."""
        of_updates = (
            loss.item
            for host, memory in memories.items()
            for baseline in memory.updates
            if baseline.failed
            for loss in self._losses(host, SURVIVE_UPDATES)
            if loss.closed_by == OWNER and loss.seen >= baseline.at
        )
        of_reboots = (
            loss.item
            for host, memory in memories.items()
            for good in memory.good
            if good.missing and good.judged_at
            for loss in self._losses(host)
            if loss.closed_by == OWNER and loss.seen >= good.judged_at
            if loss.item in (path_of_key(host, key) for key in good.missing)
        )
        return [*of_reboots, *of_updates]

    def _all_losses_closed_at(self, host: str) -> datetime | None:
        """Return when the owner closed the last open loss of a host."""
        losses = self._losses(host)
        last = max(losses, key=lambda loss: (loss.closed is None, loss.seen), default=None)
        return last.closed if last and last.closed_by == OWNER else None

    def _losses(self, host: str, check: str = CAME_BACK) -> list[TrackedFinding]:
        with suppress(UsageError, OSError):  # ``add`` reports it
            findings = read(self._findings_file(host)).findings
            return [finding for finding in findings if finding.key == (VERIFY, check, host)]
        return []

    def add(
        self, evidence: VerifyEvidence, memories: Mapping[str, StoredHostRecord]
    ) -> list[Finding]:
        """Save a run, and return its findings together with everything that is still open.

        A host's state is replaced only after the findings are on disk, so that an interrupted run
        repeats a comparison and never loses one.
        """
        shared = {it: self._named_findings_file(it) for it in memories if not self.hosts}
        books = [*filter(None, (self._update(*it, shared) for it in self._split(evidence)))]
        for host, memory in memories.items() if books and not self.warnings else ():
            with_checks = _with_failed_checks(host, memory, evidence)
            try:
                update_memory(self._memory_file(host), partial(_newer, with_checks))
            except (BlackstartError, OSError) as error:
                self.warnings.append(f"the state of {host} could not be saved: {error}")
        for book, (host, file) in product(books, shared.items()):
            self._share_twin_failures(book, host, file)
        inventory, now = self.inventory, datetime.now(UTC)
        late = (it for book in books for it in overdue_findings(book, inventory, now.date()))
        self.overdue = [*map(describe_overdue_finding, late)]
        findings = [*evidence.findings]
        if inventory.rack is not None:  # its machines are reset, so the past says nothing
            return findings
        if books:
            still_open = (it for book in books for it in book.open_findings)
            findings = open_failures.with_open_failures(
                findings, still_open, inventory, now, self.hosts
            )
        faults = (
            open_failures.open_faults_on_hosts if self.hosts else open_failures.open_fault_findings
        )
        return [
            *findings,
            *faults(inventory, self.drills),
            *(
                open_failures.unreadable_record_finding(inventory.site, it)
                for it in self._unreadable
            ),
        ]

    def _split(self, evidence: VerifyEvidence) -> Iterator[tuple[Path, VerifyEvidence]]:
        """Yield each file with its part of a run. Without an inventory, only losses are tracked."""
        if not self.hosts:
            yield self._findings_file(""), evidence
            return
        for host in hosts_with_login(self.inventory):
            of_host = [finding for finding in evidence.findings if finding.target == host]
            tracked = [
                finding
                for finding in of_host
                if finding.is_of_twin or finding.check in (*LOSS_CHECKS, MONITORS_AGREE)
            ]
            yield self._findings_file(host), replace(evidence, findings=tracked)

    def _share_twin_failures(self, book: FindingStore, host: str, file: Path) -> None:
        """Copy a host's twin findings to the record that ``verify HOST`` reads."""
        if findings := _twin_findings(book, host):
            try:
                update_under_lock(file, lambda own: _merged(migrated(own, self.drills), findings))
            except (BlackstartError, OSError) as error:
                self.warnings.append(f"the findings could not be saved: {error}")

    def _with_drills(self, book: FindingStore) -> FindingStore:
        if self.hosts:
            return migrated(book, self.drills)
        return with_new_runs(book, self.drills, inventory=self.inventory)

    def _update(
        self, file: Path, evidence: VerifyEvidence, shared: Mapping[str, Path]
    ) -> FindingStore | None:
        def with_run(book: FindingStore) -> FindingStore:
            book = self._with_drills(book)
            for host, other in shared.items():
                with suppress(UsageError, OSError):  # ``verify HOST`` reports it
                    book = _merged(book, _twin_findings(migrated(read(other), self.drills), host))
            return apply_evidence(book, evidence, self.inventory, self.drills)

        try:
            return update_under_lock(file, with_run)
        except (BlackstartError, OSError) as error:
            self.warnings.append(f"the findings could not be saved: {error}")
        try:
            return with_run(read(file))
        except (BlackstartError, OSError) as error:
            self._unreadable.append(str(error))
            return None


def findings_file_of_host(host: str, finding_id: str) -> Path:
    """Return the file with an open finding of a host without an inventory. Raises ``UsageError``.

    If hosts at several addresses have that name, it is the one that was verified last.
    """
    files = named_hosts_directory().glob(f"{glob.escape(Path(host).name)}@*/{HOST_FINDINGS}")
    for file in sorted(files, key=lambda it: it.stat().st_mtime, reverse=True):
        if any(it.id.startswith(finding_id) for it in read(file).open_findings):
            return file
    raise UsageError(f"{host} has no open finding '{finding_id}'; verify the host to see its ids")


def _without_losses(memory: StoredHostRecord, closed: datetime) -> StoredHostRecord:
    """Accept the losses that had been reported when the owner closed them."""
    kept, boot = [], memory.boot
    for good in memory.good:
        if good.judged_at is None or good.judged_at > closed:
            kept.append(good)
            continue
        if boot is not None and good.missing and good.beside is None:
            boot = boot.with_accepted(good.missing)
        if good.confirm_at is not None:
            kept.append(good.model_copy(update={"missing": ()}))
    return memory.model_copy(update={"good": tuple(kept), "boot": boot})


def _twin_findings(book: FindingStore, host: str) -> list[TrackedFinding]:
    own = (it for it in book.findings if (it.source, it.target) == (VERIFY, host))
    return [it for it in own if it.results[0].is_of_twin]


def _merged(book: FindingStore, findings: Iterable[TrackedFinding]) -> FindingStore:
    """Return a record with these findings, where they are newer than its own."""
    held = {(own.key, own.item): own for own in book.findings}
    for finding in findings:
        key = finding.key, finding.item
        if finding.seen > held[key].seen if key in held else finding.closed is None:
            held[key] = finding
    return book.model_copy(update={"findings": tuple(held.values())})


def _with_failed_checks(
    host: str, memory: StoredHostRecord, evidence: VerifyEvidence
) -> StoredHostRecord:
    """Store a run's failed checks with the host's state, to explain the losses of the next boot."""
    if memory.latest is None:
        return memory
    checks = failed_checks_of(host, evidence.findings)
    checks += tuple(failed_guest_checks(host, memory.latest.state, evidence.findings))
    state = memory.latest.state.model_copy(update={"failed_checks": checks})
    return memory.model_copy(update={"latest": memory.latest.model_copy(update={"state": state})})


def _newer(ours: StoredHostRecord, stored: StoredHostRecord) -> StoredHostRecord:
    """Return the memory of whichever of two concurrent runs read the host later."""
    newer = stored if stored.at and ours.at and stored.at > ours.at else ours
    plans = filter(None, (ours.planned, stored.planned))
    return newer.model_copy(update={"planned": max(plans, key=lambda it: it.at, default=None)})
