"""The last lines of a run's short output: its new gaps, and a count of what it did not test."""

import re
from collections.abc import Collection, Iterator, Mapping
from contextlib import suppress
from pathlib import Path

from blackstart.model.values.text import count, join_first, join_with_and
from blackstart.reports.drill.summary import DrillSummary
from blackstart.reports.drill.workloads import describe_unmeasured_loss
from blackstart.reports.findings.drill_runs import read_summary

MAX_EARLIER_DRILLS = 30
MAX_NAMES = 5


def omission_lines(
    summaries: Mapping[Path, DrillSummary], untried_services: int
) -> Iterator[tuple[str, str]]:
    """Yield a label and a text for each line. ``summaries`` are a run's drills, by directory."""
    yield from (("gaps", text) for text in _describe_new_gaps(summaries))
    injected = [summary for summary in summaries.values() if summary.marks.injected_at is not None]
    cases = {aspect for summary in injected for aspect in summary.strength.untested}
    untested = ["data loss"] * any(map(describe_unmeasured_loss, injected))
    untested += [count(len(cases), "harsher case")] * bool(cases)
    untested += [count(untried_services, "other service")] * bool(untried_services)
    if untested:
        yield "untested", f"{join_with_and(untested)}; the report has the details"


def _describe_new_gaps(summaries: Mapping[Path, DrillSummary]) -> Iterator[str]:
    """Yield a line for each host that has gaps which its previous drill did not have."""
    gaps_by_host: dict[str, dict[str, str]] = {}
    for summary in summaries.values():
        for host in summary.hosts:
            for gap in host.uncompared:
                gaps_by_host.setdefault(host.host, {}).setdefault(_without_ports(gap), gap)
    previous = _read_previous_gaps(summaries, gaps_by_host.keys())
    for name, gaps in gaps_by_host.items():
        new = [gap for key, gap in gaps.items() if key not in previous.get(name, ())]
        if len(new) == 1:
            yield f"{name}: not compared: {new[0]}"
        elif new:
            items = join_first(dict.fromkeys(gap.partition(": ")[0] for gap in new), MAX_NAMES)
            yield f"{name}: not fully compared: {items}; the report says why"


def _read_previous_gaps(
    summaries: Mapping[Path, DrillSummary], hosts: Collection[str]
) -> dict[str, set[str]]:
    """Return the gaps that each host had in its last drill before these."""
    first = min(summaries)
    earlier: list[Path] = []
    with suppress(OSError):
        earlier = sorted((path for path in first.parent.iterdir() if path < first), reverse=True)
    gaps: dict[str, set[str]] = {}
    for directory in earlier[:MAX_EARLIER_DRILLS]:
        if gaps.keys() >= set(hosts):
            break
        if (summary := read_summary(directory)) and summary.site == summaries[first].site:
            for host in summary.hosts:
                gaps.setdefault(host.host, set(map(_without_ports, host.uncompared)))
    return gaps


def _without_ports(gap: str) -> str:
    """Remove the port numbers from a gap's text, because they may differ between boots."""
    return re.sub(r"\bports? \d[\w/]*(, \d[\w/]*)*", "port", gap)
