"""A tracked finding: a check or invariant that failed, and stays open until it passes again.

Only its owner can close it otherwise. A run in which it was unproven or not evaluated does not.
"""

import hashlib
import re
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from datetime import date, datetime
from enum import StrEnum

from pydantic import Field

from blackstart.drills.safety.scenario_id import ScenarioId
from blackstart.model.faults.strength import FaultStrength
from blackstart.model.hosts.races import StartupRace
from blackstart.model.results.finding import (
    LEFT_STOPPED,
    RECONNECTS,
    Finding,
    FindingImpact,
    FindingOrigin,
    Severity,
)
from blackstart.model.results.fix_record import RecordWithFix
from blackstart.model.results.reasons import EngineVerdictReason
from blackstart.model.results.verdict import Verdict, worst
from blackstart.model.site.inventory import Inventory
from blackstart.model.site.tolerances import OFFLINE_PREFIX
from blackstart.model.values.observed import Record
lazy from blackstart.model.outages.operation import COLD_START
lazy from blackstart.model.repairs.display import append_fix
lazy from blackstart.model.results import offline
lazy from blackstart.model.results.applicability import not_applicable_reasons
lazy from blackstart.model.values.ages import format_age
lazy from blackstart.observe.suites.judge import NAME as SUITE

VERIFY = "verify"
"""The ``source`` of findings from ``blackstart verify``; a drill's findings have its scenario."""
ON_TWINS = " on twins"
"""The suffix of the ``source`` of a twin drill's findings, so that twins never close a real one."""
OWNER = "the owner"
"""The ``closed_by`` or ``repaired_by`` that a ``findings`` command sets."""
CAUSE_GONE = "a change on the host"
"""The ``repaired_by`` of a finding whose identified cause was seen to be gone."""
UNDECLARED = "its removal from the inventory"
"""The ``closed_by`` of a finding that rested only on an entry which no longer exists."""
NEWLY_HIDDEN = "acceptance_hides_nothing_new"
TOLD_WHEN_WRONG = frozenset(
    {
        *EngineVerdictReason,
        "acceptance_has_not_expired",
        "declaration_is_needed",
        NEWLY_HIDDEN,
        LEFT_STOPPED,
        RECONNECTS,
    }
)
"""Checks that a run reports only when they fail, so a complete run without them closes them."""
Key = tuple[str, str, str]
"""The source, check and target of a finding. Its ``item`` distinguishes several causes."""


def id_of(key: Key, item: str = "") -> str:
    """Return the short id by which users refer to a finding."""
    return hashlib.sha256("\0".join((*key, item) if item else key).encode()).hexdigest()[:8]


class FindingState(StrEnum):
    """Where a finding stands. Only that of a drill can be ``running`` or ``repaired``."""

    FAILING = "failing"
    RUNNING = "running"
    REPAIRED = "repaired"
    CLOSED = "closed"

    @property
    def label(self) -> str:
        """The state for display."""
        labels = {
            "running": "running, cause not repaired",
            "repaired": "repaired, awaits its retest",
        }
        return labels.get(self.value, self.value)


class FailureDetails(Record):
    """What is needed to report a failure again, and to decide whether a later pass closes it.

    Attributes:
        results: The failed findings of ``verify``.
        running: The units, mount points and containers in them that were up at the time.
        vanished: Whether the check passes now, but possibly only because something is gone.
        known: What the owner knew of when an entry without an ``item`` accepted the finding.
        drill: The latest drill in which it failed, with that drill's ``fault`` and ``targets``.
        options: The arguments that repeat that drill's waivers and failed testinfra suites, and
            then those that set the strength of its strongest failure.
        services: The units and containers that its host lost in that drill.
        races: The boot races that the ``results`` are about.
        paths: The paths of the lost item and of its consequences.
        plan: Identifies the drill's faults and targets, whichever scenario injects them.
        works: Whether the item worked when it was last read.
        retest_failed: Whether a repair has proved wrong, so that only the owner can claim another.
        test: The identity of the finding's scenario.
        declared_in: The section of the inventory that declared a check's target.
    """

    results: tuple[Finding, ...] = ()
    running: tuple[str, ...] = ()
    vanished: bool = False
    known: tuple[str, ...] | None = None
    drill: str = ""
    fault: str = ""
    targets: tuple[str, ...] = ()
    options: tuple[str, ...] = ()
    services: tuple[str, ...] = ()
    races: tuple[StartupRace, ...] = ()
    paths: tuple[str, ...] = ()
    plan: str = ""
    works: bool = False
    retest_failed: bool = False
    declared_in: str = ""
    test: ScenarioId | None = None


