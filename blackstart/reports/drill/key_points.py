"""The key points of a drill: the cause of its verdict, its recovery time, and what to do next."""

from collections.abc import Iterable, Iterator
from dataclasses import dataclass

from blackstart.drills.safety.journal_steps import GuardAnswer
from blackstart.model.faults.strength import INSIDE_LIMITS
from blackstart.model.hypervisors.restore_points import RESTORE_JUDGEMENT
from blackstart.model.repairs.display import Step, fix_steps
from blackstart.model.results.host_comparison import COPY_OF
from blackstart.model.results.invariant_names import CAME_BACK, REBOOT_COMMAND_WARNING
from blackstart.model.results.monitor_results import INVARIANT as MONITORS_AGREE
from blackstart.model.results.reasons import EngineVerdictReason, with_plain_name
from blackstart.model.results.verdict import Verdict
from blackstart.model.site.site_kind import SiteKind
from blackstart.model.values.durations import format_duration
from blackstart.model.values.text import join_first
from blackstart.reports.drill.causes import root_causes_first
from blackstart.reports.drill.dhcp import describe_dhcp_servers
from blackstart.reports.drill.directory import RecordedDrill
from blackstart.reports.drill.facts import DrillFacts, facts_of
from blackstart.reports.drill.follow_ups import describe_follow_ups, read_follow_ups
from blackstart.reports.drill.service_times import describe_last, slowest_first
from blackstart.reports.drill.summary import DrillSummary
from blackstart.reports.drill.workloads import describe_unmeasured_loss
from blackstart.reports.findings.commands import REPAIRED, RETEST, repeat_drill
from blackstart.reports.findings.drill_runs import finding_ids, retest_details
lazy from blackstart.observe.suites.judge import NAME as SUITE

MOST = 5
"""How many items of a list are named; the rest are counted."""


@dataclass(frozen=True, slots=True)
class DrillHighlights:
    """The key points of one drill, as text for a report.

    ``recovery`` compares the recovery time with its objective (RTO). ``share`` is their ratio, or
    ``None`` if not everything recovered, or if the drill ran on twins. ``to_do`` has what the drill
    has left behind or warns of. ``repairs`` has its causes, each with its fix, and its retest.
    """

    cause: str
    recovery: str
    share: float | None
    facts: DrillFacts
    to_do: tuple[Step, ...]
    repairs: tuple[Step, ...]


def key_points_of(recorded: RecordedDrill, summary: DrillSummary) -> DrillHighlights:
    """Return the key points of a drill."""
    facts = facts_of(summary, recorded.directory)
    took_s, budget = facts.recovery_s, facts.budget
    if facts.elapsed_s is not None and summary.twin:
        took = format_duration(facts.elapsed_s)
        recovery = f"not measured: the twins took {took}, and no budget applies to them"
    elif took_s is not None:
        relation = "over" if took_s > budget.seconds else "within"
        what, limit = describe_recovered(summary), format_duration(budget.seconds)
        recovery = f"{what} recovered in {format_duration(took_s)}, {relation} the {limit} "
        recovery += budget.key or "budget"
        recovery += f" ({budget.scaling})" if budget.scaling else ""
        if last := describe_last(summary, took_s):
            recovery += f"; the last was {last}"
    else:
        recovery = f"not measured: {facts.no_time_reason} ({budget})"
    recovery = "; ".join((recovery, *follow_up_times(recorded, summary)))
    share = None if took_s is None else took_s / budget.seconds
    steps = tuple(_next_steps(recorded, summary)), tuple(_repair_steps(recorded, summary))
    return DrillHighlights(explain_verdict(recorded, summary), recovery, share, facts, *steps)


def describe_recovered(summary: DrillSummary) -> str:
    """Say what a drill's recovery time covers, which is not everything if a host lost something."""
    if not any(
        it.name in (CAME_BACK, SUITE, MONITORS_AGREE, EngineVerdictReason.SCENARIO)
        for it in summary.judgements_with(Verdict.FAIL)
    ):
        return "everything"
    return f"only the {'timed' if summary.services else 'probed'} hosts and services"


def hold_note(recorded: RecordedDrill, facts: DrillFacts) -> str:
    """Return a note on which deliberate downtime the recovery time excludes, or ""."""
    held_s = recorded.held_s
    excluded = [f"the {format_duration(held_s)} for which the fault was held"] if held_s else []
    if any(recorded.plan.later_s.values()):
        excluded.append("the planned delays in restoring power")
    if facts.recovery_s is None or not excluded:
        return ""
    return f"The recovery time excludes {' and '.join(excluded)}; the outages include that time."


