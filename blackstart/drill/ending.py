"""How the blocks of a test's faults ended, and what its drill says at the end."""

from __future__ import annotations

from contextlib import AbstractContextManager
from dataclasses import dataclass, field
from typing import Literal

from blackstart.errors import Refusal, ScenarioError, Unproven, described, scenario_error
from blackstart.faults.base import Plan
from blackstart.model.verdict import Judgement, Verdict, worst
from blackstart.redaction import mask

CAUGHT = (
    "the scenario caught this error, so it cannot pass; if the error is expected, use "
    "pytest.mark.xfail"
)
NO_WITH = "drill.fault has no effect outside a with statement; write: with drill.fault(...):"
TOO_EARLY = (
    "the block ended before this drill.recovers call ran; move the call up, or put it under a "
    "condition"
)
NEVER_LEFT = "this drill.fault was entered but never exited; write: with drill.fault(...):"


class DrillFailed(AssertionError):
    """An invariant failed: the reasons, one on each line."""

    in_summary = False


class DrillUnproven(Unproven):
    """Nothing was proven: the reasons, one on each line."""

    in_summary = False


@dataclass
class Block:
    """One call of ``drill.fault``, and what became of it.

    ``at`` is its line in the scenario. ``certain`` are the lines of each ``drill.recovers`` that
    must run, ``reached`` those that did.
    """

    at: str
    around: AbstractContextManager[Plan] | None = None
    state: Literal["written", "open", "over"] = "written"
    ended_by: BaseException | None = None
    certain: list[range] = field(default_factory=list)
    reached: list[int] = field(default_factory=list)

    def check(self) -> None:
        """Raise ``ScenarioError`` when it has ended before one of its invariants."""
        for lines in self.certain:
            if not any(line in lines for line in self.reached):
                at = f"{self.at.rpartition(':')[0]}:{lines[0]}"
                raise scenario_error(TOO_EARLY, at=at)

    def leave(self) -> BaseException:
        """Undo a fault that is still active; the error with which this ended."""
        left = scenario_error(NEVER_LEFT, at=self.at)
        try:
            if self.around is not None:
                self.around.__exit__(type(left), left, None)
        except BaseException as error:
            return error
        return left

    def caught(self) -> BaseException:
        """The error with which it ended, for a scenario that has caught it."""
        if self.ended_by is None or isinstance(self.ended_by, ScenarioError):
            return self.ended_by or scenario_error(NO_WITH, at=self.at)
        kind = DrillFailed if isinstance(self.ended_by, DrillFailed) else DrillUnproven
        return kind(f"{described(self.ended_by)}\n{self.at}: {CAUGHT}")


@dataclass
class Blocks:
    """Those of one test, in order.

    ``wrong`` is the first error of a call within the present one, in case the scenario catches it.
    """

    all: list[Block] = field(default_factory=list)
    wrong: BaseException | None = None

    @property
    def open(self) -> Block | None:
        """The one that is running."""
        return next((block for block in self.all if block.state == "open"), None)

    @property
    def ended(self) -> bool:
        """Whether one has run, and none does now."""
        return self.open is None and any(block.state == "over" for block in self.all)

    def check(self) -> None:
        """Raise what the present block has caught."""
        if self.wrong is not None:
            raise self.wrong

    def heard(self) -> None:
        """Note that the runner of the test knows of all errors."""
        self.wrong = None
        self.all = [block for block in self.all if block.state == "open"]

    def unheard(self, *, over: bool) -> BaseException | None:
        """What the scenario caught or left undone, so that it does not count as passed.

        When the test is ``over``, a fault that is still active is undone. A refusal may be caught
        where another drill of the test has passed.
        """
        if over and self.open is not None:
            return self.open.leave()
        if self.wrong is not None and self.open is None:
            return self.wrong
        passed = any(block.state == "over" and block.ended_by is None for block in self.all)
        for block in self.all:
            refused = isinstance(block.ended_by, Refusal)
            if block.state == "written" or (
                block.ended_by is not None and not (passed and refused)
            ):
                return block.caught()
        return None


def raise_unless_passed(judgements: tuple[Judgement, ...]) -> None:
    """Raise ``DrillFailed`` or ``DrillUnproven`` with the reason of every judgement but passes.

    Reports of pytest and Allure have this text, so secrets that hosts report are removed.
    """
    verdict = worst(item.verdict for item in judgements)
    wrong = [item for item in judgements if item.verdict is not Verdict.PASS]
    text = "\n".join(
        f"{item.verdict.upper()} {item.name} [{item.target}]: {item.reason}" for item in wrong
    )
    text = mask(text)
    if verdict is not Verdict.PASS:
        kind = DrillFailed if verdict is Verdict.FAIL else DrillUnproven
        error: DrillFailed | DrillUnproven = kind(text or "no invariant was evaluated")
        error.in_summary = True  # a brief terminal does not repeat it
        raise error
