"""Present a drill's lost writes and failed requests."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from blackstart.model.faults.table import kind_of
from blackstart.model.results.questions import VerdictCategory
from blackstart.model.results.verdict import Verdict, worst
from blackstart.model.results.workloads import WorkloadResult
from blackstart.model.values.text import join_first
from blackstart.reports.drill.summary import DrillSummary
from blackstart.reports.questions import MAX_NAMES, VerdictCategoryRow

_CATEGORIES = {"writes": VerdictCategory.DATA, "requests": VerdictCategory.REQUESTS}


def workload_rows(workloads: Sequence[WorkloadResult]) -> Iterator[VerdictCategoryRow]:
    """Yield a row for each kind of workload. If any did not pass, it names only those."""
    for kind, category in _CATEGORIES.items():
        if results := [workload for workload in workloads if workload.kind == kind]:
            problems = [result for result in results if result.verdict is not Verdict.PASS]
            shown = sorted(problems or results, key=lambda result: result.harm or (), reverse=True)
            yield VerdictCategoryRow(
                category,
                worst(result.verdict for result in results),
                len(results) - len(problems),
                len(results),
                join_first(map(str, shown), MAX_NAMES, "; "),
            )


def describe_unmeasured_loss(summary: DrillSummary) -> str:
    """Say that a crash or power drill had no write workload, or return ``""``."""
    has_writes = any(probe.kind == "writes" for probe in summary.probes)
    has_crashed = kind_of(summary.fault).may_lose_data and summary.marks.active_at is not None
    if has_writes or not has_crashed or summary.simulated:
        return ""
    return "data loss was not measured; that needs a canary or drill.writes"
