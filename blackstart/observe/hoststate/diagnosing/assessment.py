"""Turn a comparison into findings: one for each cause, with its reason, unless it is tolerated."""

from collections import Counter
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from datetime import date
from functools import cache

from blackstart.model.results.coverage import ComparisonCoverage
from blackstart.model.results.host_comparison import (
    DifferenceResult,
    HostStateDiff,
    HostStateDifference,
)
from blackstart.model.results.verdict import Verdict
from blackstart.model.site.compare_options import Comparing
from blackstart.model.site.inventory import Inventory, Tolerance
from blackstart.observe.hoststate.changes import (
    ANY_CONTAINER,
    PROCESS_PARTS,
    STOPPED,
    HostStateChanges,
    RecoveryPendingReason,
    StateRegression,
    join_first_names,
)
from blackstart.observe.hoststate.changes_builder import StateComparisonOptions, rules_for
from blackstart.observe.hoststate.comparing.compare import compare
from blackstart.observe.hoststate.model import HostState
from blackstart.observe.hoststate.subjects import SUBJECTS
from blackstart.observe.hoststate.subjects.workloads import NODE
lazy from blackstart.model.results.sudo import for_login_of
lazy from blackstart.observe.hoststate.behaviour.blame import has_only_default_ports
lazy from blackstart.observe.hoststate.comparing.tolerances import find_tolerance, path_of
lazy from blackstart.observe.hoststate.diagnosing.prior_failures import prior_failures
lazy from blackstart.observe.hoststate.diagnosing.verdict_rows import (
    dns_clients,
    dns_servers,
    missing_items,
)
lazy from blackstart.observe.hoststate.guests.stopped import FAILED_START
lazy from blackstart.observe.hoststate.losses.grouping import (
    RegressionCauseGroup,
    group_by_cause,
    owner_of,
    repeats_loss,
)
lazy from blackstart.observe.hoststate.losses.logs import explain, relevant_lines, with_error_text

EVIDENCE_LINES = 12
_EXPLANATORY: tuple[str, ...] = ("edited", "edit_times", "killed", "programs", "snaps")
"""The parts that only explain other losses, or give warnings."""


@dataclass(frozen=True, slots=True)
class CauseWithRegressions:
    """One cause, and the problems that follow from it.

    Attributes:
        path: Its name in ``tolerate:``.
        explanation: The problem's text, with the log line and the edited files that explain it.
        is_pending: Whether it is still starting, so that only a later read can decide.
        expired: The ``tolerate:`` entry that covered it until it expired.
        other_paths: The paths of the other ports, units and containers among its consequences.
        onset: How far into a drill's outage it began.
        predicted_by: The checks that had failed for its service before the reboot.
        is_diagnosed: Whether a rule of ``boot_causes`` has found its cause.
    """

    problem: StateRegression
    consequences: tuple[StateRegression, ...]
    path: str
    explanation: str
    is_pending: bool
    expired: Tolerance | None
    log: tuple[str, ...] = ()
    onset: str = ""
    other_paths: tuple[str, ...] = ()
    predicted_by: tuple[str, ...] = ()
    is_diagnosed: bool = False

    @property
    def status(self) -> RecoveryPendingReason:
        """Return whether waiting may bring it back."""
        if self.problem.is_doubt:
            return RecoveryPendingReason.DOUBTFUL
        if self.is_pending:
            return (
                RecoveryPendingReason.RECOVERING
                if self.problem.is_recovering
                else RecoveryPendingReason.STARTING
            )
        return RecoveryPendingReason.FINAL if self.problem.final else RecoveryPendingReason.MISSING

    @property
    def keys(self) -> tuple[str, ...]:
        """Return the keys of the problem and of its consequences."""
        return tuple(problem.key for problem in (self.problem, *self.consequences))

    @property
    def reason(self) -> str:
        """Return the explanation and the first consequence as one sentence, without the fix."""
        reason = self.explanation + describe_consequences(self.consequences, self.problem)
        if self.onset:
            reason += f"; {self.onset}"
        return f"{reason} (tolerated until {self.expired.until})" if self.expired else reason

    @property
    def evidence(self) -> tuple[str, ...]:
        """Return all consequences, the end of the log, and how to tolerate the loss."""
        noun = "paths" if self.other_paths else "path"
        paths = ", ".join(f"'{path}'" for path in (self.path, *self.other_paths))
        return (
            *(f"{_relation(item, self.problem)}: {item.text}" for item in self.consequences),
            *(f"log: {line}" for line in self.log[-EVIDENCE_LINES:]),
            f"if it is intended, add to `tolerate:` the {noun} {paths}",
        )