class TrackedFinding(RecordWithFix):
    """A failed check or invariant that is tracked until it passes.

    ``since`` is when it first failed, and ``seen`` when a run last gave it a pass or fail.
    ``found_by`` and ``closed_by`` name the run: a drill, or ``verify``.

    Attributes:
        item: The path of what was lost, if the finding comes from comparing two states.
        failed_in: The drills in which it has failed since it opened.
        checked: When its item was last read again, after the latest failure.
        original_id: Its ID from a format that had one finding for all losses of a host.
        aliases: The IDs of other failures with the same cause, which refer to this finding.
    """

    source: str
    claim: str
    target: str
    problem: str
    severity: Severity
    since: datetime
    seen: datetime
    found_by: str
    owner: str = ""
    due: date | None = None
    closed: datetime | None = None
    closed_by: str = ""
    item: str = ""
    fix: str = ""
    failed_in: tuple[str, ...] = ()
    checked: datetime | None = None
    repaired: datetime | None = None
    repaired_by: str = ""
    original_id: str = ""
    aliases: tuple[str, ...] = ()
    details: FailureDetails = Field(default_factory=FailureDetails)

    @property
    def state(self) -> FindingState:
        """The state, as of the latest read of the item."""
        if self.closed is not None:
            return FindingState.CLOSED
        if not self.details.works:
            return FindingState.FAILING
        return FindingState.REPAIRED if self.repaired else FindingState.RUNNING

    @property
    def blocks(self) -> bool:
        """Whether it blocks operations and scheduled drills, unless the inventory accepts it."""
        is_unrepaired = self.state in (FindingState.FAILING, FindingState.RUNNING)
        return is_unrepaired and self.severity is Severity.CRITICAL

    @property
    def is_retested(self) -> bool:
        """Whether a run that passed has closed it."""
        return self.closed_by not in ("", OWNER, UNDECLARED)

    @property
    def subject(self) -> str:
        """The name of what failed, such as ``nginx.service`` or ``ports/80/tcp``."""
        path = self.item.removeprefix(OFFLINE_PREFIX)
        return path.split("/", 2)[-1].removeprefix("units/") or self.target

    @property
    def present_problem(self) -> str:
        """The problem in words that are true in the present state."""
        if not self.present_state:
            return self.problem
        return f"{self.present_state}; the drill of {self.seen:%Y-%m-%d} reported: {self.problem}"

    @property
    def present_state(self) -> str:
        """What has changed since the failure of an open finding; ``""`` if nothing has."""
        if self.state is FindingState.REPAIRED:
            return f"{self.subject} is repaired, and awaits its retest"
        if self.state is not FindingState.RUNNING:
            return ""
        doubt = "its cause is not known to be repaired"
        if self.details.retest_failed:
            doubt = "a retest has failed, so you must confirm its repair"
        when = f"on {self.checked:%Y-%m-%d at %H:%M} UTC" if self.checked else "when last read"
        return f"{self.subject} worked {when}, but {doubt}"

    @property
    def present_fix(self) -> str:
        """The suggestion for the finding or its root cause, unless it is already repaired."""
        if self.state is FindingState.REPAIRED:
            return ""
        if self.fix or not self.details.results:
            return self.fix
        first = self.details.results[0]
        return first.fix or (first.because.fix if first.because else "")

    def describe(self, now: datetime) -> str:
        """Return the present problem with the age of that knowledge, and a drill's fix."""
        text = f"{self.present_problem} (last read {format_age(self.checked or self.seen, now)})"
        return text if self.source == VERIFY else append_fix(text, self.present_fix)

    def with_details(self, **changes: object) -> TrackedFinding:
        """Return this finding with some of its details replaced."""
        return self.model_copy(update={"details": self.details.model_copy(update=changes)})

    def repaired_at(self, at: datetime, by: str) -> TrackedFinding:
        """Return this finding as repaired."""
        return self.with_details(works=True).model_copy(update={"repaired": at, "repaired_by": by})

    @property
    def results(self) -> tuple[Finding, ...]:
        """The failure as findings of ``verify``; an invariant becomes the check ``drill_NAME``."""
        if self.details.results:
            return self.details.results
        is_check = self.source == VERIFY
        finding = Finding(
            check=self.claim if is_check else re.sub(r"\W", "_", f"drill_{self.claim}".lower()),
            target=self.target,
            verdict=Verdict.FAIL,
            severity=Severity.WARNING if self.state is FindingState.REPAIRED else self.severity,
            breaks=FindingImpact.BOOT,
            claim=f"{self.name} has passed since it last failed.",
            problem=self.present_problem,
            fix=self.present_fix,
            path=self.item or None,
            harms=(COLD_START,) if self.claim == offline.INVARIANT else (),
            touches=self.details.targets,
            services=self.details.services,
            origin=FindingOrigin.from_check_name(self.claim) if is_check else FindingOrigin.DRILL,
        )
        return (finding,)

    def closed_at(self, at: datetime, by: str) -> TrackedFinding:
        """Return this finding as closed."""
        update = {"seen": at, "closed": at, "closed_by": by, "details": FailureDetails()}
        return self.model_copy(update=update)

    @property
    def key(self) -> Key:
        """The source, check and target, which with the item identify the finding across runs."""
        return self.source, self.claim, self.target

    @property
    def id(self) -> str:
        """The 8-character id by which users refer to the finding."""
        return self.original_id or id_of(self.key, self.item)

    @property
    def name(self) -> str:
        """The finding's check and target for display, with the scenario if a drill found it."""
        within = "" if self.source == VERIFY else f", {self.source}"
        return f"{self.claim} [{self.target}]{within}"

    @property
    def is_of_twins(self) -> bool:
        """Whether a twin drill found the problem."""
        return self.source.endswith(ON_TWINS)

    @property
    def custom_test(self) -> str:
        """The node ID of the finding's scenario, if the user wrote that; otherwise ``""``."""
        test = self.details.test
        return "" if test is None or test.is_shipped else test.node_id

    @property
    def needs_its_scenario(self) -> bool:
        """Whether a drill of the same faults by another scenario cannot close the finding."""
        return self.claim in (EngineVerdictReason.SCENARIO, SUITE) or not self.details.plan

    def acceptance_reason(self, inventory: Inventory, today: date) -> str:
        """Return the inventory's reason to accept the finding or call it not applicable."""
        declared = not_applicable_reasons(inventory).get(self.key[1:])
        if declared is not None and self.source == VERIFY:
            return f"not applicable: {declared}"
        first, *others = (it.accepted_by(inventory.accept, today) for it in self.results)
        return f"accepted until {first.until}: {first.reason}" if first and all(others) else ""

    def is_overdue(self, inventory: Inventory, today: date) -> bool:
        """Return whether the finding is open past its due date, and not accepted."""
        late = self.closed is None and self.due is not None and self.due < today
        return late and not self.acceptance_reason(inventory, today)


