"""Terminal output of a drill: its progress, its plan, and its result with the verdict first.

Each line begins with a label, so that the output can be searched with ``grep`` and read without
colour (no-color.org). Lines are wrapped only on a terminal.
"""

from collections import Counter
from collections.abc import Callable, Collection, Iterator, Mapping
from dataclasses import dataclass, field, replace
from pathlib import Path
from textwrap import shorten

from rich.console import Console

from blackstart.drills.safety.options import DrillObserver, ProgressMessage, ProgressMessageKind
from blackstart.errors import BlackstartError
from blackstart.model.faults.table import SHIPPED, kind_of
from blackstart.model.results import offline
from blackstart.model.results.host_comparison import COPY_OF
from blackstart.model.results.invariant_names import ADDRESSES_RETURN, CAME_BACK, FAILOVER
from blackstart.model.results.reasons import EngineVerdictReason, with_plain_name
from blackstart.model.results.verdict import Judgement, Verdict
from blackstart.model.site.site_kind import CONTAINER, TWIN_LIMITS, SiteKind
from blackstart.model.site.without_ssh import WATCHED_ONLY
from blackstart.model.values.durations import format_duration
from blackstart.model.values.text import count, join_with_and
from blackstart.predict.forecast import report as forecast
from blackstart.predict.forecast.expectation import ExplainedForecast
from blackstart.reports.colours import COLOURS
from blackstart.reports.drill.causes import root_causes_first
from blackstart.reports.drill.dhcp import describe_dhcp_servers
from blackstart.reports.drill.directory import NO_PICTURES, RecordedDrill, read_directory
from blackstart.reports.drill.facts import DrillFacts, facts_of
from blackstart.reports.drill.key_points import (
    describe_gaps,
    describe_inside_limits,
    describe_late_block,
    describe_still_down,
    describe_updates,
    follow_up_times,
    is_on_rack,
    retest_drill,
    setup_warnings,
    warnings_of,
)
from blackstart.reports.drill.questions import describe_origin, rows_of_drill
from blackstart.reports.drill.summary import DrillSummary, describe_no_change, stored_summary
from blackstart.reports.drill.workloads import describe_unmeasured_loss
from blackstart.reports.questions import row_lines
from blackstart.runtime.invocation import blackstart_command
from blackstart.ui.terminal import ROW_MARKS, format_line, print_line
lazy from blackstart.model.repairs.display import fix_lines

MOST_BLOCKERS = 5
MOST_NAMES = 12
_LABEL_STYLES = {
    **dict.fromkeys(("pass", "ready"), COLOURS[Verdict.PASS]),
    **dict.fromkeys(("fail", "failed", "down", "open", "error"), COLOURS[Verdict.FAIL]),
    **dict.fromkeys(("unproven", "refused", "skipped", "warning"), COLOURS[Verdict.UNPROVEN]),
    **{mark: COLOURS[Verdict(verdict)] for verdict, mark in ROW_MARKS.items()},
}


@dataclass(frozen=True, slots=True)
class LabelledOutputLine:
    """One labelled line of a drill's result.

    ``brief`` lines also appear in the short output of ``blackstart drill``. ``cause`` is set if the
    line gives a reason that several drills of a run may share.
    """

    label: str
    text: str
    brief: bool = False
    cause: str = ""


def label_style(label: str) -> str:
    """Return the rich style of a label: the colour of a verdict, or bold."""
    return _LABEL_STYLES.get(label.lower(), "bold")


def lines(
    summary: DrillSummary, directory: Path, reported: Collection[str] = ()
) -> list[LabelledOutputLine]:
    """Return all lines of a drill's result, without those whose cause is already ``reported``."""
    recorded = read_directory(directory)
    rows, facts = rows_of_drill(recorded, summary), facts_of(summary, directory)
    details = [line for line in _detail_lines(recorded, facts) if line.cause not in reported]
    outcome = _describe_recovery(recorded, facts) if rows else _describe_outcome(summary)
    if error := _only_error_in_simulation(summary):
        outcome = ": ".join((*error.evidence[:1], error.reason))
    if warnings := sum(line.label == "warning" for line in details):
        outcome += f"; {count(warnings, 'warning')}"
    return [
        *_headlines(facts, outcome + describe_still_down(recorded)),
        *(LabelledOutputLine(label, text, brief=True) for label, text in row_lines(rows)),
        *details,
    ]


