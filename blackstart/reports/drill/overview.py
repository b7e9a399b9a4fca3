"""The report's overview page: the site's status, its failures and repairs, and each scenario.

It is one file without scripts, and needs neither Node.js nor matplotlib. The Allure page beside it
has every step, attachment and trend.
"""

from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass, field
from datetime import datetime
from pathlib import Path
from textwrap import shorten
from xml.etree.ElementTree import Element, SubElement

from blackstart.model.results.host_comparison import COLUMNS
from blackstart.model.results.invariant_names import ADDRESSES_RETURN
from blackstart.model.results.verdict import Verdict
from blackstart.model.site.site_kind import CONTAINER, TWIN_LIMITS, SiteKind
from blackstart.model.values.durations import format_duration
from blackstart.model.values.text import join_first
from blackstart.predict.power import timeline
from blackstart.predict.power.page import add_forecasts
from blackstart.reports.drill import (
    memory_curve,
    question_table,
    repairs,
    runs,
    timeline_table,
    trend,
)
from blackstart.reports.drill.allure_results import environments
from blackstart.reports.drill.contents import DrillDetails, ReportContents, ReportedDrill
from blackstart.reports.drill.drill_pages import ALL_DRILLS
from blackstart.reports.drill.key_points import describe_gaps, remarks_on_test
from blackstart.reports.drill.latest import count_verdicts, report_headline
from blackstart.reports.drill.service_times import describe_last
from blackstart.reports.findings import card as finding_card
from blackstart.reports.history.hosts import WORST_FIRST
from blackstart.reports.history.links import page_url
from blackstart.reports.history.record import ScenarioHistory
from blackstart.reports.history.status import StatusHeadline
from blackstart.reports.reasons import shorten_reason, without_log_metadata
from blackstart.reports.survival import page as survival_page
from blackstart.reports.titles import drill_title
from blackstart.ui.web import (
    TableLinkCell,
    add_steps,
    bar,
    bullet_list,
    collapsed,
    format_minute,
    headline,
    navigation,
    new_page,
    paragraph,
    relative_url,
    serialise_page,
    table,
)

STYLE = (
    timeline_table.STYLE
    + question_table.STYLE
    + finding_card.STYLE
    + trend.STYLE
    + timeline.STYLE
    + memory_curve.STYLE
    + survival_page.STYLE
    + """
body { max-width: 78rem }
article { border-left: .25rem solid var(--unproven); padding: .125rem 0 .125rem .875rem;
  margin: 1.25rem 0; break-inside: avoid; display: grid; gap: .125rem 2rem;
  grid-template-columns: minmax(0, 19.5rem) minmax(0, 1fr) }
article[data-verdict=fail] { border-color: var(--fail) }
article[data-verdict=pass] { border-color: var(--pass) }
article > header, article > p, article > :is(ul, details, section) { grid-column: 1 / -1 }
article > header { display: flex; flex-wrap: wrap; gap: 0 1rem; align-items: baseline }
article > section { border-top: 1px solid var(--line); margin-top: .5rem; padding-top: .375rem }
article h2 { margin: 0; font-size: 1.0625rem }
article header p:last-child:not(:nth-child(2)) { margin-left: auto }
article p, article ul { margin: .125rem 0 }
article p.took { margin: 0 } .took b { font-size: 1.5rem; line-height: 1.25 }
@media (max-width: 52rem) { article { display: block }
  article header p:last-child:not(:nth-child(2)) { margin-left: 0 } }
"""
)
ID = "blackstart-report"
MARK = f'<body id="{ID}">'
"""The markup that identifies an overview page."""
BRIEF_FROM = 8
"""With this many drills or more, passed ones show all of their targets in one row."""
MOST = 5
"""The maximum number of items that a list shows; the rest are counted."""


@dataclass(frozen=True, slots=True)
class AllureLinks:
    """The link to the Allure page: its file name, and each drill's URL in it by drill id.

    ``missing`` says why it was not generated, and ``served`` whether it needs a web server. If both
    ``missing`` and ``page`` are set, the page is from an earlier report.
    """

    page: str = ""
    places: Mapping[str, str] = field(default_factory=dict)
    missing: str = ""
    served: bool = False


