"""The result of ``verify``, for the terminal and as JSON.

The terminal output fits on one screen: the decision, up to five blockers with their fixes, the
expected downtime, what could not be read, what is new, and the next command. Each finding or cause
has one labelled line, so the output can be searched with ``grep`` and read without colour.
"""

import shlex
from collections import Counter
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from datetime import UTC, datetime
from typing import Any

from rich.cells import cell_len
from rich.console import Console

from blackstart.model.hosts.races import CHANGE_RACES, RACES
from blackstart.model.outages.operation import CHANGE, COLD_START, UPGRADE
from blackstart.model.repairs.display import fix_fields, fix_lines
from blackstart.model.results.applicability import DECLARED
from blackstart.model.results.boot_tests import BootTestStatus
from blackstart.model.results.cause import FindingRootCause
from blackstart.model.results.finding import (
    CAME_BACK,
    LOSS_CHECKS,
    OPEN_FAULT,
    Finding,
    FindingOrigin,
    GoNoGoDecision,
)
from blackstart.model.results.fix_record import load_fix
from blackstart.model.results.fixes import INSPECT, Fix, label_of
from blackstart.model.results.monitor_results import CHECK as MONITORS_AGREE
from blackstart.model.results.monitor_results import READABLE, STAYS_UP
from blackstart.model.results.verdict import Verdict
from blackstart.model.results.verify_result import RESULT_FORMAT, ObservedBoot
from blackstart.model.site.consent_hint import accept_command
from blackstart.model.values.printable import printable
from blackstart.model.values.text import count, join_first
from blackstart.predict.forecast import report as forecast
from blackstart.predict.forecast.expectation import ExplainedForecast
from blackstart.reports.colours import COLOURS
from blackstart.reports.reboot_verdict import fit_verdict
from blackstart.runtime.invocation import blackstart_command, program_command
from blackstart.runtime.redaction import mask
from blackstart.ui.terminal import LABEL_WIDTH, Line, count_rows, print_lines
lazy from blackstart.reports.questions import row_lines, rows_of_boot


@dataclass(frozen=True, slots=True)
class FindingCauseGroup:
    """A group of findings with one cause, such as an unreachable host, shown as one line."""

    cause: FindingRootCause
    findings: tuple[Finding, ...]

    def __str__(self) -> str:
        failed = sum(item.verdict is Verdict.FAIL for item in self.findings)
        unproven = len(self.findings) - failed
        if not failed:
            return f"{self.cause.problem}: {count(unproven, 'check')} unproven"
        rest = f", {unproven} unproven" * bool(unproven)
        return f"{self.cause.problem}: {count(failed, 'check')} failed{rest}"


FindingOrGroup = Finding | FindingCauseGroup


def findings_by_cause(findings: Iterable[Finding]) -> Mapping[str, FindingCauseGroup]:
    """Group findings by their root cause, keyed by the cause's name.

    A cause gets a group if it affects several checks, or leaves one unproven. If its findings word
    it differently, the wording in the host's own unproven findings wins, and otherwise the most
    frequent one.
    """
    members: dict[str, list[Finding]] = {}
    for item in findings:
        if item.because is not None:
            members.setdefault(item.because.name, []).append(item)
    groups = {}
    for name, group in members.items():
        if len(group) > 1 or group[0].verdict is Verdict.UNPROVEN:
            own = [it for it in group if (it.target, it.verdict) == (name, Verdict.UNPROVEN)]
            wordings = Counter(item.because for item in own or group if item.because is not None)
            groups[name] = FindingCauseGroup(wordings.most_common(1)[0][0], tuple(group))
    return groups


def group_by_cause(
    sections: Iterable[Iterable[Finding]],
) -> tuple[tuple[FindingOrGroup, ...], ...]:
    """Replace the findings of each cause with one group, at the position of its first finding."""
    listed = [list(section) for section in sections]
    groups = findings_by_cause(item for section in listed for item in section)
    placed: set[str] = set()
    result = []
    for section in listed:
        entries: list[FindingOrGroup] = []
        for item in section:
            name = item.because.name if item.because is not None else ""
            if name not in groups:
                entries.append(item)
            elif name not in placed:
                placed.add(name)
                entries.append(groups[name])
        result.append(tuple(entries))
    return tuple(result)


