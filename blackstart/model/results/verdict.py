"""The three verdicts, and how they combine.

Missing data is never a pass, as with Jepsen's ``unknown``: every outage behind this project had a
gap in its monitoring.
"""

from collections.abc import Iterable
from enum import StrEnum
from operator import not_

from pydantic import Field

from blackstart.model.results.fix_record import RecordWithFix
lazy from blackstart.model.repairs.display import append_fix

DRILL_FORMAT = 5
"""The format of a drill's journal and summary. In format 1, paths and fixes are in sentences,
and the verdict is that of the ``drill.fault`` block, not of its test. Format 3 added the times of
a reboot and the factor of scaled budgets, and marks late recoveries and what is not applicable.
Format 4 marks a drill that ran on the machine that it affected, and may span its reboot.
Format 5 has doubts among the differences of a host, where format 4 has warnings. It also has
the updates that awaited a reboot, the kernels before and after it, the schedule that started the
drill, and the declared services that had been removed. Its summary has the ``headline``."""


class Verdict(StrEnum):
    """The result of a check, an invariant or a drill: ``pass``, ``fail`` or ``unproven``."""

    PASS = "pass"  # noqa: S105 - not a password
    FAIL = "fail"
    UNPROVEN = "unproven"

    @property
    def exit_code(self) -> int:
        """The exit code for this verdict in every command: 0 pass, 1 fail, 3 unproven."""
        return {Verdict.PASS: 0, Verdict.FAIL: 1, Verdict.UNPROVEN: 3}[self]


def worst(verdicts: Iterable[Verdict]) -> Verdict:
    """Return the worst verdict: fail, then unproven, then pass; unproven if there are none."""
    distinct = set(verdicts)
    if Verdict.FAIL in distinct:
        return Verdict.FAIL
    if distinct == {Verdict.PASS}:
        return Verdict.PASS
    return Verdict.UNPROVEN


class Judgement(RecordWithFix):
    """The verdict of one invariant or check on one target, with its evidence.

    Unset optional fields are not stored, because evidence packs have the digests of older drills.

    Attributes:
        reason: The complete text for display, which ends with the fix if there is one.
        path: The failed item, as ``tolerate:`` names it.
        cause: The reason without the fix.
        is_late: Whether the target came back, and failed only its budget.
        not_applicable: Whether the target was seen to have nothing to judge; the verdict is a pass.
        caused_by: The name of another judgement of the drill that reports the cause.
    """

    name: str
    target: str
    verdict: Verdict
    reason: str
    evidence: tuple[str, ...] = ()
    path: str = Field(default="", exclude_if=not_)
    cause: str = Field(default="", exclude_if=not_)
    fix: str = Field(default="", exclude_if=not_)
    is_late: bool = Field(default=False, exclude_if=not_)
    caused_by: str = Field(default="", exclude_if=not_)
    not_applicable: bool = Field(default=False, exclude_if=not_)
    measured_s: float | None = Field(default=None, exclude=True)
    """A time that forecasts use. A journal has it in a ``MEASURED`` step."""

    @property
    def problem(self) -> str:
        """The reason, without any fix."""
        return self.cause or self.reason

    def with_fix(self, fix: str) -> Judgement:
        """Return this judgement with a suggestion."""
        update = {"reason": append_fix(self.problem, fix), "cause": self.problem, "fix": fix}
        return self.model_copy(update=update) if fix else self
