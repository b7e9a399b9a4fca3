"""Tell whether what a drill lost is still missing.

A later boot "loses nothing" if the service was already down before it, which proves no fix.
"""

import json
from collections.abc import Iterable
from pathlib import Path

from blackstart.model.results.invariant_names import CAME_BACK
from blackstart.model.results.reasons import EngineVerdictReason
from blackstart.model.results.verdict import Verdict
from blackstart.reports.drill.twin_drills import drill_directory
from blackstart.reports.findings.tracked_finding import RecordedRun, TrackedFinding
lazy from blackstart.observe.hoststate.changes import StateRegression
lazy from blackstart.observe.hoststate.comparing.compare import compare
lazy from blackstart.observe.hoststate.comparing.tolerances import path_of
lazy from blackstart.observe.hoststate.diagnosing.assessment import services_of
lazy from blackstart.observe.hoststate.model import HostState

STATES_FILE = "host-states.json"


def stored_states(drills: Path, drill: str, host: str) -> tuple[HostState | None, HostState | None]:
    """Return a host's states before and after a drill, as far as they can be read."""
    try:
        stored = json.loads((drill_directory(drills, drill) / STATES_FILE).read_bytes())
        states = {
            when: HostState.model_validate(own) for when, own in stored["hosts"][host].items()
        }
    except OSError, ValueError, LookupError, TypeError, AttributeError:
        return None, None
    return states.get("before"), states.get("after")


def lost_paths(finding: TrackedFinding, before: HostState, after: HostState | None) -> set[str]:
    """Return the paths of a finding's losses. One without an item covers all of its drill."""
    if finding.details.paths or after is None:
        return {*finding.details.paths}
    changes = compare(before, after)
    return {path_of(finding.target, problem) for problem in (*changes.lost, *changes.pending)}


def concerns_any(problems: Iterable[StateRegression], host: str, paths: set[str]) -> bool:
    """Return whether a problem is about one of these items, or about what contains one."""
    items = {path.partition("#")[0] + "/" for path in paths}
    for problem in problems:
        path = path_of(host, problem).partition("#")[0]
        if problem.guest_names:
            path = path.removesuffix("/boot").removesuffix("/inside")
        if any(item.startswith(f"{path}/") for item in items):
            return True
    return False


def is_still_lost(drills: Path, finding: TrackedFinding, state: HostState) -> bool:
    """Return whether ``state`` lacks something that the finding's drill recorded as lost."""
    before, after = stored_states(drills, finding.details.drill, finding.target)
    if before is None:
        return False
    paths = lost_paths(finding, before, after)
    changes = compare(before, state)
    return concerns_any((*changes.lost, *changes.doubts), finding.target, paths)


def with_lost_services(drills: Path, finding: TrackedFinding) -> TrackedFinding:
    """Add to a drill's open finding the services that it concerns, from the stored states."""
    if finding.claim != CAME_BACK or finding.closed is not None or finding.details.services:
        return finding
    before, after = stored_states(drills, finding.details.drill, finding.target)
    if before is None or after is None:
        return finding
    changes, paths = compare(before, after), finding.details.paths
    own = (
        problem
        for problem in (*changes.lost, *changes.pending)
        if not paths or path_of(finding.target, problem) in paths
    )
    return finding.with_details(services=services_of(own, before))


def ran_without_item(drills: Path, finding: TrackedFinding, run: RecordedRun) -> bool:
    """Return whether a finding's item was down before a drill, or after it for another reason."""
    was_read = finding.checked and run.began and run.began <= finding.checked <= run.at
    if (
        was_read
        and finding.claim in (CAME_BACK, EngineVerdictReason.NOT_HEALED)
        and not finding.details.works
    ):
        return True
    if finding.claim != CAME_BACK:
        return False
    before, after = stored_states(drills, run.name, finding.target)
    has_other_loss = run.said[CAME_BACK, finding.target].verdict is Verdict.FAIL
    states = (before, after if has_other_loss else None)
    return any(state is not None and is_still_lost(drills, finding, state) for state in states)
