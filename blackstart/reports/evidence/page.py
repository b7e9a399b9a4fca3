"""The HTML page with a drill's full results; it works offline and prints on paper.

It is built as an element tree, so that text from the site is always escaped.
"""

from collections.abc import Iterable
from xml.etree.ElementTree import Element, SubElement

from blackstart.drills.safety.journal_steps import (
    BackupsKnown,
    FaultActive,
    FaultInactive,
    GuardAnswer,
    PeopleTold,
)
from blackstart.model.hypervisors.restore_points import UPGRADE_JUDGEMENT
from blackstart.model.results.reasons import PLAIN_NAMES, with_plain_name
from blackstart.model.results.verdict import Verdict
from blackstart.model.site.site_kind import TWIN_LIMITS
from blackstart.model.values.durations import format_duration
from blackstart.predict.forecast import report as forecast
from blackstart.reports.drill import question_table, service_times, timeline_table
from blackstart.reports.drill.annotations import add_annotations
from blackstart.reports.drill.directory import RecordedDrill, service_logs
from blackstart.reports.drill.facts import facts_of
from blackstart.reports.drill.key_points import (
    DrillHighlights,
    describe_gaps,
    describe_updates,
    hold_note,
    key_points_of,
    remarks_on_test,
)
from blackstart.reports.drill.questions import rows_of_drill
from blackstart.reports.drill.recovery_times import GuestRecovery
from blackstart.reports.drill.summary import DrillSummary
from blackstart.reports.titles import drill_title
from blackstart.ui.web import (
    Row,
    add_steps,
    bar,
    headline,
    new_page,
    paragraph,
    table,
)

TO_DO = "to-do"
"""The ID of the section with the steps after the drill."""
SCOPE = "Scope"
"""The heading with which the details begin."""


def build_page(recorded: RecordedDrill, summary: DrillSummary, standing: str = "") -> Element:
    """Build the page of one drill; ``standing`` is its position among the site's drills."""
    title = f"{summary.kind.prefix}{summary.scenario} on {summary.site}"
    root, body = new_page(title, timeline_table.STYLE + question_table.STYLE)
    _add_verdict_section(body, recorded, summary)
    table(body, SCOPE, (), _scope_rows(recorded, summary, standing))
    table(
        body,
        "Recovery of each guest",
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
                result.name
                if result.verdict is Verdict.PASS
                else PLAIN_NAMES.get(result.name, result.name),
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
    table(body, "Guards before the drill", ("guard", "answer"), _guard_rows(recorded))
    table(body, "Assumptions", (), _assumption_rows(summary))
    return root


def _add_verdict_section(body: Element, recorded: RecordedDrill, summary: DrillSummary) -> None:
    """Add the top of the page: the verdict, its cause, the recovery time, and what to do."""
    gist = key_points_of(recorded, summary)
    title = drill_title(summary.scenario, summary.targets)
    headline(body, "h1", summary.verdict, title, recorded.verdict_qualifiers)
    if summary.twin:
        paragraph(body, f"The real site was not tested. {TWIN_LIMITS}")
    table(body, "", (), _key_rows(recorded, gist))
    if gist.share is not None:
        bar(body, gist.share, f"{gist.share:.0%} of the objective")
    if note := hold_note(recorded, gist.facts):
        paragraph(body, note, "faint")
    for remark in remarks_on_test(summary):
        paragraph(body, remark)
    question_table.add_questions(body, rows_of_drill(recorded, summary))
    if gist.to_do or gist.repairs:
        section = SubElement(body, "section", id=TO_DO)
        SubElement(section, "h2").text = "What to do"
        add_steps(section, (*gist.to_do, *gist.repairs))


def _key_rows(recorded: RecordedDrill, gist: DrillHighlights) -> Iterable[Row]:
    facts, summary = gist.facts, gist.facts.summary
    faults, limit = facts.describe_faults(), format_duration(facts.budget.seconds)
    if summary.marks.injected_at is None:
        faults = f"nothing; the plan was {faults}"
    yield "When", f"{summary.formatted_start_time}, on the site {summary.site}"
    yield "Broken on purpose", faults
    for step in recorded.drill_entries:
        if isinstance(step, FaultActive | FaultInactive):
            yield "Effect" if isinstance(step, FaultActive) else "Effect not confirmed", step.proof
    kind = "a timeout, as this ran on twins" if summary.twin else "RTO"
    yield "Objective", f"everything recovers within {limit} ({kind})"
    yield "Result", gist.cause
    yield "Recovery time", gist.recovery
    if facts.restarted:
        yield "Undo", facts.describe_restarts()
    yield "Stand-ins", "; ".join(summary.parts.stand_in) or "none declared"


def _scope_rows(recorded: RecordedDrill, summary: DrillSummary, standing: str) -> Iterable[Row]:
    yield "test", summary.test_id or summary.scenario
    yield from (("update", text) for text in describe_updates(summary))
    if summary.strength.qualifies_result:
        yield "strength", summary.formatted_strength
    if summary.strength.untested:
        yield "untested", "; ".join(summary.strength.untested)
    yield "ran for", format_duration(summary.duration_s)
    begin = recorded.begin_entry
    yield "run by", f"{begin.by or 'not recorded'}{', unattended' * begin.unattended}"
    yield "drill", f"{summary.id}{f', {standing}' if standing else ''}"
    yield "result", with_plain_name(summary.reason)
    if summary.open_faults:
        yield "NOT REVERTED", ", ".join(summary.open_faults)
    if not summary.twin:
        covered = "the probes and the compared services" if summary.services else "only the probes"
        yield "recovery time covers", covered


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
            yield format_utc_timestamp(step.sent), step.title, delivery.service, arrived


def format_utc_timestamp(iso: str) -> str:
    """Format an ISO 8601 time in UTC as ``2026-01-01 00:00:00 UTC``."""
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
    yield from summary.environment.items()