@dataclass(frozen=True, slots=True)
class RecoveryItemResult:
    """A failed or unproven item, in the words that every method reports.

    ``path`` names it in ``tolerate:``, and ``item`` in ``accept:``. ``services`` are the units and
    containers that it affects.
    """

    problem: StateRegression
    status: RecoveryPendingReason
    verdict: Verdict
    path: str
    reason: str
    evidence: tuple[str, ...] = ()
    services: tuple[str, ...] = ()
    predicted_by: tuple[str, ...] = ()

    @property
    def item(self) -> str:
        """Return the name of the unit, port, guest or other item."""
        return self.problem.subject or self.problem.part


@dataclass(frozen=True, slots=True)
class RecoveryAssessment:
    """Whether a host came back: it did if there are no ``losses`` and nothing is ``unread``.

    ``tolerated`` pairs each tolerated problem with the reason that its entry gives. ``peers`` are
    those of the ``StateComparisonOptions``.
    """

    host: str
    before: HostState = field(repr=False)
    after: HostState = field(repr=False)
    changes: HostStateChanges
    losses: tuple[CauseWithRegressions, ...]
    unread: tuple[StateRegression, ...]
    warnings: tuple[StateRegression, ...]
    tolerated: tuple[tuple[StateRegression, str], ...]
    peers: Mapping[str, str] = field(default_factory=dict, repr=False)

    @property
    def owners(self) -> list[str]:
        """Return the units and containers whose logs may explain the losses, for ``read_logs``."""
        return [*dict.fromkeys(owner_of(loss.problem) for loss in self.losses)]

    @property
    def confirmed_losses(self) -> list[CauseWithRegressions]:
        """Return the losses that are more than a doubt."""
        return [loss for loss in self.losses if not loss.problem.is_doubt]

    @property
    def named_changes(self) -> tuple[str, ...]:
        """Return the differences that need no action, except deliberate stops."""
        harmless = (item for item in self.warnings if not item.fix and item.kind != STOPPED)
        return tuple(problem.text for problem in harmless)

    @property
    def awaited(self) -> list[tuple[StateRegression, RecoveryPendingReason]]:
        """Return the causes of the losses, and what may be readable in a later read."""
        unread = (
            (problem, RecoveryPendingReason.UNREAD) for problem in self.unread if not problem.final
        )
        return [*((loss.problem, loss.status) for loss in self.losses), *unread]

    def with_warnings_for_login(self, inventory: Inventory) -> RecoveryAssessment:
        """Add sudo to the fixes of the warnings, if the host's login is not root."""
        warnings = (
            problem.model_copy(update={"fix": for_login_of(self.host, inventory, problem.fix)})
            for problem in self.warnings
        )
        return replace(self, warnings=tuple(warnings))

    def results(self, still_starting: Verdict = Verdict.FAIL) -> list[RecoveryItemResult]:
        """Return each cause of a loss, and then each item or part that could not be read."""
        results = [
            RecoveryItemResult(
                loss.problem,
                loss.status,
                loss.status.verdict(still_starting),
                loss.path,
                loss.reason,
                loss.evidence,
                services_of((loss.problem, *loss.consequences), self.before),
                loss.predicted_by,
            )
            for loss in self.losses
        ]
        for problem in self.unread:
            verdict, path = (
                RecoveryPendingReason.UNREAD.verdict(still_starting),
                path_of(self.host, problem),
            )
            results.append(
                RecoveryItemResult(
                    problem, RecoveryPendingReason.UNREAD, verdict, path, problem.text
                )
            )
        return results

    def brief_results(self, still_starting: Verdict = Verdict.FAIL) -> list[RecoveryItemResult]:
        """Return ``results`` with one unreadable part only: they usually share their cause."""
        parts = [problem for problem in self.unread if not problem.subject]
        return [
            result for result in self.results(still_starting) if result.problem not in parts[1:]
        ]

    @property
    def coverage(self) -> ComparisonCoverage:
        """Return what came back, by kind, and what was not compared."""
        changes = self.changes
        stopped = (problem for problem in changes.warnings if problem.kind == STOPPED)
        excusable = (*changes.lost, *changes.pending, *stopped)
        absent = _count_by_kind((*excusable, *changes.unread))
        absent["guest"] += len(changes.unjudged_guests)
        # A problem that is neither a loss nor unread is tolerated, accepted or deliberate.
        problems = [
            (problem, loss.status.verdict(Verdict.FAIL))
            for loss in self.losses
            for problem in (loss.problem, *loss.consequences)
        ]
        problems += [(problem, Verdict.UNPROVEN) for problem in self.unread]
        problems += [(problem, Verdict.PASS) for problem in excusable if problem.subject]
        missing = missing_items(problems, self.before, self.peers)
        return ComparisonCoverage(
            compared=changes.compared,
            came_back={kind: max(n - absent[kind], 0) for kind, n in changes.compared.items()},
            not_compared=self.uncompared,
            unjudged_guests=changes.unjudged_guests,
            clusters=changes.redundancy,
            missing=missing,
            prior_failures=prior_failures(self.before, missing),
            dns_clients=tuple(dns_clients(self.before, self.after)),
            dns_servers=tuple(dict.fromkeys(dns_servers(self.before, self.after, self.peers))),
        )

    def with_logs(self, logs: Mapping[str, Sequence[str]]) -> RecoveryAssessment:
        """Return this assessment with each loss explained by its owner's log."""

        def explained(loss: CauseWithRegressions) -> CauseWithRegressions:
            log = tuple(logs.get(owner_of(loss.problem), ()))
            explanation = explain(loss.problem, log, self.before, self.after)
            relevant = tuple(relevant_lines(loss.problem, log, self.before))
            return replace(loss, log=relevant, explanation=explanation)

        return replace(self, losses=tuple(map(explained, self.losses)))

    @property
    def uncompared(self) -> tuple[str, ...]:
        """Return everything that was not compared, each with the reason."""
        return (*self.changes.uncompared, *(problem.text for problem in self.changes.unread))

    def describe_pass(self, options: Comparing) -> str:
        """Return what came back, and what the inventory or the host has excluded."""
        return ", ".join([self.coverage.describe(), *self._limits(options)])

    def _limits(self, options: Comparing) -> Iterator[str]:
        if not options.requests:
            yield "but no request was sent (`compare.requests: false`)"
        if excluded := [*map(str, options.exclude_ports), *options.exclude_paths]:
            yield f"without {join_first_names(excluded)} (excluded in `compare:`)"
        answers = self.before.answers
        if answers.source and not answers.known:
            yield f"but answers and data were not compared ({answers.error})"
        if self.tolerated:
            yield f"except {len(self.tolerated)} tolerated"

    @property
    def table(self) -> HostStateDiff:
        """Return the differences as reports show them."""
        rows = []
        for loss in self.losses:
            result: DifferenceResult = "doubt" if loss.problem.is_doubt else "lost"
            rows.append(self._row(result, loss.problem, loss.explanation))
            rows += [
                self._row("consequence", problem, problem.text) for problem in loss.consequences
            ]
        rows += [
            self._row("warning", warning, warning.text_with_fix)
            for warning in self.warnings
            if warning.fix
        ]
        rows += [self._row("tolerated", problem, reason) for problem, reason in self.tolerated]
        return HostStateDiff(
            host=self.host,
            compared=self.changes.describe_compared,
            coverage=self.coverage,
            rows=tuple(rows),
            uncompared=self.uncompared,
            kernels=self.changes.kernel,
        )

    def _row(
        self, result: DifferenceResult, problem: StateRegression, details: str
    ) -> HostStateDifference:
        return HostStateDifference(
            result=result,
            path=path_of(self.host, problem),
            before=problem.before or ("running" if problem.part in PROCESS_PARTS else "absent"),
            after=problem.after or "absent",
            details=details,
        )