_IMPACTS = {
    "boot": "something would not start",
    "delay": "startup would be delayed",
    "data": "data would be at risk",
    "address": "an address could change",
    "redundancy": "redundancy would be lost",
    "visibility": "a problem could go unnoticed",
}
"""What a failed check means for the site, by the value of ``breaks``."""
ChangedServices = Mapping[str, Sequence[Mapping[str, Any]] | None]
"""By host, the ``unit`` and ``files`` of each running service that changed after it started;
``None`` where that could not be read."""


def document(
    decision: GoNoGoDecision,
    findings: Sequence[Finding],
    site: str,
    taken_at: str,
    own_checks: str | None = None,
) -> Mapping[str, Any]:
    """Return the result as JSON data, with each finding numbered for ``blackstart explain``."""
    accepted = {(item.finding.key, item.finding.problem): item for item in decision.accepted}
    return {
        "format": RESULT_FORMAT,
        "site": site,
        "act": decision.act,
        "taken_at": taken_at,
        "decision": decision.word,
        "own_checks": own_checks,
        "findings": [
            _finding_to_json(number, item)
            | (
                {"accepted": {"reason": kept.reason, "until": kept.until.isoformat()}}
                if (kept := accepted.get((item.key, item.problem)))
                and item.verdict is not Verdict.PASS
                else {}
            )
            for number, item in enumerate(findings, 1)
        ],
    }


def sort_findings(decision: GoNoGoDecision, found: Sequence[Finding]) -> tuple[Finding, ...]:
    """Sort findings for numbering: blockers, unproven critical checks, warnings, other unproven
    checks, accepted findings, findings unrelated to the operation, and passes."""
    wrong = [*decision.blockers, *decision.unseen, *decision.warnings, *decision.unread]
    wrong += [item.finding for item in decision.accepted]
    wrong += decision.elsewhere
    return (*wrong, *(item for item in found if item.verdict is Verdict.PASS))


def explain_finding(finding: Mapping[str, Any], taken_at: str) -> Iterator[tuple[str, str]]:
    """Yield a label and a text for each field of a stored finding."""
    yield finding["verdict"].upper(), f"{finding['check']} [{finding['target']}], {taken_at}"
    yield "check", finding["claim"]
    for key in ("problem", "fix", "incident", "not_applicable"):
        if key == "fix" and finding.get(key):
            yield from fix_fields(load_fix(finding), detailed=True)
        elif finding.get(key):
            yield key.replace("not_applicable", "n/a"), finding[key]
    yield from (("note", it) for it in finding.get("notes", ()))
    if "own" in finding:
        yield "file", finding["own"]
    if "because" in finding:
        cause = finding["because"]
        yield "cause", cause["problem"]
        if cause["fix"] and not finding.get("fix"):
            yield from fix_fields(load_fix(cause), detailed=True)
    for item in finding["evidence"]:
        yield "evidence", item
    yield "impact", f"{_IMPACTS.get(finding['breaks'], finding['breaks'])} ({finding['severity']})"
    if "accepted" in finding:
        kept = finding["accepted"]
        yield "accepted", f"until {kept['until']}: {kept['reason']}"
    elif _should_offer_acceptance(finding):
        yield (
            "accept",
            accept_command(finding["check"], finding["target"], finding.get("items", ())),
        )


def _should_offer_acceptance(finding: Mapping[str, Any]) -> bool:
    if finding["check"] == OPEN_FAULT:
        return False
    if finding.get("items"):
        return finding["verdict"] in (Verdict.FAIL, Verdict.UNPROVEN)
    # An entry without an item would hide every later loss too; a path can be tolerated alone.
    return finding["verdict"] == Verdict.FAIL and not finding.get("path")