def _only_error_in_simulation(summary: DrillSummary) -> Judgement | None:
    """Return the test's error if it is a simulated drill's only problem; the headline has it."""
    problems = [*summary.judgements_with(Verdict.FAIL), *summary.judgements_with(Verdict.UNPROVEN)]
    is_only_error = [problem.name for problem in problems] == [EngineVerdictReason.SCENARIO]
    is_unproven = summary.verdict is Verdict.UNPROVEN
    return problems[0] if summary.simulated and is_unproven and is_only_error else None


def _headlines(facts: DrillFacts, outcome: str) -> Iterator[LabelledOutputLine]:
    """Yield the verdict. A test with several drills has it once, above its first drill."""
    summary = facts.summary
    name = summary.kind.prefix + summary.scenario
    if (several := summary.several) is None:
        yield LabelledOutputLine(summary.verdict.upper(), f"{name}: {outcome}", brief=True)
        return
    number = several.number_of(summary.id)
    if number == 1:
        yield LabelledOutputLine(several.verdict.upper(), f"{name}: {several}", brief=True)
    yield LabelledOutputLine(f"drill {number}", f"{facts.describe_faults()}: {outcome}", brief=True)


def _detail_lines(recorded: RecordedDrill, facts: DrillFacts) -> Iterator[LabelledOutputLine]:
    summary, fault = facts.summary, str(facts.faults[0])
    injected, directory = summary.marks.injected_at is not None, recorded.directory
    started = f"started {summary.formatted_start_time}"
    place = "" if summary.targets == (summary.site,) else f" on {summary.site}"
    yield LabelledOutputLine(
        "fault",
        f"{facts.describe_faults()}{place}{'' if injected else ', not injected'}; "
        f"the drill {started} and took {format_duration(summary.duration_s)}",
    )
    yield from _strength_lines(summary, fault)
    if summary.fault_duration_s is None and (lasted_s := recorded.held_s):
        yield LabelledOutputLine(
            "duration", f"{fault} lasted {format_duration(lasted_s)}", brief=True
        )
    yield from _effect_lines(summary)
    yield from (
        LabelledOutputLine("update", text, brief=True) for text in describe_updates(summary)
    )
    follow_ups = follow_up_times(recorded, summary)
    yield from (LabelledOutputLine("follow-up", text, brief=True) for text in follow_ups)
    if facts.restarted:
        yield LabelledOutputLine("undo", facts.describe_restarts(), brief=True)
    yield from (replace(line, brief=True) for line in _problem_lines(recorded, summary))
    for down in recorded.still_down:
        yield LabelledOutputLine("down", f"{down.name} is still down", brief=True)
        yield from (LabelledOutputLine("", line, brief=True) for line in fix_lines(down.fix))
    warnings = (*setup_warnings(recorded, summary), *warnings_of(summary))
    yield from (LabelledOutputLine("warning", text, brief=True) for text in warnings)
    yield from (
        LabelledOutputLine("dhcp", text, brief=True) for text in describe_dhcp_servers(summary)
    )
    yield from _monitor_lines(summary)
    yield from _passed_lines(summary)
    for item in summary.judgements_with(Verdict.PASS):
        if item.name == FAILOVER:
            yield LabelledOutputLine("failover", item.reason, brief=True)
        elif item.name == ADDRESSES_RETURN:
            yield LabelledOutputLine("addresses", item.reason, brief=True)
    yield from _host_lines(summary)
    if injected:
        yield LabelledOutputLine("outages", _describe_outages(summary))
        yield LabelledOutputLine("changes", _describe_changes(summary))
    if (score := facts.score) is not None:
        yield LabelledOutputLine("forecast", forecast.format_score(score))
    elif summary.plan_only and summary.forecast is not None:
        yield LabelledOutputLine(
            "forecast", forecast.headline(ExplainedForecast(forecast=summary.forecast))
        )
    yield from _limit_lines(summary) if injected else ()
    if summary.parts.stand_in:
        yield LabelledOutputLine("stand-ins", ", ".join(summary.parts.stand_in))
    if not summary.plan_only:
        here = Path.cwd()
        shown = directory.relative_to(here) if directory.is_relative_to(here) else directory
        yield LabelledOutputLine("evidence", str(shown), brief=summary.verdict is not Verdict.PASS)
    if (directory / NO_PICTURES).exists():
        why = (directory / NO_PICTURES).read_text().strip()
        yield LabelledOutputLine("pictures", f"not drawn: {why}")
    yield LabelledOutputLine("next", _next_step(recorded, summary), brief=_needs_retest(summary))


