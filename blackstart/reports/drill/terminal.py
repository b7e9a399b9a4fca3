"""The result of a drill in ten lines, the verdict first.

Each subject has one line that begins with its own label, for ``grep``; legible without colour
(no-color.org); lines are wrapped only on a terminal.
"""

from __future__ import annotations

import re
import shlex
from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass, field
from pathlib import Path
from textwrap import shorten

from rich.console import Console
from rich.text import Text

from blackstart.errors import BlackstartError
from blackstart.forecast import report as forecast
from blackstart.forecast.expectation import Expectation
from blackstart.invocation import command_line
from blackstart.model.fault_table import SHIPPED, kind_of
from blackstart.model.quantities import format_duration
from blackstart.model.verdict import Verdict
from blackstart.reports.drill.directory import NO_PICTURES
from blackstart.reports.drill.recovery_times import GuestRecovery
from blackstart.reports.drill.summary import Summary, stored_summary

MOST_BLOCKERS = 5
MOST_NAMES = 12
LABEL_WIDTH = 10
COLOURS = {Verdict.PASS: "bold green", Verdict.FAIL: "bold red", Verdict.UNPROVEN: "bold yellow"}


@dataclass(frozen=True, slots=True)
class Line:
    """One line: its label, and the rest."""

    label: str
    text: str
    style: str = ""


def lines(summary: Summary, directory: Path) -> Iterator[Line]:
    """The lines to print, in order."""
    verdict = summary.verdict
    took = format_duration(summary.duration_s)
    headline = f"{summary.scenario} on {summary.site} in {took}: {_decision(summary)}"
    if summary.simulated:
        headline = f"SIMULATED, nothing real is proven: {headline}"
    yield Line(verdict.upper(), headline, COLOURS[verdict])
    done = "" if summary.marks.injected_at is not None else ", not carried out"
    yield Line("did", f"{summary.fault} {', '.join(summary.targets)}, begun {summary.begun}{done}")
    if summary.marks.injected_at is not None:
        bitten = "yes" if summary.marks.active_at is not None else "not proven"
        yield Line("bit", f"{bitten}: {summary.proof or 'no proof was recorded'}")
    if summary.stop_s is not None:
        off = f"{summary.targets[0]} was off {format_duration(summary.stop_s)}"
        yield Line("stop time", f"{off} after its shutdown command")
    yield from _blockers(summary)
    yield from _held(summary)
    if summary.marks.injected_at is not None:
        yield Line("guests", _guests(summary))
        yield Line("outages", _outages(summary))
        yield Line("changed", _changed(summary))
    if summary.score is not None and summary.score.returns:
        yield Line("forecast", forecast.result(summary.score))
    elif summary.plan_only and summary.forecast is not None:
        yield Line("forecast", forecast.headline(Expectation(forecast=summary.forecast)))
    if summary.parts.stand_in:
        yield Line("stand-ins", ", ".join(summary.parts.stand_in))
    folder = "reports/simulated" if summary.simulated else "reports"
    yield Line("evidence", f"{directory} (report: {folder}/html/index.html)")
    if (directory / NO_PICTURES).exists():
        yield Line("pictures", f"none: {(directory / NO_PICTURES).read_text('utf-8').strip()}")
    yield Line("next", _next(summary))


def _decision(summary: Summary) -> str:
    if summary.verdict is Verdict.PASS:
        return f"all {len(summary.invariants)} judgements hold"
    if summary.refused:
        return "refused, nothing was touched"
    if not summary.complete or not summary.invariants:
        return summary.reason
    failed = len(summary.of_verdict(Verdict.FAIL))
    unproven = len(summary.of_verdict(Verdict.UNPROVEN))
    parts = [f"{failed} failed"] * bool(failed) + [f"{unproven} unproven"] * bool(unproven)
    return f"{', '.join(parts) or 'nothing proven'} of {len(summary.invariants)} judgements"


def _blockers(summary: Summary) -> Iterator[Line]:
    for reason in summary.refused[:MOST_BLOCKERS]:
        yield Line("refused", reason, COLOURS[Verdict.UNPROVEN])
    if len(summary.refused) > MOST_BLOCKERS:
        more = len(summary.refused) - MOST_BLOCKERS
        yield Line("more", f"{more} guards refuse as well: summary.json")
    wrong = [*summary.of_verdict(Verdict.FAIL), *summary.of_verdict(Verdict.UNPROVEN)]
    by_reason: dict[tuple[Verdict, str], list[str]] = {}
    for item in wrong[:MOST_BLOCKERS]:
        by_reason.setdefault((item.verdict, item.reason), []).append(f"{item.name} [{item.target}]")
    for (verdict, reason), names in by_reason.items():
        yield Line(verdict.value, f"{', '.join(names)}: {reason}", COLOURS[verdict])
    if len(wrong) > MOST_BLOCKERS:
        yield Line("more", f"{len(wrong) - MOST_BLOCKERS} judgements did not pass: summary.json")
    would = f"blocks the next drill; put it back with: {command_line('recover')}"
    if summary.simulated:
        would = "would block the next one"
    for fault in summary.open_faults:
        yield Line("open", f"{fault}: not proven reverted, {would}", "bold red")
    for reason in summary.not_permitted:
        yield Line("for real", f"refused by {reason}")