def _finding_to_json(number: int, finding: Finding) -> dict[str, Any]:
    fields = {
        "number": number,
        **finding.model_dump(mode="json", exclude_none=True),
        "blocks_boot": finding.blocks_boot,
        "incident": finding.incident,
    }
    if finding.fix:
        fields["fix_label"] = label_of(finding.fix)
        fields["fix_kinds"] = list(Fix.parse(finding.fix).data.kinds)
    return fields


@dataclass(frozen=True, slots=True)
class VerifyReport:
    """Everything that the terminal output of ``verify`` shows.

    - ``new``: the keys of findings that the last run did not have; ``None`` on a first run.
    - ``own_checks``: the user's checks directory, if only those checks ran.
    - ``beside``: a description of the user's checks, if they ran with the built-in ones.
    - ``down``: what the operation takes down.
    - ``overdue``: descriptions of the findings that are past their due date.
    - ``upgrade``: labelled lines about an upgrade; ``after`` is true once it is done.
    - ``twins``: a line for each twin.
    - ``boot_tests``: the last tested boot of each node that the operation boots.
    - ``reboots``: the real reboots that this run has judged.
    - ``clients``: a sentence for each service on another host that uses what goes down.
    - ``clusters``: a sentence for each cluster that keeps working without what goes down.

    The other fields are used to suggest the next command:

    - ``inventory``: the inventory file.
    - ``hosts``, ``save``: without one, the host arguments and a free file name to save them to.
    - ``possible``: a reboot of a single node that would be a GO.
    - ``then``: the command to run after a GO.
    - ``with_twin``: the command that boots twins.
    """

    decision: GoNoGoDecision
    findings: tuple[Finding, ...]
    site: str
    expected: ExplainedForecast | None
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
    boot_tests: Mapping[str, BootTestStatus] = field(default_factory=dict)
    reboots: tuple[ObservedBoot, ...] = ()
    clients: tuple[str, ...] = ()
    clusters: tuple[str, ...] = ()

    @property
    def judges_reboot(self) -> bool:
        """Whether this is the verdict of ``--after`` on an observed reboot."""
        return self.after and bool(self.reboots)


@dataclass(frozen=True, slots=True)
class ReportLineLimits:
    """The most entries to show of each kind, and the most rows per entry; ``None`` means all.

    A blocker and its fix are never cut. ``hints`` are the lines that report no finding, such as
    the history, and the advice on warnings.
    """

    blockers: int | None = None
    unseen: int | None = None
    others: int | None = None
    rows: int | None = None
    hints: bool = True


WIDTH, HEIGHT = 80, 23
"""The size of the smallest common terminal, less one row for the prompt."""
NOT_BLOCKING = "(non-blocking) "
"""Marks an unproven check that would only be a warning if it failed."""
_RESERVED_COLUMNS = 55
"""The columns that a list of names leaves for the words around it."""
ROOMS = (
    ReportLineLimits(5, 5, 5, 8),
    ReportLineLimits(5, 5, 5, 4),
    ReportLineLimits(5, 5, 5, 4, hints=False),
    ReportLineLimits(5, 3, 3, 4, hints=False),
    ReportLineLimits(5, 3, 1, 3, hints=False),
    ReportLineLimits(5, 2, 1, 2, hints=False),
    ReportLineLimits(5, 2, 0, 2, hints=False),
    ReportLineLimits(5, 1, 0, 2, hints=False),
    ReportLineLimits(5, 1, 0, 1, hints=False),
    ReportLineLimits(4, 1, 0, 1, hints=False),
    ReportLineLimits(3, 1, 0, 1, hints=False),
)
"""The limits to try, in order; the first with which the output fits on one screen is used."""


def show(console: Console, report: VerifyReport, *, everything: bool) -> None:
    """Print the report on one screen, or with ``everything`` print every finding in full."""
    print_lines(console, lines(report, everything=everything))