def _limit_lines(summary: DrillSummary) -> Iterator[LabelledOutputLine]:
    """Yield what a drill cannot show, because it ran on twins, inside, or on a container."""
    for text in describe_inside_limits(summary):
        yield LabelledOutputLine("limits", text, brief=True)
    if summary.twin:
        yield LabelledOutputLine("twin", TWIN_LIMITS, brief=True, cause=TWIN_LIMITS)
    if limits := summary.environment.get(CONTAINER):
        yield LabelledOutputLine("limits", limits, brief=True)


def _describe_recovery(recorded: RecordedDrill, facts: DrillFacts) -> str:
    """Return the end of the headline above the rows, which says where their times count from."""
    summary = facts.summary
    if summary.twin:
        return _describe_outcome(summary)
    origin, took_s = describe_origin(recorded), facts.recovery_s
    if summary.verdict is not Verdict.PASS:
        return f"{_describe_outcome(summary)}; times since {origin}"
    if took_s is not None:
        when = f"{format_duration(took_s)} after" if took_s else "when"
        return f"everything was back {when} {origin} ({facts.budget.brief})"
    text = f"all invariants passed; no recovery time, because {facts.no_time_reason}"
    has_outage = any(probe.outage is not None for probe in summary.probes)
    if has_outage or any(host.services for host in summary.services):
        return f"{text}; times since {origin}"
    return text


def _describe_outcome(summary: DrillSummary) -> str:
    total = count(sum(not result.not_applicable for result in summary.invariants), "invariant")
    if summary.verdict is Verdict.PASS:
        return f"{total} passed"
    if summary.refused:
        return f"the drill was refused, and {describe_no_change(has_user_code=summary.user_code)}"
    if summary.several is not None and summary.has_inherited_verdict:
        return f"the cause is listed with drill {summary.several.number_of(summary.decided_in)}"
    if not summary.complete or not summary.invariants:
        return with_plain_name(summary.reason)
    causes = {item.name for item in summary.judgements_with(summary.verdict)}
    if causes == {EngineVerdictReason.SCENARIO}:
        is_failure = summary.verdict is Verdict.FAIL
        return "an assertion of the test failed" if is_failure else "the test ended with an error"
    failed = sum(not failure.caused_by for failure in summary.judgements_with(Verdict.FAIL))
    unproven = len(summary.judgements_with(Verdict.UNPROVEN))
    parts = [f"{failed} failed"] * bool(failed) + [f"{unproven} unproven"] * bool(unproven)
    return f"{', '.join(parts) or 'none proven'} of {total}"


def _strength_lines(summary: DrillSummary, fault: str) -> Iterator[LabelledOutputLine]:
    """Yield the fault's parameters, and the aspects of the real event that they leave untested."""
    if summary.strength.values and not summary.refused:
        yield LabelledOutputLine(
            "strength", f"{fault} with {summary.formatted_strength}", brief=True
        )
        yield from (LabelledOutputLine("untested", aspect) for aspect in summary.strength.untested)


def _monitor_lines(summary: DrillSummary) -> Iterator[LabelledOutputLine]:
    if summary.alerting.text:
        yield LabelledOutputLine("alerting", summary.alerting.text, brief=True)
    if summary.monitors and summary.monitors.gaps:
        yield LabelledOutputLine("monitors", summary.monitors.describe_gaps(), brief=True)


