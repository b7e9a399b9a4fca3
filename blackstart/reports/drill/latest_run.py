"""Find the stored drills of the latest pytest run."""

from collections.abc import Mapping, Sequence
from pathlib import Path

from blackstart.reports.history.record import StoredDrill

MAX_PAUSE_S = 60.0
"""The longest pause between two drills without a run ID that count as one run."""


def drills_of_latest_run(
    stored: Mapping[Path, StoredDrill], reported: Sequence[Path]
) -> list[Path]:
    """Return the drills of the latest run, oldest first.

    ``reported`` are the drills that pytest's results name. These results may be stale, incomplete
    or from several runs. A plan counts only if it is among them.
    """
    candidates = [path for path, drill in stored.items() if path in reported or not drill.plan_only]
    if not candidates:
        return []
    if run_id := stored[candidates[-1]].run_id:
        return [path for path in candidates if stored[path].run_id == run_id]
    if candidates[-1] in reported:
        return list(reported)
    return _consecutive_drills({path: stored[path] for path in candidates})


def _consecutive_drills(stored: dict[Path, StoredDrill]) -> list[Path]:
    """Return the newest drills that followed each other closely, without repeating a test."""
    run: list[Path] = []
    tests: dict[str, str] = {}
    for path, drill in reversed(stored.items()):
        test = drill.attempt.decided_in or drill.attempt.drill
        is_repeated = tests.setdefault(drill.scenario, test) != test
        if run and (is_repeated or not _directly_precedes(drill, stored[run[0]])):
            break
        run.insert(0, path)
    return run


def _directly_precedes(drill: StoredDrill, following: StoredDrill) -> bool:
    interval_s = (following.attempt.started - drill.attempt.started).total_seconds()
    is_alike = drill.site == following.site and not drill.run_id
    return is_alike and interval_s - drill.duration_s <= MAX_PAUSE_S
