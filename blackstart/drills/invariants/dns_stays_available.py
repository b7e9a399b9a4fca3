"""The ``others-resolve`` invariant: while one DNS server is down, the others resolve every name.

``names-resolve`` only checks the state afterwards, but users notice the outage itself. A server
that merely forwards to the stopped one answers from its cache for a while, which is not redundancy.
"""

from dataclasses import dataclass, replace

from blackstart.drills.invariants.base import DrillEvidence
from blackstart.drills.invariants.findings import TargetFindingCollector, nothing_to_judge
from blackstart.drills.invariants.recovering import check_recovery_budget, describe_slowest_recovery
from blackstart.model.outages.samples import ProbeSeries
from blackstart.model.outages.subjects import subject
from blackstart.model.results.verdict import Judgement
from blackstart.model.site.hosting import other_name_servers
from blackstart.model.site.inventory import Dns, NameServer
from blackstart.model.values.durations import format_duration


@dataclass(frozen=True, slots=True)
class DnsAvailabilityInvariant:
    """Checks every DNS server other than the fault's target, for the duration of the hold."""

    name: str = "others-resolve"

    def judge(self, evidence: DrillEvidence) -> tuple[Judgement, ...]:
        """Return one judgement for each other DNS server, covering the time the fault was held."""
        dns = evidence.inventory.dns
        others = other_name_servers(evidence.inventory, evidence.target)
        if dns is None or not others:
            reason = (
                f"the inventory declares no DNS server other than {evidence.target}, or no name "
                "to resolve"
            )
            return nothing_to_judge(self.name, evidence.inventory.site, reason)
        if evidence.fault_duration_s <= 0:
            return nothing_to_judge(
                self.name,
                evidence.target,
                "the scenario did not keep the fault active, so there was no outage to observe",
            )
        return tuple(self._judge_server(evidence, dns, name, it) for name, it in others.items())

    def _judge_server(
        self, evidence: DrillEvidence, dns: Dns, name: str, server: NameServer
    ) -> Judgement:
        findings, asked = TargetFindingCollector(self.name, name), subject("dns", name)
        ended_at = evidence.began_at + evidence.fault_duration_s
        asked_of = tuple(
            _with_cached_answers_failed(series)
            for series in evidence.probe_series
            if series.subject == asked
        )
        held = replace(
            evidence,
            probe_series=asked_of,
            recovery_wait_ended_at=ended_at,
            fault_duration_s=0.0,
            extra_downtime_s={},
        )
        seen = check_recovery_budget(findings, held, asked, server.budget)
        samples = [
            sample
            for series in asked_of
            for sample in series.samples
            if evidence.began_at <= sample.at <= ended_at
        ]
        # Names are queried in rotation, so this many samples cover every name.
        if len(samples) < len(dns.names):
            findings.unproven(
                f"{name} was queried only {len(samples)} times in "
                f"{format_duration(evidence.fault_duration_s)}, too few for {len(dns.names)} "
                "declared names; keep the fault active for longer"
            )
        cached = [sample.detail for sample in samples if sample.from_cache]
        late = any(item.held_s is None or item.lower_s > server.budget for item in seen)
        if cached and late:
            findings.failed(
                f"{name} forwards to the server that was down, and could only answer "
                f"{cached[-1]}; make it a secondary for the zone, or give it a second forwarder"
            )
        good = (
            f"{len(dns.names)} names resolved during the outage; {describe_slowest_recovery(seen)}"
        )
        return findings.judgement(good)


def _with_cached_answers_failed(series: ProbeSeries) -> ProbeSeries:
    """Return DNS samples with answers from a cache marked as failures.

    Such an answer does not show that the server can resolve: it expires with its TTL.
    """
    samples = (
        sample.model_copy(update={"ok": sample.ok and not sample.from_cache})
        for sample in series.samples
    )
    return series.model_copy(update={"samples": tuple(samples)})


def dns_stays_available() -> DnsAvailabilityInvariant:
    """Require that every other DNS server keeps resolving while the target is down."""
    return DnsAvailabilityInvariant()
