"""Compose the notification about a run of drills, with the verdict and its cause first."""

import re
import shlex
from collections.abc import Collection, Iterator, Sequence
from dataclasses import dataclass
from itertools import filterfalse
from pathlib import Path

from blackstart.model.faults.strength import INSIDE_LIMITS
from blackstart.model.hypervisors.restore_points import RESTORE_JUDGEMENT
from blackstart.model.repairs.display import fix_lines
from blackstart.model.results.questions import NOT_WORKING_BEFORE, repeats_comparison
from blackstart.model.results.reasons import with_plain_name
from blackstart.model.results.verdict import Verdict, worst
from blackstart.model.site.inventory import Inventory
from blackstart.model.values.text import count, join_first
from blackstart.reports.drill.directory import RecordedDrill
from blackstart.reports.drill.facts import facts_of
from blackstart.reports.drill.key_points import (
    MOST,
    describe_inside_limits,
    describe_still_down,
    describe_updates,
    explain_verdict,
    setup_warnings,
)
from blackstart.reports.drill.summary import DrillSummary, summary_of
from blackstart.reports.findings.drill_runs import run_of_drill
from blackstart.runtime.echoes import LEFT_OUT
from blackstart.runtime.redaction import mask, without_log_lines

TITLE, LINE = 150, 300
"""The maximum lengths of a title and of a line; some services reject longer ones."""
MIN_REASON = 60
_OPTION_PATH = re.compile(r"(--inventory|--drills) ('[^']+'|[^\s;]+)")


@dataclass(frozen=True, slots=True)
class Notification:
    """A notification in plain text. A failure is always urgent."""

    verdict: Verdict
    title: str
    body: str
    is_urgent: bool = False


def compose_drill_message(
    site: str,
    drills: Sequence[RecordedDrill],
    more: Collection[str] = (),
    slower: Collection[str] = (),
    inventory: Inventory | None = None,
) -> Notification:
    """Compose one notification for all drills of a run, with the worst result first.

    ``slower`` has a line for each recovery that took longer than usual, and ``more`` has lines
    about the site, which come last. Raises ``LookupError`` if there are no drills.
    """
    summaries = [(recorded, summary_of(recorded)) for recorded in drills]
    names = {summary.id for _, summary in summaries}
    by_verdict = sorted(
        (
            (recorded, summary)
            for recorded, summary in summaries
            if summary.decided_in not in names - {summary.id} or _has_failed_itself(summary)
        ),
        key=lambda item: [Verdict.FAIL, Verdict.UNPROVEN, Verdict.PASS].index(item[1].verdict),
    )
    first, summary = by_verdict[0]
    verdict = worst(item.verdict for _, item in by_verdict)
    others = f" (and {len(by_verdict) - 1} more drills)" if len(by_verdict) > 1 else ""
    lines: list[str] = []
    listed: set[str] = set()
    for recorded, item in by_verdict:
        lines += _describe_drill(recorded, item, inventory, listed)
    late = ", slower than usual" if slower and verdict is Verdict.PASS else ""
    simulated = "SIMULATED, proves nothing about the site: " if summary.simulated else ""
    start, end = f"{simulated}{summary.scenario}: ", f"{describe_still_down(first)}{late}{others}"
    room = max(TITLE - len(f"{verdict} {site}: {start}{end}"), MIN_REASON)
    headline = start + shorten(_headline(first, summary), room) + end
    lines += (f"slower: {item}" for item in slower)
    return compose_message(verdict, site, headline, [*lines, *more], word=_word_for(summary))


def _word_for(summary: DrillSummary) -> str:
    return "REFUSED" if summary.refused else summary.verdict.upper()


def _has_failed_itself(summary: DrillSummary) -> bool:
    return summary.verdict is Verdict.FAIL and not summary.has_inherited_verdict


def compose_message(
    verdict: Verdict, site: str, headline: str, lines: Sequence[str] = (), *, word: str = ""
) -> Notification:
    """Build a notification, with a short title and lines; indented causes and fixes stay whole."""
    title = shorten(f"{word or verdict.upper()} {site}: {headline}", TITLE)
    body = [shorten(line, None if line.startswith(" ") else LINE) for line in lines]
    if any(LEFT_OUT in line for line in body):
        body.append(
            f"{LEFT_OUT} stands for a log line, which is not sent because it may be private."
        )
    return Notification(verdict, title, "\n".join(body))