def _effect_lines(summary: DrillSummary) -> Iterator[LabelledOutputLine]:
    """Yield what the fault did to its target."""
    if summary.marks.injected_at is not None:
        effect = "confirmed" if summary.marks.active_at is not None else "not confirmed"
        names_service = summary.fault in ("memory", "service-restart")
        is_brief = names_service and summary.marks.active_at is not None
        evidence = summary.proof or "no evidence was recorded"
        is_brief = is_brief or _has_rebooted_without_login(summary)
        yield LabelledOutputLine("effect", f"{effect}: {evidence}", brief=is_brief)
    if late_block := describe_late_block(summary):
        yield LabelledOutputLine("block", late_block, brief=True)
    if unmeasured := describe_unmeasured_loss(summary):
        yield LabelledOutputLine("data", unmeasured)
    if summary.memory is not None:
        yield LabelledOutputLine("memory", summary.memory.describe_memory(), brief=True)
        yield LabelledOutputLine("probes", summary.memory.describe_requests(), brief=True)
    if summary.reboot is not None:
        is_in_failure = any(
            judgement.name == EngineVerdictReason.SLOW_REBOOT for judgement in summary.invariants
        )
        is_brief = bool(summary.reboot.delay_s) and not is_in_failure
        yield LabelledOutputLine("reboot", summary.reboot.describe(), brief=is_brief)
    if summary.stop_s is not None:
        off = f"{summary.targets[0]} powered off {format_duration(summary.stop_s)}"
        yield LabelledOutputLine("shutdown", f"{off} after its shutdown command", brief=True)


def _has_rebooted_without_login(summary: DrillSummary) -> bool:
    """Return whether a machine without a login was rebooted, for which the evidence varies."""
    watched = {table.host for table in summary.hosts if WATCHED_ONLY in table.uncompared}
    has_rebooted = kind_of(summary.fault).reboots and summary.marks.active_at is not None
    return has_rebooted and not watched.isdisjoint(summary.targets[:1])


def _problem_lines(recorded: RecordedDrill, summary: DrillSummary) -> Iterator[LabelledOutputLine]:
    """Yield the refusals, the invariants that did not pass, and the faults that are still open."""
    for reason in summary.refused[:MOST_BLOCKERS]:
        yield LabelledOutputLine("refused", reason, cause=reason)
    if (more := len(summary.refused) - MOST_BLOCKERS) > 0:
        yield LabelledOutputLine("", f"... and {count(more, 'more refusal')}; see summary.json")
    wrong = [*summary.judgements_with(Verdict.FAIL), *summary.judgements_with(Verdict.UNPROVEN)]
    deciding = summary.judgements_with(summary.verdict)
    first = root_causes_first(deciding, recorded.subjects, summary.probes)[:1]
    wrong.sort(key=lambda judgement: judgement not in first)
    wrong = [item for item in wrong if item.name != EngineVerdictReason.SAME_TEST]
    # The owner must remove what the undo has left, even after repairing its cause.
    leftover = EngineVerdictReason.LEFT_BEHIND
    wrong = [result for result in wrong if not result.caused_by or result.name == leftover]
    if _only_error_in_simulation(summary):
        wrong = []
    by_reason: dict[tuple[Verdict, str, str], list[str]] = {}
    diffs: dict[str, tuple[str, ...]] = {}
    shown = _first_of_each_invariant(wrong)
    for item in shown:
        key = item.verdict, item.problem, item.fix
        evidence = item.evidence if item.name == EngineVerdictReason.SCENARIO else ()
        places, diffs[item.problem] = evidence[:1], evidence[1:]
        name = with_plain_name(f"{item.name} [{item.target}]")
        by_reason.setdefault(key, []).append(" at ".join((name, *places)))
    for (verdict, problem, fix), names in by_reason.items():
        yield LabelledOutputLine(verdict.value, f"{', '.join(names)}: {problem}")
        yield from (LabelledOutputLine("", f"  {line}") for line in diffs[problem])
        if fix:
            yield from (LabelledOutputLine("", line) for line in fix_lines(fix))
    if (more := len(wrong) - len(shown)) > 0:
        yield LabelledOutputLine(
            "", f"... and {count(more, 'more invariant')} did not pass; see summary.json"
        )
    blocks = f"This blocks further drills. Revert it with: {blackstart_command('recover')}"
    if summary.simulated:
        blocks = "On a real site, this would block further drills."
    elif summary.twin:
        blocks = "It ends with the twins, and the real site is not affected."
    for fault in summary.open_faults:
        yield LabelledOutputLine("open", f"{fault}: the fault may still be active. {blocks}")
    for reason in summary.not_permitted:
        yield LabelledOutputLine(
            "warning", f"a real drill would be refused by the guard {reason}", cause=reason
        )


