"""Compute the rows with which every verdict begins: one for each of the owner's questions.

The rows are data. The terminal, the report's pages and Allure only lay them out.
"""

from collections import Counter
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass, field, replace

from blackstart.model.outages.service_outages import HostOutages, format_range
from blackstart.model.results.coverage import ComparisonCoverage
from blackstart.model.results.monitor_results import MonitoringComparison
from blackstart.model.results.offline import OfflineResult
from blackstart.model.results.questions import (
    NOT_WORKING_BEFORE,
    RESOLVER,
    TITLES,
    UnrecoveredItem,
    VerdictCategory,
)
from blackstart.model.results.verdict import Verdict, worst
from blackstart.model.results.verify_result import ObservedBoot
from blackstart.model.values.text import join_first
from blackstart.ui.terminal import ROW_MARKS
lazy from blackstart.observe.hoststate.diagnosing.verdict_rows import question_of_kind

MAX_NAMES = 3
PRECISE_S = 10.0
"""A recovery time whose bounds are further apart is shown as a range."""
_WORDS = {Verdict.FAIL: "failed", Verdict.UNPROVEN: "unproven", Verdict.PASS: "tolerated"}


@dataclass(frozen=True, slots=True)
class FailedReportItem:
    """An item that did not pass, or whose loss is tolerated. ``label`` is empty if it is unknown.

    ``machine`` and ``key`` identify it, so that an item that is both declared and compared counts
    once. In a declared item, an empty one matches anything. A late item fails its row,
    but counts as back.
    """

    question: VerdictCategory
    verdict: Verdict
    label: str = ""
    machine: str = ""
    key: str = ""
    is_late: bool = False

    def is_reported_by(self, other: FailedReportItem) -> bool:
        """Return whether another item describes the same problem, at least as severely."""
        return (
            other.question is self.question
            and worst((self.verdict, other.verdict)) is other.verdict
            and self.machine in ("", other.machine)
            and (not self.key or f"{other.key}/".startswith(f"{self.key}/"))
        )


@dataclass(frozen=True, slots=True)
class RecoveredReportItem:
    """An item that came back after ``back_s``, and not before ``earliest_s``.

    ``away_s`` are the bounds of its outage.
    """

    question: VerdictCategory
    name: str
    back_s: float
    away_s: tuple[float, float] | None = None
    earliest_s: float | None = None


@dataclass(frozen=True, slots=True)
class VerdictCategoryRow:
    """The answer to one question: ``passed`` of ``total`` items were seen to work again."""

    question: VerdictCategory
    verdict: Verdict
    passed: int
    total: int
    details: str

    @property
    def title(self) -> str:
        """The question, such as "guests boot"."""
        return TITLES[self.question]

    @property
    def count(self) -> str:
        """The numbers, such as "2 of 3"."""
        return f"{self.passed} of {self.total}" if self.total else "unknown"

    def __str__(self) -> str:
        return "; ".join(filter(None, (f"{self.title}: {self.count}", self.details)))