def describe_late_block(summary: DrillSummary) -> str:
    """Say that the user's code in the block missed a reboot's outage, or return ``""``."""
    machines = ", ".join(summary.block_after_boot)
    advice = "" if summary.workloads else "; a workload (drill.requests) does"
    text = f"ran after the boot of {machines}, so its code did not see the outage{advice}"
    return machines and text


def describe_inside_limits(summary: DrillSummary) -> Iterator[str]:
    """Yield what a drill cannot show, because it ran on the machine that it affected."""
    if summary.strength.from_inside and summary.marks.injected_at is not None:
        yield INSIDE_LIMITS
    if summary.strength.timed_from_boot and summary.marks.active_at is not None:
        yield (
            "the whole downtime is unknown, because no hardware clock or time server confirmed the "
            "time of day; the times leave out the shutdown, the firmware and the boot loader"
        )


def remarks_on_test(summary: DrillSummary) -> Iterator[str]:
    """Yield the sentences that a page needs about a drill's reboot, test and DHCP servers."""
    if summary.reboot is not None:
        yield f"The node {summary.reboot.describe()}."
    yield from (f"{text[0].upper()}{text[1:]}." for text in describe_inside_limits(summary))
    if summary.several is not None:
        yield f"This test has one result for {summary.several}."
    if late_block := describe_late_block(summary):
        yield f"The scenario's block {late_block}."
    if unmeasured := describe_unmeasured_loss(summary):
        yield f"{unmeasured[0].upper()}{unmeasured[1:]}."
    yield from (f"DHCP: {line}." for line in describe_dhcp_servers(summary))
    yield from (f"Warning: {text}." for server in summary.dhcp for text in server.warnings)


def setup_warnings(recorded: RecordedDrill, summary: DrillSummary) -> list[str]:
    """Return the warnings about the inventory, and about how a reboot command ended."""
    approvals = (answer for answer in recorded.journal.all(GuardAnswer) if not answer.refusal)
    remarks = (answer.because for answer in approvals if answer.guard == "consent")
    endings = (item.reason for item in summary.invariants if item.name == REBOOT_COMMAND_WARNING)
    removals = recorded.begin_entry.removals
    return [*dict.fromkeys(filter(None, (removals, *remarks))), *endings]


def warnings_of(summary: DrillSummary) -> Iterator[str]:
    """Yield each difference that may be intended, and each service that came back late."""
    for host in summary.hosts:
        yield from (f"{host.host}: {row.details}" for row in host.rows if row.result == "warning")
    for server in summary.dhcp:
        yield from server.warnings
    if summary.monitors is not None:
        yield from (*summary.monitors.warnings, *summary.alerting.warnings)
    reboot = summary.reboot
    if reboot is not None:
        yield from (f"{reboot.node}: {text}" for text in reboot.warnings)
    for service in slowest_first(summary):
        is_explained = reboot and service.host.is_late_because_of(service.outage, reboot)
        if service.is_late and not is_explained:
            budget = format_duration(service.host.budget_s)
            yield (
                f"{service} was back after {service.describe_return()}, "
                f"over its host's budget of {budget}"
            )


def describe_gaps(summaries: Iterable[DrillSummary]) -> Iterator[str]:
    """Yield a line for each item that any of these drills did not compare."""
    by_host: dict[str, dict[str, str]] = {}
    for summary in summaries:
        for host in summary.hosts:
            own = by_host.setdefault(host.host, {})
            # A service's ports may differ between drills, so the text after its name is left out.
            known = {*own.values()}
            named = ((gap, gap.partition(": ")[0]) for gap in host.uncompared)
            own |= {gap: name for gap, name in named if name not in known}
    for name, gaps in by_host.items():
        yield from (f"{name}: not compared: {gap}" for gap in gaps)


def follow_up_times(recorded: RecordedDrill, summary: DrillSummary) -> list[str]:
    """Describe the recovery from each follow-up fault; the timing of twins means nothing."""
    follow_ups = () if summary.twin else read_follow_ups(recorded.journal)
    return [*describe_follow_ups(follow_ups, summary.probes)]