def _is_of_another_port(problem: StateRegression, cause: StateRegression | None) -> bool:
    """Return whether a problem is grouped with a lost port only because one service had both."""
    if cause is None or cause.part != "ports":
        return False
    return problem.owner == cause.owner and problem.port not in ("", cause.port)


def _is_peer_port(problem: StateRegression, cause: StateRegression | None) -> bool:
    return problem.part == "ports" and _is_of_another_port(problem, cause)


def _relation(problem: StateRegression, cause: StateRegression | None) -> str:
    return "likewise" if _is_peer_port(problem, cause) else "as a result"


def _needs_its_own_entry(
    problem: StateRegression, cause: RegressionCauseGroup, before: HostState
) -> bool:
    """Return whether a consequence is not covered by the ``tolerate:`` entry of its cause.

    These are a guest on a lost mount, and a site whose upstream has no port.
    """
    if problem.kind == FAILED_START:
        return any(other.part == "mounts" for other in (cause.problem, *cause.consequences))
    is_of_backend = owner_of(cause.problem) != problem.owner
    return is_of_backend and has_only_default_ports(problem, before)


def _covering_problems(
    problem: StateRegression, cause: RegressionCauseGroup, before: HostState
) -> Iterator[StateRegression]:
    """Yield the problems whose ``tolerate:`` entries cover one problem of a cause.

    A unit covers what follows from it, but not other units that require it. A port covers the same
    number of its service in the other protocol, but no other number. A request covers the firewall
    rule that blocks it.
    """
    yield problem
    if _needs_its_own_entry(problem, cause, before):
        return
    is_of_client = problem.part == cause.problem.part == "clients"
    if problem.part in PROCESS_PARTS or (
        is_of_client and cause.problem.owner not in ("", problem.owner)
    ):
        return
    if problem.part == "firewall" and problem.after == "blocked":
        yield from (
            other
            for other in cause.consequences
            if (other.part, other.port) == ("answers", problem.port)
        )
    group, parent = (cause.problem, *cause.consequences), cause.problem
    ports = {other.port: other for other in group if other.part == "ports"}
    if _is_of_another_port(problem, parent):
        parent = ports.get(problem.port, parent)
    yield parent
    number = parent.port.partition("/")[0]
    for key, other in ports.items():
        if _is_peer_port(other, parent) and key.partition("/")[0] == number:
            yield other


