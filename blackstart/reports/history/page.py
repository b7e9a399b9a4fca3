"""The status page: one HTML file without requests, for one site or several."""

import base64
import hashlib
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from datetime import UTC, datetime
from pathlib import Path
from xml.etree.ElementTree import Element, SubElement

from blackstart.errors import JournalError
from blackstart.model.repairs.display import Step
from blackstart.model.results.finding import Finding
from blackstart.model.results.verdict import Verdict
from blackstart.model.results.verify_result import ClusterStatus, ObservedBoot
from blackstart.model.site.site_kind import TWIN_LIMITS
from blackstart.model.values.ages import format_date_and_age
from blackstart.model.values.durations import format_duration
from blackstart.model.values.text import count
from blackstart.observe.clusters.rules import MemberLossOutcome, join_names
from blackstart.predict.power import timeline
from blackstart.predict.power.page import add_forecasts, forecast_path
from blackstart.reports.drill.directory import read_directory
from blackstart.reports.drill.key_points import explain_verdict
from blackstart.reports.drill.summary import summary_of
from blackstart.reports.drill.twin_drills import drill_directory
from blackstart.reports.findings import card as finding_card
from blackstart.reports.findings.table import urgent_first
from blackstart.reports.findings.tracked_finding import ON_TWINS
from blackstart.reports.history import page_style
from blackstart.reports.history.answers import answer_reboots, describe_proof
from blackstart.reports.history.hosts import WORST_FIRST, HostTestHistory, VerificationMethod
from blackstart.reports.history.links import INDEX, page_url
from blackstart.reports.history.proofs import LAPSES, ProofState, ScenarioProof
from blackstart.reports.history.record import DrillHistoryEntry, ScenarioHistory
from blackstart.reports.history.services import service_rows
from blackstart.reports.history.status import MAX_NAMES, StoredSiteStatus
from blackstart.reports.history.table import (
    FLAKY,
    forecast_accuracy,
    forecast_warnings,
    latest_result_word,
    slower_recoveries,
    undrilled_faults,
)
from blackstart.reports.history.verifications import VerifyRunRecord
from blackstart.reports.reasons import shorten_reason
from blackstart.reports.survival import page as survival_page
from blackstart.reports.survival.collect import survival_of_site
from blackstart.reports.survival.model import ServiceSurvivalTable
from blackstart.reports.titles import drill_title, operation_title
from blackstart.runtime.invocation import blackstart_command, inventory_file
from blackstart.ui.web import (
    TableLinkCell,
    add_steps,
    bar,
    bullet_list,
    collapsed,
    format_minute,
    navigation,
    new_page,
    paragraph,
    relative_url,
    serialise_page,
    table,
)

STRIP_LENGTH = 30
MAX_FINDINGS = 8
"""The number of findings that are shown unfolded."""
BRIEF = 220
"""The maximum length of a reason on the first screen."""
NONE = "none"
"""The ``data-verdict`` of something that has no result."""
STATES: Mapping[tuple[VerificationMethod | None, Verdict], str] = {
    (VerificationMethod.CHECKS, Verdict.PASS): "No known problem",
    (VerificationMethod.TWIN, Verdict.PASS): "Its twin booted",
    (VerificationMethod.REBOOT, Verdict.PASS): "Came back from a reboot",
    (VerificationMethod.DRILL, Verdict.PASS): "Came back in a drill",
    (VerificationMethod.CHECKS, Verdict.FAIL): "Not safe to reboot",
    (VerificationMethod.TWIN, Verdict.FAIL): "Its twin failed",
    (VerificationMethod.REBOOT, Verdict.FAIL): "Did not fully come back",
    (VerificationMethod.DRILL, Verdict.FAIL): "Failed a drill",
}
LIMITS: Mapping[VerificationMethod | None, str] = {
    VerificationMethod.CHECKS: "Checks only: the host was not booted.",
    VerificationMethod.TWIN: "The hardware was not tested.",
    None: "There is no evidence yet.",
}
LEGEND = (
    "Checks read a host's configuration. A twin boots a copy of its disks. "
    "A drill reboots the host itself; a drill on twins counts as a twin. "
    "Recovery times exclude the time for which a fault was held."
)
_LABELS = {
    MemberLossOutcome.SAFE: "Can lose",
    MemberLossOutcome.DEGRADED: "Cannot lose now",
    MemberLossOutcome.NOT_REDUNDANT: "Stops without",
    MemberLossOutcome.UNSEEN: "Not known for",
    MemberLossOutcome.UNKNOWN: "Unproven for",
}
RELOAD_S = 300
SCRIPT = """
function markStale() {
  for (const site of document.querySelectorAll("[data-stale-after]:not(.stale)")) {
    if (Date.parse(site.dataset.staleAfter) > Date.now()) continue;
    site.classList.add("stale");
    document.title = document.title.replace(/^(GO|PASS):/, "STALE:");
    const banner = site.querySelector(".banner");
    if (banner.dataset.verdict === "pass") {
      banner.dataset.verdict = "unproven";
      const heading = banner.querySelector("h1");
      heading.firstChild.textContent = "STALE";
      heading.lastChild.textContent = " The status is not known";
      banner.replaceChildren(heading);
    }
    banner.appendChild(document.createElement("p")).textContent =
      "The watch has stopped updating this page, so everything on it may be out of date.";
  }
}
markStale();
setInterval(markStale, 10000);
"""


