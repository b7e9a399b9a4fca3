"""Compose the notification about a run of drills, with the verdict and its cause first."""

from __future__ import annotations

from collections.abc import Collection, Iterator, Sequence
from dataclasses import dataclass

from blackstart.model.verdict import Verdict, worst
from blackstart.reports.drill.directory import Recorded
from blackstart.reports.drill.gist import MOST, explain_verdict
from blackstart.reports.drill.summary import Summary, summary_of

TITLE, LINE = 150, 300
"""The maximum lengths of a title and of a line; some services reject longer ones."""


@dataclass(frozen=True, slots=True)
class Message:
    """A notification in plain text."""

    verdict: Verdict
    title: str
    body: str


def compose_drill_message(
    site: str,
    drills: Sequence[Recorded],
    more: Collection[str] = (),
    slower: Collection[str] = (),
) -> Message:
    """Compose one notification for all drills of a run, with the worst result first.

    ``slower`` has a line for each recovery that took longer than usual, and ``more`` has lines
    about the site, which come last. Raises ``LookupError`` if there are no drills.
    """
    by_verdict = sorted(
        ((recorded, summary_of(recorded)) for recorded in drills),
        key=lambda item: [Verdict.FAIL, Verdict.UNPROVEN, Verdict.PASS].index(item[1].verdict),
    )
    first, summary = by_verdict[0]
    verdict = worst(item.verdict for _, item in by_verdict)
    others = f" (and {len(by_verdict) - 1} more drills)" if len(by_verdict) > 1 else ""
    lines: list[str] = []
    for recorded, item in by_verdict:
        lines += _describe_drill(recorded, item)
    late = ", slower than usual" if slower and verdict is Verdict.PASS else ""
    simulated = "SIMULATED, proves nothing about the site: " if summary.simulated else ""
    headline = f"{simulated}{summary.scenario}: {explain_verdict(first, summary)}{late}{others}"
    lines += (f"slower: {item}" for item in slower)
    return compose_message(verdict, site, headline, [*lines, *more])


def compose_message(
    verdict: Verdict, site: str, headline: str, lines: Sequence[str] = ()
) -> Message:
    """Build a notification, shortening the title and each line to the maximum length."""
    title = shorten(f"{verdict.upper()} {site}: {headline}", TITLE)
    return Message(verdict, title, "\n".join(shorten(line, LINE) for line in lines))


def _describe_drill(recorded: Recorded, summary: Summary) -> Iterator[str]:
    simulated = "SIMULATED " if summary.simulated else ""
    yield (
        f"{summary.verdict.upper()} {simulated}{summary.scenario}: "
        f"{explain_verdict(recorded, summary)}"
    )
    if summary.open_faults:
        yield f"  to revert the fault: {recorded.command_line('recover')}"
    if summary.verdict is not Verdict.PASS:
        problems = summary.judgements_with(summary.verdict)
        for item in problems[:MOST]:
            yield f"  {item.name} [{item.target}]: {item.reason}"
        if len(problems) > MOST:
            yield f"  and {len(problems) - MOST} more"
    yield f"  evidence: {recorded.directory}"


def shorten(text: str, max_length: int) -> str:
    """Join the text into one line, and truncate it with an ellipsis if it is too long."""
    text = text.replace("\n", "; ")
    return text if len(text) <= max_length else f"{text[: max_length - 1]}…"
