"""The ``services-answer`` invariant: every declared service responds again within its budget.

A container can be running on a booted guest while nothing listens at the service's address. Only
probing the service itself shows that.
"""

from collections.abc import Mapping
from dataclasses import dataclass

from blackstart.drills.invariants.base import DrillEvidence
from blackstart.drills.invariants.findings import PerTargetInvariant, TargetFindingCollector
from blackstart.drills.invariants.recovering import check_recovery_budget, describe_slowest_recovery
from blackstart.model.outages.subjects import subject
from blackstart.model.site.inventory import Inventory


@dataclass(frozen=True, slots=True)
class ServiceRecoveryInvariant(PerTargetInvariant[float]):
    """Checks that every declared service responds again within its budget."""

    name: str = "services-answer"
    kind = "service"

    def targets(self, inventory: Inventory) -> Mapping[str, float]:
        """Return the budget of each declared service, keyed by name."""
        return {name: service.budget for name, service in inventory.services.items()}

    def examine(
        self, findings: TargetFindingCollector, evidence: DrillEvidence, name: str, budget_s: float
    ) -> str:
        """Check the service's probes against its budget."""
        seen = check_recovery_budget(findings, evidence, subject("service", name), budget_s)
        return describe_slowest_recovery(seen)


def services_answer() -> ServiceRecoveryInvariant:
    """Require that every declared service responds again within its budget."""
    return ServiceRecoveryInvariant()
