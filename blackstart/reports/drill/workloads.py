"""Present a drill's lost writes and failed requests."""

from collections.abc import Iterator, Sequence

from blackstart.model.faults.table import kind_of
from blackstart.model.results.questions import VerdictCategory
from blackstart.model.results.verdict import Verdict, worst
from blackstart.model.results.workloads import WorkloadResult
from blackstart.model.values.text import count
from blackstart.reports.drill.summary import DrillSummary
from blackstart.reports.questions import MAX_NAMES, VerdictCategoryRow

_CATEGORIES = {"writes": VerdictCategory.DATA, "requests": VerdictCategory.REQUESTS}


def workload_rows(workloads: Sequence[WorkloadResult]) -> Iterator[VerdictCategoryRow]:
    """Yield a row for each kind of workload."""
    for kind, category in _CATEGORIES.items():
        if results := [workload for workload in workloads if workload.kind == kind]:
            passed = sum(result.verdict is Verdict.PASS for result in results)
            verdict = worst(result.verdict for result in results)
            yield VerdictCategoryRow(category, verdict, passed, len(results), _describe(results))


def _describe(results: Sequence[WorkloadResult]) -> str:
    """Name the workloads that did not pass, or else those that saw some harm."""
    shown = [result for result in results if result.verdict is not Verdict.PASS]
    shown = shown or [result for result in results if result.harm and result.harm[1]]
    if shown or len(results) == 1:
        texts = [*map(str, (shown or results)[:MAX_NAMES])]
        more = len(shown) - MAX_NAMES
        return "; ".join([*texts, count(more, "more workload")] if more > 0 else texts)
    if results[0].kind == "requests":
        return f"0 of {sum(result.calls for result in results)} requests failed"
    return f"0 of {sum(result.data.acknowledged for result in results if result.data)} writes lost"


def describe_unmeasured_loss(summary: DrillSummary) -> str:
    """Say that a crash or power drill had no write workload, or return ``""``."""
    has_writes = any(probe.kind == "writes" for probe in summary.probes)
    has_crashed = kind_of(summary.fault).may_lose_data and summary.marks.active_at is not None
    if has_writes or not has_crashed or summary.simulated:
        return ""
    return "data loss was not measured; that needs a canary or drill.writes"