def page(
    contents: ReportContents, allure: AllureLinks, now: datetime, folder: Path = Path()
) -> str:
    """Render the overview page as HTML, for a file in ``folder``."""
    summaries = [drill.details.summary for drill in contents.drills if drill.details is not None]
    sites = ", ".join(site.name for site in contents.sites)
    root, body = new_page(f"blackstart: {sites or 'report'}", STYLE)
    body.set("id", ID)
    body.append(navigation(_list_links(contents, folder)))
    _add_headline(body, contents)
    paragraph(body, " · ".join(filter(None, (sites, f"written {format_minute(now)}"))), "faint")
    _add_allure_link(body, allure)
    is_real, with_site = contents.kind is SiteKind.REAL, len(contents.sites) > 1
    for survival in contents.survival:
        survival_page.add_link(body, survival, with_site=with_site)
    for site in contents.sites:
        if is_real and any(len(line.attempts) > 1 for line in site.lines):
            title = f"Latest results of {site.name}" if with_site else "Latest results"
            runs.add_latest_results(body, title, contents, site.latest)
        repairs.add_findings(
            body, site, site.finding_cards(now.date(), page_url), with_site=with_site
        )
        repairs.add_warnings(body, site)
    lines = {result.drill: line for site in contents.sites for line, result in site.latest}
    for drill in _sort_worst_first(contents.drills):
        name = drill.directory.name
        card = SubElement(body, "article", {"data-verdict": drill.verdict.value, "id": name})
        _fill_drill_card(card, drill, allure, brief=len(contents.drills) >= BRIEF_FROM)
        _add_next_steps(card, drill, contents)
        if name in lines and len(lines[name].attempts) > 1:
            _add_past_runs(SubElement(card, "section"), lines[name], with_times=is_real)
    if gaps := [*describe_gaps(summaries)]:
        bullet_list(collapsed(body, f"What these drills did not compare ({len(gaps)})"), gaps)
    for site in contents.sites:
        runs.add_twin_results(body, site.status.history.twins if site.status else ())
    _add_other_tests(body, contents)
    for survival in contents.survival:
        survival_page.add_survival(body, survival, with_site=with_site)
    add_forecasts(body, contents.forecasts)
    runs.add_other_drills(body, contents)
    by_site = environments(summaries)
    for name, parts in by_site.items():
        title = "Real and stand-in components" + (f": {name}" if len(by_site) > 1 else "")
        table(body, title, (), parts.items())
    return serialise_page(root)


def _list_links(contents: ReportContents, folder: Path) -> Iterator[TableLinkCell]:
    for site in contents.sites:
        if site.status and site.status.page_file:
            url = relative_url(site.status.page_file, folder)
            yield TableLinkCell(f"Status of {site.name}", url)
    yield TableLinkCell("All drills", page_url(ALL_DRILLS))


def headlines(contents: ReportContents) -> list[StatusHeadline]:
    """Return what the top of the overview states; the first and worst is its headline."""
    ordered = sorted(_each_headline(contents), key=lambda own: WORST_FIRST.index(own.verdict))
    return ordered or [StatusHeadline(Verdict.UNPROVEN, "UNPROVEN", "No drill has run")]


def _each_headline(contents: ReportContents) -> Iterator[StatusHeadline]:
    """Yield each site's status, and count the results that are in no site's record."""
    drills = (*contents.drills, *contents.latest_run)
    uncounted = {drill.directory.name: drill.verdict for drill in drills}
    for site in contents.sites:
        attempts = (attempt for line in site.lines for attempt in line.attempts)
        own = {item.drill: item.verdict for item in attempts if item.drill in uncounted}
        if site.status is not None and own:
            yield report_headline(site.status, list(own.values()))
            uncounted = dict(uncounted.items() - own.items())
    if uncounted:
        yield count_verdicts("drill", list(uncounted.values()))
    if contents.tests:
        yield count_verdicts("test", [test.verdict for test in contents.tests])


def _add_headline(body: Element, contents: ReportContents) -> None:
    """Add the worst headline with its reason, then the others, and the latest run."""
    first, *others = headlines(contents)
    left = sum(drill.has_open_fault for drill in contents.drills)
    text = f"{first.text}; FAULTS NOT REVERTED: {left}" if left else first.text
    marks = () if contents.kind is SiteKind.REAL else (contents.kind.value,)
    headline(body, "h1", first.verdict, text, marks)
    if first.word in ("GO", "NO-GO", "RUNNING"):  # the text repeats any other word, such as OVERDUE
        body[-1][0].text = first.word
    if first.detail:
        paragraph(body, shorten_reason(first.detail))
    for other in others:
        paragraph(body, f"{other.word}: {other.text}")
    for site in contents.sites:
        if site.book is not None and site.inventory is None:
            note = f"The inventory of {site.name} cannot be loaded, so only its drills count here."
            paragraph(body, note, "unproven")
    if any(site.status for site in contents.sites) or len(contents.all_drills) > 1:
        _add_latest_run(body, contents)