@dataclass
class RecoveryMeasurements:
    """Accumulates what a drill or an observed reboot has measured.

    Attributes:
        moment: The text around a recovery time, which says where it counts from.
        declared: The numbers of judged targets of the inventory.
        compared: The numbers of items in the hosts' states.
        prior_failures: For each question, the names of the items that did not work before.
        unread: For each question, the hosts whose items could not be read.
        notes: For each question, further details.
        untimed: The numbers of items that came back at an unknown time.
        shared: The resolvers and clusters that were counted, since several hosts report them.
    """

    moment: str = "after {}"
    declared: Counter[VerdictCategory] = field(default_factory=Counter)
    compared: Counter[VerdictCategory] = field(default_factory=Counter)
    items: list[FailedReportItem] = field(default_factory=list)
    prior_failures: dict[VerdictCategory, list[str]] = field(default_factory=dict)
    returns: list[RecoveredReportItem] = field(default_factory=list)
    unread: dict[VerdictCategory, list[str]] = field(default_factory=dict)
    notes: dict[VerdictCategory, list[str]] = field(default_factory=dict)
    untimed: Counter[VerdictCategory] = field(default_factory=Counter)
    shared: set[str] = field(default_factory=set)

    def add_host(
        self, host: str, coverage: ComparisonCoverage, verdict: Verdict, suffix: str = ""
    ) -> None:
        """Add a host's comparison, which had this ``verdict``; ``suffix`` follows each name."""
        self.count(VerdictCategory.DNS, coverage.dns_items)
        notes = [text for title, text in coverage.clusters.items() if title not in self.shared]
        self.notes.setdefault(VerdictCategory.CLUSTERS, []).extend(filter(None, notes))
        self.count(VerdictCategory.CLUSTERS, coverage.clusters)
        for kind, number in coverage.compared.items():
            # Ports, answers and data belong to a service, which counts once.
            if (question := question_of_kind(kind)) is not VerdictCategory.OTHER or kind == "unit":
                self.compared[question] += number
        self._add_prior_failures(coverage, suffix)
        items = [_named_item(host, entry, suffix) for entry in coverage.missing if entry.name]
        for entry in coverage.missing:
            if not entry.name:
                self.unread.setdefault(entry.question, []).append(entry.guest or host)
        if not (coverage.missing or coverage.unjudged_guests):
            items = [*_unnamed_items(coverage, verdict)]
        explained = {item.verdict for item in items} | {entry.verdict for entry in coverage.missing}
        if verdict is not Verdict.PASS and verdict not in explained:
            items.append(FailedReportItem(VerdictCategory.OTHER, verdict, host, host))
        items += (
            FailedReportItem(VerdictCategory.GUESTS, Verdict.UNPROVEN, name, host, name)
            for name in coverage.unjudged_guests
        )
        for item in items:
            if not (_is_shared(item.question, item.key) and item in self.items):
                self.items.append(item)

    def _add_prior_failures(self, coverage: ComparisonCoverage, suffix: str) -> None:
        """Name what did not work before, and add it to the total unless it is counted already."""
        for failure in coverage.prior_failures:
            place = f" in {failure.guest}" if failure.guest else suffix
            self.prior_failures.setdefault(failure.question, []).append(failure.name + place)
            self.compared[failure.question] += not failure.is_counted

    def count(self, question: VerdictCategory, names: Iterable[str]) -> None:
        """Count compared items, and those that several hosts share only once."""
        for name in names:
            if name not in self.shared:
                self.compared[question] += 1
            if _is_shared(question, name):
                self.shared.add(name)

    def add_outages(self, host: HostOutages, dns_servers: Sequence[str], suffix: str = "") -> None:
        """Add the return of each of a host's timed services."""
        self.untimed.update(_identify_service(service)[0] for service in host.untimed)
        for outage in host.services:
            if (back_s := host.recovery_of(outage)) is None:
                continue
            question, name = _identify_service(outage.service)
            is_precise = back_s + host.excluded_s - outage.lower_s <= PRECISE_S
            earliest_s = None if is_precise else outage.lower_s - host.excluded_s
            if question is not VerdictCategory.DNS:  # a resolver's probe has its own record
                self.returns.append(
                    RecoveredReportItem(question, name + suffix, back_s, None, earliest_s)
                )
            if outage.service in dns_servers:
                away_s = (outage.lower_s - outage.down_s, outage.upper_s or 0.0)
                self.returns.append(
                    RecoveredReportItem(
                        VerdictCategory.DNS, name + suffix, back_s, away_s, earliest_s
                    )
                )

    def add_late(self, service: str, suffix: str = "") -> None:
        """Add a timed service that has failed its budget, unless it is listed as declared."""
        question, name = _identify_service(service)
        label = name if question is VerdictCategory.GUESTS else name + suffix
        if not any((item.question, item.label) == (question, label) for item in self.items):
            self.items.append(FailedReportItem(question, Verdict.FAIL, label, is_late=True))

    def add_monitors(self, results: MonitoringComparison) -> None:
        """Add the probes, targets and alerts of the owner's monitoring."""
        question = VerdictCategory.MONITORS
        self.compared[question] = results.green + len(results.items)
        self.items += (
            FailedReportItem(question, item.verdict, item.name) for item in results.items
        )
        if results.last is not None:
            self.returns.append(RecoveredReportItem(question, *results.last))
        if results.gaps:
            self.notes[question] = [f"{len(results.gaps)} not checked"]

    def add_offline(self, result: OfflineResult) -> None:
        """Add what was compared while a host had no internet."""
        question = VerdictCategory.OFFLINE
        self.compared[question] = result.compared
        self.items += (
            FailedReportItem(question, loss.verdict, loss.label) for loss in result.losses
        )
        if result.expected:
            self.notes[question] = [f"expected losses: {join_first(result.expected, MAX_NAMES)}"]

    def add_gaps(self, number: int) -> None:
        """Add the number of services and other items of which something was not compared."""
        if number:
            self.notes.setdefault(VerdictCategory.OTHER, []).append(f"{number} only partly checked")

    def rows(self) -> tuple[VerdictCategoryRow, ...]:
        """Return a row for each question whose subject the site has."""
        rows = map(self._row, VerdictCategory)
        return tuple(row for row in rows if row.total or row.question in self.unread)

    def _row(self, question: VerdictCategory) -> VerdictCategoryRow:
        items = [item for item in self.items if item.question is question]
        unread = [*dict.fromkeys(self.unread.get(question, ()))]
        # Most declared items are compared too, so a sum would claim more than was observed.
        prior_failures = self.prior_failures.get(question, [])
        not_back = [item.label for item in items if not item.is_late]
        only_late = {item.label for item in items}.difference(not_back)
        absent = len(not_back) + len(prior_failures)
        total = max(self.declared[question], self.compared[question], absent + len(only_late))
        verdicts = [Verdict.UNPROVEN if unread else Verdict.PASS, *(item.verdict for item in items)]
        details = [*_describe_items(items)]
        if prior_failures:
            details.append(f"{NOT_WORKING_BEFORE}: {join_first(prior_failures, MAX_NAMES)}")
        if unread:
            details.append(f"not read: {join_first(unread, MAX_NAMES)}")
        if all(item.verdict is Verdict.PASS or item.is_late for item in items):
            details += self._describe_returns(question, total - len(prior_failures))
        if self.untimed[question]:
            details.append(f"{self.untimed[question]} not timed")
        details += self.notes.get(question, ())
        return VerdictCategoryRow(
            question, worst(verdicts), total - absent, total, "; ".join(details)
        )

    def _describe_returns(self, question: VerdictCategory, total: int) -> Iterator[str]:
        """Name the item that came back last, and say for how long such items were away."""
        returns = [entry for entry in self.returns if entry.question is question]
        if not returns:
            return
        last = max(returns, key=lambda entry: entry.back_s)
        earliest_s = last.back_s if last.earliest_s is None else last.earliest_s
        when = self.moment.format(format_range(earliest_s, last.back_s))
        if outages := [entry.away_s for entry in returns if entry.away_s is not None]:
            length = format_range(*max(outages, key=lambda bounds: bounds[1]))
            if total == 1:
                yield f"away for {length}, back {when}"
                return
            if question is VerdictCategory.DNS and len(returns) == 1:
                yield f"{last.name} was away for {length}, back {when}"
                return
            yield f"longest away {length}"
        yield f"last: {last.name} {when}"


