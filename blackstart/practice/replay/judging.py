"""Compares a replay with what its drift expects: findings, the drill, and the state afterwards."""

from collections.abc import Iterable

from blackstart.model.outages.impact import scope_of
from blackstart.model.outages.operation import parse_act
from blackstart.model.results.finding import Severity
from blackstart.model.results.verdict import Verdict
from blackstart.model.site.inventory import Inventory
from blackstart.model.values.observed import Record
from blackstart.practice.replay.known_names import CLUSTER
from blackstart.practice.replay.loading import IncidentReplayCase
from blackstart.practice.replay.model import ConfigDrift, ExpectedCheckFinding, Key
from blackstart.practice.replay.records import ReplayDrillResult, ReplayRecord, ReplayVerifyResult

# --- Compares the prediction of ``verify`` with the result of the drill.
#
# A blocker predicts the loss of its target and of everything that runs on it: the guests of a host,
# the services of a guest. It came true when an invariant of any of them failed. A failure was
# foreseen when a blocker names its target or what that runs on. What a drill could not judge is
# counted separately.

SEES_EVERYTHING = frozenset({"nothing-else-changed", "boot-order-as-predicted"})
"""Invariants that fail whenever any other does, and so say nothing about what was lost.

Most misconfigurations also count as an unexpected change, and a guest that stays off is also
missing from the boot order.
"""


class PredictionAccuracy(Record):
    """How well the blocking findings of ``verify`` predicted the failures of a drill.

    Each blocker is in ``came_true`` or ``did_not``. Each failure is in ``foreseen`` or
    ``surprised``. ``unknown`` has the unproven invariants, which count neither way.
    """

    came_true: tuple[str, ...]
    did_not: tuple[str, ...]
    foreseen: tuple[str, ...]
    surprised: tuple[str, ...]
    unknown: tuple[str, ...]


def compare_prediction(
    act: str, seen: ReplayVerifyResult, drill: ReplayDrillResult, inventory: Inventory
) -> PredictionAccuracy:
    """Compare the blockers that concern the operation ``act`` with the failures of its drill."""
    scope = scope_of(parse_act(act, inventory), inventory)
    blockers = [
        item
        for item in seen.findings_with(Verdict.FAIL).values()
        if item.severity is Severity.CRITICAL and item.is_touched_by(scope)
    ]
    lost = {
        key: dependencies_of(inventory, key[1])
        for key in drill.judgements_with(Verdict.FAIL)
        if key[0] not in SEES_EVERYTHING
    }
    named = [{item.target, *item.touches} for item in blockers]
    true = [any(names & parts for parts in lost.values()) for names in named]
    known = [any(names & parts for names in named) for parts in lost.values()]
    words = [f"{item.check} [{item.target}]" for item in blockers]
    losses = [f"{promise} [{target}]" for promise, target in lost]
    return PredictionAccuracy(
        came_true=tuple(word for word, it in zip(words, true, strict=True) if it),
        did_not=tuple(word for word, it in zip(words, true, strict=True) if not it),
        foreseen=tuple(word for word, it in zip(losses, known, strict=True) if it),
        surprised=tuple(word for word, it in zip(losses, known, strict=True) if not it),
        unknown=tuple(
            f"{name} [{target}]" for name, target in drill.judgements_with(Verdict.UNPROVEN)
        ),
    )


def dependencies_of(inventory: Inventory, name: str) -> frozenset[str]:
    """Return a component's name with those of all that it depends on: guest, node, mount server."""
    found: set[str] = set()
    left = [name]
    while left:
        part = left.pop()
        if part not in found:
            found.add(part)
            left += _direct_dependencies(inventory, part)
    return frozenset(found)


def _direct_dependencies(inventory: Inventory, name: str) -> list[str]:
    found: list[str | None] = []
    if name in inventory.guests:
        found.append(inventory.guests[name].node)
    if name in inventory.mounts:
        found += [inventory.mounts[name].host, inventory.mounts[name].server]
    servers = inventory.dns.servers if inventory.dns else {}
    for served in (inventory.services, inventory.compose, servers, inventory.dhcp):
        found += [served[name].host] if name in served else []
    if name in inventory.certificates:
        found.append(inventory.certificates[name].guest)
    if name == CLUSTER and inventory.k3s is not None:
        found += inventory.k3s.servers
    return [item for item in found if item is not None]


