"""Choose a report's headline, and the latest result of each scenario. Nothing here does I/O."""

from collections import Counter
from collections.abc import Iterable, Sequence
from typing import NamedTuple

from blackstart.model.results.verdict import Verdict, worst
from blackstart.model.values.text import count
from blackstart.reports.history.hosts import WORST_FIRST
from blackstart.reports.history.record import DrillHistoryEntry, ScenarioHistory, open_failures
from blackstart.reports.history.status import StatusHeadline, StoredSiteStatus

_WORDS = {Verdict.FAIL: "failed", Verdict.UNPROVEN: "unproven", Verdict.PASS: "passed"}


class LatestDrillResult(NamedTuple):
    """The ``result`` that stands for a scenario and target, in the overview and in Allure."""

    line: ScenarioHistory
    result: DrillHistoryEntry

    @property
    def later(self) -> DrillHistoryEntry | None:
        """The newest drill, if it did not replace the result: it was refused, or proved less."""
        newest = self.line.newest_drill
        return None if newest.drill == self.result.drill else newest


def latest_results(lines: Iterable[ScenarioHistory]) -> list[LatestDrillResult]:
    """Return each scenario's failure that no pass has disproved, or else its newest drill.

    A refusal counts only if the scenario has never run. Failures come first.
    """
    results = []
    for line in lines:
        ran = [attempt for attempt in line.attempts if not attempt.refused]
        results.append(LatestDrillResult(line, (open_failures(ran) or ran or line.attempts)[-1]))
    results.sort(key=lambda latest: latest.result.started, reverse=True)
    return sorted(results, key=lambda latest: WORST_FIRST.index(latest.result.verdict))


def report_headline(status: StoredSiteStatus | None, verdicts: Sequence[Verdict]) -> StatusHeadline:
    """Return the site's status or, without one, a count of its drills' ``verdicts``.

    The practice rack is never verified as a whole, so its status counts only if it is a failure.
    """
    if status and (status.inventory.rack is None or status.headline.verdict is Verdict.FAIL):
        return status.headline
    return count_verdicts("drill", verdicts)


def count_verdicts(noun: str, verdicts: Sequence[Verdict]) -> StatusHeadline:
    """Return a headline such as "FAIL 3 drills: 1 failed, 2 passed"."""
    counts, verdict = Counter(verdicts), worst(verdicts)
    ended = ", ".join(f"{counts[own]} {_WORDS[own]}" for own in WORST_FIRST if counts[own])
    return StatusHeadline(verdict, verdict.upper(), f"{count(len(verdicts), noun)}: {ended}")