def lines(report: VerifyReport, *, everything: bool = False) -> tuple[Line, ...]:
    """Return the report's lines. Those about upgrades may exceed the one screen."""
    fitted = _fit_to_screen(report, everything=everything)
    end = [label for label, _, _ in fitted].index("next")
    limits = ReportLineLimits() if everything else ROOMS[0]
    reboots = (line for boot in report.reboots for line in _reboot_lines(boot, report, limits))
    upgrade = ((label, text, "") for label, text in report.upgrade)
    warnings = (("warning", text, COLOURS[Verdict.UNPROVEN]) for text in _reboot_warnings(report))
    history = end - 1 if fitted[end - 1][0] == "history" else end
    result = (
        fitted[0],
        *reboots,
        *fitted[1:history],
        *warnings,
        *fitted[history:end],
        *upgrade,
        *fitted[end:],
    )
    if everything or not report.judges_reboot:
        return result
    return fit_verdict(result, report.decision.verdict)


def _reboot_warnings(report: VerifyReport) -> list[str]:
    """Return a text for each service that differs since a reboot, in a way that may be intended."""
    texts = [f"{boot.host}: {text}" for boot in report.reboots for text in boot.warnings]
    texts += (text for boot in report.reboots if boot.monitors for text in boot.monitors.warnings)
    return [*map(printable, dict.fromkeys(texts))]


def _fit_to_screen(report: VerifyReport, *, everything: bool) -> tuple[Line, ...]:
    """Return the report's lines, shortened to fit one screen.

    Findings take priority; details of the forecast are added only if rows are left.
    """
    blocks = []
    if report.expected:
        earlier = tuple(it for it in report.expected.observed if it not in report.reboots)
        if report.boot_tests and report.decision.verdict is Verdict.PASS and not everything:
            earlier = ()  # the line ``tested`` has them
        expected = report.expected.model_copy(update={"observed": earlier})
        blocks = forecast.detail_blocks(expected, everything=everything)
    if everything:
        return tuple(
            _build_lines(report, ReportLineLimits(), [it for block in blocks for it in block])
        )
    if report.judges_reboot:
        return tuple(_build_lines(report, ROOMS[0], ()))
    # Losses are shown in full, so they cannot be made to fit.
    has_losses = any(finding.path or _is_race(finding) for finding in report.decision.blockers)
    left = 0
    for limits in ROOMS[:4] if has_losses else ROOMS:
        left = HEIGHT - sum(
            count_screen_rows(text) for _, text, _ in _build_lines(report, limits, ())
        )
        if left >= 0:
            break
    details: list[forecast.Line] = []
    for block in blocks:
        if (needed := sum(count_screen_rows(text) for _, text in block)) <= left:
            details += block
            left -= needed
    return tuple(_build_lines(report, limits, details))


def _is_race(finding: Finding) -> bool:
    return finding.check in (RACES, CHANGE_RACES) and finding.verdict is Verdict.FAIL


def count_screen_rows(text: str) -> int:
    """Return how many rows a labelled line with this text takes on a terminal of 80 columns."""
    return count_rows(text, WIDTH)


