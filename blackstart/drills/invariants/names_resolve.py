"""The ``names-resolve`` invariant: every DNS server resolves every declared name as declared.

Each server is queried for each name. Otherwise a secondary with an old zone, or a primary that
rejected the new one, would be hidden by the other server.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass

from blackstart.drills.invariants.base import DrillEvidence
from blackstart.drills.invariants.findings import PerTargetInvariant, TargetFindingCollector
from blackstart.drills.invariants.recovering import check_recovery_budget, describe_slowest_recovery
from blackstart.model.network.ipv6_records import compare_records
from blackstart.model.outages.subjects import subject
from blackstart.model.site.inventory import Inventory, NameServer
from blackstart.model.snapshots.differences import tolerates
from blackstart.model.snapshots.facts import Observed, SiteFacts
from blackstart.model.values.ip_addresses import format_addresses


@dataclass(frozen=True, slots=True)
class DnsResolutionInvariant(PerTargetInvariant[NameServer]):
    """Checks every declared name on every declared DNS server."""

    name: str = "names-resolve"
    kind = "DNS server, or no name to resolve"

    def targets(self, inventory: Inventory) -> Mapping[str, NameServer]:
        """Return the declared DNS servers, or none if no names are declared."""
        return inventory.dns.servers if inventory.dns and inventory.dns.names else {}

    def examine(
        self,
        findings: TargetFindingCollector,
        evidence: DrillEvidence,
        name: str,
        server: NameServer,
    ) -> str:
        """Check every declared name on one DNS server, and the server's recovery time."""
        dns = evidence.inventory.dns
        assert dns is not None
        for asked, declared in dns.names.items():
            addresses = {str(address) for address in declared.addresses}
            self._check_name(findings, evidence, (name, asked), addresses)
        seen = check_recovery_budget(findings, evidence, subject("dns", name), server.budget)
        warnings = [self._check_ipv6_records(findings, evidence, name, it) for it in dns.names]
        took = describe_slowest_recovery(seen, server.budget)
        return "; ".join([f"{len(dns.names)} names resolve", took, *filter(None, warnings)])

    def _check_ipv6_records(
        self, findings: TargetFindingCollector, evidence: DrillEvidence, server: str, name: str
    ) -> str:
        """Check that a name keeps its undeclared AAAA records; return a warning, if any."""
        key, after = f"{server}/{name}", evidence.after
        was = evidence.before.ipv6_records.get(key)
        if was is None or tolerates(evidence.inventory, after.taken_at, f"names/{key}/AAAA"):
            return ""
        now = findings.after(after.ipv6_records.get(key), f"the AAAA records of {name} on {server}")
        if now is None:
            return ""
        changes = compare_records(was.value or (), now)
        if changes.lost:
            findings.failed(
                f"{server} no longer resolves {name} to {format_addresses(changes.lost)}; the "
                f"AAAA query now returns {format_addresses(now)}"
            )
        if not changes.renumbered:
            return ""
        old, new = format_addresses(changes.renumbered), format_addresses(now)
        return f"warning: {name} has a new IPv6 prefix ({old} before, now {new})"

    def _check_name(
        self,
        findings: TargetFindingCollector,
        evidence: DrillEvidence,
        asked: tuple[str, str],
        right: set[str],
    ) -> None:
        server, name = asked
        was_seen = _dns_answer(evidence.before, server, name)
        was = was_seen.value if was_seen is not None and was_seen.known else None
        if was_seen is None or was is None:
            why = was_seen.error if was_seen is not None else "not queried"
            findings.unproven(
                f"the answer of DNS server {server} for {name} before the fault could not be "
                f"read: {why}"
            )
        elif set(was) != right:
            findings.unproven(
                f"{server} already resolved {name} to {format_addresses(was)} before the fault; "
                "the "
                f"inventory declares {format_addresses(right)}"
            )
            return
        seen = _dns_answer(evidence.after, server, name)
        now = findings.after(seen, f"the answer of DNS server {server} for {name}")
        if seen is not None and now is not None and set(now) != right:
            before = format_addresses(was) if was is not None else "unknown"
            findings.failed(
                f"{server} resolves {name} to {format_addresses(now)} ({seen.source}); before "
                "the fault: "
                f"{before}"
            )


def _dns_answer(facts: SiteFacts, server: str, name: str) -> Observed[tuple[str, ...]] | None:
    return facts.dns_answers.get(f"{server}/{name}")


def names_resolve() -> DnsResolutionInvariant:
    """Require that every DNS server answers as before, and resolves the declared names."""
    return DnsResolutionInvariant()