def _first_of_each_invariant(judgements: list[Judgement]) -> list[Judgement]:
    """Return a few results of each invariant, and every loss, since each has its own cause."""
    counts: Counter[str] = Counter()
    shown = []
    for item in judgements:
        counts[item.name] += 1
        is_loss = item.name in (CAME_BACK, offline.INVARIANT) and item.verdict is Verdict.FAIL
        if is_loss or counts[item.name] <= MOST_BLOCKERS:
            shown.append(item)
    return shown


def _passed_lines(summary: DrillSummary) -> Iterator[LabelledOutputLine]:
    """Yield a line with the invariants that passed for all of their targets, if there are any."""
    wrong = {item.name for item in summary.invariants if item.verdict is not Verdict.PASS}
    applicable = (result for result in summary.invariants if not result.not_applicable)
    counts = Counter(result.name for result in applicable if result.name not in wrong)
    if counts:
        yield LabelledOutputLine(
            "passed", ", ".join(f"{name} ({number})" for name, number in counts.items())
        )


def _host_lines(summary: DrillSummary) -> Iterator[LabelledOutputLine]:
    """Yield what came back on each host or copy, and what was not compared.

    The rows have the counts, so a host's line is brief only if it says more, such as an exclusion.
    """
    passed: dict[str, str] = {}
    for item in summary.judgements_with(Verdict.PASS):
        if item.name == "copies-well":
            yield LabelledOutputLine("copies", f"{item.target}: {item.reason}", brief=True)
            passed[COPY_OF + item.target] = ""  # that line has the counts
        elif item.name == CAME_BACK:
            passed[item.target] = item.reason
    for host in summary.hosts:
        counts = host.coverage.describe() if host.coverage else ""
        if text := passed.get(host.host, counts):
            is_news = not text.endswith(" came back") or host.host.startswith(COPY_OF)
            yield LabelledOutputLine("hosts", f"{host.host}: {text}", brief=is_news)
    yield from (LabelledOutputLine("gaps", text) for text in describe_gaps([summary]))


def _with_details(text: str, parts: list[str]) -> str:
    more = len(parts) - MOST_NAMES
    shown = parts[:MOST_NAMES] + ([f"and {more} more"] if more > 0 else [])
    return f"{text}: {', '.join(shown)}" if shown else text


def _describe_outages(summary: DrillSummary) -> str:
    if not summary.probes:
        return "no probe samples were saved"
    down = [item for item in summary.probes if item.outage is not None]
    distrusted = [item for item in summary.probes if item.distrusted is not None]
    parts = [
        f"{item.probe} did not recover"
        if item.outage is None or item.outage.upper_s is None
        else f"{item.probe} ≤{format_duration(item.outage.upper_s)}"
        for item in down
    ]
    parts += [f"{item.probe} unproven ({item.distrusted})" for item in distrusted]
    probes = count(len(summary.probes), "probe")
    return _with_details(f"{len(down)} of {probes} saw an outage", parts)


def _describe_changes(summary: DrillSummary) -> str:
    if not summary.compared:
        return "not compared: the drill ended before the site's state was read again"
    undeclared = [item for item in summary.differences if item.result == "unexpected"]
    if not undeclared:
        return f"no unexpected changes ({len(summary.differences)} expected or tolerated)"
    shown = "; ".join(
        f"{item.path}: {item.before} -> {item.after}" for item in undeclared[:MOST_BLOCKERS]
    )
    return f"{len(undeclared)} unexpected: {shown}"


