"""Read again the items that drills have lost, so that their findings know the present."""

from collections.abc import Iterable, Sequence
from functools import partial
from pathlib import Path

from blackstart.drivers.base import SiteDrivers
from blackstart.drivers.timeouts import gather
from blackstart.errors import UsageError
from blackstart.model.outages.subjects import AT_ONCE, subjects_of
from blackstart.model.results import offline
from blackstart.model.results.invariant_names import CAME_BACK
from blackstart.model.results.monitor_results import INVARIANT as MONITORS_AGREE
from blackstart.model.results.reasons import EngineVerdictReason
from blackstart.model.snapshots.k3s_facts import KUBERNETES
from blackstart.model.values.observed import Observed
from blackstart.observe.hoststate.changes_builder import (
    HostStateChangesBuilder,
    StateComparisonOptions,
    rules_for,
)
from blackstart.observe.hoststate.comparing.compare import compare
from blackstart.observe.hoststate.comparing.tolerances import path_of
from blackstart.observe.hoststate.model import HostState
from blackstart.observe.hoststate.reading.host_reader import READ_S, HostStateReader
from blackstart.reports.findings.drill_losses import concerns_any, lost_paths, stored_states
from blackstart.reports.findings.tracked_finding import VERIFY, TrackedFinding
from blackstart.verify.verification.evidence import running_items
from blackstart.verify.verification.observation import DrillRegressionStatus
from blackstart.verify.verification.repairs import has_gained_restart_policy, is_cause_gone
lazy from blackstart.observe.monitors.compare import works_now
lazy from blackstart.observe.probes.base import ProbeResult
lazy from blackstart.observe.probes.runner import ProbeRunner

_PROBED = {
    "services-answer": "service",
    "names-resolve": "dns",
    "mounts-answer": "mount",
    "hosts-return": "node",
    "guests-boot": "guest",
    "maas-answers": "maas",
}
"""The kind of subject that is probed for the targets of each invariant."""


def of_real_drills(findings: Iterable[TrackedFinding]) -> tuple[TrackedFinding, ...]:
    """Return the findings whose items were lost on the real site in a drill."""
    return tuple(own for own in findings if own.source != VERIFY and not own.is_of_twins)


def read_items(
    site: SiteDrivers, drills: Path, findings: Sequence[TrackedFinding]
) -> dict[str, DrillRegressionStatus]:
    """Return the present state of each finding's item by ID, without those that cannot be read."""
    cluster = {KUBERNETES: site.kubernetes_reader} if site.kubernetes_reader else {}
    if not findings or not (site.state_readers or cluster):
        return {}
    readers = {**(site.state_readers or {}), **(site.guest_readers or {}), **cluster}
    by_host: dict[str, list[TrackedFinding]] = {}
    of_monitors = [finding for finding in findings if finding.claim == MONITORS_AGREE]
    for finding in (finding for finding in findings if finding not in of_monitors):
        # A read with the internet says nothing about a loss without it.
        is_of_host = finding.claim != offline.INVARIANT and finding.target in readers
        if is_of_host and (finding.item or finding.claim == CAME_BACK):
            by_host.setdefault(finding.target, []).append(finding)
    reads = {
        host: partial(_read_host, readers[host], rules_for(site.inventory, host), drills, own)
        for host, own in by_host.items()
    }
    readings = _probe_items(site, findings) | _read_monitors(site, of_monitors)
    for result in gather(reads, workers=AT_ONCE, timeout_s=2 * READ_S).values():
        if isinstance(result, dict):
            readings |= result
    return readings


def _read_monitors(
    site: SiteDrivers, findings: Sequence[TrackedFinding]
) -> dict[str, DrillRegressionStatus]:
    reader = site.monitors if findings else None
    snapshots = reader.read(reader.servers()) if reader else ()
    results = {finding.id: works_now(finding.item, snapshots) for finding in findings}
    return {
        key: DrillRegressionStatus(works=works)
        for key, works in results.items()
        if works is not None
    }


def _read_host(
    reader: HostStateReader,
    rules: StateComparisonOptions,
    drills: Path,
    findings: Sequence[TrackedFinding],
) -> dict[str, DrillRegressionStatus]:
    """Repeat each drill's own requests, because a plain read would not ask for what is gone."""
    readings = {}
    for drill in dict.fromkeys(finding.details.drill for finding in findings):
        before, after = stored_states(drills, drill, reader.host)
        if before is None:
            continue
        now = reader.read(before, last=True)
        for finding in (own for own in findings if own.details.drill == drill):
            if reading := judge_item(finding, before, after, now, rules):
                readings[finding.id] = reading
    return readings


def judge_item(
    finding: TrackedFinding,
    before: HostState,
    after: HostState | None,
    now: HostState,
    rules: StateComparisonOptions,
) -> DrillRegressionStatus | None:
    """Return what a host's present state shows about a loss, or ``None`` if it shows nothing."""
    if finding.claim == EngineVerdictReason.NOT_HEALED:
        return _judge_side_effect(finding.item, before, now)
    host, paths = finding.target, lost_paths(finding, before, after)
    changes = compare(before, now, rules)
    if HostStateChangesBuilder(before, now).booting:
        return None
    works = not concerns_any((*changes.lost, *changes.pending), host, paths)
    parts = (getattr(now, path.split("/")[2], None) for path in paths)
    lacks_part = any(isinstance(part, Observed) and not part.known for part in parts)
    if works and (lacks_part or concerns_any(changes.unread, host, paths)):
        return None
    is_repaired = after is not None and any(
        path_of(host, loss) == finding.item and is_cause_gone(loss, before, after, now)
        for loss in compare(before, after, rules).lost
    )
    return DrillRegressionStatus(works=works, is_cause_gone=is_repaired)


def _judge_side_effect(
    path: str, before: HostState, now: HostState
) -> DrillRegressionStatus | None:
    """Judge a service that went down with a fault's target, and did not return with it."""
    *_, part, name = path.split("/", 3)
    if not getattr(now, part).known:
        return None
    return DrillRegressionStatus(
        works=name in {*running_items(now), *(now.podman.value or ())},
        is_cause_gone=part == "containers" and has_gained_restart_policy(name, before, now),
    )


def _probe_items(
    site: SiteDrivers, findings: Sequence[TrackedFinding]
) -> dict[str, DrillRegressionStatus]:
    declared = {subject.name for subject in subjects_of(site.inventory)}
    subjects = {
        finding.id: name
        for finding in findings
        if (name := f"{_PROBED.get(finding.claim)}/{finding.target}") in declared
    }
    try:
        probes = site.probes() if subjects else None
    except UsageError:  # the checks and the guards report a reference that cannot be resolved
        return {}
    answers = probes.ask_once({*subjects.values()}) if isinstance(probes, ProbeRunner) else {}
    return {
        finding_id: DrillRegressionStatus(works=answer.ok)
        for finding_id, name in subjects.items()
        if isinstance(answer := answers.get(name), ProbeResult)
    }
