"""Compose the notification about what changed since the watch's previous run."""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field

from blackstart.model.hosts.races import RACES
from blackstart.model.outages.impact import scope_of
from blackstart.model.outages.operation import REBOOT, PlannedOperation
from blackstart.model.repairs.display import fix_lines
from blackstart.model.results.finding import Finding, Severity, is_critical_failure
from blackstart.model.results.verdict import Verdict
from blackstart.model.results.verify_result import ObservedBoot
from blackstart.model.site.inventory import Inventory
from blackstart.model.values.measurements import mask_measurements
from blackstart.model.values.printable import printable
from blackstart.runtime.invocation import blackstart_command
from blackstart.verify.automation.message import LINE, TITLE, Notification, shorten
from blackstart.verify.automation.watch.compare import FindingChanges
from blackstart.verify.automation.watch.fingerprint import HostFingerprint, describe_changes
from blackstart.verify.automation.watch.state import DECISION_WORDS, WatchState
from blackstart.verify.automation.watch.timing import format_time

MAX_ITEMS = 5
"""How many findings, hosts or changes of one kind are listed; the rest are counted."""
_BLOCKER_LABELS = ("New: ", "Changed: ", "Still open: ")


@dataclass
class WatchRunEvents:
    """What one run found out, apart from the new state.

    Attributes:
        overdue: A line for each finding that has become overdue.
        schedules: Lines about the scheduled drills that would be refused.
        notices: Sentences about the watch itself, such as a missed run.
        host_changes: Lines that say what changed on the affected hosts.
    """

    findings: FindingChanges = field(default_factory=FindingChanges)
    reboots: list[ObservedBoot] = field(default_factory=list)
    overdue: list[str] = field(default_factory=list)
    schedules: list[str] = field(default_factory=list)
    notices: list[str] = field(default_factory=list)
    host_changes: list[str] = field(default_factory=list)


def compose_notification(
    before: WatchState, after: WatchState, news: WatchRunEvents
) -> Notification | None:
    """Return the notification about a run, or ``None`` if nothing changed."""
    verdict, previous = after.verdict or Verdict.UNPROVEN, before.verdict or Verdict.PASS
    new_error = mask_measurements(after.error) != mask_measurements(before.error)
    compared = news.findings
    if verdict is previous and not any(
        (compared.has_news, news.reboots, news.overdue, news.schedules, news.notices, new_error)
    ):
        return None
    lines = [f"The watch could not run verify: {after.error}"] if after.error else []
    worst_first = sorted(news.reboots, key=lambda it: it.verdict is Verdict.PASS)
    lines += _truncate_list([it.summary for it in worst_first])
    gaps = ((boot.host, gap) for boot in worst_first for gap in boot.coverage.describe_gaps())
    lines += _truncate_list([f"{host}: {gap}" for host, gap in gaps])
    lines += _list_findings("New", compared.new, with_fix=True)
    lines += _list_findings("Changed", compared.changed, with_fix=True)
    if verdict is Verdict.FAIL and previous is not verdict:
        announced = (*compared.new, *compared.changed)
        blockers = (
            it for it in compared.problems if is_critical_failure(it) and it not in announced
        )
        lines += _list_findings("Still open", blockers, with_fix=True)
    lines += (_without_repeated_causes(line, compared) for line in news.schedules)
    lines += _list_findings("Could not check", compared.unproven)
    lines += _list_findings("Fixed", compared.fixed)
    lines += _list_findings("No longer applies", compared.gone)
    lines += _list_findings("Closed by the owner", compared.closed)
    lines += _list_findings("Accepted in the inventory", compared.accepted)
    lines += _truncate_list([f"Overdue: {it}" for it in news.overdue])
    lines += _list_findings("Checked again, was unproven", compared.readable)
    lines += ["The watch can run verify again"] * bool(before.error and not after.error)
    lines += news.notices
    word = DECISION_WORDS[verdict].upper()
    result = f"The result is {'still ' * (verdict is before.verdict)}{word}"
    if before.verdict not in (None, verdict):
        result += f"; it was {DECISION_WORDS[previous].upper()}"
    title = f"{word} {after.site}: {lines[0] if lines else result}"
    lines += [f"{result}.", *news.host_changes]
    body = [printable(_fit(line)) for line in lines]
    if verdict is not Verdict.PASS or compared.new:
        command = blackstart_command("verify", inventory=after.inventory)
        if any(finding.is_of_twin for finding in compared.problems):
            command += " --twin"
        if any(finding.check == RACES for finding in compared.problems):
            command += " --races"
        body.append(f"Details: {command}")
    return Notification(verdict, shorten(printable(title), TITLE), "\n".join(body))


