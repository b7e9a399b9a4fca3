"""Explain why a drill has no recovery time, for all of its reports."""

from blackstart.model.values.text import join_first
from blackstart.reports.drill.previous_times import fault_took_effect
from blackstart.reports.drill.service_times import slowest_first
from blackstart.reports.drill.summary import DrillSummary

MAX_NAMES = 5


def explain_missing_time(summary: DrillSummary) -> str:
    """Return the reason for a missing recovery time, as a clause that can follow "because"."""
    if not (summary.complete or summary.awaits_test):
        return "the drill did not finish"
    if not fault_took_effect(summary):
        return "no fault took effect"
    if summary.twin:
        return "the drill ran on twins"
    down = [
        probe.subject.partition("/")[2]
        for probe in summary.probes
        if probe.distrusted is None and probe.outage is not None and probe.recovered_at is None
    ]
    down += (str(service) for service in slowest_first(summary) if service.is_lost)
    if down:
        names = join_first(dict.fromkeys(down), MAX_NAMES, ", ")
        return f"{names} had not recovered when the drill ended"
    has_outage = any(probe.outage is not None for probe in summary.probes)
    is_followed = any(span.phase == "follow" for span in summary.phases)
    cause = " before the follow-up faults" * (has_outage and is_followed)
    return _explain_missing_evidence(summary) or f"no outage was seen{cause}"


def _explain_missing_evidence(summary: DrillSummary) -> str:
    """Name an unreliable probe or the services without a start time; return ``""`` if none."""
    for probe in summary.probes:
        if probe.distrusted is not None:
            return probe.distrusted
    if untimed := [f"{name} on {host.host}" for host in summary.services for name in host.untimed]:
        return f"no start time shows the return of {join_first(untimed, MAX_NAMES, ', ')}"
    return ""
