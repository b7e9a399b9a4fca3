"""Go or no-go, for the terminal and as JSON.

The decision first, then at most five blockers, each with its fix, what goes down, what could not be
read and what would show it, what is new, the next command. All of it fits on one screen. One line
for each finding or cause, for ``grep``; legible without colour.
"""

from __future__ import annotations

import shlex
from collections import Counter
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any

from rich.cells import cell_len
from rich.console import Console
from rich.text import Text

from blackstart.forecast import report as forecast
from blackstart.forecast.expectation import Expectation
from blackstart.invocation import command_line, program
from blackstart.model.applicability import DECLARED
from blackstart.model.cause import Cause
from blackstart.model.finding import Decision, Finding
from blackstart.model.printable import printable
from blackstart.model.verdict import Verdict
from blackstart.ui.terminal import LABEL_WIDTH, Line

# --- Findings with one cause are told as one: a host that is away, a store that is not mounted.


@dataclass(frozen=True, slots=True)
class Behind:
    """A cause, and the findings behind it."""

    cause: Cause
    findings: tuple[Finding, ...]

    def __str__(self) -> str:
        failing = sum(item.verdict is Verdict.FAIL for item in self.findings)
        unseen = len(self.findings) - failing
        if not failing:
            claims = "1 claim" if unseen == 1 else f"{unseen} claims"
            return f"{self.cause.problem}: {claims} unseen"
        claims = "1 claim fails" if failing == 1 else f"{failing} claims fail"
        return f"{self.cause.problem}: {claims}{f', {unseen} unseen' * bool(unseen)}"


FindingOrGroup = Finding | Behind


def causes(findings: Iterable[Finding]) -> Mapping[str, Behind]:
    """By name, each cause that hides a claim, or that makes several fail.

    Where it was told in several ways, what the host itself hides decides, then the most.
    """
    members: dict[str, list[Finding]] = {}
    for item in findings:
        if item.because is not None:
            members.setdefault(item.because.name, []).append(item)
    found = {}
    for name, behind in members.items():
        if len(behind) > 1 or behind[0].verdict is Verdict.UNPROVEN:
            own = [it for it in behind if (it.target, it.verdict) == (name, Verdict.UNPROVEN)]
            told = Counter(item.because for item in own or behind if item.because is not None)
            found[name] = Behind(told.most_common(1)[0][0], tuple(behind))
    return found


def together(
    sections: Iterable[Iterable[Finding]],
) -> tuple[tuple[FindingOrGroup, ...], ...]:
    """The sections, the most urgent first, with each cause once: where its first finding is."""
    whole = [list(section) for section in sections]
    known = causes(item for section in whole for item in section)
    told: set[str] = set()
    found = []
    for section in whole:
        entries: list[FindingOrGroup] = []
        for item in section:
            name = item.because.name if item.because is not None else ""
            if name not in known:
                entries.append(item)
            elif name not in told:
                told.add(name)
                entries.append(known[name])
        found.append(tuple(entries))
    return tuple(found)


# --- Go or no-go, for the terminal and as JSON.

_STYLES = {Verdict.PASS: "bold green", Verdict.FAIL: "bold red", Verdict.UNPROVEN: "bold yellow"}
ChangedServices = Mapping[str, Sequence[Mapping[str, Any]] | None]
"""By host, the ``unit`` and ``files`` of each running service that changed after it started;
``None`` where that could not be read."""


def document(
    decision: Decision,
    findings: Sequence[Finding],
    site: str,
    taken_at: str,
    own_checks: str | None = None,
) -> Mapping[str, Any]:
    """All of it as plain data, each finding with its number for ``blackstart explain``."""
    accepted = {item.finding.key: item for item in decision.accepted}
    return {
        "site": site,
        "act": decision.act,
        "taken_at": taken_at,
        "decision": decision.word,
        "own_checks": own_checks,
        "findings": [
            _plain(number, item)
            | (
                {"accepted": {"reason": kept.reason, "until": kept.until.isoformat()}}
                if (kept := accepted.get(item.key)) and item.verdict is not Verdict.PASS
                else {}
            )
            for number, item in enumerate(findings, 1)
        ],
    }


def in_order(decision: Decision, found: Sequence[Finding]) -> tuple[Finding, ...]:
    """Findings in the order of their numbers: blockers, unread ones that could be some, warnings,
    other unread ones, accepted ones, those of other parts, then passes."""
    wrong = [*decision.blockers, *decision.unseen, *decision.warnings, *decision.unread]
    wrong += [item.finding for item in decision.accepted]
    wrong += decision.elsewhere
    return (*wrong, *(item for item in found if item.verdict is Verdict.PASS))