def _held(summary: Summary) -> Iterator[Line]:
    wrong = {item.name for item in summary.invariants if item.verdict is not Verdict.PASS}
    counts: dict[str, int] = {}
    for item in summary.of_verdict(Verdict.PASS):
        if item.name not in wrong:
            counts[item.name] = counts.get(item.name, 0) + 1
    if counts:
        yield Line("holds", ", ".join(f"{name} ({count})" for name, count in counts.items()))


def _guests(summary: Summary) -> str:
    if not summary.guests:
        return "none is declared, so none was timed"
    fell = [guest for guest in summary.guests if guest.recovery_s is not None]
    unknown = [guest for guest in summary.guests if guest.within is None and guest not in fell]
    stayed = len(summary.guests) - len(fell) - len(unknown)
    fine = sum(1 for guest in fell if guest.within)
    text = (
        f"{fine} of {len(fell)} that fell are back in budget" if fell else "none was seen to fall"
    )
    text += f", {stayed} stayed up" if stayed else ""
    text += f", {len(unknown)} not measured" if unknown else ""
    return _listed(text, [f"{guest.guest} {_recovery(guest)}" for guest in fell])


def _listed(text: str, parts: list[str]) -> str:
    more = len(parts) - MOST_NAMES
    shown = parts[:MOST_NAMES] + ([f"and {more} more"] if more > 0 else [])
    return f"{text}: {', '.join(shown)}" if shown else text


def _recovery(guest: GuestRecovery) -> str:
    budget = format_duration(guest.budget_s)
    if guest.recovery_s is None or guest.recovery_s.upper_s is None:
        return f"not back (budget {budget})"
    mark = "" if guest.within else f" ({guest.note})"
    return f"≤{format_duration(guest.recovery_s.upper_s)} of {budget}{mark}"


def _outages(summary: Summary) -> str:
    fell = [item for item in summary.probes if item.outage is not None]
    distrusted = [item for item in summary.probes if item.distrusted is not None]
    parts = [
        f"{item.probe} not back"
        if item.outage is None or item.outage.upper_s is None
        else f"{item.probe} ≤{format_duration(item.outage.upper_s)}"
        for item in fell
    ]
    parts += [f"{item.probe} unproven ({item.distrusted})" for item in distrusted]
    if not summary.probes:
        return "no samples were saved"
    return _listed(f"{len(fell)} of {len(summary.probes)} probes", parts)


def _changed(summary: Summary) -> str:
    if not summary.compared:
        return "not looked at: the drill did not get that far"
    undeclared = [
        item for item in summary.differences if item.klass != "expected" and item.tolerated is None
    ]
    if not undeclared:
        return f"nothing undeclared ({len(summary.differences)} expected or tolerated)"
    shown = "; ".join(
        f"{item.path}: {item.before} -> {item.after}" for item in undeclared[:MOST_BLOCKERS]
    )
    return f"{len(undeclared)} undeclared: {shown}"


def _next(summary: Summary) -> str:
    if summary.simulated:
        return "the same command without --simulated, on the real site"
    if summary.rescue and (summary.open_faults or summary.verdict is Verdict.FAIL):
        return summary.rescue[0]
    # The rack describes its machines, and is the site of a command without an inventory.
    on_rack = any(not key.startswith("kernel of ") for key in summary.environment)
    if summary.refused:
        return "remove the reason, then the same command again"
    if summary.plan_only:
        armed = "without" if on_rack else f"with --arm {summary.site} in place of"
        return f"the same command {armed} --plan"
    site = "" if on_rack else f" --arm {summary.site}"
    if summary.verdict is Verdict.PASS:
        return command_line("drill --all") + site
    # Where the package is installed, the scenario's file is in no folder of its user.
    here = Path(summary.test.partition("::")[0]).is_file()
    again = shlex.join([summary.test] if here else ["-k", summary.scenario])
    return command_line(f"drill {again}") + site


def show(console: Console, summary: Summary, directory: Path) -> None:
    """Print it. Wrapped beside its label on a terminal, one line each elsewhere."""
    plain = not console.encoding.lower().startswith("utf")
    for line in lines(summary, directory):
        body = line.text.replace("≤", "<=") if plain else line.text
        text = Text(f"{line.label:<{LABEL_WIDTH}}", style=line.style or "bold")
        if not console.is_terminal:
            console.print(Text.assemble(text, body), soft_wrap=True)
            continue
        room = max(console.width - LABEL_WIDTH, 20)
        for number, part in enumerate(Text(body).wrap(console, room)):
            part.rstrip()
            label = text if number == 0 else Text(" " * LABEL_WIDTH)
            console.print(Text.assemble(label, part), soft_wrap=True)


