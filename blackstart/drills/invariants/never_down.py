"""The ``never-down`` invariant: each ``never_down`` group kept a member up throughout the drill.

While a fault is held, an abort condition ends the drill at once. But a revert is never interrupted
and a reboot cannot be undone, so the samples from those periods are checked afterwards. For
example, when the only DHCP server goes down with its hypervisor, the second DNS server's lease can
expire during the reboot.
"""

from collections.abc import Iterable, Sequence
from dataclasses import dataclass

from blackstart.drills.invariants.base import DrillEvidence
from blackstart.drills.invariants.findings import TargetFindingCollector
from blackstart.model.faults.table import kind_of
from blackstart.model.outages.samples import (
    ProbeSample,
    ProbeSeries,
    certain_downtime_periods,
    gaps,
    longest_silence_s,
    outages,
    why_samples_are_unreliable,
)
from blackstart.model.results.verdict import Judgement
from blackstart.model.site.inventory import NeverDown
from blackstart.model.values.durations import format_duration

Stretch = tuple[float, float]
"""A time interval: its start and end in seconds on the drill's clock."""


@dataclass(frozen=True, slots=True)
class NeverAllDownInvariant:
    """Checks that no ``never_down`` group had all its members down at once for too long."""

    name: str = "never-down"

    def judge(self, evidence: DrillEvidence) -> tuple[Judgement, ...]:
        """Return one judgement per group, or none for a cold start, which stops everything."""
        if kind_of(evidence.fault).takes_all_down:
            return ()
        groups = evidence.inventory.never_down.items()
        return tuple(self._judge_group(evidence, name, group) for name, group in groups)

    def _judge_group(self, evidence: DrillEvidence, name: str, group: NeverDown) -> Judgement:
        findings, members = TargetFindingCollector(self.name, name), ", ".join(group.any_of)
        began_at, ended_at = evidence.began_at, evidence.recovery_wait_ended_at
        down: list[Sequence[Stretch]] = []
        in_doubt: list[Sequence[Stretch]] = []
        for member in group.any_of:
            series = [item for item in evidence.probe_series if item.subject == member]
            if not series:
                findings.unproven(f"{member} was not probed")
                down.append([])
                in_doubt.append([(began_at, ended_at)])
            for item in series:
                why = why_samples_are_unreliable(item, began_at, ended_at)
                if why is not None:
                    findings.unproven(why)
                asked = [it for it in item.samples if began_at <= it.at <= ended_at]
                down.append(certain_downtime_periods(asked, longest_silence_s(item.period_s)))
                in_doubt.append(_possible_outages(item, asked, began_at, ended_at))
        sure_s, perhaps_s = _longest_common_outage_s(down), _longest_common_outage_s(in_doubt)
        grace = format_duration(group.grace)
        if sure_s > group.grace:
            findings.failed(
                f"{members} were all down at once for {format_duration(sure_s)}; at most {grace} "
                "is allowed"
            )
        elif perhaps_s > group.grace:
            findings.unproven(
                f"{members} may all have been down at once for {format_duration(perhaps_s)}; at "
                f"most {grace} is allowed"
            )
        together = format_duration(sure_s) if sure_s else "none"
        return findings.judgement(
            f"{members} stayed available (longest simultaneous outage: {together}; allowed: "
            f"{grace})"
        )


def _possible_outages(
    series: ProbeSeries, asked: Sequence[ProbeSample], began: float, ended: float
) -> list[Stretch]:
    """Return the intervals in which a subject may have been down, including gaps in the samples."""
    found = [
        (outage.began_at, ended if outage.ended_at is None else outage.ended_at)
        for outage in outages(asked, longest_silence_s(series.period_s))
    ]
    if asked and not asked[0].ok:  # it may have been down from the start
        found[0] = (began, found[0][1])
    return [*found, *((gap.began_at, gap.ended_at) for gap in gaps(series, began, ended))]


def _longest_common_outage_s(members: Sequence[Iterable[Stretch]]) -> float:
    """Return the seconds of the longest period in which all members were down at once."""
    common = _merge_intervals(members[0])
    for other in members[1:]:
        common = [
            (max(one[0], two[0]), min(one[1], two[1]))
            for one in common
            for two in _merge_intervals(other)
            if max(one[0], two[0]) < min(one[1], two[1])
        ]
    return max((end - begin for begin, end in common), default=0.0)


def _merge_intervals(stretches: Iterable[Stretch]) -> list[Stretch]:
    """Merge overlapping intervals, such as an outage and a gap in the samples."""
    joined: list[Stretch] = []
    for begin, end in sorted(stretches):
        if joined and begin < joined[-1][1]:  # a successful probe in between keeps them apart
            joined[-1] = (joined[-1][0], max(end, joined[-1][1]))
        else:
            joined.append((begin, end))
    return joined


def never_all_down() -> NeverAllDownInvariant:
    """Require that at least one member of every ``never_down`` group responds at all times."""
    return NeverAllDownInvariant()