def describe_consequences(
    problems: Sequence[StateRegression], cause: StateRegression | None = None
) -> str:
    """Return the end of a finding's sentence: its first consequence, and the number of others."""
    others = f" (and {len(problems) - 1} more)" if len(problems) > 1 else ""
    return f"; {_relation(problems[0], cause)}, {problems[0].text}{others}" if problems else ""


def services_of(problems: Iterable[StateRegression], state: HostState) -> tuple[str, ...]:
    """Return the names of the host's own units and containers that have these problems."""
    names = {
        f"container {key}": container.name
        for containers in (state.engines.value, state.containers.value)
        for key, container in (containers or {}).items()
    }
    owners = {owner_of(problem) for problem in problems if not problem.inner} - {"", ANY_CONTAINER}
    return tuple(sorted(names.get(owner, owner.removeprefix("container ")) for owner in owners))


def _count_by_kind(problems: Iterable[StateRegression]) -> Counter[str]:
    """Count the items that have problems. A guest with a loss inside has not come back either."""
    items = set()
    for problem in (problem for problem in problems if problem.kind != NODE):
        name = problem.subject.partition("/" if problem.part == "guests" else "#")[0]
        if problem.part == "clusters":
            name = problem.kind
        items.add((problem.part, "", name))
        if problem.part == "behaviour":
            key = problem.owner.removeprefix("container ")
            items.add(("units" if key == problem.owner else "containers", "", key))
        if inner := problem.inner:
            items.add((inner.part, name, inner.subject.partition("#")[0]))
    return Counter(
        _kinds_by_part()[part] for part, _, name in items if name and part in _kinds_by_part()
    )


