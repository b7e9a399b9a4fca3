"""The ``names-resolve`` invariant: every DNS server resolves every declared name as declared.

Each server is queried for each name. Otherwise a secondary with an old zone, or a primary that
rejected the new one, would be hidden by the other server. MAAS's server is also
queried for a sample of the names in its API.
"""

from collections.abc import Mapping
from dataclasses import dataclass

from blackstart.drills.invariants.base import DrillEvidence
from blackstart.drills.invariants.findings import PerTargetInvariant, TargetFindingCollector
from blackstart.drills.invariants.recovering import check_recovery_budget, describe_slowest_recovery
from blackstart.model.network.maas_names import (
    lookups_of,
    lost_maas_names,
    maas_dns_server,
    may_query_maas_names,
)
from blackstart.model.outages.subjects import subject
from blackstart.model.results.questions import ON_HOST
from blackstart.model.results.verdict import Judgement
from blackstart.model.site.inventory import Inventory, NameServer
from blackstart.model.snapshots.differences import tolerates
from blackstart.model.snapshots.facts import Observed, SiteFacts
from blackstart.model.values.ip_addresses import format_addresses
from blackstart.model.values.text import join_first
lazy from blackstart.model.network.ipv6_records import compare_records

MAX_NAMES = 5


@dataclass(frozen=True, slots=True)
class DnsResolutionInvariant(PerTargetInvariant[NameServer]):
    """Checks every declared name on every declared DNS server."""

    name: str = "names-resolve"
    kind = "DNS server, or no name to resolve"

    def targets(self, inventory: Inventory) -> Mapping[str, NameServer]:
        """Return the declared DNS servers, or none if no names are declared."""
        return inventory.dns.servers if inventory.dns and inventory.dns.names else {}

    def judge(self, evidence: DrillEvidence) -> tuple[Judgement, ...]:
        """Judge the declared servers, and MAAS's server even if it has no declared name."""
        inventory, declared = evidence.inventory, self.targets(evidence.inventory)
        server = maas_dns_server(inventory) if may_query_maas_names(inventory) else None
        if server is None or server.name in declared:
            return PerTargetInvariant.judge(self, evidence)
        judgements = PerTargetInvariant.judge(self, evidence) if declared else ()
        findings = TargetFindingCollector(self.name, server.name)
        if summary := _check_maas_names(findings, evidence):
            return (*judgements, findings.judgement(summary))
        # A target that begins with ON_HOST is not counted among the servers that work.
        findings = TargetFindingCollector(self.name, ON_HOST + server.name)
        reason = "not applicable: no name of MAAS resolved for this computer before the fault"
        return judgements or (findings.judgement(reason),)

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
        for query, declared in dns.names.items():
            addresses = {str(address) for address in declared.addresses}
            self._check_name(findings, evidence, (name, query), addresses)
        recovery = check_recovery_budget(findings, evidence, subject("dns", name), server.budget)
        warnings = [
            self._check_ipv6_records(findings, evidence, name, query_name)
            for query_name in dns.names
        ]
        took = describe_slowest_recovery(recovery)
        of_maas = _check_maas_names(findings, evidence)
        parts = (f"{len(dns.names)} names resolve", of_maas, took, *warnings)
        return "; ".join(filter(None, parts))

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
        question: tuple[str, str],
        right: set[str],
    ) -> None:
        server, name = question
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
        response = _dns_answer(evidence.after, server, name)
        now = findings.after(response, f"the answer of DNS server {server} for {name}")
        if response is not None and now is not None and set(now) != right:
            before = format_addresses(was) if was is not None else "unknown"
            findings.failed(
                f"{server} resolves {name} to {format_addresses(now)} ({response.source}); before "
                "the fault: "
                f"{before}"
            )


def _check_maas_names(findings: TargetFindingCollector, evidence: DrillEvidence) -> str:
    """Check the sample of MAAS's names; return a summary if this server had resolved any."""
    before, after = evidence.before, evidence.after
    old = lookups_of(before.maas)
    if old is None or old.server != findings.target or not old.resolved:
        return ""
    summary = "the sampled names of MAAS resolve"
    new = findings.after(after.maas.name_lookups if after.maas else None, "the names of MAAS")
    if new is None:
        return summary
    lost = [
        name
        for name in lost_maas_names(before, after)
        if not tolerates(evidence.inventory, after.taken_at, f"maas/names/{name}")
    ]
    answered = [name for name in lost if name in new.answers and new.answers[name].known]
    if answered:
        findings.failed(
            f"{old.server} no longer resolves {join_first(answered, MAX_NAMES)}, which MAAS "
            f"listed before the fault ({new.answers[answered[0]].source})"
        )
    elif lost:
        findings.after(new.answers.get(lost[0]), f"the answer of {old.server} for {lost[0]}")
    return summary


def _dns_answer(facts: SiteFacts, server: str, name: str) -> Observed[tuple[str, ...]] | None:
    return facts.dns_answers.get(f"{server}/{name}")


def names_resolve() -> DnsResolutionInvariant:
    """Require that every DNS server answers as before, and resolves the declared names."""
    return DnsResolutionInvariant()
