"""The ``came-back`` invariant: each host runs, answers, keeps and filters what it did before."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from datetime import date

from blackstart.hoststate.causes import Cause, group_by_cause, owner_of
from blackstart.hoststate.changes import Problem, StateChanges, join_first_names
from blackstart.hoststate.compare import compare
from blackstart.hoststate.comparison import rules_for
from blackstart.hoststate.logs import edited_access_files, explain
from blackstart.hoststate.model import HostState
from blackstart.hoststate.tolerances import find_tolerance, path_of
from blackstart.model.host_comparison import HostComparison, Row
from blackstart.model.inventory import Inventory, Tolerance
from blackstart.model.verdict import Judgement, Verdict

NAME = "came-back"
EVIDENCE_LINES = 12


@dataclass(frozen=True, slots=True)
class HostRecord:
    """One host's states around a fault.

    Attributes:
        error: Why the state that is ``None`` could not be read.
        logs: The log of each unit or container that has lost something.
    """

    before: HostState | None
    after: HostState | None = None
    error: str = ""
    logs: Mapping[str, Sequence[str]] = field(default_factory=dict)


@dataclass(frozen=True, slots=True)
class _Judge:
    inventory: Inventory
    host: str
    before: HostState
    changes: StateChanges
    today: date

    @classmethod
    def of(cls, inventory: Inventory, host: str, record: HostRecord, today: date) -> _Judge:
        assert record.before is not None
        assert record.after is not None
        changes = compare(record.before, record.after, rules_for(inventory, host))
        return cls(inventory, host, record.before, changes, today)

    def tolerance(self, problem: Problem) -> Tolerance | None:
        return find_tolerance(self.host, problem, self.inventory.tolerate, self.today)

    def is_tolerated(self, problem: Problem) -> bool:
        entry = self.tolerance(problem)
        return entry is not None and self.today <= entry.until

    def causes(self) -> tuple[list[Cause], list[Problem]]:
        """Return the causes that no ``tolerate:`` entry covers, and the problems that one does."""
        found = group_by_cause((*self.changes.lost, *self.changes.pending), self.before)
        remaining: list[Problem] = []
        tolerated: list[Problem] = []
        for cause in found:
            # A tolerated unit covers what follows from it, but not other units that require it.
            covers = self.is_tolerated(cause.problem)
            for problem in (cause.problem, *cause.consequences):
                follows = covers and problem.part not in ("units", "containers", "podman")
                (tolerated if follows or self.is_tolerated(problem) else remaining).append(problem)
        return group_by_cause(remaining, self.before), tolerated

    @property
    def unread(self) -> list[Problem]:
        """Return what could not be read, except what a host without systemd never has."""
        lacking = () if self.before.runs_systemd else ("units", "containers")
        return [it for it in self.changes.unread if it.part not in (*lacking, "edited", "killed")]


def open_problems(
    inventory: Inventory, host: str, record: HostRecord, today: date
) -> tuple[list[Problem], list[Problem]]:
    """Return a host's causes of loss, and what is still starting or could not be read just now."""
    judge = _Judge.of(inventory, host, record, today)
    problems = [it.problem for it in judge.causes()[0]]
    pending = [it for it in problems if it in judge.changes.pending]
    lost = [it for it in problems if it not in pending]
    return lost, [*pending, *(it for it in judge.unread if not it.final)]