# --- Compares a replay with what its drift expects: findings, the drill, and the state afterwards.

GO = "go"


OF_THE_FAULT = ("fault-bit", "fault-lasted")
"""The judgements in which a drill proves that its fault took effect and lasted."""


class FindingsComparison(Record):
    """The findings of ``verify`` on the misconfigured rack, compared with the expected ones.

    - ``found``: had to fail, and did.
    - ``followed``: were allowed to fail, and did.
    - ``wrong``: failed unexpectedly.
    - ``missed``: had to fail, but passed.
    - ``unread``: were expected to fail but are unproven; these never count as correct.
    """

    found: tuple[str, ...] = ()
    followed: tuple[str, ...] = ()
    wrong: tuple[str, ...] = ()
    missed: tuple[str, ...] = ()
    unread: tuple[str, ...] = ()


class IncidentReplayOutcome(Record):
    """The result of one drift. ``reasons`` are unexpected results, ``gaps`` unknown ones."""

    incident: str
    drift: str
    verdict: Verdict
    reasons: tuple[str, ...]
    gaps: tuple[str, ...]
    decision: str
    findings: FindingsComparison
    foresight: PredictionAccuracy | None
    took_s: float


def evaluate_replay(
    case: IncidentReplayCase,
    record: ReplayRecord,
    healthy: ReplayVerifyResult | None,
    inventory: Inventory,
) -> IncidentReplayOutcome:
    """Evaluate a recorded replay against the drift's current expectations, without any I/O."""
    judging = _ReplayMismatchCollector(case.drift, healthy, inventory)
    judging.check_record(record)
    before, drill = record.before, record.drill
    told = None
    if before is not None and drill is not None and not drill.refused:
        told = compare_prediction(case.drift.before, before, drill, inventory)
    verdict = Verdict.FAIL if judging.reasons else Verdict.PASS
    if judging.gaps and verdict is Verdict.PASS:
        verdict = Verdict.UNPROVEN
    return IncidentReplayOutcome(
        incident=case.incident,
        drift=case.name,
        verdict=verdict,
        reasons=tuple(judging.reasons),
        gaps=tuple(judging.gaps),
        decision=before.decision if before is not None else "",
        findings=judging.findings,
        foresight=told,
        took_s=record.took_s,
    )


