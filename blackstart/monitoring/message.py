"""The message about a run of drills: the decision and its cause first, consequences counted."""

from __future__ import annotations

from collections.abc import Collection, Iterator, Sequence
from dataclasses import dataclass

from blackstart.model.verdict import Verdict, worst
from blackstart.reports.drill.directory import Recorded
from blackstart.reports.drill.gist import MOST, cause
from blackstart.reports.drill.summary import Summary, summary_of

TITLE, LINE = 150, 300
"""Characters: a notification shows no more, and some services take no more."""


@dataclass(frozen=True, slots=True)
class Message:
    """What people are told, in plain text."""

    verdict: Verdict
    title: str
    body: str


def message(
    site: str,
    drills: Sequence[Recorded],
    more: Collection[str] = (),
    slower: Collection[str] = (),
) -> Message:
    """One message for all drills of a run; ``more`` are lines about the site at its end.

    ``slower`` has the recoveries that took longer than usual, a line for each.

    Raises ``LookupError`` without a drill.
    """
    told = sorted(
        ((recorded, summary_of(recorded)) for recorded in drills),
        key=lambda item: [Verdict.FAIL, Verdict.UNPROVEN, Verdict.PASS].index(item[1].verdict),
    )
    first, summary = told[0]
    verdict = worst(item.verdict for _, item in told)
    others = f" (and {len(told) - 1} more drills)" if len(told) > 1 else ""
    lines: list[str] = []
    for recorded, item in told:
        lines += _drill(recorded, item)
    late = ", slower than usual" if slower and verdict is Verdict.PASS else ""
    simulated = "SIMULATED, nothing real is proven: " if summary.simulated else ""
    said = f"{simulated}{summary.scenario}: {cause(first, summary)}{late}{others}"
    lines += (f"slower: {item}" for item in slower)
    return compose(verdict, site, said, [*lines, *more])


def compose(verdict: Verdict, site: str, decision: str, lines: Sequence[str] = ()) -> Message:
    """A message with its texts shortened."""
    title = _short(f"{verdict.upper()} {site}: {decision}", TITLE)
    return Message(verdict, title, "\n".join(_short(line, LINE) for line in lines))


def _drill(recorded: Recorded, summary: Summary) -> Iterator[str]:
    simulated = "SIMULATED " if summary.simulated else ""
    yield f"{summary.verdict.upper()} {simulated}{summary.scenario}: {cause(recorded, summary)}"
    if summary.open_faults:
        yield f"  put it back: {recorded.command_line('recover')}"
    if summary.verdict is not Verdict.PASS:
        wrong = summary.of_verdict(summary.verdict)
        for item in wrong[:MOST]:
            yield f"  {item.name} [{item.target}]: {item.reason}"
        if len(wrong) > MOST:
            yield f"  and {len(wrong) - MOST} more"
    yield f"  evidence: {recorded.directory}"


def _short(text: str, most: int) -> str:
    text = text.replace("\n", "; ")
    return text if len(text) <= most else f"{text[: most - 1]}…"