@dataclass(frozen=True, slots=True)
class CheckResultInRun:
    """The result that one run gave a check or invariant; ``unproven`` changes no finding.

    Attributes:
        causes: A drill's independent failures, by path.
        unread: The beginnings of the paths that a comparison could not judge.
    """

    verdict: Verdict
    problem: str = ""
    severity: Severity = Severity.CRITICAL
    details: FailureDetails = field(default_factory=FailureDetails)
    fix: str = ""
    aliases: tuple[str, ...] = ()
    causes: dict[str, CheckResultInRun] = field(default_factory=dict)
    unread: tuple[str, ...] = ()

    def by_cause(self) -> dict[str, CheckResultInRun]:
        """Return the independent failures by path; one that is not a loss has an empty path."""
        if self.causes or self.verdict is not Verdict.FAIL:
            return self.causes
        by_path: dict[str, list[Finding]] = {}
        for result in self.details.results:
            by_path.setdefault(result.path or "", []).append(result)
        if not any(by_path):
            return {"": self}
        return {
            path: replace(
                _combine_results(results),
                details=self.details.model_copy(update={"results": tuple(results)}),
            )
            for path, results in by_path.items()
        }

    def clears(self, item: str) -> bool:
        """Return whether this result shows that an item did not fail."""
        if self.verdict is not Verdict.FAIL:
            return self.verdict is Verdict.PASS and not item.startswith(self.unread)
        return self.by_cause().keys().isdisjoint({"", item}) and not item.startswith(self.unread)