def page(sites: Sequence[StoredSiteStatus], now: datetime, folder: Path | None = None) -> str:
    """Render the page, with the site in the worst state first.

    If it is for a file in ``folder``, it links to the reports.
    """
    ordered = sorted(sites, key=lambda site: WORST_FIRST.index(site.headline.verdict))
    names = ", ".join(site.inventory.site for site in ordered)
    title = f"{ordered[0].headline.word}: {names} - blackstart"
    style = timeline.STYLE + finding_card.STYLE + page_style.STYLE + survival_page.STYLE
    root, body = new_page(title, style)
    for site in ordered:
        section = _add_element(body, "section", "site")
        if site.stale_after is not None:
            section.set("data-stale-after", site.stale_after.isoformat(timespec="seconds"))
        report = _find_report(site, folder)
        _add_banner(section, site, now)
        _add_answers(section, site, report)
        tiles = _add_element(section, "div", "tiles")
        for host in site.hosts:
            _add_host_tile(tiles, host, site.decision.unseen if site.decision else ())
        _add_findings_section(section, site, report)
        _add_clusters_section(section, site)
        survival = ServiceSurvivalTable(site=site.inventory.site)
        if site.history.lines:
            survival = survival_of_site(site.inventory, site.drills, site.today)
        _add_services_section(section, site, survival)
        survival_page.add_survival(section, survival)
        _add_history_section(section, site, report)
        _add_appendix(section, site)
    paragraph(SubElement(body, "footer"), LEGEND, "faint")
    if any(site.stale_after for site in sites):
        add_staleness_script(root, body)
    return serialise_page(root)


def _find_report(site: StoredSiteStatus, folder: Path | None) -> str:
    """Return the address of the folder of a site's report, or ``""``.

    A page outside the site's directory is probably served without the report.
    """
    reports = site.drills.resolve().parent
    if folder is None or not folder.resolve().is_relative_to(reports.parent):
        return ""
    return relative_url(reports / "html", folder) if (reports / "html" / INDEX).exists() else ""


def _add_element(
    parent: Element, tag: str, kind: str = "", text: str = "", verdict: str = ""
) -> Element:
    attributes = {"class": kind, "data-verdict": str(verdict)}
    element = SubElement(parent, tag, {key: value for key, value in attributes.items() if value})
    element.text = text
    return element


def _add_banner(parent: Element, site: StoredSiteStatus, now: datetime) -> None:
    top = _add_element(parent, "div", "top")
    _add_element(top, "b", text=site.inventory.site)
    _add_element(top, "span", "faint", f"Updated {format_minute(now)}")
    headline = site.headline
    banner = _add_element(parent, "header", "banner", verdict=headline.verdict)
    word = _add_element(SubElement(banner, "h1"), "span", headline.verdict.value, headline.word)
    word.tail = f" {headline.text}"
    if headline.detail:
        paragraph(banner, shorten_reason(headline.detail, BRIEF))
    if any(it.open_faults and not it.simulated for ln in site.history.lines for it in ln.attempts):
        _add_command_hint(banner, "Revert it", "recover", site)
    elif not site.verified.runs and _lacks_host_results(site):
        _add_command_hint(banner, "Check the hosts", "verify", site)