def _build_lines(
    report: VerifyReport, limits: ReportLineLimits, details: Sequence[forecast.Line]
) -> Iterator[Line]:
    decision = report.decision
    headline = _headline(report)
    yield decision.word.upper(), headline + _meaning_of_go(report), COLOURS[decision.verdict]
    yield from _boot_test_lines(report, limits)
    yield from _changed_service_lines(report, limits)
    yield from (("twin", printable(text), "") for text in report.twins)
    if report.own_checks is not None:
        text = f"only your checks in {report.own_checks} ran, so the result is at best UNPROVEN"
        yield "checks", _truncate(text, limits), COLOURS[Verdict.UNPROVEN]
    elif report.beside:
        yield "checks", _truncate(report.beside, limits), ""
    # What the monitors will miss is never cut or omitted.
    minors = (decision.warnings, decision.unread)
    notices = [item for own in minors for item in own if item.check in (READABLE, STAYS_UP)]
    remaining = (tuple(item for item in own if item not in notices) for own in minors)
    wrong = (decision.blockers, decision.unseen, *remaining)
    blockers, unproven, warnings, minor = wrong if limits.rows is None else group_by_cause(wrong)
    listed = _FindingFormatter(report, limits)
    lost = sum(finding.check in LOSS_CHECKS or _is_race(finding) for finding in decision.blockers)
    most, most_warnings = limits.blockers and max(limits.blockers, lost), limits.others
    if report.judges_reboot:
        most = most_warnings = None
    yield from listed.section("blocker", blockers, most, Verdict.FAIL)
    yield from _downtime_lines(report, limits, details)
    yield from _text_lines("cluster", report.clusters, limits)
    if report.clients:
        yield "affected", printable(_join_to_fit(report.clients, limits)), ""
    yield from listed.section("unproven", unproven, limits.unseen, Verdict.UNPROVEN)
    for notice in notices:
        label = "warning" if notice.verdict is Verdict.FAIL else "monitors"
        yield label, printable(f"{_title(notice)}: {notice.problem}"), COLOURS[Verdict.UNPROVEN]
    yield from listed.section("warning", warnings, most_warnings, Verdict.UNPROVEN)
    yield from listed.section("unproven", minor, limits.others, Verdict.UNPROVEN, NOT_BLOCKING)
    accepted = [
        f"{_title(item.finding)} (until {item.until}: {item.reason}): "
        + (", ".join(item.finding.items) or item.finding.problem)
        for item in decision.accepted
    ]
    yield from _text_lines("accepted", accepted, limits)
    if decision.elsewhere and limits.hints and not report.hosts:
        others = count(len(decision.elsewhere), "other finding")
        yield "unrelated", f"{others} with no effect on this operation", ""
    if limits.rows is None:
        yield from listed.section("unrelated", decision.elsewhere, None, Verdict.UNPROVEN)
    # What the inventory declares not applicable is always shown; what was detected needs --all.
    absent = [
        f"{_title(item)}: {item.not_applicable}"
        for item in decision.not_applicable
        if limits.rows is None or DECLARED in item.evidence
    ]
    yield from _text_lines("n/a", absent, limits)
    yield from _text_lines("overdue", report.overdue, limits)
    if limits.hints and decision.act != CHANGE:  # the site's history has no findings of changes
        yield "history", _truncate(_describe_new_findings(report, limits), limits), ""
    yield from _next_step_lines(report)


def _boot_test_lines(report: VerifyReport, limits: ReportLineLimits) -> Iterator[Line]:
    """Yield, for a GO, one line with the hosts' last tested boots and the changes since."""
    if report.decision.verdict is not Verdict.PASS or not report.boot_tests:
        return
    now = datetime.now(UTC)
    hosts_by_text: dict[str, list[str]] = {}
    for host, status in sorted(report.boot_tests.items(), key=lambda item: item[1].is_current):
        hosts_by_text.setdefault(status.describe(now), []).append(host)
    texts = [f"{', '.join(hosts)}: {text}" for text, hosts in hosts_by_text.items()]
    yield "tested", _truncate(" | ".join(texts), limits), ""


def _next_step_lines(report: VerifyReport) -> Iterator[Line]:
    """Yield the next command and, after a GO for an untested boot, the one that boots twins."""
    yield "next", _next_command(report), "bold"
    statuses = report.boot_tests.values()
    is_untested = not statuses or not all(status.is_current for status in statuses)
    if report.decision.verdict is Verdict.PASS and report.with_twin and is_untested:
        yield "", f"or first test the boot on a copy: {report.with_twin}", ""