def _identify_service(service: str) -> tuple[VerdictCategory, str]:
    """Return the question and the name of a timed service, such as ``guest web``."""
    noun, _, name = service.partition(" ")
    if service.startswith(RESOLVER):
        return VerdictCategory.DNS, name
    if noun.endswith(".mount"):
        return VerdictCategory.MOUNTS, service
    question = question_of_kind(noun)
    return question, service if question is VerdictCategory.OTHER else name


def _is_shared(question: VerdictCategory, name: str) -> bool:
    return question is VerdictCategory.CLUSTERS or (
        question is VerdictCategory.DNS and name.startswith(RESOLVER)
    )


def _named_item(host: str, entry: UnrecoveredItem, suffix: str) -> FailedReportItem:
    if _is_shared(entry.question, entry.name):
        name = entry.name.removeprefix(RESOLVER)
        return FailedReportItem(entry.question, entry.verdict, name, name, entry.name)
    if entry.guest:
        suffix = f" in {entry.guest}"
    label = entry.name if entry.question is VerdictCategory.GUESTS else entry.name + suffix
    return FailedReportItem(entry.question, entry.verdict, label, entry.guest or host, entry.name)


def _unnamed_items(coverage: ComparisonCoverage, verdict: Verdict) -> Iterator[FailedReportItem]:
    """Yield the missing items of a result that an earlier version stored with counts only."""
    absent: Counter[VerdictCategory] = Counter()
    for kind, total in coverage.compared.items():
        question, number = question_of_kind(kind), total - coverage.came_back.get(kind, 0)
        if question is VerdictCategory.OTHER:
            absent[question] = max(absent[question], number)
        else:
            absent[question] += number
    return (FailedReportItem(question, verdict) for question in absent.elements())


def _describe_items(items: Sequence[FailedReportItem]) -> Iterator[str]:
    for verdict, word in _WORDS.items():
        labels = [item.label for item in items if item.verdict is verdict and not item.is_late]
        if labels:
            yield (
                f"{word}: {join_first(labels, MAX_NAMES)}"
                if all(labels)
                else f"{len(labels)} {word}"
            )
    if late := [item.label for item in items if item.is_late]:
        yield f"late: {join_first(late, MAX_NAMES)}"


def rows_of_boot(boot: ObservedBoot) -> tuple[VerdictCategoryRow, ...]:
    """Return the rows for a reboot that ``verify`` has observed, including the other hosts."""
    measured = RecoveryMeasurements(moment="{} into the boot")
    monitors = boot.monitors or MonitoringComparison()
    measured.add_monitors(monitors)
    is_explained = monitors.verdict is boot.verdict
    measured.add_host(boot.host, boot.coverage, Verdict.PASS if is_explained else boot.verdict)
    for host, coverage in sorted(boot.neighbours.items()):
        measured.add_host(host, coverage, Verdict.PASS, f" on {host}")
    if boot.outages is not None:
        measured.add_outages(boot.outages, boot.coverage.dns_servers)
        # The outage began before the boot, at an unknown time.
        measured.returns = [replace(entry, away_s=None) for entry in measured.returns]
    measured.add_gaps(
        sum(len(own.not_compared) for own in (boot.coverage, *boot.neighbours.values()))
    )
    return measured.rows()


def row_lines(rows: Iterable[VerdictCategoryRow]) -> Iterator[tuple[str, str]]:
    """Yield a label and a text for each row, in aligned columns. Only a problem has a label."""
    rows = tuple(rows)
    title_width = max((len(row.title) for row in rows), default=0)
    count_width = max((len(row.count) for row in rows), default=0)
    for row in rows:
        text = f"{row.title:<{title_width}}  {row.count:>{count_width}}  {row.details}"
        yield ROW_MARKS.get(row.verdict, ""), text.rstrip()
