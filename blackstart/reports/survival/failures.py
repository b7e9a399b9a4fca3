"""Link the failure of a service in a drill to the site's findings."""

from dataclasses import dataclass
from datetime import date
from functools import cached_property

from blackstart.model.results.finding import CAME_BACK
from blackstart.model.results.verdict import Verdict
from blackstart.model.site.inventory import Inventory
from blackstart.reports.findings.store import FindingStore
from blackstart.reports.findings.tracked_finding import FindingState, TrackedFinding
from blackstart.reports.survival.model import FailureState, ServiceId
from blackstart.reports.survival.outcomes import DrillOutcomes


@dataclass(frozen=True)
class DrillFindings:
    """The findings of a site's drills. Without an ``inventory``, none is accepted."""

    store: FindingStore
    inventory: Inventory | None
    today: date

    @cached_property
    def failed_later(self) -> dict[str, str]:
        """The host of each boot that failed, by drill. A later run may have found that failure."""
        return {boot.drill: boot.host for boot in self.store.boots if boot.verdict is Verdict.FAIL}

    def open_ids(self, drill: DrillOutcomes, service: ServiceId) -> set[str]:
        """Return the IDs of a drill's open findings that count against a service."""
        failures = drill.target_failures if service in drill.targets else ()
        claims = {failure.name for failure in failures}
        machine = drill.reach.machines.get(service.host)
        name = machine.local_name(service.name) if machine else service.name
        return {
            finding.id
            for finding in self._findings_of(drill)
            if finding.closed is None
            if finding.claim in claims
            or (finding.target == service.host and name in finding.details.services)
        }

    def is_disproved(self, drill: DrillOutcomes) -> bool:
        """Return whether later drills, of any scenario, have closed all findings of a drill."""
        findings = self._findings_of(drill)
        return bool(findings) and all(
            finding.closed_by in self.store.drills for finding in findings
        )

    def state_of(self, drill: DrillOutcomes, service: ServiceId) -> FailureState:
        """Return where a service's failure stands. One without a known finding is open."""
        findings = self._findings_of(drill)
        if ids := self.open_ids(drill, service):
            findings = tuple(finding for finding in findings if finding.id in ids)
        states = set(map(self._state_of_finding, findings))
        return next((state for state in FailureState if state in states), FailureState.OPEN)

    def _findings_of(self, drill: DrillOutcomes) -> tuple[TrackedFinding, ...]:
        if not drill.has_failed_later:
            return self.store.findings_of(drill.summary.id)
        key = CAME_BACK, self.failed_later[drill.summary.id]
        return tuple(finding for finding in self.store.findings if finding.key[1:] == key)

    def _state_of_finding(self, finding: TrackedFinding) -> FailureState:
        if finding.state is FindingState.CLOSED:
            return FailureState.CLOSED
        if finding.state is FindingState.REPAIRED:
            return FailureState.REPAIRED
        if self.inventory and finding.acceptance_reason(self.inventory, self.today):
            return FailureState.ACCEPTED
        return FailureState.OPEN
