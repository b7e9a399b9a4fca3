"""Collects findings about a target, and combines them into a judgement.

A target without findings passes. An unreadable fact is a finding too (``unproven``), so that losing
a fact never leads to a pass.
"""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any, ClassVar, Generic, TypeVar

from blackstart.invariants.base import Evidence, Invariant
from blackstart.model.facts import Observed
from blackstart.model.inventory import Inventory
from blackstart.model.verdict import Judgement, Verdict, worst

T = TypeVar("T")

MOST_REASONS = 3
"""The most reasons in one sentence; the evidence has all of them."""


@dataclass(slots=True)
class Findings:
    """Collects what was wrong or unreadable about one target.

    ``ill_before`` is for problems from before the fault: then neither a failure nor a recovery can
    be attributed to the fault.
    """

    name: str
    target: str
    _failed: list[str] = field(default_factory=list)
    _unproven: list[str] = field(default_factory=list)
    _ill_before: list[str] = field(default_factory=list)
    _seen: list[str] = field(default_factory=list)

    def failed(self, reason: str) -> None:
        """The invariant does not hold."""
        self._failed.append(reason)

    def unproven(self, reason: str) -> None:
        """Something could not be read."""
        self._unproven.append(reason)

    def ill_before(self, reason: str) -> None:
        """The problem existed before the fault."""
        self._ill_before.append(reason)

    def seen(self, line: str) -> None:
        """A line of evidence that proves nothing by itself."""
        self._seen.append(line)

    def before(self, observed: Observed[T] | None, what: str) -> T | None:
        """A fact from before the fault; an unread one makes the target unproven."""
        value = _value(observed)
        if value is None:
            self._ill_before.append(_unread(observed, f"{what} before the fault"))
        return value

    def after(self, observed: Observed[T] | None, what: str) -> T | None:
        """A fact from afterwards; an unread one makes the target unproven."""
        value = _value(observed)
        if value is None:
            self._unproven.append(_unread(observed, what))
        return value

    def judgement(self, good: str) -> Judgement:
        """The result of all findings; ``good`` is the reason of a pass."""
        if self._ill_before:
            verdict, reasons = Verdict.UNPROVEN, self._ill_before
        elif self._failed:
            verdict, reasons = Verdict.FAIL, self._failed
        elif self._unproven:
            verdict, reasons = Verdict.UNPROVEN, self._unproven
        else:
            verdict, reasons = Verdict.PASS, [good]
        found = [*self._ill_before, *self._failed, *self._unproven]
        return Judgement(
            name=self.name,
            target=self.target,
            verdict=verdict,
            reason=_sentence(reasons),
            evidence=(*found, *self._seen),
        )


def nothing_to_judge(name: str, target: str, reason: str) -> tuple[Judgement, ...]:
    """The unproven judgement for an invariant without targets; no fact was read for it."""
    verdict = worst(())
    return (Judgement(name=name, target=target, verdict=verdict, reason=reason),)


class ForEachDeclared(ABC, Generic[T]):
    """An invariant with one judgement for each declared thing of a kind."""

    name: str
    kind: ClassVar[str]
    """Ends the sentence "the inventory declares no ..."."""

    @abstractmethod
    def targets(self, inventory: Inventory) -> Mapping[str, T]:
        """What is judged, by name."""

    @abstractmethod
    def examine(self, findings: Findings, evidence: Evidence, name: str, declared: T, /) -> str:
        """Add what is wrong with one target to its findings; returns the reason for a pass."""

    def judge(self, evidence: Evidence) -> tuple[Judgement, ...]:
        """One judgement for each target; unproven without any."""
        judgements = []
        for name, declared in self.targets(evidence.inventory).items():
            findings = Findings(self.name, name)
            judgements.append(findings.judgement(self.examine(findings, evidence, name, declared)))
        reason = f"the inventory declares no {self.kind}"
        return tuple(judgements) or nothing_to_judge(self.name, evidence.inventory.site, reason)


class _Unread:
    """Stands for the facts and samples of a drill that has not begun."""

    def __getattr__(self, name: str) -> object:
        raise LookupError(name)

    def __iter__(self) -> Iterator[object]:
        raise LookupError


def lacks_targets(invariant: Invariant, inventory: Inventory, target: str) -> str:
    """Why an invariant of ours will have nothing to judge after a fault on ``target``.

    Empty when it has: then it wants to read facts, or has some already.
    """
    if not type(invariant).__module__.startswith("blackstart."):
        return ""
    unread: Any = _Unread()
    try:
        judged = invariant.judge(
            Evidence(
                inventory=inventory,
                fault="",
                target=target,
                blast_radius=(target,),
                before=unread,
                during=unread,
                after=unread,
                began_at=0.0,
                ended_at=1.0,
                hold_s=0.0,
                withheld_s=1.0,
            )
        )
    except LookupError:
        return ""
    return "" if any(item.evidence for item in judged) else "; ".join(it.reason for it in judged)


def _value(observed: Observed[T] | None) -> T | None:
    return observed.value if observed is not None and observed.known else None


def _unread(observed: Observed[T] | None, what: str) -> str:
    if observed is None:
        return f"{what} could not be read: no data was collected"
    return f"{what} could not be read: {observed.error or 'no value'} ({observed.source})"


def _sentence(reasons: Sequence[str]) -> str:
    text = "; ".join(reasons[:MOST_REASONS])
    more = len(reasons) - MOST_REASONS
    return f"{text}; and {more} more" if more > 0 else text