class _ReplayMismatchCollector:
    """Collects unexpected and unknown results."""

    def __init__(
        self, drift: ConfigDrift, healthy: ReplayVerifyResult | None, inventory: Inventory
    ) -> None:
        self.drift = drift
        self.inventory = inventory
        self.reasons: list[str] = []
        self.gaps: list[str] = []
        self.findings = FindingsComparison()
        if healthy is None:
            self.gaps.append("the healthy site was not verified")

    def check_record(self, record: ReplayRecord) -> None:
        self.gaps += record.trouble
        self._check_findings(record.before)
        if self.drift.drill is not None:
            self._check_drill(record.drill)
        if self.drift.fix:
            self._check_after_fix(record.before, record.after)

    def _check_findings(self, before: ReplayVerifyResult | None) -> None:
        drift = self.drift
        if before is None:
            self.gaps.append(
                "the site with the drift was not verified (the drift is a deliberate "
                "misconfiguration)"
            )
            self.findings = FindingsComparison(unread=_labels(_keys(drift.red)))
            return
        red, unread = before.findings_with(Verdict.FAIL), before.findings_with(Verdict.UNPROVEN)
        named, also, hidden = _keys(drift.red), _keys(drift.follows), _keys(drift.unseen)
        self.findings = FindingsComparison(
            found=_labels(red.keys() & named),
            followed=_labels(red.keys() & also),
            wrong=_labels(red.keys() - named - also - hidden),
            missed=_labels(named - red.keys() - unread.keys()),
            unread=_labels(named & unread.keys()),
        )
        self.reasons += (
            f"check {name} was expected to fail, but did not" for name in self.findings.missed
        )
        self.reasons += (
            f"{label(key)} failed unexpectedly: {red[key].problem}"
            for key in sorted(red.keys() - named - also - hidden)
        )
        self.reasons += (
            f"check {name} was expected to be unproven, but is not"
            for name in _labels(hidden - unread.keys())
        )
        self.gaps += (
            f"{label(key)} is unproven: {unread[key].problem}"
            for key in sorted(unread.keys() - hidden - also)
        )
        if before.decision != drift.decision:
            self.reasons.append(
                f"with --before {drift.before}, the decision is {before.decision}, not "
                f"{drift.decision}"
            )

    def _check_drill(self, drill: ReplayDrillResult | None) -> None:
        expected = self.drift.drill
        assert expected is not None
        if drill is None:
            self.gaps.append("the drill did not finish")
            return
        if drill.refused:
            self.gaps.append(f"the drill was refused: {'; '.join(drill.refused)}")
            return
        failed, unknown = (
            drill.judgements_with(Verdict.FAIL),
            drill.judgements_with(Verdict.UNPROVEN),
        )
        named = {item.key for item in expected.red}
        also = {item.key for item in expected.follows}
        for key in sorted(named - failed.keys()):
            if key in unknown:
                self.gaps.append(
                    f"in the drill, check {label(key)} is unproven: {unknown[key].reason}"
                )
            else:
                self.reasons.append(
                    f"in the drill, check {label(key)} was expected to fail, but did not"
                )
        # Without an effect of the fault, no failure in the drill was caused by it.
        for key in sorted(key for key in unknown.keys() - named if key[0] in OF_THE_FAULT):
            self.gaps.append(f"in the drill, check {label(key)} is unproven: {unknown[key].reason}")
        for key in sorted(failed.keys() - named - also):
            if key[0] not in SEES_EVERYTHING:
                said = failed[key].reason
                self.reasons.append(f"in the drill, check {label(key)} failed unexpectedly: {said}")

    def _check_after_fix(
        self, before: ReplayVerifyResult | None, after: ReplayVerifyResult | None
    ) -> None:
        if after is None:
            self.gaps.append("the site was not verified after the fix")
            return
        stays = _keys(self.drift.stays)
        left, unread = after.findings_with(Verdict.FAIL), after.findings_with(Verdict.UNPROVEN)
        for key in sorted(left.keys() - stays):
            self.reasons.append(
                f"after the fix, check {label(key)} still fails: {left[key].problem}"
            )
        for key in sorted(unread.keys() - stays):
            self.gaps.append(
                f"after the fix, check {label(key)} is unproven: {unread[key].problem}"
            )
        were = _keys(self.drift.red) | ({*before.findings_with(Verdict.FAIL)} if before else set())
        for key in sorted(were - {*after.good} - left.keys() - unread.keys()):
            self._report_missing_pass(key, after)
        if after.decision != GO:
            self.reasons.append(f"after the fix the decision is {after.decision}, not {GO}")

    def _report_missing_pass(self, key: Key, after: ReplayVerifyResult) -> None:
        """Report why a check that should pass after the fix has no pass, failure or unproven."""
        if key in after.not_applicable:  # its subject is gone, so nothing is fixed
            self.reasons.append(f"after the fix, check {label(key)} does not apply any more")
        elif key in after.accepted:
            self.reasons.append(
                f"after the fix, the failure of {label(key)} is accepted, not fixed"
            )
        else:
            self.gaps.append(f"after the fix, check {label(key)} has no result")


def label(key: Key) -> str:
    """Format a check and its target as ``CHECK [TARGET]``."""
    return f"{key[0]} [{key[1]}]"


def _labels(keys: Iterable[Key]) -> tuple[str, ...]:
    return tuple(label(key) for key in sorted(keys))


def _keys(claims: Iterable[ExpectedCheckFinding]) -> set[Key]:
    return {claim.key for claim in claims}
