"""The HTML page with a drill's full results; it works offline and prints on paper.

It is built as an element tree, so that text from the site is always escaped.
"""

from collections.abc import Iterable
from xml.etree.ElementTree import Element, SubElement

from blackstart.drills.safety.journal_steps import BackupsKnown, GuardAnswer, PeopleTold
from blackstart.model.hypervisors.restore_points import UPGRADE_JUDGEMENT
from blackstart.model.site.site_kind import TWIN_LIMITS
from blackstart.model.values.durations import format_duration
from blackstart.predict.forecast import report as forecast
from blackstart.reports.drill import question_table, service_times, timeline_table
from blackstart.reports.drill.annotations import add_annotations
from blackstart.reports.drill.directory import RecordedDrill, service_logs
from blackstart.reports.drill.facts import facts_of
from blackstart.reports.drill.key_points import (
    describe_gaps,
    describe_updates,
    hold_note,
    key_points_of,
    remarks_on_test,
)
from blackstart.reports.drill.questions import rows_of_drill
from blackstart.reports.drill.recovery_times import GuestRecovery
from blackstart.reports.drill.summary import DrillSummary
from blackstart.reports.findings.tracked_finding import TrackedFinding
from blackstart.reports.history.record import MissedScheduledRun
from blackstart.ui.web import (
    Row,
    add_steps,
    bar,
    headline,
    new_page,
    paragraph,
    serialise_page,
    table,
)

TO_DO = "to-do"
"""The ID of the section with the steps after the drill."""


def page(
    recorded: RecordedDrill,
    summary: DrillSummary,
    standing: str = "",
    findings: Iterable[TrackedFinding] = (),
    missed: Iterable[MissedScheduledRun] = (),
) -> str:
    """Render the HTML page of one drill; see ``build_page``."""
    return serialise_page(build_page(recorded, summary, standing, findings, missed))


def build_page(
    recorded: RecordedDrill,
    summary: DrillSummary,
    standing: str = "",
    findings: Iterable[TrackedFinding] = (),
    missed: Iterable[MissedScheduledRun] = (),
) -> Element:
    """Build the page of one drill.

    - ``standing``: its position among the site's drills, if known.
    - ``findings``: the site's open findings, and those that this drill closed.
    - ``missed``: the scheduled runs that never began.
    """
    title = f"{summary.kind.prefix}{summary.scenario} on {summary.site}"
    root, body = new_page(title, timeline_table.STYLE + question_table.STYLE)
    _add_verdict_section(body, recorded, summary)
    table(body, "Scope", (), _scope_rows(recorded, summary, standing))
    table(
        body,
        "Recovery against its objective (RTO)",
        ("guest", "recovered after", "result"),
        [
            (item.guest, _format_recovery_time(item), _describe_guest_result(item))
            for item in summary.guests
            if not summary.twin
        ],
    )
    score = facts_of(summary, recorded.directory).score
    table(
        body,
        f"Forecast: {score}",
        ("subject", "forecast", "recovered after", "result", "source"),
        forecast.score_table_rows(summary.forecast, score),
    )
    timeline = timeline_table.timeline_of(recorded, summary)
    if timeline is not None:
        SubElement(body, "h2").text = "Timeline"
        timeline_table.draw(body, timeline)
    table(
        body,
        "Results",
        ("", "invariant", "target", "evidence"),
        [
            (
                "n/a" if result.not_applicable else result.verdict.value,
                result.name,
                result.target,
                result.reason,
            )
            for result in summary.invariants
        ],
    )
    add_annotations(body, recorded.directory)
    for heading, file in service_logs(recorded.directory).items():
        SubElement(body, "h2").text = heading
        SubElement(SubElement(body, "p"), "code").text = file.read_text(errors="replace")
    table(body, "Gaps", (), [(gap,) for gap in describe_gaps([summary])])
    table(body, service_times.TITLE, service_times.COLUMNS, service_times.table_rows(summary))
    for item in summary.invariants:
        if item.name == UPGRADE_JUDGEMENT:
            table(body, f"The upgrade of {item.target}", (), [(it,) for it in item.evidence])
    table(
        body,
        "What else changed",
        ("fact", "before", "after", "accepted because"),
        [(it.path, it.before, it.after, it.tolerated or "") for it in summary.differences],
    )
    table(
        body,
        "Findings and their owners",
        ("finding", "problem", "since", "owner", "due"),
        [_finding_row(item) for item in findings],
    )
    table(
        body,
        "Notifications",
        ("sent", "message", "service", "delivered"),
        () if summary.twin else _notification_rows(recorded),
    )
    table(
        body,
        "Backups known before the drill",
        ("backup of", "newest", "age", "objective (RPO)"),
        () if summary.twin else _backup_rows(recorded),
    )
    table(
        body,
        "Missed scheduled runs",
        ("schedule", "noticed", "why"),
        [(it.schedule, f"{it.seen:%Y-%m-%d %H:%M} UTC", it.why) for it in missed],
    )
    table(body, "Guards before the drill", ("guard", "answer"), _guard_rows(recorded))
    table(body, "Assumptions", (), _assumption_rows(summary))
    return root


