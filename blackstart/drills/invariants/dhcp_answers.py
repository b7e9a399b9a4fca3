"""The ``dhcp-answers`` invariant: declared DHCP servers offer addresses again, and no others do.

Two uncoordinated servers can give one address to two clients. With ``lease: true`` in the
inventory, a test lease must also be granted and renewed, because an offer does not commit a server.
"""

from collections.abc import Mapping
from dataclasses import dataclass

from blackstart.drills.invariants.base import DrillEvidence
from blackstart.drills.invariants.findings import PerTargetInvariant, TargetFindingCollector
from blackstart.drills.invariants.recovering import check_recovery_budget, describe_slowest_recovery
from blackstart.model.network.maas_health import describe_dead_dhcp_servers
from blackstart.model.outages.subjects import subject
from blackstart.model.site.hosting import maas_hosts
from blackstart.model.site.inventory import DhcpServer, Inventory


@dataclass(frozen=True, slots=True)
class DhcpRecoveryInvariant(PerTargetInvariant[DhcpServer]):
    """Checks that every declared DHCP server serves again within its budget."""

    name: str = "dhcp-answers"
    kind = "DHCP server"

    def targets(self, inventory: Inventory) -> Mapping[str, DhcpServer]:
        """Return the declared DHCP servers."""
        return inventory.dhcp

    def examine(
        self,
        findings: TargetFindingCollector,
        evidence: DrillEvidence,
        name: str,
        server: DhcpServer,
    ) -> str:
        """Check that the server offers addresses in time, and that no undeclared server does."""
        declared = {
            str(item.address)
            for item in evidence.inventory.dhcp.values()
            if item.interface == server.interface
        }
        self._check_offers_before(findings, evidence, server, declared)
        seen = evidence.after.dhcp_offers.get(server.interface)
        offers = findings.after(seen, f"the DHCP offers on {server.interface}")
        if offers is not None and seen is not None:
            partners = sorted({*offers} & declared)
            if str(server.address) not in offers and partners:
                findings.unproven(
                    f"DHCP server {server.address} offers no address, but may be leaving that to "
                    f"its partner {', '.join(partners)} ({seen.source})"
                )
            elif str(server.address) not in offers:
                problem = f"DHCP server {server.address} offers no address ({seen.source})"
                is_maas = server.host in maas_hosts(evidence.inventory)
                causes = describe_dead_dhcp_servers(evidence.after) if is_maas else []
                findings.failed("; ".join([problem, *causes]))
            for stranger in sorted({*offers} - declared):
                findings.failed(
                    f"the undeclared DHCP server {stranger} offers addresses ({seen.source})"
                )
        if server.lease:
            self._check_test_lease(findings, evidence, name, server)
        answered = check_recovery_budget(findings, evidence, subject("dhcp", name), server.budget)
        does = "offers, grants and renews leases" if server.lease else "offers addresses"
        return (
            f"the server {does}, and no undeclared server does; "
            f"{describe_slowest_recovery(answered)}"
        )

    def _check_test_lease(
        self,
        findings: TargetFindingCollector,
        evidence: DrillEvidence,
        name: str,
        server: DhcpServer,
    ) -> None:
        was = findings.before(evidence.before.trial_leases.get(name), f"the test lease from {name}")
        if was is not None and was.refused is not None:
            findings.record_preexisting_problem(
                f"the test lease from {server.address} failed before the fault: {was.refused}"
            )
        seen = evidence.after.trial_leases.get(name)
        now = findings.after(seen, f"the test lease from {name}")
        if now is not None and seen is not None and now.refused is not None:
            findings.failed(
                f"the test lease from {server.address} failed: {now.refused} ({seen.source})"
            )

    def _check_offers_before(
        self,
        findings: TargetFindingCollector,
        evidence: DrillEvidence,
        server: DhcpServer,
        declared: set[str],
    ) -> None:
        was = findings.before(
            evidence.before.dhcp_offers.get(server.interface),
            f"the DHCP offers on {server.interface}",
        )
        if was is None:
            return
        if str(server.address) not in was:
            findings.record_preexisting_problem(
                f"DHCP server {server.address} offered no address before the fault"
            )
        for stranger in sorted({*was} - declared):
            findings.record_preexisting_problem(
                f"the undeclared DHCP server {stranger} offered addresses before the fault"
            )


def dhcp_answers() -> DhcpRecoveryInvariant:
    """Require that every declared DHCP server serves again within its budget, and no other does."""
    return DhcpRecoveryInvariant()