def _needs_retest(summary: DrillSummary) -> bool:
    """Return whether a real drill ran, and decided that its test does not pass."""
    is_real = summary.kind is SiteKind.REAL and not summary.plan_only
    has_decided = summary.decided_in == summary.id and not summary.refused
    return is_real and has_decided and summary.verdict is not Verdict.PASS


def _next_step(recorded: RecordedDrill, summary: DrillSummary) -> str:
    """Return the command that shows the evidence, examines an open fault, or retests."""
    if summary.kind is not SiteKind.REAL:
        return _next_step_after_copy(summary)
    if summary.open_faults and summary.rescue:
        return summary.rescue[0]
    if summary.refused:
        return "fix the cause of the refusal, then run the same command again"
    if summary.plan_only:
        return step_after_plan(None if is_on_rack(summary) else summary.site)
    if summary.verdict is Verdict.PASS:
        return blackstart_command("report --open-hint")
    return f"{blackstart_command(retest_drill(recorded, summary))}  # retest after the repair"


def _next_step_after_copy(summary: DrillSummary) -> str:
    """Return the next step after a simulated or twin drill; it never changes the real site."""
    if summary.simulated:
        return "to drill the real site, run the same command without --simulated"
    if summary.plan_only and not summary.refused:
        return step_after_plan(None)
    if summary.verdict is Verdict.PASS:
        return "to test the hardware and the timing, drill the real site"
    if summary.verdict is Verdict.FAIL:
        return "fix the cause on the real site, then run the same command to test new twins"
    return "fix the cause, then run the same command again"


def step_after_plan(site_to_arm: str | None) -> str:
    """Return the hint on how to run planned drills for real; the rack needs no ``--arm``."""
    armed = f"with --arm {site_to_arm} instead of" if site_to_arm else "without"
    return f"to inject the faults, run the same command {armed} --plan"


def show(console: Console, summary: DrillSummary, directory: Path) -> None:
    """Print the full result of a drill."""
    for line in lines(summary, directory):
        print_line(console, line.label, line.text, label_style(line.label))


def brief_result_lines(
    summary: DrillSummary, directory: Path, reported: set[str] | None = None
) -> Iterator[str]:
    """Yield the short result of a drill, without the causes that are already ``reported``."""
    known = frozenset(reported or ())
    headline, *others = (
        format_line(line.label, line.text)
        for line in lines(summary, directory, known)
        if line.brief
    )
    yield from (headline, *_repeated_refusals(summary, known), *others)


def _repeated_refusals(summary: DrillSummary, reported: frozenset[str]) -> Iterator[str]:
    if repeated := len(reported.intersection(summary.refused)):
        yield format_line("refused", f"for {count(repeated, 'reason')} already given above")


@dataclass(frozen=True)
class DrillSummaryPrinter(DrillObserver):
    """A drill observer that prints the full result at the end of each drill."""

    console: Console

    def drill_end(self, directory: Path) -> None:
        """Print the result. An unreadable journal is reported and raises no error."""
        try:
            show(self.console, stored_summary(directory), directory)
        except BlackstartError as error:
            print_line(self.console, "error", _no_summary(error), label_style("error"))


def _no_summary(error: BlackstartError) -> str:
    return f"the result of the drill cannot be shown: {error}"


PHASES = {
    "guard": "running the safety guards for {}",
    "baseline": "waiting for a steady state",
    "inject": "injecting the fault: {}",
    "follow": "injecting the follow-up fault: {}",
    "hold": "keeping the fault active: {}",
    "revert": "reverting the fault",
    "recover": "waiting for recovery",
    "judge": "checking the invariants",
}
"""The progress line of each phase; ``{}`` stands for the phase's detail."""
REBOOT_PHASES = PHASES | {"revert": "waiting for the node to boot"}
HOLD_AFTER_BOOT = "waiting after the boot: {}"
RESTORE_PHASES = PHASES | {
    "inject": "restoring beside the running site: {}",
    "hold": "testing the restored copies: {}",
    "revert": "removing the restored copies",
}
EVERY_S = 30.0
"""Seconds between progress lines within a phase."""
LONGEST_PROGRESS = 120
_ALWAYS_SHOWN = (
    ProgressMessageKind.WAITING,
    ProgressMessageKind.REVERT_PENDING,
    ProgressMessageKind.SCENARIO,
    ProgressMessageKind.NOTICE,
)


