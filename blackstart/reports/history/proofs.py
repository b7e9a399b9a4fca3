"""Decide what each scenario's drills prove today. Only a recent pass is green."""

from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from datetime import datetime, timedelta
from enum import StrEnum

from blackstart.model.results.verdict import Verdict
from blackstart.reports.history.record import ScenarioHistory

MAX_AGE = timedelta(days=90)
"""How long a pass counts, unless twice the interval of its schedule is longer."""


class ProofState(StrEnum):
    """Where a scenario stands. ``RETESTED`` means that another scenario has closed its findings."""

    FAILED = "fail"
    FLAKY = "flaky"
    UNPROVEN = "unproven"
    REPAIRED = "repaired"
    ACCEPTED = "accepted"
    CLOSED = "closed"
    EXPIRED = "expired"
    SLOWER = "slower"
    RETESTED = "retested"
    PASSED = "pass"


LAPSES: Mapping[ProofState, str] = {
    ProofState.REPAIRED: "is repaired, and awaits its retest",
    ProofState.ACCEPTED: "failed, and its findings are accepted",
    ProofState.CLOSED: "failed, and was closed without a retest",
    ProofState.EXPIRED: "has not passed recently",
}
"""Describes each state in which a scenario's latest result does not count."""


@dataclass(frozen=True, slots=True)
class ScenarioProof:
    """A scenario's drills with their present state. Its last pass counts until ``expires``."""

    line: ScenarioHistory
    state: ProofState
    expires: datetime | None
    is_expired: bool = False

    @property
    def verdict(self) -> Verdict:
        """The verdict that sets the scenario's colour."""
        if self.state in (ProofState.FAILED, ProofState.FLAKY):
            return Verdict.FAIL
        is_proven = self.state in (ProofState.PASSED, ProofState.RETESTED)
        return Verdict.PASS if is_proven else Verdict.UNPROVEN


def max_age(intervals: Iterable[timedelta]) -> timedelta:
    """Return how long a pass counts if schedules repeat it at these intervals."""
    return max([MAX_AGE, *(2 * interval for interval in intervals)])


def proof_expiry(line: ScenarioHistory, intervals: Mapping[str, timedelta]) -> datetime | None:
    """Return when the last pass expires. ``intervals`` has those of schedules, by drill."""
    scheduled = (intervals[run.drill] for run in line.attempts if run.drill in intervals)
    return line.last_passed_at and line.last_passed_at + max_age(scheduled)


def state_of_drills(line: ScenarioHistory, *, is_expired: bool) -> ProofState:
    """Return the state of a scenario whose failures, if it has any, still block."""
    if line.deciding_drill.verdict is Verdict.FAIL:
        return ProofState.FAILED
    if line.flaky:
        return ProofState.FLAKY
    if line.reported_drill.verdict is Verdict.UNPROVEN:
        return ProofState.UNPROVEN
    if is_expired:
        return ProofState.EXPIRED
    return ProofState.SLOWER if line.slower else ProofState.PASSED