def _reboot_lines(
    boot: ObservedBoot, report: VerifyReport, limits: ReportLineLimits
) -> Iterator[Line]:
    """Yield what came back on a rebooted host and its neighbours, and what was not compared."""
    yield "reboot", printable(boot.brief or boot.summary), COLOURS[boot.verdict]
    rows = rows_of_boot(boot)
    for row, (label, text) in zip(rows, row_lines(rows), strict=True):
        yield label, printable(text), COLOURS[row.verdict]
    gaps = boot.coverage.describe_gaps(everything=limits.rows is None)
    if report.after and limits.rows and len(boot.coverage.not_compared) > 1:
        gaps[0] += " (--all says why)"
    yield from (("gaps", printable(text), "") for text in gaps)
    if boot.monitors and boot.monitors.gaps:
        yield "monitors", printable(boot.monitors.describe_gaps(everything=limits.rows is None)), ""
    for host, coverage in sorted(boot.neighbours.items()):
        if not coverage.compared and any(other.host == host for other in report.reboots):
            continue  # its own reboot is shown
        if coverage.compared:
            yield "neighbour", printable(f"{host}: {coverage.describe()}"), ""
        gaps = coverage.describe_gaps(everything=limits.rows is None)
        # A neighbour that could not be compared at all has no row, so its line must stay.
        label = "gaps" if coverage.compared else ""
        yield from ((label, printable(text), "") for text in gaps)
    verdicts = {it.verdict for it in report.findings if it.key == (CAME_BACK, boot.host)}
    verdicts |= {finding.verdict for finding in report.findings if finding.check == MONITORS_AGREE}
    if boot.drill:  # its verdict also covers what is not on the host, such as a DHCP offer
        verdicts |= {
            finding.verdict for finding in report.findings if finding.origin is FindingOrigin.DRILL
        }
    if boot.accepted:
        yield "", printable(f"accepted since then: {_join_to_fit(boot.accepted, limits)}"), ""
    elif boot.verdict is Verdict.FAIL and verdicts <= {Verdict.PASS}:
        yield "", "these losses have been repaired or tolerated since then", ""


def _meaning_of_go(report: VerifyReport) -> str:
    """Return the caveat that ends a GO line, which says what was and was not tested."""
    if report.decision.verdict is not Verdict.PASS:
        return ""
    if report.judges_reboot and not (report.twin_booted or report.decision.accepted):
        return ""  # the rows below it say what was observed
    besides = " besides the accepted findings" * bool(report.decision.accepted)
    booted = (
        "a VM copy of the host was booted (hardware is not tested)"
        if report.twin_booted
        else "nothing was booted"
    )
    if report.reboots and not report.twin_booted:
        booted = "a real reboot was observed"
    return f"; no known cause of failure was found{besides}, and {booted}"


def _changed_service_lines(report: VerifyReport, limits: ReportLineLimits) -> Iterator[Line]:
    """Yield, for a GO, the running services whose files changed after they were started."""
    if report.decision.verdict is not Verdict.PASS:
        return
    services = {
        f"{service['unit']} [{host}]": service["files"]
        for host, changed in report.changed.items()
        for service in changed or ()
    }
    if services:
        text = f"changed since they last started, so untested: {_join_to_fit([*services], limits)}"
        yield "services", printable(text), COLOURS[Verdict.UNPROVEN]
    if limits.rows is None:
        yield from (("", f"  {name}: {', '.join(files)}", "") for name, files in services.items())
        if unknown := [host for host, changed in report.changed.items() if changed is None]:
            yield "services", f"could not check for changed services on {', '.join(unknown)}", ""


def _truncate(text: str, limits: ReportLineLimits) -> str:
    """Return the text as one line that fits its rows; an ellipsis replaces the rest."""
    text = printable(mask(text)).replace("\r\n", " ").replace("\n", " ")
    if limits.rows is None or count_screen_rows(text) <= limits.rows:
        return text
    text = text[: limits.rows * WIDTH]
    while count_screen_rows(f"{text}…") > limits.rows:
        words = text.rpartition(" ")[0]
        # A single name may be longer than a row.
        text = words if words and len(text) - len(words) < WIDTH // 2 else text[:-1]
    return f"{text}…"


