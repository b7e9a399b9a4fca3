"""Precision and recall over all incidents: of the checks, and of the predictions."""

from collections.abc import Iterable

from blackstart.model.results.verdict import Verdict, worst
from blackstart.model.values.observed import Record
from blackstart.practice.replay.judging import IncidentReplayOutcome


class Ratio(Record):
    """A share, such as 3 of 4; without a total there is none."""

    of: int
    hits: int

    @property
    def share(self) -> float | None:
        """The share as a number from 0 to 1, or ``None`` without a total."""
        return self.hits / self.of if self.of else None

    def __str__(self) -> str:
        return f"{self.share:.2f} ({self.hits} of {self.of})" if self.of else "none to count"


class ReplayScore(Record):
    """Precision and recall over all replays. Unproven results never count as correct.

    - For checks: precision is the share of failing checks that were expected to fail, and recall is
      the share of expected failures that occurred.
    - For predictions: precision is the share of blocking findings that a drill confirmed, and
      recall is the share of drill failures that were predicted.
    """

    verdict: Verdict
    outcomes: tuple[IncidentReplayOutcome, ...]
    missing: tuple[str, ...]
    checks_precision: Ratio
    checks_recall: Ratio
    unread: int
    prediction_precision: Ratio
    prediction_recall: Ratio
    unjudged: int


def score(outcomes: Iterable[IncidentReplayOutcome], missing: Iterable[str] = ()) -> ReplayScore:
    """Add up the outcomes.

    ``missing`` are drifts without a record, which make the total unproven.
    """
    every, absent = tuple(outcomes), tuple(missing)
    findings = [item.findings for item in every]
    found = sum(len(item.found) for item in findings)
    right = found + sum(len(item.followed) for item in findings)
    wrong = sum(len(item.wrong) for item in findings)
    missed = sum(len(item.missed) for item in findings)
    unread = sum(len(item.unread) for item in findings)
    told = [item.foresight for item in every if item.foresight is not None]
    true = sum(len(item.came_true) for item in told)
    foreseen = sum(len(item.foreseen) for item in told)
    return ReplayScore(
        verdict=worst([*(item.verdict for item in every), *(Verdict.UNPROVEN for _ in absent)]),
        outcomes=every,
        missing=absent,
        checks_precision=Ratio(of=right + wrong, hits=right),
        checks_recall=Ratio(of=found + missed + unread, hits=found),
        unread=unread,
        prediction_precision=Ratio(of=true + sum(len(item.did_not) for item in told), hits=true),
        prediction_recall=Ratio(
            of=foreseen + sum(len(item.surprised) for item in told), hits=foreseen
        ),
        unjudged=sum(len(item.unknown) for item in told),
    )