def explain_verdict(recorded: RecordedDrill, summary: DrillSummary) -> str:
    """Return the reason of a verdict, after any open fault; for a pass, the recovery time."""
    if summary.open_faults:
        return f"NOT REVERTED: {', '.join(summary.open_faults)}: {with_plain_name(summary.reason)}"
    if summary.verdict is Verdict.PASS:
        facts = facts_of(summary, recorded.directory)
        took_s = facts.recovery_s
        text = "everything recovered"
        if took_s is not None:
            text += (
                f" in {format_duration(took_s)}"
                + " from the boot" * summary.strength.timed_from_boot
            )
        elif not summary.twin:
            text += f"; no recovery time, because {facts.no_time_reason}"
        permitted = (str(item) for item in summary.workloads if item.data and item.data.lost)
        return "; ".join((text, *["seen from inside"] * summary.strength.from_inside, *permitted))
    return with_plain_name(summary.reason)


def describe_still_down(recorded: RecordedDrill) -> str:
    """Return the end of a headline that names what is still down, or ``""``."""
    names = join_first([item.name for item in recorded.still_down], 3)
    return names and f"; still down: {names}"


def list_causes(recorded: RecordedDrill, summary: DrillSummary) -> list[str]:
    """Return each result behind a drill's verdict with its fix, beginning with its reason."""
    results = summary.judgements_with(summary.verdict)
    causes = root_causes_first(results, recorded.subjects, summary.probes)
    return [with_plain_name(f"{item.name} [{item.target}]: {item.reason}") for item in causes]


def _next_steps(recorded: RecordedDrill, summary: DrillSummary) -> Iterator[Step]:
    is_real = summary.kind is SiteKind.REAL
    if summary.open_faults and is_real:
        yield Step("Revert the fault", command=recorded.command_line("recover"))
    for down in recorded.still_down:
        yield from (Step("Still down", down.name), *fix_steps(down.fix))
    for reason in summary.not_permitted:
        yield Step("Warning", f"a real drill would be refused by the guard {reason}")
    if is_real:
        yield from (Step("Warning", text) for text in setup_warnings(recorded, summary))
        yield from (Step("Refused", reason) for reason in summary.refused)


def _repair_steps(recorded: RecordedDrill, summary: DrillSummary) -> Iterator[Step]:
    if summary.verdict is Verdict.PASS or summary.refused:
        return
    results = summary.judgements_with(summary.verdict)
    causes = root_causes_first(results, recorded.subjects, summary.probes)
    for cause in causes[:MOST]:
        yield Step("Cause", with_plain_name(f"{cause.name} [{cause.target}]: {cause.problem}"))
        yield from fix_steps(cause.fix)
    if len(causes) > MOST:
        yield Step("", f"and {len(causes) - MOST} more")
    if summary.kind is SiteKind.REAL and not summary.plan_only:
        if ids := " ".join(finding_ids(summary) if summary.verdict is Verdict.FAIL else ()):
            yield Step(REPAIRED, command=recorded.command_line(f"findings repaired {ids}"))
        yield Step(RETEST, command=recorded.command_line(retest_drill(recorded, summary)))


def is_on_rack(summary: DrillSummary) -> bool:
    """Return whether a drill ran on the rack, which alone records more than its hosts' kernels."""
    return any(not key.startswith("kernel of ") for key in summary.environment)


def retest_drill(recorded: RecordedDrill, summary: DrillSummary) -> str:
    """Return blackstart's arguments that repeat a real drill."""
    guests = [result.target for result in summary.invariants if result.name == RESTORE_JUDGEMENT]
    arming = () if is_on_rack(summary) else ("--arm", summary.site)
    return repeat_drill(
        summary.scenario, retest_details(summary, recorded.directory), guests, arming
    )


def describe_updates(summary: DrillSummary) -> Iterator[str]:
    """Yield what a drill's reboots have brought, or the update that is still waiting for one."""
    pending, targets = summary.pending_reboot, ", ".join(summary.targets)
    if pending and summary.marks.active_at is None:
        yield f"the update of {targets} is still waiting for a reboot: {pending.describe()}"
        return
    kernels = {host.host: host.kernels for host in summary.hosts}
    for host, releases in kernels.items():
        if releases and not host.startswith(COPY_OF):
            yield f"{host} went from kernel {releases[0]} to {releases[1]}"
    if pending and pending.kernels and targets in kernels and not kernels[targets]:
        running, expected = pending.kernels
        yield f"{targets} has booted kernel {running} again, and not {expected}"
    if pending and (others := pending.model_copy(update={"kernels": None})):
        yield f"{targets} was rebooted for {others.describe()}"
