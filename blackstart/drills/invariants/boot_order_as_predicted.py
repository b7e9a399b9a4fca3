"""The ``boot-order-as-predicted`` invariant: recovery matches the boot graph's order and times.

This tests the prediction, not the site. A service that responds before its supposed dependency
shows that the graph is wrong, and so are the cycles and single points of failure derived from it.
"""

from collections.abc import Sequence
from dataclasses import dataclass, field

from blackstart.drills.invariants.base import DrillEvidence
from blackstart.drills.invariants.findings import TargetFindingCollector, nothing_to_judge
from blackstart.model.outages.boot_graph import (
    SEEN,
    BootGraph,
    BootGraphPartKind,
    time_dependencies_are_met,
)
from blackstart.model.outages.boot_schedule import BootPredictionInputs, PredictedReadyTime
from blackstart.model.outages.samples import (
    ProbeSeries,
    longest_silence_s,
    why_samples_are_unreliable,
)
from blackstart.model.results.verdict import Judgement
from blackstart.model.values.durations import format_duration

FACTOR, GRACE_S = 2.0, 60.0
"""A boot matches the prediction up to this multiple of its time plus these seconds. Boot speed
varies, and it is the budgets that decide what is too slow.
"""


@dataclass(frozen=True, slots=True)
class RecoveryInterval:
    """When a part came back: between its last failed and first successful probe.

    Times are seconds since power returned. ``margin_s`` is the possible sampling error.
    """

    lower_s: float
    upper_s: float
    margin_s: float


@dataclass(frozen=True, slots=True)
class BootOrderInvariant:
    """Compares a drill's recovery with a boot prediction made before the fault."""

    prediction: BootPredictionInputs
    name: str = "boot-order-as-predicted"

    def judge(self, evidence: DrillEvidence) -> tuple[Judgement, ...]:
        """Return a judgement per probed boot stage, and one for parts predicted not to start."""
        seen = _ObservedBootTimeline(self.prediction.graph, evidence)
        late = {
            part: seconds
            for part, seconds in evidence.extra_downtime_s.items()
            if part.startswith(f"{BootGraphPartKind.NODE}/")
        }
        stages = self.prediction.stages(late)
        judged: list[Judgement] = []
        for stage in stages:
            probed = [item for item in stage.parts if item.part in self.prediction.probed]
            if probed:
                judged.append(self._judge_stage(stage.number, probed, seen))
        never = self.prediction.probed & self.prediction.graph.by_id.keys()
        never -= {item.part for stage in stages for item in stage.parts}
        if never:
            judged.append(self._judge_never_starting(sorted(never), seen))
        if not judged:
            what = "no part of the boot graph is probed, so the boot order cannot be checked"
            return nothing_to_judge(self.name, evidence.inventory.site, what)
        return tuple(judged)

    def _judge_stage(
        self, number: int, parts: Sequence[PredictedReadyTime], seen: _ObservedBootTimeline
    ) -> Judgement:
        findings = TargetFindingCollector(self.name, f"stage {number}")
        for item in parts:
            near = _with_intermediate_dependencies(self.prediction.graph, item.part)
            for gap in self.prediction.graph.unknown:
                if gap.part in near:
                    findings.unproven(f"the boot graph is incomplete for {gap}")
            came = seen.recovery_time(item.part)
            if isinstance(came, str):
                findings.unproven(came)
            elif came is None:
                findings.failed(f"{item.part} was predicted to come back, and did not")
            else:
                self._check_dependency_order(findings, item, came, seen)
                _check_boot_time(findings, item, came)
        names = ", ".join(item.part for item in parts)
        return findings.judgement(
            f"{len(parts)} came back after their dependencies, as predicted: {names}"
        )

    def _check_dependency_order(
        self,
        findings: TargetFindingCollector,
        item: PredictedReadyTime,
        came: RecoveryInterval,
        seen: _ObservedBootTimeline,
    ) -> None:
        for link in self.prediction.graph.needs[item.part]:
            earliest = seen.earliest_up_s(link.before)
            if came.upper_s + came.margin_s < earliest:
                findings.failed(
                    f"{item.part} responded {format_duration(came.upper_s)} after power returned, "
                    f"while {link.before} was down until at least {format_duration(earliest)}; "
                    f"this contradicts the boot graph, which says that it {link.why}: "
                    f"{'; '.join(link.evidence)}"
                )

    def _judge_never_starting(self, parts: Sequence[str], seen: _ObservedBootTimeline) -> Judgement:
        findings = TargetFindingCollector(self.name, "never")
        for part in parts:
            came = seen.recovery_time(part)
            if isinstance(came, str):
                findings.unproven(came)
            elif came is not None:
                after = format_duration(came.upper_s)
                findings.failed(f"{part} was predicted never to start, but came back after {after}")
        return findings.judgement(f"as predicted, these did not come back: {', '.join(parts)}")


