"""Render the table for the report's overview and for the status page."""

from collections.abc import Sequence
from itertools import groupby
from xml.etree.ElementTree import Element, SubElement

from blackstart.model.values.durations import format_duration
from blackstart.model.values.text import count
from blackstart.reports.survival.model import (
    NOT_TRIED,
    FailureState,
    ServiceDrillResult,
    ServiceOutcome,
    ServiceSurvivalRow,
    ServiceSurvivalTable,
)
from blackstart.reports.titles import fault_title
from blackstart.ui.web import collapsed, paragraph
lazy from blackstart.reports.survival.providers import combine_rows

TITLE = "What does each service survive?"
LEGEND = (
    "A time is the recovery time, without the time for which the fault was held. A service counts "
    "as tried if it was the fault's target, ran on that host, or was seen to use it. An old result "
    "is from before a recorded change of the service. A failed assertion or workload counts "
    "against the fault's target. Only drills on the real site count."
)
UNFOLDED = 2
"""The number of results that a cell shows before it folds the rest."""
STYLE = """
.survival { overflow: auto; max-height: 85vh; background: var(--paper);
  border: 1px solid var(--line); border-radius: .75rem }
.survival table { border-collapse: separate; border-spacing: 0; font-size: .875rem }
.survival th, .survival td { padding: .3rem .6rem }
.survival td { min-width: 7.5rem; overflow-wrap: anywhere }
.survival thead th { position: sticky; top: 0; z-index: 2; background: var(--paper);
  color: var(--ink); font-weight: 600 }
.survival th[scope=row] { position: sticky; left: 0; background: var(--paper); color: var(--ink);
  min-width: 9rem; overflow-wrap: anywhere }
.survival th[scope=rowgroup] { background: var(--band); color: var(--ink); font-weight: 700 }
.survival th[scope=rowgroup] span { position: sticky; left: .6rem }
.survival p { margin: 0 } .survival p + p { margin-top: .3rem }
.survival small { display: block; color: var(--faint); font-size: .75rem; line-height: 1.3 }
.survival time { white-space: nowrap } .survival summary { font-size: .75rem }
.survival .untried, .survival .old b.pass { color: var(--faint) }
.survival .mark { font-size: .75rem; margin-left: .35em }
.survival td.failed { background: color-mix(in srgb, var(--fail) 12%, transparent) }
.survival td.rest { display: none }
@media (max-width: 40rem) {
  .survival { max-height: none }
  .survival thead, .survival td.untried { display: none }
  .survival :is(table, tbody, tr, th, td.rest) { display: block }
  .survival tr { border-bottom: 1px solid var(--line) } .survival :is(th, td) { border: 0 }
  .survival th[scope=row] { font-weight: 600; padding-bottom: 0 }
  .survival td { padding: .15rem .6rem }
  .survival td[data-of]:not(.untried) { display: grid; grid-template-columns: 7rem 1fr;
    gap: .5rem }
  .survival td[data-of]::before { content: attr(data-of); color: var(--faint) }
  .survival td.rest { color: var(--faint); font-size: .75rem; padding-bottom: .4rem }
}
@media print { .survival { overflow: visible; max-height: none } .survival td { min-width: 0 } }
"""
_TEXTS = {
    ServiceOutcome.FAILED: ("FAIL", "fail"),
    ServiceOutcome.TOLERATED: ("lost, tolerated", "unproven"),
    ServiceOutcome.UNPROVEN: ("unproven", "unproven"),
    ServiceOutcome.SURVIVED: ("survived, not timed", "pass"),
    ServiceOutcome.STAYED_UP: ("stayed up", "pass"),
}