def _lacks_host_results(site: StoredSiteStatus) -> bool:
    """Return whether the banner is unproven for a reason that ``verify`` could remove."""
    headline = site.headline
    return bool(site.problems) and headline.verdict is Verdict.UNPROVEN and not headline.of_drills


def _add_command_hint(parent: Element, label: str, words: str, site: StoredSiteStatus) -> None:
    command = blackstart_command(words, inventory=site.inventory_file or inventory_file())
    add_steps(parent, [Step(label, command=command)])


def _add_answers(parent: Element, site: StoredSiteStatus, report: str) -> None:
    """Say whether a reboot is safe, when the drills last passed, and what is open."""
    answers, name = _add_element(parent, "dl", "card answers"), site.inventory.site
    findings = site.book.open_findings
    active = sum(not finding.acceptance_reason(site.inventory, site.today) for finding in findings)
    proofs = sorted(site.proofs, key=lambda proof: WORST_FIRST.index(proof.verdict))
    reboots = [
        (
            answer.verdict,
            f"{answer.word} for {answer.nodes}",
            shorten_reason(answer.reason, BRIEF // 2),
        )
        for answer in answer_reboots(site, format_date_and_age)
    ]
    drills = [
        (
            proof.verdict,
            drill_title(proof.line.scenario, proof.line.targets),
            describe_proof(proof, site.now, format_date_and_age),
        )
        for proof in proofs
    ]
    problems = [(problem.verdict, problem.text, "") for problem in site.other_problems]
    if active:
        verdict = Verdict.FAIL if site.blockers else Verdict.UNPROVEN
        problems.insert(0, (verdict, count(active, "finding"), ""))
    for label, rows in (("Reboot", reboots), ("Drills", drills), ("Open", problems)):
        _add_element(answers, "dt", text=label)
        cell = _add_element(answers, "dd", label.lower())
        for verdict, state, text in rows[:MAX_NAMES]:
            line = _add_element(cell, "p", verdict=verdict)
            _add_element(line, "b", "state", state).tail = text and f": {text}"
        if len(rows) > MAX_NAMES or not rows:
            paragraph(cell, f"and {len(rows) - MAX_NAMES} more" if rows else "none", "faint")
    links = [TableLinkCell("Findings", f"#findings-{name}")] * bool(findings)
    links.append(TableLinkCell("History", f"#history-{name}"))
    links += [TableLinkCell(f"Report of {name}", f"{report}/{INDEX}")] * bool(report)
    parent.append(navigation(links))


def _add_host_tile(parent: Element, host: HostTestHistory, unproven: Sequence[Finding]) -> None:
    """Add a host's tile. ``unproven`` has the site's checks without a result, for any operation."""
    tile = _add_element(parent, "div", "card tile", verdict=host.verdict)
    _add_element(tile, "h2", text=host.name)
    decisive = host.result
    state = STATES.get((host.deciding_test_method, host.verdict), "Unproven")
    if decisive is not None and decisive.power_cut_only:
        state = "Not safe in a power cut"
    _add_element(tile, "p", "state", state)
    reason = decisive.reason if decisive else ""
    paragraph(
        tile, shorten_reason(reason, BRIEF) or LIMITS.get(host.deciding_test_method, ""), "faint"
    )
    methods = _add_element(tile, "dl", "methods")
    for method in VerificationMethod:
        found = host.results.get(method)
        if found is None and method is VerificationMethod.REBOOT:
            continue
        kind = "decides" if method is host.deciding_test_method else ""
        verdict = found.verdict if found else NONE
        text = found.verdict.value if found else "not run"
        gaps = sum(finding.target == host.name for finding in unproven)
        if method is VerificationMethod.CHECKS and verdict is Verdict.PASS and gaps:
            verdict = Verdict.UNPROVEN
            text = f"pass for a reboot; {gaps} unproven"
        cell = _add_element(methods, "div", kind, verdict=verdict)
        _add_element(cell, "dt", text=method.capitalize())
        _add_element(cell, "dd", text=text)
        if found is not None:
            _add_element(cell, "dd", text=f"{found.at.astimezone(UTC):%Y-%m-%d}").set(
                "title", format_minute(found.at)
            )


def _add_clusters_section(parent: Element, site: StoredSiteStatus) -> None:
    """Show for each cluster which hosts it can lose, as the latest ``verify`` found it."""
    if site.last is None or not site.last.clusters:
        return
    _add_element(parent, "h2", text="Clusters")
    card = _add_element(parent, "div", "card services")
    for cluster in site.last.clusters:
        summary = summarise_cluster(cluster)
        row = _add_element(card, "div", "service", verdict=summary.verdict)
        _add_element(row, "b", "state", summary.title)
        for text in summary.lines:
            paragraph(row, shorten_reason(text), "faint")
    paragraph(parent, f"As of {format_minute(site.last.taken_at)}, one host at a time.", "faint")


def _add_services_section(
    parent: Element, site: StoredSiteStatus, survival: ServiceSurvivalTable
) -> None:
    """List each host's services. Among several hosts, those without a problem are folded."""
    names = dict.fromkeys((*site.inventory.nodes, *site.inventory.guests, site.inventory.site))
    hosts = {name: rows for name in names if (rows := service_rows(site, name, survival))}
    if hosts:
        _add_element(parent, "h2", text="Services")
    for host, rows in hosts.items():
        failed = sum(it.verdict is Verdict.FAIL for it in rows)
        label = f"{host}: {count(len(rows), 'service')}" + f", {failed} with a problem" * bool(
            failed
        )
        details = collapsed(parent, label)
        if failed or len(hosts) == 1:
            details.set("open", "")
        card = _add_element(details, "div", "card services")
        for it in rows:
            row = _add_element(card, "div", "service", verdict=it.verdict)
            _add_element(row, "b", "state", it.name.removesuffix(".service"))
            day = f", {it.at.astimezone(UTC):%Y-%m-%d}" if it.at else ""
            paragraph(row, it.text + day, "faint")
            if it.at:
                row.set("title", format_minute(it.at))


def _add_history_section(parent: Element, site: StoredSiteStatus, report: str) -> None:
    """Add a row for ``verify`` and for each scenario, the worst first."""
    _add_element(parent, "h2", text="History").set("id", f"history-{site.inventory.site}")
    rows = _add_element(parent, "div", "card rows")
    if site.verified.runs:
        _add_verify_row(rows, site.verified.runs)
    for host in dict.fromkeys(it.host for it in site.book.boots):
        _add_reboot_row(rows, [it for it in site.book.boots if it.host == host])
    proofs = {_key_of(proof.line): proof for proof in site.proofs}
    for line in site.history.lines:
        if proof := proofs.get(_key_of(line)):
            _add_drill_row(rows, site, line, proof, report)
    for line in site.history.twins:
        _add_drill_row(rows, site, line, None, "")
    rows[:] = sorted(rows, key=lambda row: WORST_FIRST.index(Verdict(row.attrib["data-verdict"])))
    if not site.history.lines:
        label = f"No {'real ' * bool(site.history.twins)}drills yet. Plan the first one"
        _add_command_hint(rows, label, "drill --plan", site)
    for run in site.history.missed:
        row = _add_element(rows, "p", verdict=Verdict.UNPROVEN)
        _add_element(
            row, "span", "tag", "MISSED"
        ).tail = f" {run.schedule}, {run.seen:%Y-%m-%d}: {run.why}"
    for error in (*site.errors, *site.history.unreadable):
        row = _add_element(rows, "p", verdict=Verdict.UNPROVEN)
        _add_element(row, "span", "tag", "UNREADABLE").tail = f" {error}"


def _key_of(line: ScenarioHistory) -> tuple[str, ...]:
    return line.scenario, line.fault, *line.targets


def _add_history_row(
    parent: Element, verdict: Verdict, word: str, title: str, subtitle: str
) -> Element:
    row = _add_element(parent, "div", "run", verdict=verdict)
    label = SubElement(row, "div")
    _add_element(SubElement(label, "h3"), "span", "tag", word.upper()).tail = f" {title}"
    paragraph(label, subtitle, "faint")
    return row


def _add_verdict_strip(parent: Element, results: Sequence[tuple[str, str]]) -> None:
    """Add a bar for each verdict, with its tooltip; the latest is on the right."""
    shown = results[-STRIP_LENGTH:]
    strip = _add_element(parent, "div", "strip")
    summary = ", ".join(verdict for verdict, _ in shown)
    strip.attrib |= {"role": "img", "aria-label": f"Results, oldest first: {summary}"}
    for _ in range(STRIP_LENGTH - len(shown)):
        SubElement(strip, "span")
    for verdict, tooltip in shown:
        _add_element(strip, "span", verdict=verdict).set("title", tooltip)


def _add_verify_row(parent: Element, runs: Sequence[VerifyRunRecord]) -> None:
    def describe_scope(run: VerifyRunRecord) -> str:
        method = "checks and twin" if run.twin else "checks"
        return f"{method}, for {operation_title(run.act)}" if run.act else method

    last = runs[-1]
    row = _add_history_row(
        parent,
        last.verdict,
        last.decision,
        "Verify",
        f"{format_minute(last.at)}; {describe_scope(last)}",
    )
    _add_verdict_strip(
        row,
        [
            (it.verdict, f"{format_minute(it.at)}: {it.decision}; {describe_scope(it)}")
            for it in runs
        ],
    )
    if last.reason:
        paragraph(row, shorten_reason(last.reason))


def _add_reboot_row(parent: Element, boots: Sequence[ObservedBoot]) -> None:
    last = boots[-1]
    title = f"Observed reboot of {last.host}"
    row = _add_history_row(parent, last.verdict, last.verdict, title, format_minute(last.at))
    _add_verdict_strip(row, [(it.verdict, it.summary) for it in boots])
    paragraph(row, last.summary)


def _add_drill_row(
    parent: Element,
    site: StoredSiteStatus,
    line: ScenarioHistory,
    proof: ScenarioProof | None,
    report: str,
) -> None:
    """Add a scenario's row. One on twins has no ``proof``."""
    last = line.reported_drill
    title = drill_title(line.scenario, line.targets) + " (simulated)" * last.simulated
    subtitle = "; ".join(filter(None, (format_minute(last.started), last.strength.describe())))
    if last is not line.newest_drill:
        subtitle += f"; a weaker drill passed {format_minute(line.newest_drill.started)}"
    elif last.verdict is not Verdict.PASS:
        subtitle += (
            f"; last passed {format_minute(line.last_passed_at)}"
            if line.last_passed_at
            else "; never passed"
        )
    if proof is None:
        row = _add_history_row(
            parent, line.verdict, latest_result_word(line), title + ON_TWINS, subtitle
        )
    else:
        word = "not run" if last.not_run and proof.state is ProofState.UNPROVEN else proof.state
        row = _add_history_row(parent, proof.verdict, word, title, subtitle)
    if report:
        SubElement(row[0], "a", href=f"{report}/{page_url(last.drill)}").text = "Full results"
    row[0].set("title", line.scenario)
    _add_verdict_strip(row, [(it.verdict, _attempt_tooltip(it)) for it in line.attempts])
    if proof is None:
        paragraph(SubElement(row, "div"), TWIN_LIMITS, "faint")
    else:
        _add_recovery_time(SubElement(row, "div"), last)
    if proof is not None and proof.state in LAPSES:
        paragraph(row, f"This drill {LAPSES[proof.state]}.", "unproven")
    for note in _drill_row_notes(site, line):
        paragraph(row, shorten_reason(note))


def _attempt_tooltip(attempt: DrillHistoryEntry) -> str:
    text = (
        f"{format_minute(attempt.started)}: {attempt.verdict}{' (simulated)' * attempt.simulated}"
    )
    if attempt.strength.qualifies_result:
        text += f" with {attempt.strength.describe()}"
    if attempt.recovery_s is None:
        return text
    scope = " with all compared services" if attempt.measure == "services" else ""
    return f"{text}, recovered in {format_duration(attempt.recovery_s)}{scope}"


def _add_recovery_time(parent: Element, attempt: DrillHistoryEntry) -> None:
    """Add the recovery time, and a bar that compares it with its objective (RTO)."""
    objective, took_s = format_duration(attempt.applied_budget_s), attempt.recovery_s
    if took_s is None:
        reason = f", because {attempt.no_time_reason}" if attempt.no_time_reason else ""
        paragraph(parent, f"No recovery time{reason}; objective {objective}", "took")
        return
    late = took_s > attempt.applied_budget_s
    time = _add_element(
        _add_element(parent, "p", "took"), "b", "fail" * late, format_duration(took_s)
    )
    time.tail = f" {'exceeds the' if late else 'of the'} {objective} objective"
    share = took_s / attempt.applied_budget_s
    bar(parent, share, f"Recovery took {share:.0%} of the objective")


def _drill_row_notes(site: StoredSiteStatus, line: ScenarioHistory) -> Iterator[str]:
    if line.reported_drill.verdict is not Verdict.PASS:
        yield _root_cause_of(site, line.reported_drill)
    yield from slower_recoveries(line)
    if line.flaky:
        yield FLAKY


def _root_cause_of(site: StoredSiteStatus, attempt: DrillHistoryEntry) -> str:
    """Return the root cause of a verdict, or the stored reason if the drill's files are damaged."""
    try:
        recorded = read_directory(drill_directory(site.drills, attempt.drill))
        summary = summary_of(recorded)
    except JournalError, OSError, ValueError, LookupError:
        return attempt.reason
    is_amended = summary.verdict is not attempt.verdict  # by later evidence
    return attempt.reason if is_amended else explain_verdict(recorded, summary)


def _add_findings_section(parent: Element, site: StoredSiteStatus, report: str) -> None:
    """Add the open findings; accepted ones and the tail of a long list are folded."""
    findings = urgent_first(site.book.open_findings, site.inventory, site.today)
    if not findings:
        return
    active = [it for it in findings if not it.acceptance_reason(site.inventory, site.today)]
    rest, accepted = active[MAX_FINDINGS:], findings[len(active) :]
    heading = _add_element(parent, "h2", text=f"Open findings ({len(active)})")
    heading.set("id", f"findings-{site.inventory.site}")
    drills = {attempt.drill for line in site.history.lines for attempt in line.attempts}
    cards = finding_card.FindingCards(
        site.today,
        site.inventory,
        site.inventory_file or inventory_file(),
        site.drills.absolute(),
        lambda drill: f"{report}/{page_url(drill)}" if report and drill in drills else "",
    )
    for label, group in (
        ("", active[:MAX_FINDINGS]),
        (f"{len(rest)} more", rest),
        (f"{len(accepted)} accepted in the inventory", accepted),
    ):
        if group:
            holder = collapsed(parent, label) if label else parent
            for finding in group:
                cards.add(
                    holder,
                    finding,
                    site.verified.fixes.get(finding.claim, {}).get(finding.target, ""),
                )


def _add_appendix(parent: Element, site: StoredSiteStatus) -> None:
    history = site.history
    if site.inventory.supplies:
        add_forecasts(parent, [forecast_path(site.drills, history.site)])
    if undrilled := undrilled_faults(history):
        details = collapsed(parent, f"Permitted but never drilled ({len(history.undrilled)})")
        bullet_list(details, (f"{target}: {faults}" for target, faults in undrilled.items()))
    if accuracy := list(forecast_accuracy(history)):
        details = collapsed(parent, "Accuracy of the outage forecasts")
        table(details, "", ("drills", "result"), accuracy)
    for warning in forecast_warnings(history):
        paragraph(parent, warning, "unproven")


@dataclass(frozen=True, slots=True)
class ClusterSummary:
    """One cluster's row. It fails only if the cluster has lost redundancy that it should have."""

    title: str
    verdict: Verdict
    lines: tuple[str, ...]


def summarise_cluster(cluster: ClusterStatus) -> ClusterSummary:
    """Return a line for each outcome, with its hosts and, unless it is safe, the first reason."""
    lines = []
    for outcome, label in _LABELS.items():
        if losses := [loss for loss in cluster.without if loss.outcome == outcome]:
            reason = "" if outcome is MemberLossOutcome.SAFE else f" ({losses[0].reason})"
            lines.append(f"{label}: {join_names(loss.host for loss in losses)}{reason}")
    outcomes = {loss.outcome for loss in cluster.without}
    verdict = Verdict.PASS if outcomes == {MemberLossOutcome.SAFE} else Verdict.UNPROVEN
    title = cluster.title.removeprefix("the ")
    return ClusterSummary(
        title, Verdict.FAIL if MemberLossOutcome.DEGRADED in outcomes else verdict, tuple(lines)
    )


def add_staleness_script(root: Element, body: Element) -> None:
    """Add the script, allow only it to run, and make an open page reload itself."""
    digest = base64.b64encode(hashlib.sha256(SCRIPT.encode()).digest()).decode()
    for policy in root.iterfind("head/meta[@http-equiv='Content-Security-Policy']"):
        policy.attrib["content"] += f"; script-src 'sha256-{digest}'"
    SubElement(root[0], "meta", {"http-equiv": "refresh", "content": str(RELOAD_S)})
    SubElement(body, "script").text = SCRIPT