def _with_intermediate_dependencies(graph: BootGraph, part: str) -> frozenset[str]:
    """Return a part and the internal steps that it depends on, such as its storage."""
    found, left = {part}, [part]
    while left:
        for link in graph.needs[left.pop()]:
            if link.before not in found and graph.by_id[link.before].kind not in SEEN:
                found.add(link.before)
                left.append(link.before)
    return frozenset(found)


def _check_boot_time(
    findings: TargetFindingCollector, item: PredictedReadyTime, came: RecoveryInterval
) -> None:
    predicted = format_duration(item.at_s)
    least = "at least " if item.lower_bound else ""
    findings.seen(
        f"{item.part}: predicted {least}{predicted}, came back after "
        f"{format_duration(came.lower_s)} to {format_duration(came.upper_s)}"
    )
    if not item.lower_bound and came.lower_s > item.at_s * FACTOR + GRACE_S:
        findings.failed(
            f"{item.part} was predicted to be back {predicted} after power returned, but was "
            f"still down after {format_duration(came.lower_s)}"
        )


@dataclass(slots=True)
class _ObservedBootTimeline:
    """Derives from the probe samples when each part of the boot graph came back.

    A part without a probe is assumed to be up when its dependencies are.
    """

    graph: BootGraph
    evidence: DrillEvidence
    _earliest: dict[str, float] = field(default_factory=dict)

    def recovery_time(self, part: str) -> RecoveryInterval | str | None:
        """Return when a part came back, ``None`` if it did not, or a reason why that is unknown."""
        asked = [series for series in self.evidence.probe_series if series.subject == part]
        if not asked:
            return f"{part} was not probed during the drill"
        found: list[RecoveryInterval] = []
        for series in asked:
            doubt = why_samples_are_unreliable(
                series, self.evidence.began_at, self.evidence.recovery_wait_ended_at
            )
            if doubt is not None:
                return doubt
            came = _comeback_from_samples(series, self.evidence)
            if not isinstance(came, RecoveryInterval):
                return came
            found.append(came)
        return max(found, key=lambda item: item.upper_s)

    def earliest_up_s(self, part: str, above: frozenset[str] = frozenset()) -> float:
        """Return the earliest time, in seconds after power-on, at which a part can have been up.

        The result is 0 if nothing shows that it was down. The sampling error is subtracted, because
        a single lost probe proves nothing. Mount probes are ignored: they must log in to the host
        first, so they succeed later than the mount does.
        """
        if part in above:
            return 0.0
        if part not in self._earliest:
            declared = self.graph.by_id[part]
            needed = [
                self.earliest_up_s(link.before, above | {part}) for link in self.graph.needs[part]
            ]
            own = self.recovery_time(part) if declared.kind is not BootGraphPartKind.MOUNT else None
            seen_s = own.lower_s - own.margin_s if isinstance(own, RecoveryInterval) else 0.0
            self._earliest[part] = max(
                seen_s, min(time_dependencies_are_met(declared, needed), _END_S)
            )
        return self._earliest[part]


_END_S = 10.0**9


def _comeback_from_samples(
    series: ProbeSeries, evidence: DrillEvidence
) -> RecoveryInterval | str | None:
    power = evidence.began_at + evidence.fault_duration_s
    since = [item for item in series.samples if power <= item.at <= evidence.recovery_wait_ended_at]
    if not since or since[0].ok:
        return (
            f"probe {series.probe} was not failing when power returned, so its boot could not be "
            "timed"
        )
    back = next((place for place, item in enumerate(since) if item.ok), None)
    if back is None:
        return None
    return RecoveryInterval(
        lower_s=since[back - 1].at - power,
        upper_s=since[back].at + since[back].latency_s - power,
        margin_s=longest_silence_s(series.period_s),
    )


def boot_order_as_predicted(prediction: BootPredictionInputs) -> BootOrderInvariant:
    """Require that everything comes back in the predicted order, or not at all if so predicted."""
    return BootOrderInvariant(prediction)