def _with_finality(
    problem: StateRegression, before: HostState, changes: HostStateChanges
) -> StateRegression:
    """Mark a restart loop as final if a critical check predicted it, and nothing is starting."""
    if not problem.looping or changes.pending:
        return problem
    names = {*services_of([problem], before)}
    checks = (check for check in before.failed_checks if not check.is_warning)
    is_predicted = any(names.intersection(check.items) for check in checks)
    return problem.model_copy(update={"final": True}) if is_predicted else problem


def assess(  # noqa: PLR0913
    host: str,
    before: HostState,
    after: HostState,
    rules: StateComparisonOptions | None = None,
    *,
    tolerate: Sequence[Tolerance] = (),
    today: date = date.max,
) -> RecoveryAssessment:
    """Compare two states of a host, and apply the ``tolerate:`` entries that are valid today."""
    changes = compare(before, after, rules)

    def valid_entry(problem: StateRegression) -> Tolerance | None:
        entry = find_tolerance(host, problem, tolerate, today)
        return entry if entry is not None and today <= entry.until else None

    remaining, tolerated = [], []
    for cause in group_by_cause((*changes.lost, *changes.pending), before):
        for problem in (cause.problem, *cause.consequences):
            entries = map(valid_entry, _covering_problems(problem, cause, before))
            if entry := next(filter(None, entries), None):
                tolerated.append((problem, entry.reason))
            else:
                remaining.append(problem)
    losses = (
        CauseWithRegressions(
            problem=_with_finality(group.problem, before, changes),
            consequences=tuple(
                with_error_text(other, before, after) for other in group.consequences
            ),
            path=path_of(host, group.problem),
            explanation=explain(group.problem, (), before, after),
            is_pending=group.problem in changes.pending and not group.problem.is_doubt,
            expired=find_tolerance(host, group.problem, tolerate, today),
            other_paths=tuple(
                path_of(host, other)
                for other in group.consequences
                if other.part in PROCESS_PARTS or _is_peer_port(other, group.problem)
            ),
        )
        for group in group_by_cause(remaining, before)
    )
    optional = _EXPLANATORY
    if not before.runs_systemd:  # earlier versions did not read its containers either
        optional += ("units",) if before.containers.known else ("units", "containers")
    return RecoveryAssessment(
        host=host,
        before=before,
        after=after,
        changes=changes,
        losses=tuple(losses),
        unread=tuple(
            problem
            for problem in changes.unread
            if problem.part not in optional and not valid_entry(problem)
        ),
        warnings=tuple(
            with_error_text(warning, before, after)
            for warning in changes.warnings
            if not (valid_entry(warning) or repeats_loss(warning, remaining, before))
        ),
        tolerated=tuple(tolerated),
        peers=rules.peers if rules else {},
    )


def assess_in_place(
    inventory: Inventory, host: str, before: HostState, after: HostState, today: date
) -> RecoveryAssessment:
    """Compare two states of a real host, by the rules and tolerances of its inventory."""
    rules = rules_for(inventory, host)
    return assess(host, before, after, rules, tolerate=inventory.tolerate, today=today)


@cache
def _kinds_by_part() -> dict[str, str]:
    counted = {subject.name: subject.counts[0] for subject in SUBJECTS if subject.counts}
    return {"guests": "guest", "clusters": "cluster"} | counted
