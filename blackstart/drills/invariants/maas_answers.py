"""The ``maas-answers`` invariant: MAAS's API and controllers work again within their budget.

named and dhcpd keep serving from their files while MAAS is down, so their probes cannot show this.
"""

from collections.abc import Mapping
from dataclasses import dataclass

from blackstart.drills.invariants.base import DrillEvidence
from blackstart.drills.invariants.findings import PerTargetInvariant, TargetFindingCollector
from blackstart.drills.invariants.recovering import check_recovery_budget, describe_slowest_recovery
from blackstart.model.outages.subjects import MAAS_API, maas_budget_s
from blackstart.model.site.inventory import Inventory


@dataclass(frozen=True, slots=True)
class MaasRecoveryInvariant(PerTargetInvariant[float]):
    """Checks that MAAS answers, and runs the services that it ran before the fault."""

    name: str = "maas-answers"
    kind = "MAAS"

    def targets(self, inventory: Inventory) -> Mapping[str, float]:
        """Return the budget of MAAS, if the inventory declares it."""
        return {"api": maas_budget_s(inventory)} if inventory.maas is not None else {}

    def examine(
        self, findings: TargetFindingCollector, evidence: DrillEvidence, _: str, budget_s: float
    ) -> str:
        """Check the MAAS probe against the budget, and quote its last error."""
        recoveries = check_recovery_budget(findings, evidence, MAAS_API, budget_s)
        probed = (it for it in evidence.probe_series if it.subject == MAAS_API)
        samples = [
            it
            for series in probed
            for it in series.samples
            if it.at <= evidence.recovery_wait_ended_at
        ]
        if recoveries and samples and not samples[-1].ok and samples[-1].detail:
            findings.failed(samples[-1].detail)
        maas = evidence.after.maas
        findings.after(maas.racks if maas else None, "the state of MAAS's controllers")
        took = describe_slowest_recovery(recoveries)
        return f"the API answers, and the controllers run the same services; {took}"


def maas_answers() -> MaasRecoveryInvariant:
    """Require that MAAS's API and its controllers' services work again within their budget."""
    return MaasRecoveryInvariant()