def _fit(line: str) -> str:
    """Shorten a line, unless it has a fix or a blocker."""
    if line.startswith("  "):
        return line
    return shorten(line, None if line.startswith(_BLOCKER_LABELS) else LINE)


def _without_repeated_causes(line: str, compared: FindingChanges) -> str:
    for finding in (*compared.new[:MAX_ITEMS], *compared.changed[:MAX_ITEMS]):
        if finding.problem:
            line = line.replace(finding.problem, "see above")
    return line


def _list_findings(label: str, findings: Iterable[Finding], *, with_fix: bool = False) -> list[str]:
    """Return a line for each finding, critical ones first; those with one cause share a line."""
    by_text: dict[str, Finding] = {}
    for finding in sorted(findings, key=lambda it: it.severity is not Severity.CRITICAL):
        text = finding.because.problem if finding.because else finding.problem
        if finding.because is None and finding.target not in text:
            text = f"{finding.target}: {text}"
        by_text.setdefault(text, finding)
    lines = []
    for text, finding in list(by_text.items())[:MAX_ITEMS]:
        fix = (finding.because.fix if finding.because else "") or finding.fix
        heading = f"{label} (warning)" if finding.severity is Severity.WARNING else label
        lines.append(f"{heading}: {text}")
        if with_fix and fix:
            lines += fix_lines(fix)
        lines += [f"  {it}" for it in finding.notes if with_fix and f"  {it}" not in lines]
    if len(by_text) > MAX_ITEMS:
        lines.append(f"  and {len(by_text) - MAX_ITEMS} more")
    return lines


def _truncate_list(items: Sequence[str]) -> list[str]:
    rest = len(items) - MAX_ITEMS
    return [*items[:MAX_ITEMS], *[f"and {rest} more"] * (rest > 0)]


def affects_host(finding: Finding, host: str, inventory: Inventory) -> bool:
    """Return whether a finding is about a host or about something that its reboot takes down."""
    if host in inventory.nodes:
        return finding.is_touched_by(scope_of(PlannedOperation(kind=REBOOT, node=host), inventory))
    return finding.is_touched_by(frozenset({host}))


def describe_host_changes(
    inventory: Inventory,
    before: WatchState,
    now: Mapping[str, HostFingerprint],
    compared: FindingChanges,
) -> list[str]:
    """Describe the configuration changes on each host that has a new or a fixed finding.

    A host with a new finding is compared with its state in its last good run. A host that has only
    fixed findings, or has never had a good run, is compared with the previous run.
    """
    worse = (*compared.new, *compared.changed, *compared.unproven)
    better = (*compared.fixed, *compared.gone)
    hosts = [host for host in now if host in before.latest]

    def hosts_of(findings: Iterable[Finding]) -> Iterator[str]:
        for finding in findings:
            direct = [it for it in hosts if finding.is_touched_by(frozenset({it}))]
            yield from direct or (it for it in hosts if affects_host(finding, it, inventory))

    got_worse = dict.fromkeys(hosts_of(worse))
    affected = list(got_worse | dict.fromkeys(hosts_of(better)))
    if worse and not got_worse:  # a finding about the whole site: any change may be its cause
        got_worse = dict.fromkeys(it for it in hosts if now[it].digest != before.latest[it].digest)
        affected = list(got_worse | dict.fromkeys(affected))
    lines: list[str] = []
    for host in affected[:MAX_ITEMS]:
        good = before.good.get(host) if host in got_worse else None
        lines += _describe_host(host, good, before.latest[host], now[host])
    if len(affected) > MAX_ITEMS:
        lines.append(f"Changes on {len(affected) - MAX_ITEMS} more hosts are not listed.")
    return lines


def _describe_host(
    host: str, good: HostFingerprint | None, previous: HostFingerprint, now: HostFingerprint
) -> Iterator[str]:
    """Yield the changes on one host, with those since the previous run first."""
    baseline = good or previous
    since = f"since the {'last good' if good else 'previous'} run ({format_time(baseline.at)})"
    changes, recent = describe_changes(baseline, now), describe_changes(previous, now)
    complete = baseline.is_complete and now.is_complete
    if any(changes.values()):
        yield f"Changed on {host} {since}:"
    elif complete:
        yield f"The kernel, packages and /etc of {host} have not changed {since}."
    for part, items in changes.items():
        if items:
            newest = set(recent[part])
            ordered = sorted(items, key=newest.__contains__, reverse=True)
            yield f"  {part}: {', '.join(shorten(it, TITLE) for it in _truncate_list(ordered))}"
    if not complete:
        yield f"Some of the kernel, packages and /etc of {host} could not be compared."