def _headline(recorded: RecordedDrill, summary: DrillSummary) -> str:
    """Return the reason of a drill's verdict, without the remedies of a refusal."""
    if summary.several is not None and summary.verdict is Verdict.PASS:
        return str(summary.several)
    if summary.refused:
        reasons = (re.split(r"[;\n(]", reason)[0].strip() for reason in summary.refused)
        return "; ".join([*["an update is waiting"] * bool(summary.pending_reboot), *reasons])
    guests = [result.target for result in summary.invariants if result.name == RESTORE_JUDGEMENT]
    if guests and summary.verdict is Verdict.PASS:
        return f"restored and tested {', '.join(guests)}"
    return explain_verdict(recorded, summary)


def _describe_drill(
    recorded: RecordedDrill, summary: DrillSummary, inventory: Inventory | None, listed: set[str]
) -> Iterator[str]:
    """Yield a drill's lines, without the causes that are already ``listed``, and add its own."""
    causes = _causes_and_fixes(recorded, summary, inventory)
    simulated = "SIMULATED " if summary.simulated else ""
    heading = f"{_word_for(summary)} {simulated}{summary.scenario}:"
    yield (
        heading
        if causes and not summary.open_faults
        else f"{heading} {_headline(recorded, summary)}"
    )
    if summary.several is not None and summary.verdict is not Verdict.PASS:
        yield f"  {summary.several}"
    yield from (f"  {text}" for text in describe_updates(summary))
    if summary.open_faults:
        yield f"  to revert the fault: {recorded.command_line('recover')}"
    new = [cause for cause in causes if cause not in listed]
    for cause in new[:MOST]:
        listed.add(cause)
        yield f"  {with_absolute_paths(cause)}"
        if causes[cause]:
            yield from fix_lines(causes[cause], "    ")
    if len(new) > MOST:
        yield f"  and {len(new) - MOST} more"
    if len(new) < len(causes):
        yield f"  {count(len(causes) - len(new), 'cause')} as above"
    for down in recorded.still_down:
        order = "; once the cause is repaired:" if causes and down.fix else ""
        yield f"  still down: {down.name}{order}"
        yield from fix_lines(down.fix, "    ")
    if restarts := facts_of(summary, recorded.directory).describe_restarts():
        yield f"  the undo {restarts}"
    for warning in filterfalse(listed.__contains__, setup_warnings(recorded, summary)):
        listed.add(warning)
        yield f"  warning: {warning}"
    for host in summary.hosts:
        if names := [item.name for item in host.coverage.prior_failures] if host.coverage else []:
            yield f"  {NOT_WORKING_BEFORE} the drill, on {host.host}: {join_first(names, MOST)}"
    limits = describe_inside_limits(summary)  # the headline of a pass has the first in short
    yield from (f"  {text}" for text in limits if causes or text != INSIDE_LIMITS)
    yield f"  evidence: {recorded.directory.absolute()}"


def _causes_and_fixes(
    recorded: RecordedDrill, summary: DrillSummary, inventory: Inventory | None
) -> dict[str, str]:
    """Return why a drill did not pass. The fix is empty if it is unknown or part of the text."""
    if summary.verdict is Verdict.FAIL:
        results = run_of_drill(summary, recorded.directory, inventory).said
        return {
            with_plain_name(f"{name} [{target}]: {cause.problem}"): cause.fix
            for (name, target), result in results.items()
            for cause in result.causes.values()
        }
    unproven = summary.judgements_with(Verdict.UNPROVEN)
    own = [item for item in unproven if not repeats_comparison(item)] or unproven
    reasons = (with_plain_name(f"{item.name} [{item.target}]: {item.reason}") for item in own)
    return dict.fromkeys((*summary.refused, *reasons), "")


def with_absolute_paths(text: str) -> str:
    """Make the commands in a text independent of the directory in which the drill ran."""
    return _OPTION_PATH.sub(_with_absolute_path, text)


def _with_absolute_path(option: re.Match[str]) -> str:
    path = Path(option[2].strip("'"))
    return f"{option[1]} {shlex.quote(str(path.absolute()))}" if path.exists() else option[0]


def shorten(text: str, max_length: int | None) -> str:
    """Remove secrets and log lines, join the text into one line, and truncate it if too long."""
    text = without_log_lines(mask(text)).replace("\n", "; ")
    return text if max_length is None or len(text) <= max_length else f"{text[: max_length - 1]}…"
