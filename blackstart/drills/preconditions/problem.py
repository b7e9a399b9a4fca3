"""The result of a precondition."""

from enum import StrEnum
from typing import Any

from blackstart.model.results.cause import FindingRootCause
from blackstart.model.values.observed import Observed, Record


class PreconditionSeverity(StrEnum):
    """What a problem means for ``verify --before``. The most severe comes first."""

    BLOCKS = "blocks"
    UNPROVEN = "unproven"
    """The data could not be read, and may hide a blocker."""
    WARNS = "warns"
    GAP = "gap"
    """The site offers no way to read the data. That is listed, and does not change a GO."""
    NONE = "none"
    """It does not concern the operation, or a check reports it."""


class PreconditionProblem(Record):
    """One reason not to take machines down now.

    Attributes:
        key: Its ``item`` in ``accept:``.
        reason: A clause that explains the ``effect``.
        host: The machine on which to apply the ``fix``, if there is one.
        because: A root cause that it shares with other findings.
    """

    effect: PreconditionSeverity
    key: str
    text: str
    reason: str = ""
    fix: str = ""
    host: str = ""
    because: FindingRootCause | None = None


def unreadable(key: str, what: str, seen: Observed[Any], *, matters: bool) -> PreconditionProblem:
    """Return the problem that a fact could not be read."""
    return PreconditionProblem(
        effect=PreconditionSeverity.UNPROVEN if matters else PreconditionSeverity.NONE,
        key=key,
        text=f"could not determine {what} ({seen.source}: {seen.error or 'no value'})",
        because=seen.because,
    )