@dataclass
class BriefProgressPrinter(DrillObserver):
    """A drill observer that prints one line for each phase, and a short result.

    - ``now``: a monotonic clock.
    - ``finish``: called after each drill; waits until all output is shown.
    - ``status``: receives the text for a live progress line.
    - ``reported``: the causes that earlier drills of this run have already printed.
    - ``summaries``: receives each drill's summary by directory, for the end of the run.
    """

    now: Callable[[], float]
    write: Callable[[str], None]
    finish: Callable[[], None] = lambda: None
    status: Callable[[str], None] = lambda _: None
    reported: set[str] = field(default_factory=set)
    summaries: dict[Path, DrillSummary] = field(default_factory=dict)
    _began: float | None = None
    _written_at: float = 0.0
    _has_booted: bool = False
    _phases: Mapping[str, str] = field(default_factory=lambda: PHASES)

    def phase_begin(self, phase: str, detail: str) -> None:
        """Write what the phase does."""
        if phase == "guard":
            kind = kind_of(detail.partition(" ")[0])
            only_reboots = kind.reboots and "," not in detail
            self._phases = (
                RESTORE_PHASES if kind.beside else REBOOT_PHASES if only_reboots else PHASES
            )
            self._has_booted = kind.boots_before_block
        if phase in self._phases:
            is_late_hold = phase == "hold" and self._has_booted
            text = (HOLD_AFTER_BOOT if is_late_hold else self._phases[phase]).format(detail)
            self._write_timed(text)
            if phase == "inject" and self._phases is REBOOT_PHASES:
                text = f"waiting for {detail.partition(' ')[2]} to go down and start again"
            self.status(text)

    def phase_end(self, phase: str, detail: str) -> None:
        """Write a line if a phase was interrupted; the result explains a refusal by the guards."""
        if detail != "done" and phase != "guard":
            self._write_timed(f"the {phase} phase was {detail}")

    def note(self, text: str) -> None:
        """Write the notes that matter while waiting; the log has all others."""
        note = ProgressMessage.of(text)
        if note.kind is ProgressMessageKind.BLAST_RADIUS:
            self._write_timed(_describe_impact(note))
        elif note.data.get("is_unproven"):
            self._write_timed(note.removeprefix(f"{note.data['guard']}: "))
        elif note.kind in _ALWAYS_SHOWN:
            if (
                note.kind is ProgressMessageKind.WAITING
            ):  # without the time left, which would go stale
                self.status(text.partition(" (")[0])
            self._write_timed(text)
        elif note.kind is ProgressMessageKind.PROGRESS:
            self.status(text)
            if self.now() - self._written_at >= EVERY_S:
                self._write_timed(shorten(text, LONGEST_PROGRESS, placeholder=" ..."))

    def drill_end(self, directory: Path) -> None:
        """Write the result. An unreadable journal is reported and raises no error."""
        try:
            summary = stored_summary(directory)
            self.summaries[directory] = summary
            for line in brief_result_lines(summary, directory, self.reported):
                self.write(line)
            self.reported.update(summary.refused[:MOST_BLOCKERS], summary.not_permitted)
            if summary.twin and summary.marks.injected_at is not None:
                self.reported.add(TWIN_LIMITS)
        except BlackstartError as error:
            self.write(format_line("error", _no_summary(error)))
        self._began = None
        self.status("writing the evidence files")
        self.finish()

    def _write_timed(self, text: str) -> None:
        self._written_at = self.now()
        self._began = self._written_at if self._began is None else self._began
        self.write(format_line(f"{format_duration(self._written_at - self._began):>8}", text))


