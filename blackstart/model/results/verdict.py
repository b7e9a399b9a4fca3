"""The three verdicts, and how they combine.

Missing data is never a pass, as with Jepsen's ``unknown``: every outage behind this project had a
gap in its monitoring.
"""

from __future__ import annotations

from collections.abc import Iterable
from enum import StrEnum

from pydantic import BaseModel, ConfigDict, Field

MEASURED = "judgement.measured"
"""The name of the journal step that records a judgement's ``measured_s``."""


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
    seen = set(verdicts)
    if Verdict.FAIL in seen:
        return Verdict.FAIL
    if seen == {Verdict.PASS}:
        return Verdict.PASS
    return Verdict.UNPROVEN


class Judgement(BaseModel):
    """The verdict of one invariant or check on one target, with its evidence."""

    model_config = ConfigDict(frozen=True, extra="forbid")

    name: str
    target: str
    verdict: Verdict
    reason: str
    evidence: tuple[str, ...] = ()
    measured_s: float | None = Field(default=None, exclude=True)
    """A time that forecasts use. A journal has it in a ``MEASURED`` step."""