def judge_host(
    inventory: Inventory, host: str, record: HostRecord, today: date, *, twin: bool = False
) -> tuple[list[Judgement], HostComparison]:
    """Return one judgement for each cause of a loss, or one for the host, and the table of both."""

    def judgement(verdict: Verdict, reason: str, *evidence: str) -> Judgement:
        return Judgement(name=NAME, target=host, verdict=verdict, reason=reason, evidence=evidence)

    if record.before is None or record.after is None:
        return _judge_unreadable(host, record, twin=twin)
    judge = _Judge.of(inventory, host, record, today)
    changes, (causes, tolerated) = judge.changes, judge.causes()
    judgements, rows = [], []
    for cause in causes:
        problem, log = cause.problem, record.logs.get(owner_of(cause.problem), ())
        reason = explain(problem, log, record.before)
        rows.append(_row("lost", host, problem, reason))
        rows += [_row("consequence", host, it, it.text) for it in cause.consequences]
        if cause.consequences:
            results = join_first_names((it.text for it in cause.consequences), 1)
            reason += f"; as a result, {results}"
        reason += f"; on {host}: {problem.fix}" * bool(problem.fix)
        if expired := judge.tolerance(problem):
            reason += f" (tolerated until {expired.until})"
        evidence = (
            *(f"as a result: {it.text}" for it in cause.consequences),
            *(f"log: {line}" for line in log[-EVIDENCE_LINES:]),
            f"if it is intended, add to `tolerate:` the path '{path_of(host, problem)}'",
        )
        is_slow = twin and problem in changes.pending
        judgements.append(
            judgement(Verdict.UNPROVEN if is_slow else Verdict.FAIL, reason, *evidence)
        )
    judgements += [judgement(Verdict.UNPROVEN, it.text) for it in judge.unread[:1]]
    warnings = [it for it in changes.warnings if not judge.is_tolerated(it)]
    rows += [_row("warning", host, it, it.text) for it in warnings]
    for problem in tolerated:
        entry = judge.tolerance(problem)
        rows.append(_row("tolerated", host, problem, entry.reason if entry else problem.text))
    uncompared = (*changes.uncompared, *(it.text for it in changes.unread))
    if not judgements:
        reason = ", ".join([f"{changes.describe_compared} came back", *_limits(inventory, record)])
        reason += f", except {len(tolerated)} tolerated" * bool(tolerated)
        evidence = (
            *(f"warning: {it.text}" for it in warnings),
            *(f"not compared: {it}" for it in uncompared),
        )
        judgements.append(judgement(Verdict.PASS, reason, *evidence))
    table = HostComparison(
        host=host, compared=changes.describe_compared, rows=tuple(rows), uncompared=uncompared
    )
    return judgements, table


def _limits(inventory: Inventory, record: HostRecord) -> Iterator[str]:
    """Yield what the inventory or the host has excluded, so that a pass does not hide it."""
    options = inventory.compare
    if not options.requests:
        yield "but no request was sent (`compare.requests: false`)"
    if excluded := [*map(str, options.exclude_ports), *options.exclude_paths]:
        yield f"without {join_first_names(excluded)} (excluded in `compare:`)"
    answers = record.before.answers if record.before else None
    if answers is not None and answers.source and not answers.known:
        yield f"but answers and data were not compared ({answers.error})"


def _judge_unreadable(
    host: str, record: HostRecord, *, twin: bool
) -> tuple[list[Judgement], HostComparison]:
    error = record.error.removeprefix(f"{host}: ") or "the drill ended first"
    if record.before is None:
        reason, verdict = f"its state could not be read before the fault: {error}", Verdict.UNPROVEN
    else:
        reason = f"the login worked before the fault, and now fails: {error}"
        if files := edited_access_files(record.before):
            reason += f"; edited since the previous boot: {join_first_names(files, 4)}"
        is_lost = bool(record.error) and not twin
        verdict = Verdict.FAIL if is_lost else Verdict.UNPROVEN
    judgement = Judgement(name=NAME, target=host, verdict=verdict, reason=reason)
    return [judgement], HostComparison(host=host, uncompared=(reason,))


def _row(result: str, host: str, problem: Problem, details: str) -> Row:
    running = "running" if problem.part in ("units", "user_units", "containers", "podman") else ""
    fields = {"before": problem.before or running or "absent", "after": problem.after or "absent"}
    return Row.model_validate(
        {"result": result, "path": path_of(host, problem), "details": details, **fields}
    )