def add_survival(
    parent: Element, survival: ServiceSurvivalTable, *, with_site: bool = False
) -> None:
    """Add the table by host, with failed services first. Add nothing if it is empty."""
    if survival.is_empty:
        return
    heading = SubElement(parent, "h2", id=f"survival-{survival.site}")
    heading.text = f"{TITLE} ({survival.site})" if with_site else TITLE
    rows = combine_rows(survival.rows)
    paragraph(parent, _summarise(rows), "faint")
    region = {"class": "survival", "role": "region", "aria-label": TITLE, "tabindex": "0"}
    table = SubElement(SubElement(parent, "div", region), "table")
    head = SubElement(SubElement(table, "thead"), "tr")
    for title in ("Service", *map(fault_title, survival.faults)):
        SubElement(head, "th", scope="col").text = title
    failed = {row.host for row in rows if row.has_failure}
    rows.sort(key=lambda row: (row.host not in failed, row.host, not row.has_failure))
    for host, own in groupby(rows, key=lambda row: row.host):
        body, span = SubElement(table, "tbody"), str(len(survival.faults) + 1)
        heading = SubElement(SubElement(body, "tr"), "th", scope="rowgroup", colspan=span)
        SubElement(heading, "span").text = host or "outside the site"
        for row in own:
            _add_row(SubElement(body, "tr"), row, survival.faults)
    paragraph(parent, LEGEND, "faint")


def add_link(parent: Element, survival: ServiceSurvivalTable, *, with_site: bool) -> None:
    """Add a line that summarises the table and links to it."""
    if not survival.is_empty:
        link = SubElement(SubElement(parent, "p"), "a", href=f"#survival-{survival.site}")
        link.text = f"{survival.site}: " * with_site + TITLE
        link.tail = f" {_summarise(combine_rows(survival.rows))}"


def _summarise(rows: Sequence[ServiceSurvivalRow]) -> str:
    failed, untried = sum(row.has_failure for row in rows), sum(not row.results for row in rows)
    return f"{count(len(rows), 'service')}: {failed} with a failure, {untried} never tried."


def _add_row(line: Element, row: ServiceSurvivalRow, faults: Sequence[str]) -> None:
    heading = SubElement(line, "th", scope="row")
    heading.text = row.service.removesuffix(".service")
    if row.subjects:
        SubElement(heading, "small").text = ", ".join(row.subjects)
    for fault in faults:
        cell = SubElement(line, "td", {"data-of": fault_title(fault)})
        if results := row.results.get(fault):
            _add_results(cell, results)
        else:
            cell.set("class", "untried")
            cell.text = NOT_TRIED
    # A narrow screen shows this one line in place of the cells that have no result.
    if untried := [fault_title(fault) for fault in faults if fault not in row.results]:
        text = f"{NOT_TRIED}: {', '.join(untried)}" if row.results else NOT_TRIED
        SubElement(line, "td", {"class": "rest"}).text = text


def _add_results(cell: Element, results: Sequence[ServiceDrillResult]) -> None:
    if results[0].outcome is ServiceOutcome.FAILED:
        cell.set("class", "failed")
    parent = SubElement(cell, "div")
    for number, result in enumerate(results):
        if number == UNFOLDED:
            parent = collapsed(parent, f"{len(results) - UNFOLDED} more")
        _add_result(SubElement(parent, "p", title=result.drill), result)


def _add_result(line: Element, result: ServiceDrillResult) -> None:
    text, colour = _TEXTS.get(result.outcome) or (format_duration(result.recovery_s or 0), "pass")
    SubElement(line, "b", {"class": colour}).text = text
    if result.changed:
        line.set("class", "old")
        SubElement(line, "span", {"class": "mark"}).text = "old"
    target = f"target: {result.target}" if result.target else ""
    finding = "" if result.finding in (None, FailureState.OPEN) else f"finding {result.finding}"
    details = (result.cause, finding, target, result.strength.describe(), *result.notes)
    for detail in filter(None, (*details, result.changed)):
        SubElement(line, "small").text = detail
    SubElement(SubElement(line, "small"), "time").text = f"{result.started:%Y-%m-%d}"
