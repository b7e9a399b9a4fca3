"""What a check says of one target, and the decision that a list of findings gives.

A finding is data, so that terminal, JSON and report agree.
"""

from __future__ import annotations

from collections.abc import Iterable
from datetime import date
from enum import StrEnum

from pydantic import TypeAdapter

from blackstart.model.act import Act
from blackstart.model.cause import Cause
from blackstart.model.inventory import Acceptance, Inventory
from blackstart.model.observed import Record
from blackstart.model.verdict import Verdict


class Breaks(StrEnum):
    """What the problem would break (docs/checks.md)."""

    BOOT = "boot"
    DELAY = "delay"
    DATA = "data"
    ADDRESS = "address"
    REDUNDANCY = "redundancy"
    VISIBILITY = "visibility"


class Severity(StrEnum):
    """``critical`` forbids an act that it harms; a ``warning`` is reported and does not."""

    CRITICAL = "critical"
    WARNING = "warning"


class Finding(Record):
    """One claim about one target: whether it holds, the evidence, and the fix.

    ``claim`` is the check's own sentence, ``problem`` what is wrong or why it is unknown,
    ``evidence`` where that was read, ``fix`` a command that destroys no data, ``incident`` the
    outage behind the check. ``touches`` names what else it is about, ``harms`` the acts that it
    harms (none: every one that touches it), ``not_applicable`` the evidence that there is nothing
    to check, ``because`` the host, API or store behind it and behind others, ``own`` the file of
    an owner's check.
    """

    check: str
    target: str
    verdict: Verdict
    severity: Severity
    breaks: Breaks
    claim: str
    problem: str = ""
    evidence: tuple[str, ...] = ()
    fix: str = ""
    incident: str | None = None
    touches: tuple[str, ...] = ()
    harms: tuple[str, ...] = ()
    not_applicable: str | None = None
    because: Cause | None = None
    own: str | None = None

    @property
    def blocks_boot(self) -> bool:
        """Whether something would not start."""
        return self.breaks is Breaks.BOOT

    @property
    def key(self) -> tuple[str, str]:
        """Its identity across runs."""
        return self.check, self.target

    def accepted_by(self, accept: Iterable[Acceptance], today: date) -> Acceptance | None:
        """The acceptance in force for it; never one for a pass."""
        if self.verdict is Verdict.PASS:
            return None
        in_force = (item for item in accept if item.until >= today)
        return next((item for item in in_force if (item.check, item.target) == self.key), None)

    def is_touched_by(self, scope: frozenset[str] | None) -> bool:
        """Whether an act that touches these names (``None``: everything) concerns it."""
        return scope is None or not scope.isdisjoint({self.target, *self.touches})

    def harms_act(self, act: Act | None) -> bool:
        """Whether the act (``None``: any) would suffer from it."""
        return act is None or act.is_harmed(self.harms)


FINDINGS: TypeAdapter[tuple[Finding, ...]] = TypeAdapter(tuple[Finding, ...])
"""Findings as they are kept in a file; raises ``pydantic.ValidationError`` on anything else."""


def each_once(found: Iterable[Finding]) -> tuple[Finding, ...]:
    """The findings without what another one of the same check and target says already.

    An owner's check may have the name of another one, often as an old copy of it: a pass counts
    once, and not at all beside a finding that is none. What differs is kept.
    """
    kept: dict[tuple[str, str], list[Finding]] = {}
    for finding in sorted(found, key=lambda item: item.own is not None):
        kept.setdefault(finding.key, []).append(finding)
    return tuple(item for same in kept.values() for item in _different(same))


def _different(same: list[Finding]) -> Iterable[Finding]:
    wrong = {
        (item.verdict, item.problem, item.severity, item.harms, item.touches): item
        for item in reversed(same)
        if item.verdict is not Verdict.PASS
    }
    if wrong:
        return reversed(wrong.values())
    return [next((item for item in same if item.not_applicable is None), same[0])]


class Accepted(Record):
    """A finding that the owner accepts until a date, and why."""

    finding: Finding
    reason: str
    until: date