@dataclass(frozen=True, slots=True)
class _FindingFormatter:
    """Formats findings and causes, each with its number for ``blackstart explain``."""

    report: VerifyReport
    limits: ReportLineLimits
    noted: set[str] = field(default_factory=set)

    def section(
        self,
        label: str,
        entries: Sequence[FindingOrGroup],
        most: int | None,
        verdict: Verdict,
        remark: str = "",
    ) -> Iterator[Line]:
        """Yield up to ``most`` entries with their fixes, and then a count of the others."""
        # A user's check may have the name of a shipped one, and report a different problem.
        numbers = {
            (item.key, item.problem): number
            for number, item in reversed([*enumerate(self.report.findings, 1)])
        }
        for item in entries[:most]:
            if isinstance(item, FindingCauseGroup):
                number = min(numbers.get((each.key, each.problem), 0) for each in item.findings)
                text, fix = f"{item} (such as #{number})", item.cause.fix
            else:
                number = numbers.get((item.key, item.problem), 0)
                text, fix = f"#{number} {_title(item)}: {item.problem}", item.fix
            # The reason for a loss is at the end of its text.
            is_loss = isinstance(item, Finding) and (item.path is not None or _is_race(item))
            limits = ReportLineLimits() if is_loss or verdict is Verdict.FAIL else self.limits
            yield label, _truncate(remark + text, limits), COLOURS[verdict]
            if fix and (self.limits.hints or label != "warning" or _predicts_loss(item)):
                for line in self._fix_lines(fix, number, is_blocker=verdict is Verdict.FAIL):
                    yield "", line, ""
            if isinstance(item, Finding):
                yield from self._remarks(item, is_blocker=verdict is Verdict.FAIL)
            elif item.findings[0].awaits_quorum:
                yield from self._remarks(item.findings[0], is_blocker=False)
        yield from _omitted_line(label, len(entries), most, remark)

    def _remarks(self, finding: Finding, *, is_blocker: bool) -> Iterator[Line]:
        """Yield a recalled failure's notes or, if there is room, the entries that accept one."""
        if self.report.judges_reboot and finding.path and self.limits.rows is not None:
            return  # a new loss has one action; ``explain`` shows how to accept it
        for note in finding.notes:
            if note not in self.noted:
                self.noted.add(note)
                yield "", f"  {note}", ""
        has_room = self.limits.rows is None or (self.limits == ROOMS[0] and len(finding.items) < 3)
        if is_blocker and has_room and finding.items and not (finding.notes or self.report.hosts):
            yield "", f"  or: {accept_command(finding.check, finding.target, finding.items)}", ""

    def _fix_lines(self, fix: str, number: int, *, is_blocker: bool) -> list[str]:
        """Return the lines with a fix, or a pointer to ``explain`` for a warning's long one.

        A fix is never truncated, because half a command could do something else.
        """
        texts, rows = fix_lines(fix), self.limits.rows
        if is_blocker or rows is None or count_screen_rows(texts[0]) <= rows:
            return texts
        words = f"explain {number}"
        command = f"{program_command()} {words}" if self.report.hosts else blackstart_command(words)
        return [f"  {INSPECT}: {command}"]


def _predicts_loss(item: FindingOrGroup) -> bool:
    return (item if isinstance(item, Finding) else item.findings[0]).predicts_loss


def _omitted_line(label: str, total: int, most: int | None, remark: str = "") -> Iterator[Line]:
    """Yield a line that counts the entries beyond ``most``, if there are any."""
    if most is None or total <= most:
        return
    if most:
        yield "", f"... and {total - most} more (--all shows them)", ""
    else:
        yield label, f"{remark}{total} not shown (--all shows them)", ""


def _text_lines(label: str, texts: Sequence[str], limits: ReportLineLimits) -> Iterator[Line]:
    for text in texts[: limits.others]:
        yield label, _truncate(text, limits), ""
    yield from _omitted_line(label, len(texts), limits.others)


