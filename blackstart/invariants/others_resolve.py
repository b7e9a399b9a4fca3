"""While one name server is down, every other one resolves every declared name.

``names-resolve`` judges only the time afterwards, but users notice the outage. A server that merely
forwards to the one that is down answers from its cache for a while: that is no redundancy.
"""

from __future__ import annotations

from dataclasses import dataclass, replace

from blackstart.invariants.base import Evidence
from blackstart.invariants.findings import Findings, nothing_to_judge
from blackstart.invariants.recovering import summary, within_budget
from blackstart.model.inventory import Dns, NameServer
from blackstart.model.quantities import format_duration
from blackstart.model.samples import FROM_CACHE, Series
from blackstart.model.subjects import subject
from blackstart.model.verdict import Judgement


@dataclass(frozen=True, slots=True)
class OthersResolve:
    """For every name server that does not run on the target."""

    name: str = "others-resolve"

    def judge(self, evidence: Evidence) -> tuple[Judgement, ...]:
        """One judgement for each other server, for the time in which the fault was held."""
        dns = evidence.inventory.dns
        servers = dns.servers if dns is not None else {}
        others = {name: it for name, it in servers.items() if it.guest != evidence.target}
        if dns is None or not others or not dns.names:
            reason = (
                f"the inventory declares no DNS server other than {evidence.target}, or no name "
                "to resolve"
            )
            return nothing_to_judge(self.name, evidence.inventory.site, reason)
        if evidence.withheld_s <= 0:
            return nothing_to_judge(
                self.name,
                evidence.target,
                "the scenario did not hold the fault, so there was no outage to observe",
            )
        return tuple(self._server(evidence, dns, name, it) for name, it in others.items())

    def _server(self, evidence: Evidence, dns: Dns, name: str, server: NameServer) -> Judgement:
        findings, asked = Findings(self.name, name), subject("dns", name)
        ended_at = evidence.began_at + evidence.withheld_s
        asked_of = tuple(_uncached(series) for series in evidence.during if series.subject == asked)
        held = replace(evidence, during=asked_of, ended_at=ended_at, withheld_s=0.0, later_s={})
        seen = within_budget(findings, held, asked, server.budget)
        samples = [
            sample
            for series in asked_of
            for sample in series.samples
            if evidence.began_at <= sample.at <= ended_at
        ]
        # Names are asked in turn, so this many answers mean one for each.
        if len(samples) < len(dns.names):
            findings.unproven(
                f"{name} was queried only {len(samples)} times in "
                f"{format_duration(evidence.withheld_s)}, too few for {len(dns.names)} declared "
                "names; hold the fault for longer"
            )
        cached = [sample.detail for sample in samples if sample.detail.startswith(FROM_CACHE)]
        late = any(item.held_s is None or item.lower_s > server.budget for item in seen)
        if cached and late:
            findings.failed(
                f"{name} forwards to the server that was down, and could only answer "
                f"{cached[-1]}; make it a secondary for the zone, or give it a second forwarder"
            )
        good = f"{len(dns.names)} names resolved during the outage; {summary(seen, server.budget)}"
        return findings.judgement(good)


def _uncached(series: Series) -> Series:
    """The same series with cached answers counted as bad: they end with the TTL."""
    samples = (
        sample.model_copy(update={"ok": sample.ok and not sample.detail.startswith(FROM_CACHE)})
        for sample in series.samples
    )
    return series.model_copy(update={"samples": tuple(samples)})


def others_resolve() -> OthersResolve:
    """While the target is down, every other name server answers, within its budget."""
    return OthersResolve()
