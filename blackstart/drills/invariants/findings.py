"""Collect an invariant's findings about one target and combine them into a judgement.

A target without findings passes. An unreadable fact is a finding too (``unproven``), so that
missing data never leads to a pass.
"""

from abc import ABC, abstractmethod
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any, ClassVar

from blackstart.drills.invariants.base import DrillEvidence, Invariant
from blackstart.model.results.verdict import Judgement, Verdict, worst
from blackstart.model.site.inventory import Inventory
from blackstart.model.snapshots.facts import Observed

MOST_REASONS = 3
"""The most reasons shown in a judgement's summary; its evidence lists all of them."""


@dataclass(slots=True)
class TargetFindingCollector:
    """Collects the failures and unreadable facts of one target.

    A problem that existed before the fault (``record_preexisting_problem``) makes the result
    unproven, because neither a failure nor a recovery can then be attributed to the fault.
    """

    name: str
    target: str
    measured_s: float | None = None
    _failed: list[str] = field(default_factory=list)
    _late_causes: list[str] = field(default_factory=list)
    _unproven: list[str] = field(default_factory=list)
    _ill_before: list[str] = field(default_factory=list)
    _seen: list[str] = field(default_factory=list)

    def failed(self, reason: str) -> None:
        """Record a reason why the invariant does not hold."""
        self._failed.append(reason)

    def late(self, reason: str, caused_by: str = "") -> None:
        """Record a recovery after the budget, and the judgement that reports its cause, if any."""
        self._failed.append(reason)
        self._late_causes.append(caused_by)

    def unproven(self, reason: str) -> None:
        """Record a reason why the invariant could not be evaluated."""
        self._unproven.append(reason)

    def record_preexisting_problem(self, reason: str) -> None:
        """Record a problem that already existed before the fault."""
        self._ill_before.append(reason)

    def seen(self, line: str) -> None:
        """Add a line of evidence that does not affect the verdict."""
        self._seen.append(line)

    def before[T](self, observed: Observed[T] | None, what: str) -> T | None:
        """Return the value of a fact from before the fault, noting it if it is unreadable."""
        value = _value_or_none(observed)
        if value is None:
            self._ill_before.append(_unreadable_message(observed, f"{what} before the fault"))
        return value

    def after[T](self, observed: Observed[T] | None, what: str) -> T | None:
        """Return the value of a fact from after the fault; if unreadable, record it as unproven."""
        value = _value_or_none(observed)
        if value is None:
            self._unproven.append(_unreadable_message(observed, what))
        return value

    def judgement(self, good: str) -> Judgement:
        """Combine the findings into a judgement; ``good`` is the reason given for a pass."""
        if self._ill_before:
            verdict, reasons = Verdict.UNPROVEN, self._ill_before
        elif self._failed:
            verdict, reasons = Verdict.FAIL, self._failed
        elif self._unproven:
            verdict, reasons = Verdict.UNPROVEN, self._unproven
        else:
            verdict, reasons = Verdict.PASS, [good]
        found = [*self._ill_before, *self._failed, *self._unproven]
        is_late = verdict is Verdict.FAIL and len(self._late_causes) == len(found)
        has_one_cause = is_late and len(set(self._late_causes)) == 1
        return Judgement(
            name=self.name,
            target=self.target,
            verdict=verdict,
            reason=_join_reasons(reasons),
            evidence=(*found, *self._seen),
            is_late=is_late,
            caused_by=self._late_causes[0] if has_one_cause else "",
            measured_s=self.measured_s,
        )


def nothing_to_judge(name: str, target: str, reason: str) -> tuple[Judgement, ...]:
    """Return the unproven judgement of an invariant that has no targets."""
    verdict = worst(())
    return (Judgement(name=name, target=target, verdict=verdict, reason=reason),)


class PerTargetInvariant[T](ABC):
    """Base class of invariants that give one judgement for each inventory entry of some kind."""

    name: str
    kind: ClassVar[str]
    """The kind of target, as it appears in the message "the inventory declares no ..."."""

    @abstractmethod
    def targets(self, inventory: Inventory) -> Mapping[str, T]:
        """Return the inventory entries to check, keyed by name."""

    @abstractmethod
    def examine(
        self, findings: TargetFindingCollector, evidence: DrillEvidence, name: str, declared: T, /
    ) -> str:
        """Add one target's problems to ``findings``, and return the reason to give if it passes."""

    def judge(self, evidence: DrillEvidence) -> tuple[Judgement, ...]:
        """Return one judgement per target, or a single unproven one if there are no targets."""
        judgements = []
        for name, declared in self.targets(evidence.inventory).items():
            findings = TargetFindingCollector(self.name, name)
            judgements.append(findings.judgement(self.examine(findings, evidence, name, declared)))
        reason = f"the inventory declares no {self.kind}"
        return tuple(judgements) or nothing_to_judge(self.name, evidence.inventory.site, reason)


class _PlaceholderEvidence:
    """A placeholder for facts and samples that raises ``LookupError`` when it is used."""

    def __getattr__(self, name: str) -> object:
        raise LookupError(name)

    def __iter__(self) -> Iterator[object]:
        raise LookupError


def explain_missing_targets(invariant: Invariant, inventory: Inventory, target: str) -> str:
    """Return why a built-in invariant would have nothing to check, or "" if it has targets.

    This is decided before the drill, by running the invariant on placeholder evidence for a fault
    on ``target``. An invariant that tries to read the placeholder, or cites evidence, has targets.
    """
    if not type(invariant).__module__.startswith("blackstart."):
        return ""
    unread: Any = _PlaceholderEvidence()
    try:
        judged = invariant.judge(
            DrillEvidence(
                inventory=inventory,
                fault="",
                target=target,
                blast_radius=(target,),
                before=unread,
                probe_series=unread,
                after=unread,
                began_at=0.0,
                recovery_wait_ended_at=1.0,
                min_healthy_s=0.0,
                fault_duration_s=1.0,
            )
        )
    except LookupError:
        return ""
    return "" if any(item.evidence for item in judged) else "; ".join(it.reason for it in judged)


def _value_or_none[T](observed: Observed[T] | None) -> T | None:
    return observed.value if observed is not None and observed.known else None


def _unreadable_message[T](observed: Observed[T] | None, what: str) -> str:
    if observed is None:
        return f"{what} could not be read: no data was collected"
    return f"{what} could not be read: {observed.error or 'no value'} ({observed.source})"


def _join_reasons(reasons: Sequence[str]) -> str:
    text = "; ".join(reasons[:MOST_REASONS])
    more = len(reasons) - MOST_REASONS
    return f"{text}; and {more} more" if more > 0 else text
