"""Compute recovery times from probe samples and compare them with the budget (RTO).

A recovery time is an interval, from the last failed sample to the first of the successful samples
that lasted for the hold time. The result is unproven if the budget lies inside that interval, or if
the successes did not last. Subjects outside the blast radius are measured by their longest outage,
even while the fault is held. On twins, a subject inside it must recover, but may take any time.
"""

from dataclasses import dataclass, replace

from blackstart.drills.invariants.base import DrillEvidence
from blackstart.drills.invariants.blast_radius import is_in_blast_radius, longest_outage
from blackstart.drills.invariants.findings import TargetFindingCollector
from blackstart.model.outages.samples import (
    ProbeOutage,
    ProbeSeries,
    healthy_since,
    longest_silence_s,
    why_samples_are_unreliable,
)
from blackstart.model.results.reasons import EngineVerdictReason
from blackstart.model.values.durations import format_duration

UNTIMED = "no budget applies to a twin"


@dataclass(frozen=True, slots=True)
class ProbeRecoveryTime:
    """The recovery time that one probe measured, in seconds since the injection.

    The time for which the fault was held is not counted.

    - ``lower_s``, ``upper_s``: the bounds; ``upper_s`` is ``None`` unless the probe then kept
      succeeding for the required time.
    - ``held_s``: how long it had been succeeding at the end; ``None`` if it was failing.
    - ``fell``: whether any sample failed.
    - ``timed``: whether the budget applies; on twins, it does not.
    """

    lower_s: float
    upper_s: float | None
    held_s: float | None
    fell: bool
    timed: bool = True


def measure_recovery(
    series: ProbeSeries,
    began_at: float,
    ended_at: float,
    hold_s: float,
    fault_duration_s: float = 0.0,
) -> ProbeRecoveryTime:
    """Compute one probe's recovery time from its samples between ``began_at`` and ``ended_at``."""
    counted_from = began_at + fault_duration_s
    seen = [sample for sample in series.samples if sample.at <= ended_at]
    failures = [sample.at for sample in seen if not sample.ok and sample.at >= began_at]
    silence_s = longest_silence_s(series.period_s)
    since = healthy_since(seen, silence_s)
    if since is None or ended_at - seen[-1].at > silence_s:
        lower_s = max(0.0, failures[-1] - counted_from) if failures else 0.0
        return ProbeRecoveryTime(lower_s, None, None, fell=bool(failures))
    last = max((at for at in failures if at < since), default=began_at)
    lower_s = max(0.0, last - counted_from)
    held_s = ended_at - since
    first = next(sample for sample in seen if sample.at == since)
    upper_s = max(0.0, since + first.latency_s - counted_from) if since > began_at else 0.0
    return ProbeRecoveryTime(
        lower_s, upper_s if held_s >= hold_s else None, held_s, fell=bool(failures)
    )


def check_recovery_budget(
    findings: TargetFindingCollector, evidence: DrillEvidence, subject: str, budget_s: float
) -> tuple[ProbeRecoveryTime, ...]:
    """Check every probe of a subject against its budget, and return their recovery times."""
    asked = [series for series in evidence.probe_series if series.subject == subject]
    if not asked:
        findings.unproven(f"{subject} was not probed during the drill")
    seen: list[ProbeRecoveryTime] = []
    for series in asked:
        doubt = why_samples_are_unreliable(
            series, evidence.began_at, evidence.recovery_wait_ended_at
        )
        if doubt is not None:
            findings.unproven(doubt)
            continue
        fault_duration_s = evidence.fault_duration_s + evidence.extra_downtime_s.get(subject, 0.0)
        found = measure_recovery(
            series,
            evidence.began_at,
            evidence.recovery_wait_ended_at,
            evidence.min_healthy_s,
            fault_duration_s,
        )
        reboot = evidence.reboot
        if not is_in_blast_radius(evidence, subject):
            reboot = None
            found = _extend_to_outage(found, longest_outage(series, evidence))
        elif evidence.ran_on_twins:
            found = replace(found, timed=False)
        seen.append(found)
        limit = f"budget {format_duration(budget_s)}" if found.timed else UNTIMED
        findings.seen(f"{series.probe}: {_describe_recovery(found)}, {limit}")
        if found.timed and found.upper_s is not None and found.lower_s > budget_s:
            is_delayed = reboot is not None and reboot.explains(found.lower_s, budget_s)
            findings.late(
                f"probe {series.probe} recovered late, {format_duration(found.lower_s)} after the "
                f"fault; its budget is {format_duration(budget_s)}",
                EngineVerdictReason.SLOW_REBOOT if is_delayed else "",
            )
        else:
            _compare_with_budget(findings, found, series.probe, budget_s, evidence.min_healthy_s)
    return tuple(seen)


def _extend_to_outage(found: ProbeRecoveryTime, outage: ProbeOutage | None) -> ProbeRecoveryTime:
    if outage is None:
        return found
    upper_s = found.upper_s
    if upper_s is not None and outage.upper_s is not None:
        upper_s = max(upper_s, outage.upper_s)
    return replace(found, lower_s=max(found.lower_s, outage.lower_s), upper_s=upper_s)


def _compare_with_budget(
    findings: TargetFindingCollector,
    found: ProbeRecoveryTime,
    probe: str,
    budget_s: float,
    hold_s: float,
) -> None:
    budget = format_duration(budget_s)
    lower = format_duration(found.lower_s)
    if found.timed and found.lower_s > budget_s:
        findings.failed(
            f"probe {probe} was still failing {lower} after the fault; its budget is {budget}"
        )
    elif found.held_s is None and found.fell:
        findings.failed(f"probe {probe} was still failing when the drill ended")
    elif found.held_s is None:
        findings.unproven(f"probe {probe} stopped reporting results before the drill ended")
    elif found.upper_s is None:
        held = format_duration(found.held_s)
        findings.unproven(
            f"probe {probe} succeeded for only {held} of the {format_duration(hold_s)} "
            "hold time that confirms a recovery"
        )
    elif found.timed and found.upper_s > budget_s:
        upper = format_duration(found.upper_s)
        findings.unproven(
            f"probe {probe} recovered after {lower} to {upper}, so it may or may not have met its "
            f"budget of {budget}"
        )


def _describe_recovery(found: ProbeRecoveryTime) -> str:
    if found.upper_s is None:
        return f"not recovered, last failure {format_duration(found.lower_s)} after the fault"
    if not found.fell:
        return "no probe failed"
    return f"recovered after {format_duration(found.lower_s)} to {format_duration(found.upper_s)}"


def describe_slowest_recovery(recoveries: tuple[ProbeRecoveryTime, ...]) -> str:
    """Describe the slowest recovery, for the reason of a passing judgement."""
    ended = [item for item in recoveries if item.upper_s is not None]
    slowest = max(ended, key=lambda item: item.upper_s or 0.0, default=None)
    if slowest is None:
        return "recovery not measured"
    took = _describe_recovery(slowest)
    return took if slowest.timed else f"{took}, {UNTIMED}"