def explained(finding: Mapping[str, Any], taken_at: str) -> Iterator[tuple[str, str]]:
    """All fields of one finding of a document, one line each."""
    yield finding["verdict"].upper(), f"{finding['check']} [{finding['target']}], {taken_at}"
    yield "claim", finding["claim"]
    for key in ("problem", "fix", "incident", "not_applicable"):
        if finding.get(key):
            yield key.replace("not_applicable", "n/a"), finding[key]
    if "own" in finding:
        yield "yours", finding["own"]
    if "because" in finding:
        cause = finding["because"]
        yield "because", cause["problem"]
        if cause["fix"] and not finding.get("fix"):
            yield "fix", cause["fix"]
    for item in finding["evidence"]:
        yield "evidence", item
    cost = "something would not start" if finding["blocks_boot"] else finding["breaks"]
    yield "breaks", f"{cost} ({finding['severity']})"
    if "accepted" in finding:
        kept = finding["accepted"]
        yield "accepted", f"until {kept['until']}: {kept['reason']}"


def _plain(number: int, finding: Finding) -> dict[str, Any]:
    return {
        "number": number,
        **finding.model_dump(mode="json", exclude_none=True),
        "blocks_boot": finding.blocks_boot,
        "incident": finding.incident,
    }


@dataclass(frozen=True, slots=True)
class Report:
    """The content of the report: the decision, numbered findings, and the act's forecast.

    ``new`` has the keys that were not wrong last time, ``None`` the first time. ``own_checks`` is
    the directory of the owner's checks where no others ran, ``beside`` says whose checks ran
    together. ``down`` names what the act takes down. For the next command: ``inventory`` is the
    file, ``hosts`` the words that name hosts without one, ``save`` a file for theirs, ``possible``
    an act that is a go where the decision for any act is not. ``overdue`` are findings past their
    date, in words. Around an upgrade, ``upgrade`` has further lines with their labels, ``after``
    says that it is done, and ``then`` is the next command where nothing is in the way.
    ``twins`` has a line for each twin, and ``with_twin`` is the command that would boot them.
    """

    decision: Decision
    findings: tuple[Finding, ...]
    site: str
    expected: Expectation | None
    new: frozenset[tuple[str, str]] | None
    own_checks: str | None = None
    down: tuple[str, ...] = ()
    inventory: str = "FILE"
    possible: str | None = None
    overdue: tuple[str, ...] = ()
    beside: str = ""
    hosts: str = ""
    save: str = "home.yaml"
    upgrade: tuple[tuple[str, str], ...] = ()
    after: bool = False
    then: str = ""
    changed: ChangedServices = field(default_factory=dict)
    twins: tuple[str, ...] = ()
    twin_booted: bool = False
    with_twin: str = ""


@dataclass(frozen=True, slots=True)
class LineLimits:
    """How much is told: entries of a kind, and rows of the screen for a text; ``None``: all."""

    blockers: int | None = None
    unseen: int | None = None
    others: int | None = None
    rows: int | None = None


WIDTH, HEIGHT = 80, 23
"""Of the smallest usual terminal, with its last row left to the prompt."""
ROOMS = (
    LineLimits(5, 5, 5, 8),
    LineLimits(5, 3, 3, 4),
    LineLimits(5, 3, 1, 3),
    LineLimits(5, 2, 1, 2),
    LineLimits(5, 2, 0, 2),
    LineLimits(5, 1, 0, 2),
    LineLimits(4, 1, 0, 2),
    LineLimits(3, 1, 0, 2),
    LineLimits(5, 1, 0, 1),
    LineLimits(4, 1, 0, 1),
)
"""From generous to narrow: the first with which all fits is used."""


def show(console: Console, told: Report, *, everything: bool) -> None:
    """Print it: one screen, or with ``everything`` every finding whole."""
    for label, text, style in lines(told, everything=everything):
        begin = Text(f"{label:<{LABEL_WIDTH}}", style=style)
        console.print(Text.assemble(begin, text), soft_wrap=True)


def lines(told: Report, *, everything: bool = False) -> tuple[Line, ...]:
    """The lines to print, in order. Those about an upgrade come on top of the one screen."""
    fitted = _fitted(told, everything=everything)
    end = [label for label, _, _ in fitted].index("next")
    return (*fitted[:end], *((label, text, "") for label, text in told.upgrade), *fitted[end:])


def _fitted(told: Report, *, everything: bool) -> tuple[Line, ...]:
    """Details of the forecast get the rows that findings leave."""
    blocks = forecast.details(told.expected, everything=everything) if told.expected else []
    if everything:
        return tuple(_lines(told, LineLimits(), [line for block in blocks for line in block]))
    left = 0
    for room in ROOMS:
        left = HEIGHT - sum(rows(text) for _, text, _ in _lines(told, room, ()))
        if left >= 0:
            break
    details: list[forecast.Line] = []
    for block in blocks:
        if (needed := sum(rows(text) for _, text in block)) <= left:
            details += block
            left -= needed
    return tuple(_lines(told, room, details))