@dataclass(frozen=True)
class TerminalSummary:
    """Observer of drills that prints the ten lines at the end of each."""

    console: Console

    def phase_begin(self, phase: str, detail: str) -> None:
        """Ignored: only the end is printed."""

    def phase_end(self, phase: str, detail: str) -> None:
        """Ignored: only the end is printed."""

    def note(self, text: str) -> None:
        """Ignored: only the end is printed."""

    def drill_end(self, directory: Path) -> None:
        """Print the result; an unreadable journal is reported, never raised."""
        try:
            show(self.console, stored_summary(directory), directory)
        except BlackstartError as error:
            self.console.print(f"no summary: {error}", style="bold red", soft_wrap=True)


# --- A drill on one screen: one line for each phase, and two or three for the result.
#
# The log and the drill's directory have everything else.

SAID = {
    "guard": "asks every guard first",
    "baseline": "waits for steady state",
    "inject": "breaks it",
    "follow": "breaks what follows",
    "hold": "leaves it broken",
    "revert": "puts it back",
    "recover": "waits until everything answers again",
    "judge": "compares with before",
}
"""What a phase does, for readers who do not know the phases."""
BESIDE = SAID | {
    "inject": "restores beside the site",
    "hold": "asks what was restored",
    "revert": "removes it again",
}
"""The same where nothing is broken."""
PROGRESS = re.compile(r"\d+ of \d+ answer")
RADIUS = "blast radius: "
NOT_YET = "not proven yet: "
"""Begins what a rollback says while it waits on: the host may need a person."""
WHY_SO_LONG = ("console of ", "still waits for ", "copy of ")
"""Begin what a drill says, at its own pace, of a long wait."""
EVERY_S = 30.0
"""Seconds between progress lines within a phase."""
LONGEST_PROGRESS = 120
END = (
    *("PASS", "FAIL", "UNPROVEN", "refused", "fail", "unproven", "more", "open", "for real"),
    *("stop time", "guests", "forecast"),
)
"""The lines of the summary that are shown at the end."""


@dataclass
class Headlines:
    """Observer of drills; ``now`` gives seconds that only move forward.

    ``finish`` is called at the end of each drill and returns once all output is shown.
    """

    now: Callable[[], float]
    write: Callable[[str], None]
    finish: Callable[[], None] = lambda: None
    _began: float | None = None
    _said_at: float = field(default=0.0)
    _words: Mapping[str, str] = field(default_factory=lambda: SAID)
    _faults: list[str] = field(default_factory=list)

    def phase_begin(self, phase: str, detail: str) -> None:
        """Describe the phase."""
        if phase == "guard":
            self._words = BESIDE if kind_of(detail.partition(" ")[0]).beside else SAID
            self._faults = detail.removesuffix("?").split(", ")
        if phase in SAID:
            own = f": {detail}" if phase in ("guard", "inject", "follow", "hold") else ""
            self._say(f"{self._words[phase]}{own.removesuffix(' with the fault active')}")

    def phase_end(self, phase: str, detail: str) -> None:
        """Show only an interruption."""
        if detail != "done":
            self._say(f"{phase}: {detail}")

    def note(self, text: str) -> None:
        """Show the blast radius, what is not reverted yet, and now and then the progress."""
        progress = PROGRESS.match(text)
        if text.startswith(RADIUS):
            fault = self._faults.pop(0) if self._faults else ""  # one note for each, in order
            self._say(_impact(fault, text.removeprefix(RADIUS)))
        elif text.startswith(NOT_YET):
            self._say(f"waits on, {text}")
        elif text.startswith(WHY_SO_LONG) or _is_a_forecast(text):
            self._say(text)
        elif progress is not None and self.now() - self._said_at >= EVERY_S:
            self._say(shorten(text, LONGEST_PROGRESS, placeholder=" ..."))

    def drill_end(self, directory: Path) -> None:
        """Show the result; an unreadable journal is reported, never raised."""
        try:
            for line in ending(stored_summary(directory), directory):
                self.write(line)
        except BlackstartError as error:
            self.write(f"no summary: {error}")
        self._began = None
        self.finish()

    def _say(self, text: str) -> None:
        self._said_at = self.now()
        self._began = self._said_at if self._began is None else self._began
        self.write(f"  {format_duration(self._said_at - self._began):>6}  {text}")


def _impact(fault: str, radius: str) -> str:
    """Describe the blast radius of ``fault`` ("NAME TARGET"); most faults stop no machine."""
    name, _, target = fault.partition(" ")
    kind = kind_of(name)
    if kind.reboots or kind.stops_guest:
        return f"goes down: {radius}"
    if kind.beside or kind is not SHIPPED.get(name):  # a user's own fault may do anything
        return f"affects: {radius}"
    killed = ", but processes or guests on it may be killed" * kind.kills
    return f"affects: {radius} ({target} stays up{killed})"


def _is_a_forecast(note: str) -> bool:
    return note.startswith(forecast.NOTE) and forecast.NOT_KNOWN not in note


def ending(summary: Summary, directory: Path) -> Iterator[str]:
    """The lines of the drill's summary to show at the end."""
    shown = [line for line in lines(summary, directory) if line.label in END]
    yield from (f"{line.label:<9} {line.text}" for line in shown)
    if summary.verdict.value != "pass":
        yield f"{'evidence':<9} {directory}"