def _add_verdict_section(body: Element, recorded: RecordedDrill, summary: DrillSummary) -> None:
    """Add the top of the page: the verdict, its cause, the recovery time, and what to do."""
    gist = key_points_of(recorded, summary)
    title = f"{summary.scenario} on {summary.site}"
    headline(body, "h1", summary.verdict, title, recorded.verdict_qualifiers)
    paragraph(body, gist.cause)
    for remark in remarks_on_test(summary):
        paragraph(body, remark)
    question_table.add_questions(body, rows_of_drill(recorded, summary))
    if gist.facts.restarted:
        paragraph(body, f"The undo {gist.facts.describe_restarts()}.")
    if summary.twin:
        paragraph(body, f"The real site was not tested. {TWIN_LIMITS}")
    paragraph(body, f"Recovery (RTO): {gist.recovery}.")
    if gist.share is not None:
        bar(body, gist.share, f"{gist.share:.0%} of the objective")
    if note := hold_note(recorded, gist.facts):
        paragraph(body, note, "faint")
    if gist.to_do or gist.repairs:
        section = SubElement(body, "section", id=TO_DO)
        SubElement(section, "h2").text = "What to do"
        add_steps(section, (*gist.to_do, *gist.repairs))


def _scope_rows(recorded: RecordedDrill, summary: DrillSummary, standing: str) -> Iterable[Row]:
    if summary.test_id:
        yield "test", summary.test_id
    yield "fault", facts_of(summary, recorded.directory).describe_faults()
    yield from (("update", text) for text in describe_updates(summary))
    if summary.strength.qualifies_result:
        yield "strength", summary.formatted_strength
    if summary.strength.untested:
        yield "untested", "; ".join(summary.strength.untested)
    yield (
        "started",
        f"{summary.formatted_start_time}, ran for {format_duration(summary.duration_s)}",
    )
    begin = recorded.begin_entry
    yield (
        "run by" if summary.twin else "armed by",
        f"{begin.by or 'not recorded'}{', unattended' * begin.unattended}",
    )
    yield "drill", f"{summary.id}{f', {standing}' if standing else ''}"
    yield "result", summary.reason
    yield "evidence that the fault took effect", summary.proof or "none"
    if summary.open_faults:
        yield "NOT REVERTED", ", ".join(summary.open_faults)
    if not summary.twin:
        covered = "the probes and the compared services" if summary.services else "only the probes"
        yield "recovery time covers", covered
    else:
        yield "timeout", f"recovered and stable within {format_duration(summary.budget_s)}"


def _describe_guest_result(guest: GuestRecovery) -> str:
    """Return a guest's result, with its own budget only if it may have missed that."""
    if guest.within or guest.recovery_s is None:
        return guest.note
    return f"{guest.note}; its budget is {format_duration(guest.budget_s)}"


def _format_recovery_time(item: GuestRecovery) -> str:
    if item.recovery_s is None:
        return "-"
    if item.recovery_s.upper_s is None:
        return f"over {format_duration(item.recovery_s.lower_s)}"
    return f"at most {format_duration(item.recovery_s.upper_s)}"


def _finding_row(item: TrackedFinding) -> Row:
    state = "fixed, as this drill shows" if item.closed is not None else item.problem
    due = f"{item.due}" if item.due else "no date"
    return item.name, state, f"{item.since:%Y-%m-%d}", item.owner or "no owner", due


def _guard_rows(recorded: RecordedDrill) -> Iterable[Row]:
    for answer in recorded.journal.all(GuardAnswer):
        if answer.refusal and answer.waived:
            yield answer.guard, f"WAIVED ({answer.waived}): {answer.refusal}"
        else:
            yield answer.guard, answer.refusal or answer.because or "no objection"


def _notification_rows(recorded: RecordedDrill) -> Iterable[Row]:
    notifications = recorded.journal.all(PeopleTold)
    if not any(step.to for step in notifications):
        yield "-", "no notification was recorded", "-", "-"
    for step in notifications:
        for delivery in step.to:
            arrived = "yes" if delivery.arrived else f"NO: {delivery.why}"
            yield _format_utc_timestamp(step.sent), step.title, delivery.service, arrived


def _format_utc_timestamp(iso: str) -> str:
    return iso.replace("T", " ").replace("+00:00", " UTC")


def _backup_rows(recorded: RecordedDrill) -> Iterable[Row]:
    step = recorded.journal.last(BackupsKnown)
    if step is None:
        yield "-", "not recorded", "-", "-"
    elif not step.backups:
        yield "-", "the inventory declares no backups and no Proxmox VE", "-", "-"
    for item in step.backups if step else ():
        known = " ".join(filter(None, [item.name, item.note]))
        age = "-" if item.age_s is None else _format_backup_age(item.age_s)
        late = item.age_s is not None and item.age_s > item.rpo_s
        yield (
            item.of,
            known,
            f"{age}{', TOO OLD' * late}",
            f"at most {_format_backup_age(item.rpo_s)}",
        )


def _format_backup_age(seconds: float) -> str:
    """Format a backup's age, in days once it is a day or more."""
    days = seconds / 86400
    return f"{days:.1f} days" if days >= 1 else format_duration(max(seconds, 0.0))


def _assumption_rows(summary: DrillSummary) -> Iterable[Row]:
    yield "real", "; ".join(summary.parts.real) or ("nothing" if summary.twin else "not declared")
    yield "stand-ins", "; ".join(summary.parts.stand_in) or "none declared"
    yield from summary.environment.items()