def _add_latest_run(body: Element, contents: ReportContents) -> None:
    if not contents.latest_run:
        return
    counts = count_verdicts("drill", [drill.verdict for drill in contents.latest_run])
    first = contents.stored[contents.latest_run[0].directory]
    others = contents.latest_run[1:]
    line = SubElement(body, "p", {"class": "latest-run"})
    line.text = f"Latest run, {format_minute(first.attempt.started)}: "
    word = SubElement(line, "b", {"class": counts.verdict.value})
    word.text = "REFUSED" if first.attempt.refused and not others else counts.word
    word.tail = f" {counts.text if others else drill_title(first.scenario, first.targets)}"
    word.tail += ", seen from inside" * (first.attempt.strength.from_inside and not others)


def _add_past_runs(section: Element, line: ScenarioHistory, *, with_times: bool) -> None:
    if with_times:
        paragraph(section, f"{trend.describe_trend(line)}.", "fail" if line.slower else "")
        trend.add_chart(section, line)
        for text in trend.describe_workload_trends(line):
            paragraph(section, f"{text}.")
    runs.add_runs(section, line)


def _sort_worst_first(drills: Iterable[ReportedDrill]) -> list[ReportedDrill]:
    """Sort drills: unreverted faults first, then by verdict, then newest first."""
    newest_first = list(drills)[::-1]
    return sorted(
        newest_first, key=lambda it: (not it.has_open_fault, WORST_FIRST.index(it.verdict))
    )


def _add_allure_link(body: Element, allure: AllureLinks) -> None:
    line = SubElement(body, "p")
    if allure.missing:
        line.text = f"The Allure report (steps, attachments, trends) is missing: {allure.missing}"
        if allure.page:
            link = SubElement(SubElement(body, "p"), "a", href=allure.page)
            link.text = "Allure report from an earlier run"
        return
    SubElement(line, "a", href=allure.page).text = "Every step, attachment and trend"
    line[0].tail = " (Allure; opens from a web server only)" if allure.served else " (Allure)"


def _fill_drill_card(
    card: Element, drill: ReportedDrill, allure: AllureLinks, *, brief: bool
) -> None:
    head = SubElement(card, "header")
    details = drill.details
    if details is None:
        headline(head, "h2", drill.verdict, drill.directory.name)
        paragraph(card, drill.reason)
        return
    summary = details.summary
    title = drill_title(summary.scenario, summary.targets)
    headline(head, "h2", drill.verdict, title, details.marks)
    done = f"{summary.scenario} on {summary.site}"
    about = f"{done}, {format_minute(datetime.fromisoformat(summary.started))}"
    reason = without_log_metadata(drill.reason)
    if drill.verdict is Verdict.PASS:
        paragraph(head, f"{about}: {reason}", "faint")
    else:
        paragraph(head, about, "faint")
        paragraph(card, reason, "fail" if drill.has_open_fault else "")
    for remark in remarks_on_test(summary):
        paragraph(card, remark, "faint")
    _add_drill_links(head, drill, allure)
    question_table.add_questions(card, details.rows)
    left = card if details.timeline is None else SubElement(card, "div")
    _add_recovery_time(left, details)
    if summary.strength.qualifies_result:
        paragraph(left, f"Strength: {summary.formatted_strength}", "faint")
    _add_monitors(left, details)
    for aspect in summary.strength.untested:
        paragraph(left, f"Untested: {aspect}", "faint")
    for item in summary.invariants:
        if item.name == ADDRESSES_RETURN:
            paragraph(left, f"Addresses: {item.reason}")
    if (score := details.gist.facts.score) is not None:
        paragraph(left, str(score), "faint")
    if details.timeline is not None:
        right = SubElement(card, "div")
        timeline_table.draw(right, details.timeline, brief=brief and drill.verdict is Verdict.PASS)
        if details.memory is not None and summary.memory is not None:
            paragraph(right, f"Memory of {summary.memory.describe()}", "faint")
            right.append(memory_curve.draw(details.memory))
    _add_differences(card, details)


