"""The ``alert-fires`` invariant: the owner's monitoring reports the outage in time."""

from dataclasses import dataclass

from blackstart.drills.invariants.base import DrillEvidence
from blackstart.drills.invariants.findings import TargetFindingCollector
from blackstart.model.results.verdict import Judgement
from blackstart.model.values.durations import format_duration_compact, parse_duration


@dataclass(frozen=True, slots=True)
class AlertFiresInvariant:
    """Turns a drill's warnings about alerting into failures, and limits the time to the alert."""

    within_s: float
    name: str = "alert-fires"

    def judge(self, evidence: DrillEvidence) -> tuple[Judgement, ...]:
        """Return one judgement for the fault's target."""
        findings, alerting = TargetFindingCollector(self.name, evidence.target), evidence.alerting
        if alerting is None:
            findings.unproven(
                "no monitor was read; declare yours under `monitors:`, and drill the real site"
            )
            return (findings.judgement(""),)
        for warning in alerting.warnings:
            findings.failed(warning)
        if (alerting.silent_s if alerting.fired_s is None else alerting.fired_s) > self.within_s:
            limit = format_duration_compact(self.within_s)
            findings.failed(f"no alert fired within {limit} ({alerting.text})")
        elif alerting.fired_s is None:
            findings.unproven(alerting.text)
        return (findings.judgement(alerting.text),)


def alert_fires(*, within: str) -> AlertFiresInvariant:
    """Require that your monitoring raises an alert ``within`` a time of the fault, such as ``2m``.

    It also fails if no rule covers the outage, if delivery fails, or if the monitor goes down too.
    An outage that ends earlier without an alert is unproven.
    """
    return AlertFiresInvariant(parse_duration(within))
