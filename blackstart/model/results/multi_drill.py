"""The one result of a test that ran several drills. Each of their journals has a copy."""

from itertools import takewhile

from blackstart.model.results.verdict import Verdict
from blackstart.model.values.durations import format_duration
from blackstart.model.values.observed import Record


class DrillOfTest(Record):
    """One drill of a test. ``verdict`` leaves out the other drills, and is ``None`` if refused."""

    drill: str
    fault: str
    targets: tuple[str, ...]
    verdict: Verdict | None
    recovery_s: float | None

    def __str__(self) -> str:
        outcomes = {Verdict.FAIL: "failed", Verdict.UNPROVEN: "unproven", None: "refused"}
        parts = [outcomes[self.verdict]] if self.verdict in outcomes else []
        if self.recovery_s is not None:
            parts.append(f"back in {format_duration(self.recovery_s)}")
        target = "".join(self.targets[:1])  # the others belong to follow-up faults
        return f"{self.fault} {target} ({', '.join(parts) or 'no outage timed'})"


class MultiDrillResult(Record):
    """A test's verdict and its drills in order. ``decided_in`` is the drill that has the cause."""

    verdict: Verdict
    decided_in: str
    drills: tuple[DrillOfTest, ...]

    def number_of(self, name: str) -> int:
        """Return a drill's position in the test, from 1."""
        return 1 + len([*takewhile(lambda drill: drill.drill != name, self.drills)])

    def __str__(self) -> str:
        return f"{len(self.drills)} drills: {', '.join(map(str, self.drills))}"