class Decision(Record):
    """Go or no-go for one act (or in general), and the findings behind it.

    ``verdict``: pass is go, fail no-go, unproven neither. ``blockers`` forbid the act,
    ``unseen`` could forbid it and could not be read, ``warnings`` are wrong and do not forbid it,
    ``unread`` would be warnings at most and could not be read, ``elsewhere`` concerns other parts
    of the site, ``good`` and ``not_applicable`` hold.
    """

    act: str | None
    verdict: Verdict
    blockers: tuple[Finding, ...]
    unseen: tuple[Finding, ...]
    warnings: tuple[Finding, ...]
    unread: tuple[Finding, ...]
    elsewhere: tuple[Finding, ...]
    accepted: tuple[Accepted, ...]
    good: int
    not_applicable: tuple[Finding, ...]

    @property
    def forbids_only_a_cold_start(self) -> bool:
        """Whether there are blockers, and none of them harms another act."""
        return {item.harms for item in self.blockers} == {("cold-start",)}

    @property
    def word(self) -> str:
        """``go``, ``no-go`` or ``unproven``."""
        return {Verdict.PASS: "go", Verdict.FAIL: "no-go", Verdict.UNPROVEN: "unproven"}[
            self.verdict
        ]


def decide(
    findings: Iterable[Finding], act: Act | None, inventory: Inventory, today: date
) -> Decision:
    """Go only when at least one finding that the act touches passes, none there is critical and
    harms it, and everything that could be so was read.

    A critical finding that does not harm the act is a warning. An unread claim that would be a
    warning at most forbids nothing: a critical check that needs the same source is unproven itself.

    An acceptance in the inventory removes a finding, wrong or unread, from the decision until its
    date; an expired one has no effect and is itself a finding.
    """
    scope = act.touches(inventory) if act else None
    accepted: list[Accepted] = []
    blockers: list[Finding] = []
    unseen: list[Finding] = []
    warnings: list[Finding] = []
    unread: list[Finding] = []
    elsewhere: list[Finding] = []
    holding: list[Finding] = []
    for finding in sorted(findings, key=_urgency):
        acceptance = finding.accepted_by(inventory.accept, today)
        if finding.verdict is Verdict.PASS:
            holding.append(finding)
        elif acceptance is not None:
            kept = Accepted(finding=finding, reason=acceptance.reason, until=acceptance.until)
            accepted.append(kept)
        elif not finding.is_touched_by(scope):
            elsewhere.append(finding)
        elif finding.verdict is Verdict.UNPROVEN and not finding.harms_act(act):
            elsewhere.append(finding)
        elif finding.verdict is Verdict.UNPROVEN:
            (unseen if finding.severity is Severity.CRITICAL else unread).append(finding)
        elif finding.severity is Severity.CRITICAL and finding.harms_act(act):
            blockers.append(finding)
        else:
            warnings.append(finding)
    good = [finding for finding in holding if finding.not_applicable is None]
    verdict = Verdict.FAIL if blockers else Verdict.UNPROVEN if unseen else Verdict.PASS
    if verdict is Verdict.PASS and not any(item.is_touched_by(scope) for item in good):
        verdict = Verdict.UNPROVEN  # nothing was looked at, or only what the act leaves alone
    return Decision(
        act=str(act) if act else None,
        verdict=verdict,
        blockers=tuple(blockers),
        unseen=tuple(unseen),
        warnings=tuple(warnings),
        unread=tuple(unread),
        elsewhere=tuple(elsewhere),
        accepted=tuple(accepted),
        good=len(good),
        not_applicable=tuple(item for item in holding if item.not_applicable is not None),
    )


def in_part(decision: Decision) -> Decision:
    """The same by some of the checks: they can forbid an act, and never allow it."""
    if decision.verdict is not Verdict.PASS:
        return decision
    return decision.model_copy(update={"verdict": Verdict.UNPROVEN})


def expired(inventory: Inventory, today: date) -> tuple[Finding, ...]:
    """Acceptances whose date has passed."""
    return tuple(
        Finding(
            check="acceptance_has_not_expired",
            target=item.target,
            verdict=Verdict.FAIL,
            severity=Severity.WARNING,
            breaks=Breaks.VISIBILITY,
            claim="Accepted findings are reviewed before their acceptance expires.",
            problem=f"the acceptance of {item.check} expired after {item.until} ({item.reason})",
            evidence=("inventory: accept",),
            fix="fix the finding, or give its entry in `accept:` a new date",
        )
        for item in inventory.accept
        if item.until < today
    )


def _urgency(finding: Finding) -> tuple[bool, bool, str, str]:
    critical = finding.severity is Severity.CRITICAL
    return not finding.blocks_boot, not critical, finding.check, finding.target