@dataclass(frozen=True, slots=True)
class RecordedRun:
    """A drill or a ``verify`` run, with its result for each check and target.

    The checks in ``TOLD_WHEN_WRONG`` report only failures. If the run is complete (``whole``), such
    a check has passed when it has no result. A drill ran from ``began`` until ``at``; for its
    ``plan``, see ``FailureDetails``.
    """

    source: str
    name: str
    at: datetime
    said: Mapping[tuple[str, str], CheckResultInRun]
    whole: bool
    strength: FaultStrength = field(default_factory=FaultStrength)
    plan: str = ""
    began: datetime | None = None
    test: ScenarioId | None = None
    targets: tuple[str, ...] = ()

    def _has_scenario_of(self, finding: TrackedFinding) -> bool:
        if self.test is not None and finding.details.test is not None:
            return self.test.matches(finding.details.test)
        return self.source.removesuffix(ON_TWINS) == finding.source.removesuffix(ON_TWINS)

    def repeats(self, finding: TrackedFinding) -> bool:
        """Return whether it has the finding's scenario, or injects the same faults."""
        if self._has_scenario_of(finding):
            return self.source.endswith(ON_TWINS) == finding.is_of_twins
        return not finding.needs_its_scenario and self.plan == finding.details.plan

    def clears(self, finding: TrackedFinding) -> bool:
        """Return whether a finding passed in it. A real pass also counts for twins."""
        if not (self.repeats(finding) or (finding.is_of_twins and self._has_scenario_of(finding))):
            return False
        if result := self.said.get(finding.key[1:]):
            return result.clears(finding.item)
        if finding.claim == EngineVerdictReason.SCENARIO and self.targets:
            return self.whole and finding.target in self.targets  # a test may choose its target
        return self.whole and finding.claim in TOLD_WHEN_WRONG


def apply_runs(
    known: Iterable[TrackedFinding],
    runs: Iterable[RecordedRun],
    is_blind: Callable[[TrackedFinding, RecordedRun], bool] = lambda *_: False,
    merge: Callable[
        [TrackedFinding, TrackedFinding, RecordedRun], TrackedFinding
    ] = lambda _, latest, __: latest,
) -> tuple[TrackedFinding, ...]:
    """Return the tracked findings after applying these runs in chronological order.

    A run that is older than a finding's latest result does not change that finding. A pass is
    ignored if the run ``is_blind`` to the finding, which means that it could not have shown it
    again. ``merge`` combines an open finding with its next failure.
    """
    held = {(finding.key, finding.item): finding for finding in known}
    for run in sorted(runs, key=lambda item: item.at):
        is_retest = any(
            own.repaired and not own.closed and run.repeats(own) for own in held.values()
        )
        for key, finding in held.items():
            is_due = finding.closed is None and finding.seen < run.at
            if is_due and run.clears(finding) and not is_blind(finding, run):
                held[key] = finding.closed_at(run.at, run.name)
        for failure in _failures(run, is_retest=is_retest):
            earlier = _same_cause(held.values(), failure, run)
            if earlier is None:
                held[failure.key, failure.item] = failure
            elif earlier.seen < run.at:
                held[earlier.key, earlier.item] = merge(earlier, _continued(earlier, failure), run)
    return tuple(held.values())


