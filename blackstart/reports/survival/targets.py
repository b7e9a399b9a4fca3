"""Decide which failures of a drill count against the target of its fault."""

from collections.abc import Iterable

from blackstart.model.faults.table import kind_of
from blackstart.model.outages.subjects import ProbeTargetTreeNode
from blackstart.model.results import workloads
from blackstart.model.results.questions import is_symptom
from blackstart.model.results.reasons import EngineVerdictReason
from blackstart.model.results.verdict import Judgement, Verdict
from blackstart.observe.suites.judge import NAME as SUITE
from blackstart.reports.drill.summary import DrillSummary
from blackstart.reports.survival.affected import FaultScope
from blackstart.reports.survival.machines import GUEST
from blackstart.reports.survival.model import ServiceId

_ASSERTIONS = (EngineVerdictReason.SCENARIO, SUITE)


def fault_targets(
    scope: FaultScope, subjects: Iterable[ProbeTargetTreeNode]
) -> tuple[ServiceId, ...]:
    """Return the rows of a fault's target: its units or container, or else the whole machine."""
    if scope.broken:
        return tuple(ServiceId(scope.target, name) for name in scope.broken)
    for subject in subjects:
        if subject.name == f"guest/{scope.target}":
            return (ServiceId((subject.under or "").partition("/")[2], GUEST + scope.target),)
    kind = "site" if kind_of(scope.column).takes_all_down else "host"
    return (ServiceId(scope.target, f"{kind} {scope.target}"),)


def failures_of_target(summary: DrillSummary, *, has_failed_service: bool) -> list[Judgement]:
    """Return the failed assertions and workloads; without a failed service, every failure."""
    of_user = (*_ASSERTIONS, *workloads.INVARIANTS, *summary.custom_invariants)
    return [
        failure
        for failure in summary.judgements_with(Verdict.FAIL)
        if not is_symptom(failure) and failure.name != EngineVerdictReason.SAME_TEST
        if failure.name in of_user or not has_failed_service
    ]


def describe_failure(failure: Judgement) -> str:
    """Name a failure in a few words, for a cell of the table."""
    if failure.name in _ASSERTIONS:
        return "an assertion failed"
    if failure.name in workloads.INVARIANTS:
        return f"workload {failure.target} failed"
    return f"{failure.name} failed"