def rows(text: str) -> int:
    """Rows of the screen that a line with this text takes."""
    return -(-(LABEL_WIDTH + cell_len(text)) // WIDTH)


def _lines(told: Report, room: LineLimits, details: Sequence[forecast.Line]) -> Iterator[Line]:
    decision = told.decision
    headline = _cut(_headline(decision, "" if told.hosts else told.site, after=told.after), room)
    yield decision.word.upper(), headline + _meaning_of_go(told), _STYLES[decision.verdict]
    yield from _changed(told, room)
    yield from (("twin", _cut(text, room), "") for text in told.twins)
    if told.own_checks is not None:
        text = (
            f"those of {told.own_checks} alone, and none of blackstart's own, so this is never a go"
        )
        yield "checks", _cut(text, room), _STYLES[Verdict.UNPROVEN]
    elif told.beside:
        yield "checks", _cut(told.beside, room), ""
    wrong = (decision.blockers, decision.unseen, decision.warnings, decision.unread)
    blockers, unseen, warnings, unread = wrong if room.rows is None else together(wrong)
    listed = _Listed(told, room)
    yield from listed.of("blocks", blockers, room.blockers, Verdict.FAIL)
    yield from _down(told, room, details)
    yield from listed.of("unseen", unseen, room.unseen, Verdict.UNPROVEN)
    yield from listed.of("warning", warnings, room.others, Verdict.UNPROVEN)
    yield from listed.of("unread", unread, room.others, Verdict.UNPROVEN)
    kept = [
        f"{_named(item.finding)} (until {item.until}: {item.reason})" for item in decision.accepted
    ]
    yield from _plainly("accepted", kept, room)
    if decision.elsewhere and not told.hosts:
        yield "elsewhere", f"{len(decision.elsewhere)} more that this act does not touch", ""
    if room.rows is None:
        yield from listed.of("elsewhere", decision.elsewhere, None, Verdict.UNPROVEN)
    # Declarations of the owner are always shown, detected ones only with --all.
    absent = [
        f"{_named(item)}: {item.not_applicable}"
        for item in decision.not_applicable
        if room.rows is None or DECLARED in item.evidence
    ]
    yield from _plainly("n/a", absent, room)
    yield from _plainly("overdue", told.overdue, room)
    yield "new", _cut(_new(told, room), room), ""
    yield "next", _next(told), ""
    if decision.verdict is Verdict.PASS and told.with_twin:
        yield "", f"or test the boot on a copy: {told.with_twin}", ""


def _meaning_of_go(told: Report) -> str:
    """Return the end of a GO line, which limits the verdict to what was done."""
    if told.decision.verdict is not Verdict.PASS:
        return ""
    besides = " besides the accepted findings" * bool(told.decision.accepted)
    booted = (
        "a twin was booted (hardware is not tested)" if told.twin_booted else "nothing was booted"
    )
    return f"; no known cause of failure was found{besides}, and {booted}"


def _changed(told: Report, room: LineLimits) -> Iterator[Line]:
    """List below a GO the services that have never started in their present form."""
    if told.decision.verdict is not Verdict.PASS:
        return
    services = {
        f"{service['unit']} [{host}]": service["files"]
        for host, changed in told.changed.items()
        for service in changed or ()
    }
    if services:
        text = f"running, but never started in their present form: {_some([*services], room)}"
        yield "changed", printable(text), _STYLES[Verdict.UNPROVEN]
    if room.rows is None:
        yield from (("", f"  {name}: {', '.join(files)}", "") for name, files in services.items())
        if unknown := [host for host, changed in told.changed.items() if changed is None]:
            yield "changed", f"not known for {', '.join(unknown)}", ""


def _cut(text: str, room: LineLimits) -> str:
    """Return the text as one line that fits its rows; an ellipsis replaces the rest."""
    text = printable(text).replace("\r\n", " ").replace("\n", " ")
    if room.rows is None or rows(text) <= room.rows:
        return text
    width = room.rows * WIDTH - LABEL_WIDTH - 1
    while cell_len(text) > width:
        text = text[: min(len(text) - 1, width)]
    words = text.rpartition(" ")[0]
    # A name may be longer than a row.
    return f"{words if len(words) > width // 2 else text}…"


@dataclass(frozen=True, slots=True)
class _Listed:
    """Writes findings and causes, each with its number for ``blackstart explain``."""

    told: Report
    room: LineLimits

    def of(
        self, label: str, found: Sequence[Finding | Behind], most: int | None, verdict: Verdict
    ) -> Iterator[Line]:
        """At most so many of them, with their fixes, and how many more there are."""
        # An owner's check may have the name of another one, and find something else.
        numbers = {
            (item.key, item.problem): number
            for number, item in reversed([*enumerate(self.told.findings, 1)])
        }
        for item in found[:most]:
            if isinstance(item, Behind):
                number = min(numbers.get((each.key, each.problem), 0) for each in item.findings)
                text, fix = f"{item} (such as #{number})", item.cause.fix
            else:
                number = numbers.get((item.key, item.problem), 0)
                text, fix = f"#{number} {_named(item)}: {item.problem}", item.fix
            yield label, _cut(text, self.room), _STYLES[verdict]
            if fix:
                yield "", self._fix(fix, number), ""
        rest = len(found) - len(found[:most])
        if rest:
            yield (label, f"{rest} more: --all", "") if not most else _more(rest)

    def _fix(self, fix: str, number: int) -> str:
        """Never cut: half a command may be another one."""
        text = f"  fix: {fix}"
        if self.room.rows is None or rows(text) <= self.room.rows:
            return text
        return f"  fix: see {command_line(f'explain {number}')}"


def _more(rest: int) -> Line:
    return "more", f"{rest} more of these: --all", ""


def _plainly(label: str, texts: Sequence[str], room: LineLimits) -> Iterator[Line]:
    for text in texts[: room.others]:
        yield label, _cut(text, room), ""
    rest = len(texts) - len(texts[: room.others])
    if rest:
        yield (label, f"{rest} more: --all", "") if not room.others else _more(rest)


def _headline(decision: Decision, site: str, *, after: bool = False) -> str:
    act = "after the upgrade" if after else decision.act or "any act"
    what = "a cold start" if decision.act is None and decision.forbids_only_a_cold_start else "it"
    what = "going on" if after else what
    counted = [
        f"{len(decision.blockers)} forbid {what}" * bool(decision.blockers),
        f"{len(decision.unseen)} not seen" * bool(decision.unseen),
        f"{len(decision.warnings)} warnings" * bool(decision.warnings),
        f"{len(decision.unread)} warnings unread" * bool(decision.unread),
        f"{decision.good} claims hold",
        f"{len(decision.not_applicable)} do not apply" * bool(decision.not_applicable),
    ]
    return f"{act}{f' on {site}' * bool(site)}: {', '.join(filter(None, counted))}"


def _named(finding: Finding) -> str:
    return f"{finding.check} [{finding.target}]"


def _some(names: Sequence[str], room: LineLimits) -> str:
    """Names in one line: as many as fit into its rows."""
    text = ", ".join(names)
    if room.rows is None:
        return text
    width = room.rows * WIDTH - LABEL_WIDTH - 40
    told = list(names)
    while len(told) > 1 and cell_len(", ".join(told)) > width:
        told.pop()
    rest = len(names) - len(told)
    return f"{', '.join(told)} and {rest} more" if rest else text


def _down(told: Report, room: LineLimits, details: Sequence[forecast.Line]) -> Iterator[Line]:
    if told.expected is None:
        return
    timed = forecast.is_timed(told.expected)
    if told.hosts and not timed and not details and len(told.down) < 2:
        return  # it is what was asked about
    yield "down", _cut(forecast.headline(told.expected), room), ""
    if told.down and not timed:
        yield "", f"  with it: {_some(told.down, room)}", ""
    yield from ((label, text, "") for label, text in details)


def _new(told: Report, room: LineLimits) -> str:
    """What was not wrong last time; a cause is one word, whatever it hides."""
    if told.new is None:
        return "first time here: nothing to compare with"
    decision = told.decision
    wrong = [*decision.blockers, *decision.unseen, *decision.warnings, *decision.unread]
    wrong += decision.elsewhere
    known = causes(wrong)
    fresh = dict.fromkeys(
        item.because.name if item.because and item.because.name in known else _named(item)
        for item in wrong
        if item.key in told.new
    )
    if not fresh:
        return "nothing since last time"
    return f"since last time: {_some(tuple(fresh), room)}"


def _next(told: Report) -> str:
    decision, file = told.decision, shlex.quote(told.inventory)
    site = told.hosts or f"--inventory {file}"
    if told.possible is not None:
        return f"{program()} verify {site} --before {told.possible}"
    if decision.blockers or decision.unseen:
        return f"{program()} explain 1" if told.hosts else f"{program()} explain {site} 1"
    if told.own_checks is not None:
        return f"{program()} verify {site}"
    if told.then:
        return told.then
    if not told.inventory:
        return f"{program()} verify {site} --save {told.save}"
    return f"{program()} drill --inventory {file} --plan"