def _failures(run: RecordedRun, *, is_retest: bool) -> Iterator[TrackedFinding]:
    """Yield a new finding for each cause of a failure in a run."""
    for (claim, target), result in run.said.items():
        for item, cause in result.by_cause().items():
            yield TrackedFinding(
                source=run.source,
                claim=claim,
                target=target,
                item=item,
                problem=cause.problem,
                fix=cause.fix,
                severity=cause.severity,
                since=run.at,
                seen=run.at,
                found_by=run.name,
                failed_in=() if run.source == VERIFY else (run.name,),
                aliases=cause.aliases,
                details=cause.details.model_copy(update={"retest_failed": is_retest}),
            )


def _same_cause(
    known: Iterable[TrackedFinding], failure: TrackedFinding, run: RecordedRun
) -> TrackedFinding | None:
    """Return the finding that a failure continues or reopens."""
    same = (
        finding
        for finding in known
        if (finding.key[1:], finding.item) == (failure.key[1:], failure.item)
        if run.repeats(finding)
    )
    return min(same, key=lambda finding: finding.closed is not None, default=None)


def _continued(earlier: TrackedFinding, failure: TrackedFinding) -> TrackedFinding:
    """Return a finding after another failure. One that reopens keeps its owner, not its date."""
    update = earlier.model_dump(include={"source", "owner", "original_id"})
    if failure.source != earlier.source:
        failure = failure.with_details(test=earlier.details.test)
    if earlier.closed is not None:
        return failure.model_copy(update=update)
    update |= earlier.model_dump(include={"since", "found_by", "due"})
    update["failed_in"] = tuple(dict.fromkeys((*earlier.failed_in, *failure.failed_in)))
    aliases = {*earlier.aliases, *failure.aliases, failure.id} - {earlier.id}
    update["aliases"] = tuple(sorted(aliases))
    retest_failed = earlier.details.retest_failed or failure.details.retest_failed
    return failure.model_copy(update=update).with_details(retest_failed=retest_failed)


def run_of_verify(findings: Iterable[Finding], at: datetime, *, whole: bool = True) -> RecordedRun:
    """Convert the findings of ``verify`` to a ``RecordedRun``; ``whole`` means that all checks ran.

    A check that passes only because the inventory declares it not applicable counts as unproven. If
    a check has several findings for one target, the worst counts.
    """
    by_key: dict[tuple[str, str], list[Finding]] = {}
    for item in findings:
        by_key.setdefault(item.key, []).append(item)
    said = {key: _combine_results(results) for key, results in by_key.items()}
    return RecordedRun(VERIFY, VERIFY, at, said, whole=whole)


def _combine_results(results: Sequence[Finding]) -> CheckResultInRun:
    failed = [it for it in results if it.verdict is Verdict.FAIL]
    if failed:
        first = min(failed, key=lambda it: it.severity is not Severity.CRITICAL)
        problem = "; ".join(dict.fromkeys(it.problem for it in failed))
        unread = tuple(own.path for own in results if own.path and own.verdict is Verdict.UNPROVEN)
        details = FailureDetails(results=tuple(failed))
        return CheckResultInRun(
            Verdict.FAIL, problem, first.severity, details, first.fix, unread=unread
        )
    return CheckResultInRun(
        worst(
            Verdict.UNPROVEN if it.not_applicable and it.evidence else it.verdict for it in results
        )
    )
