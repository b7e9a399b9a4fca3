"""Track how each ``drill.fault`` block of a test ended, and raise the drill's final error.

If a test catches a ``Refusal`` and passes through another drill, the refused target stays unproven.
"""

from contextlib import AbstractContextManager
from dataclasses import dataclass, field
from typing import Literal

from blackstart.drills.faults.base import FaultPlan
from blackstart.errors import Refusal, ScenarioError, Unproven, describe_error, scenario_error
from blackstart.model.results.questions import is_symptom
from blackstart.model.results.verdict import Judgement, Verdict, worst

CAUGHT = (
    "the scenario caught this error, so it cannot pass; if the error is expected, use "
    "pytest.mark.xfail"
)
NO_WITH = "drill.fault has no effect outside a with statement; write: with drill.fault(...):"
TOO_EARLY = (
    "the block ended before this drill.recovers call ran; move the call up, or put it under a "
    "condition"
)
NEVER_RAN = "no drill.fault follows this workload, so it never ran; move it before the block"
NEVER_LEFT = "this drill.fault was entered but never exited; write: with drill.fault(...):"


class DrillFailed(AssertionError):
    """Raised when an invariant failed. The message has one reason per line."""

    in_summary = False


class DrillUnproven(Unproven):
    """Raised when a drill's result is inconclusive. The message has one reason per line."""

    in_summary = False


@dataclass
class FaultContextState:
    """The state of one ``with drill.fault(...)`` block.

    - ``at``: its ``FILE:LINE`` in the scenario.
    - ``escaped_error``: the error that left it. Unlike ``ended_by``, it may be caught.
    - ``certain``: the line ranges of its unconditional ``drill.recovers`` calls.
    - ``reached``: the lines of the ``drill.recovers`` calls that have run.
    - ``has_custom_code``: whether it may do more than declare invariants and wait.
    """

    at: str
    manager: AbstractContextManager[FaultPlan] | None = None
    state: Literal["written", "open", "over"] = "written"
    ended_by: BaseException | None = None
    escaped_error: BaseException | None = None
    certain: list[range] = field(default_factory=list)
    reached: list[int] = field(default_factory=list)
    has_custom_code: bool = True

    def require_recovers_reached(self) -> None:
        """Raise ``ScenarioError`` if the block ended before an unconditional ``drill.recovers``."""
        for lines in self.certain:
            if not any(line in lines for line in self.reached):
                at = f"{self.at.rpartition(':')[0]}:{lines[0]}"
                raise scenario_error(TOO_EARLY, at=at)

    def force_exit(self, cause: BaseException | None = None) -> BaseException:
        """Exit a block that the scenario left open, reverting its fault, and return the error."""
        reason = cause or scenario_error(NEVER_LEFT, at=self.at)
        try:
            if self.manager is not None:
                self.manager.__exit__(type(reason), reason, None)
        except BaseException as error:
            return error
        return reason

    def swallowed_error(self) -> BaseException:
        """Return the error to report if the scenario caught or ignored this block's outcome."""
        if self.ended_by is None or isinstance(self.ended_by, ScenarioError):
            return self.ended_by or scenario_error(NO_WITH, at=self.at)
        kind = DrillFailed if isinstance(self.ended_by, DrillFailed) else DrillUnproven
        return kind(f"{describe_error(self.ended_by)}\n{self.at}: {CAUGHT}")


@dataclass
class FaultContextTracker:
    """All ``drill.fault`` blocks of one test, in order.

    ``caught_error`` is the first error that a drill method raised in the current block. It is kept
    so that the test still fails if the scenario catches it. ``unused_workloads`` has the
    ``FILE:LINE`` of each workload that no block has followed yet.
    """

    all: list[FaultContextState] = field(default_factory=list)
    caught_error: BaseException | None = None
    unused_workloads: dict[str, str] = field(default_factory=dict)

    @property
    def running_block(self) -> FaultContextState | None:
        """The block that is running, if any."""
        return next((block for block in self.all if block.state == "open"), None)

    @property
    def have_all_ended(self) -> bool:
        """Whether a block has finished and no other is running."""
        return self.running_block is None and any(block.state == "over" for block in self.all)

    def reraise_swallowed_error(self) -> None:
        """Re-raise the error that the scenario caught in the current block, if any."""
        if self.caught_error is not None:
            raise self.caught_error

    def clear_reported(self) -> None:
        """Forget the finished blocks and their errors, because pytest has reported them."""
        self.caught_error = None
        self.unused_workloads.clear()
        self.all = [block for block in self.all if block.state == "open"]

    def unreported_error(self, *, over: bool) -> BaseException | None:
        """Return an error that the scenario caught or ignored, so that the test cannot pass.

        ``over`` means that the test has ended; a fault that is still active is then reverted. A
        caught ``Refusal`` is tolerated if another drill of the same test passed.
        """
        if over and self.running_block is not None:
            return self.running_block.force_exit()
        if self.caught_error is not None and self.running_block is None:
            return self.caught_error
        passed = any(block.state == "over" and block.ended_by is None for block in self.all)
        for block in self.all:
            refused = isinstance(block.ended_by, Refusal)
            if block.state == "written" or (
                block.ended_by is not None and not (passed and refused)
            ):
                return block.swallowed_error()
        if over and passed and self.unused_workloads:
            return scenario_error(NEVER_RAN, at=next(iter(self.unused_workloads.values())))
        return None


def raise_unless_passed(judgements: tuple[Judgement, ...]) -> None:
    """Raise ``DrillFailed`` or ``DrillUnproven``, listing every judgement that did not pass."""
    verdict = worst(result.verdict for result in judgements)
    problems = [result for result in judgements if result.verdict is not Verdict.PASS]
    problems.sort(key=lambda result: (result.verdict is not verdict, is_symptom(result)))
    text = "\n".join(
        f"{result.verdict.upper()} {result.name} [{result.target}]: {result.reason}"
        for result in problems
    )
    if verdict is not Verdict.PASS:
        kind = DrillFailed if verdict is Verdict.FAIL else DrillUnproven
        error: DrillFailed | DrillUnproven = kind(text or "no invariant was evaluated")
        error.in_summary = True  # brief terminal output does not repeat it
        raise error
