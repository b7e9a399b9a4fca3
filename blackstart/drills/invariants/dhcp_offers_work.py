"""The invariants on a DHCP server's offer: its next client gets a network that works.

Clients keep their old settings until they renew, which may be long after the drill.
"""

from collections.abc import Iterator, Sequence

from blackstart.drills.invariants.base import DrillEvidence
from blackstart.drills.invariants.findings import TargetFindingCollector
from blackstart.model.network.offer_changes import (
    MASK,
    NAME_SERVERS,
    ROUTER,
    ROUTES,
    SEARCH_DOMAINS,
    OfferChange,
    offer_changes,
    offer_fix,
    offer_path,
)
from blackstart.model.results.dhcp_results import OFFERED_DNS, OFFERED_ROUTES
from blackstart.model.results.fixes import join_fixes
from blackstart.model.results.verdict import Judgement, Verdict
from blackstart.model.site.inventory import Inventory
from blackstart.model.snapshots.differences import tolerates
from blackstart.model.snapshots.facts import SiteFacts

OPTIONS_BY_INVARIANT = {
    OFFERED_DNS: (NAME_SERVERS, SEARCH_DOMAINS),
    OFFERED_ROUTES: (ROUTER, MASK, ROUTES),
}


def changes_by_server(
    inventory: Inventory, before: SiteFacts, after: SiteFacts
) -> dict[str, list[OfferChange]]:
    """Compare the offers of the servers that made one both times. ``dhcp-answers`` has the rest."""
    return {
        server: offer_changes(inventory, server, old, new, after.taken_at)
        for server, old in before.dhcp_offer_details.items()
        if (new := after.dhcp_offer_details.get(server))
    }


def judge_offers(evidence: DrillEvidence) -> Iterator[Judgement]:
    """Yield both invariants' judgements for each DHCP server whose offers can be compared."""
    changes = changes_by_server(evidence.inventory, evidence.before, evidence.after)
    for server in changes:
        for name, options in OPTIONS_BY_INVARIANT.items():
            relevant = [change for change in changes[server] if change.option in options]
            yield _judge(TargetFindingCollector(name, server), evidence, relevant)


def _judge(
    findings: TargetFindingCollector, evidence: DrillEvidence, changes: Sequence[OfferChange]
) -> Judgement:
    server, fixes = findings.target, []
    old = evidence.before.dhcp_offer_details[server]
    for change in changes:
        if change.verdict is Verdict.FAIL:
            findings.failed(change.describe(server))
            fixes.append(offer_fix(evidence.inventory, server, change, old))
        elif change.verdict is Verdict.UNPROVEN:
            findings.unproven(change.describe(server))
        findings.seen(f"the path for `tolerate:` is {offer_path(server, change.option)}")
    # Otherwise a repeated drill would pass, and close the finding of the first one.
    if findings.name == OFFERED_DNS and _never_had_dns(evidence, server):
        findings.unproven(
            f"no name server that DHCP server {server} offers answered before the fault "
            f"({', '.join(old.options.name_servers)})"
        )
    good = "the offer has changed, and works" if changes else "the offer is unchanged"
    return findings.judgement(good).with_fix(join_fixes(fixes))


def _never_had_dns(evidence: DrillEvidence, server: str) -> bool:
    path = offer_path(server, NAME_SERVERS)
    return not tolerates(evidence.inventory, evidence.after.taken_at, path) and all(
        facts.dhcp_offer_details[server].has_only_silent_name_servers
        for facts in (evidence.before, evidence.after)
    )