@dataclass
class FaultPlanPrinter(DrillObserver):
    """A drill observer for ``--plan``: writes the fault, its impact, and each warning and refusal.

    Unless it ``is_verbose``, one line stands for the passed guards, the untested cases and the
    forecast. A guard's warning is written once in a run, and then added to ``reported``.
    """

    write: Callable[[str], None]
    finish: Callable[[], None] = lambda: None
    reported: set[str] = field(default_factory=set)
    is_verbose: bool = False
    status: Callable[[str], None] = lambda _: None
    _unlisted_guards: set[str] = field(default_factory=set)

    def phase_begin(self, phase: str, detail: str) -> None:
        """Write the faults that are planned."""
        if phase == "guard":
            self.write(format_line("fault", detail))
            self.status(PHASES[phase].format(detail))

    def note(self, text: str) -> None:
        """Write a detail of the plan; refusals and the forecast follow at the end."""
        note = ProgressMessage.of(text)
        if note.kind is ProgressMessageKind.GUARD_PASSED:
            self._write_guard(note)
        elif note.kind is ProgressMessageKind.WAITING:
            self.status(text)
        elif note.kind is ProgressMessageKind.BLAST_RADIUS:
            self.write(format_line("impact", _describe_impact(note)))
        elif note.kind in (ProgressMessageKind.STRENGTH, ProgressMessageKind.UNTESTED):
            if self.is_verbose or note.kind is ProgressMessageKind.STRENGTH:
                self.write(format_line(note.kind.value, text))
        elif note.kind not in (ProgressMessageKind.GUARD_REFUSED, ProgressMessageKind.FORECAST):
            self.write(format_line("", text))

    def _write_guard(self, note: ProgressMessage) -> None:
        if not (self.is_verbose or note.data.get("is_warning")):
            self._unlisted_guards.add(note.data["guard"])
        elif self.is_verbose or note not in self.reported:
            is_bare = note.data.get("is_unproven") and not self.is_verbose
            text = note.removeprefix(f"{note.data['guard']}: ")
            self.write(format_line("warning", text) if is_bare else format_line("guard", note))
            self.reported.add(note)

    def drill_end(self, directory: Path) -> None:
        """Write the forecast or what was left out, and each refusal that is new in this run."""
        try:
            summary = stored_summary(directory)
        except BlackstartError as error:
            self.write(format_line("error", _no_summary(error)))
        else:
            for line in self._result_lines(summary):
                self.write(line)
            self.reported.update(summary.refused)
        self._unlisted_guards.clear()
        self.finish()

    def _result_lines(self, summary: DrillSummary) -> Iterator[str]:
        if summary.forecast is not None:
            expected = ExplainedForecast(forecast=summary.forecast)
            if self.is_verbose or forecast.predicts_loss(summary.forecast):
                yield format_line("downtime", forecast.headline(expected))
            blocks = forecast.detail_blocks(expected, everything=forecast.has_interval(expected))
            for block in blocks if self.is_verbose else ():
                yield from (format_line(label, text) for label, text in block)
        if self._unlisted_guards:
            hidden = ["them", *["the forecast"] * (summary.forecast is not None)]
            if untested := summary.strength.untested:
                hidden.append(count(len(untested), "untested case"))
            passed = len(self._unlisted_guards)
            yield format_line("guards", f"{passed} passed; -v shows {join_with_and(hidden)}")
        for reason in summary.refused:
            if reason not in self.reported:
                yield format_line("refused", reason)
        yield from _repeated_refusals(summary, frozenset(self.reported))


def _describe_impact(note: ProgressMessage) -> str:
    """Describe what a planned fault will take down or affect, from the plan's note."""
    name, target, radius = (note.data[key] for key in ("fault", "target", "radius"))
    kind = kind_of(name)
    if kind.reboots or kind.stops_guest:
        return f"will go down: {radius}"
    if kind.beside or kind is not SHIPPED.get(name):  # a custom fault may do anything
        return f"affects: {radius}"
    killed = ", but processes or guests on it may be killed" * kind.kills
    return f"affects: {radius} ({target} stays up{killed})"