def _headline(report: VerifyReport) -> str:
    """Return the operation, and how many checks had each result."""
    decision, site = report.decision, "" if report.hosts else report.site
    warnings = len(decision.warnings) + len(_reboot_warnings(report))
    cold_start = decision.act is None and decision.forbids_only_a_cold_start
    blockers = count(len(decision.blockers), "blocker") + " (cold start only)" * cold_start
    unproven = f"{len(decision.unseen) + len(decision.unread)} unproven"
    if decision.unread:
        unproven += f" ({len(decision.unread) if decision.unseen else 'all'} non-blocking)"
    counted = [
        blockers * bool(decision.blockers),
        count(warnings, "warning") if warnings else "",
        unproven * bool(decision.unseen or decision.unread),
        f"{count(decision.good, 'check')} passed",
        f"{len(decision.not_applicable)} not applicable" * bool(decision.not_applicable),
    ]
    operation = ("after the " if report.after else "") + _describe_operation(decision.act)
    if site and site != (decision.act or "").partition(":")[2]:
        operation += f" on {site}"
    return f"{operation}: {', '.join(filter(None, counted))}"


def _describe_operation(act: str | None) -> str:
    if act is None:
        return "any reboot or cold start"
    return {COLD_START: "cold start", UPGRADE: "upgrade"}.get(act) or act.replace(":", " of ", 1)


def _title(finding: Finding) -> str:
    return f"{finding.check} [{finding.target}]"


def _join_to_fit(names: Sequence[str], limits: ReportLineLimits) -> str:
    """Join as many names as fit into the rows of one entry, and count the others."""
    if limits.rows is None:
        return ", ".join(names)
    width = limits.rows * (WIDTH - LABEL_WIDTH) - _RESERVED_COLUMNS
    shown = list(names)
    while len(shown) > 1 and cell_len(", ".join(shown)) > width:
        shown.pop()
    return join_first(names, len(shown))


def _downtime_lines(
    report: VerifyReport, limits: ReportLineLimits, details: Sequence[forecast.Line]
) -> Iterator[Line]:
    if report.expected is None:
        return
    timed = forecast.has_interval(report.expected)
    if report.hosts and not timed and not details and len(report.down) < 2:
        return  # only the named host goes down, which the user knows
    yield "downtime", _truncate(forecast.headline(report.expected), limits), ""
    if report.down and not timed:
        yield "", f"  will go down: {_join_to_fit(report.down, limits)}", ""
    yield from ((label, text, "") for label, text in details)


def _describe_new_findings(report: VerifyReport, limits: ReportLineLimits) -> str:
    """Name the findings that are new since the last run; those with one cause are named by it."""
    if report.new is None:
        return "first run: no earlier result to compare with"
    decision = report.decision
    wrong = [*decision.blockers, *decision.unseen, *decision.warnings, *decision.unread]
    wrong += decision.elsewhere
    groups = findings_by_cause(wrong)
    new = dict.fromkeys(
        item.because.name if item.because and item.because.name in groups else _title(item)
        for item in wrong
        if item.key in report.new
    )
    if not new:
        return "no new findings since the last run"
    return f"new findings since the last run: {_join_to_fit(tuple(new), limits)}"


def _next_command(report: VerifyReport) -> str:
    decision, file = report.decision, shlex.quote(report.inventory)
    site = report.hosts or f"--inventory {file}"
    if report.possible is not None:
        return f"{program_command()} verify {site} --before {report.possible}"
    if decision.blockers or decision.unseen:
        command = f"{program_command()} explain {'1' if report.hosts else f'{site} 1'}"
        has_loss = report.judges_reboot and any(finding.path for finding in decision.blockers)
        return command + "  # details, and how to accept an intended loss" * has_loss
    if report.own_checks is not None:
        return f"{program_command()} verify {site}"
    if report.then:
        return report.then
    if not report.inventory:
        return f"{program_command()} verify {site} --save {report.save}"
    return f"{program_command()} drill --inventory {file} --plan"