def _add_monitors(body: Element, details: DrillDetails) -> None:
    summary = details.summary
    if summary.monitors is not None:
        paragraph(body, f"Alerting: {summary.alerting.text}")
        for warning in (*summary.monitors.warnings, *summary.alerting.warnings):
            paragraph(body, f"Warning: {warning}", "unproven")
        if summary.monitors.gaps:
            paragraph(body, f"Monitors {summary.monitors.describe_gaps()}", "faint")


def _add_differences(card: Element, details: DrillDetails) -> None:
    summary = details.summary
    if rows := [row for host in summary.hosts for row in host.table]:
        table(collapsed(card, f"Differences after the drill ({len(rows)})"), "", COLUMNS, rows)
    unmeasured = [it.distrusted for it in summary.probes if it.distrusted is not None]
    if unmeasured:
        paragraph(card, f"Not measured: {join_first(unmeasured, MOST, '; ')}", "faint")


def _add_next_steps(card: Element, drill: ReportedDrill, contents: ReportContents) -> None:
    """Add what to do after a drill. Its tracked findings have their own cards for that."""
    if drill.details is None:
        return
    gist, books = drill.details.gist, (site.status.book for site in contents.sites if site.status)
    findings = [finding for book in books for finding in book.findings_of(drill.directory.name)]
    steps = (*gist.to_do, *(() if findings else gist.repairs))
    add_steps(card, (step._replace(text=without_log_metadata(step.text)) for step in steps))
    for finding in findings:
        line = SubElement(card, "p")
        if finding.closed is None:
            line = SubElement(line, "a", href=f"#finding-{finding.id}")
        line.text = f"Finding {finding.id}, {finding.subject}: {finding.state.label}"


def _add_recovery_time(body: Element, details: DrillDetails) -> None:
    """Add a drill's recovery time, and a bar that compares it with its objective (RTO)."""
    facts = details.gist.facts
    took_s, budget_s = facts.recovery_s, facts.budget.seconds
    if len(facts.faults) > 1:
        paragraph(body, f"Faults: {facts.describe_faults()}.", "faint")
    if facts.restarted:
        paragraph(body, f"The undo {facts.describe_restarts()}.")
    if details.summary.twin:
        paragraph(body, TWIN_LIMITS, "faint")
        return
    if limits := details.summary.environment.get(CONTAINER):
        paragraph(body, f"Limits: {limits}.", "faint")
    if took_s is None:
        paragraph(body, f"Recovery: {details.gist.recovery}.")
        if details.rows and details.summary.verdict is not Verdict.PASS:
            paragraph(body, f"Times since {details.origin}.", "faint")
        return
    late = took_s > budget_s
    line = SubElement(body, "p", {"class": "took"})
    line.text = "Recovered in "
    shown = SubElement(line, "b", {"class": "fail"} if late else {})
    shown.text = format_duration(took_s)
    shown.tail = f", {'TOO LATE: ' if late else ''}budget {format_duration(budget_s)}"
    bar(body, took_s / budget_s, f"{took_s / budget_s:.0%} of the objective")
    paragraph(body, f"Times since {details.origin}. {facts.budget.explain()}".strip(), "faint")
    if last := describe_last(details.summary, took_s):
        paragraph(body, f"The last was {last}.", "faint")
    if details.hold_note:
        paragraph(body, details.hold_note, "faint")


def _add_drill_links(body: Element, drill: ReportedDrill, allure: AllureLinks) -> None:
    """Add links to the drill's own page and to its entry in the Allure page."""
    name = drill.directory.name
    line = SubElement(body, "p", {"class": "faint"})
    SubElement(line, "a", href=page_url(name)).text = "Full results"
    test = drill.details.summary.decided_in if drill.details else name
    if test in allure.places:
        line[0].tail = " · "
        SubElement(line, "a", href=allure.places[test]).text = "Steps and files"


def _add_other_tests(body: Element, contents: ReportContents) -> None:
    """Add a table of the tests without a drill, such as checks, that did not pass."""
    wrong = sorted(
        (it for it in contents.tests if it.verdict is not Verdict.PASS),
        key=lambda it: WORST_FIRST.index(it.verdict),
    )
    rows = ((it.verdict.value, it.name, shorten(it.reason, 400)) for it in wrong)
    table(body, "Other tests", ("", "test", "reason"), rows)
    if contents.skipped:
        paragraph(body, f"Skipped tests: {contents.skipped}.", "faint")
