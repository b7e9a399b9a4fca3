"""Compare each DHCP server's offer with the one from before its host's last reboot."""

from collections.abc import Iterator, Sequence
from functools import partial

from blackstart.drivers.base import SiteDrivers
from blackstart.model.network.dhcp_offer import DhcpOffer
from blackstart.model.network.offer_changes import offer_changes, offer_fix, offer_path
from blackstart.model.results.finding import OFFER_CAME_BACK, Finding, FindingImpact, Severity
from blackstart.model.results.fixes import join_fixes
from blackstart.model.results.verdict import Verdict, worst
from blackstart.model.snapshots.facts import SiteFacts
from blackstart.verify.verification.observation import HostObservations
from blackstart.verify.verification.stored_states import OfferBaseline

NAME_SERVER_CHECK = "offered_name_server_answers"


def with_dhcp_offers(
    site: SiteDrivers, facts: SiteFacts, observations: HostObservations
) -> HostObservations:
    """Add a finding for each declared server on an observed host, and store its offer there.

    The offer from before a reboot is kept for as long as the new one lacks something.
    """
    hosts, findings = dict(observations.hosts), [*observations.findings]
    for server, offer in facts.dhcp_offer_details.items():
        host = site.inventory.dhcp[server].host or ""
        if host not in hosts or (latest := hosts[host].memory.latest) is None:
            continue
        memory = hosts[host].memory
        baseline = memory.dhcp_offers.get(server)
        old = baseline.offer if baseline and baseline.boot_id != latest.boot_id else offer
        finding = _compare(site, server, old, offer, facts.taken_at)
        findings.append(finding)
        if finding.verdict is Verdict.PASS or finding.severity is Severity.WARNING:
            baselines = {server: OfferBaseline(boot_id=latest.boot_id, offer=offer)}
            memory = memory.model_copy(update={"dhcp_offers": memory.dhcp_offers | baselines})
            hosts[host] = hosts[host].model_copy(update={"memory": memory})
    return observations.model_copy(update={"hosts": hosts, "findings": tuple(findings)})


def _compare(
    site: SiteDrivers, server: str, old: DhcpOffer, new: DhcpOffer, wall: float
) -> Finding:
    inventory = site.inventory
    if site.offer_tester is not None:
        new = site.offer_tester.test_change(old, new)
    changes = offer_changes(inventory, server, old, new, wall)
    finding = partial(
        Finding,
        check=OFFER_CAME_BACK,
        target=server,
        breaks=FindingImpact.ADDRESS,
        claim="After a reboot, the DHCP server offers settings that work as they did before.",
        problem="; ".join(change.describe(server) for change in changes),
        evidence=tuple(_evidence(server, [change.option for change in changes])),
        touches=(inventory.dhcp[server].host or inventory.site,),
    )
    verdict = worst((Verdict.PASS, *(change.verdict for change in changes)))
    if changes and verdict is Verdict.PASS:
        fix = "the new settings work; check that you intended them"
        return finding(verdict=Verdict.FAIL, severity=Severity.WARNING, fix=fix)
    losses = (change for change in changes if change.verdict is Verdict.FAIL)
    fix = join_fixes(offer_fix(inventory, server, change, old) for change in losses)
    return finding(verdict=verdict, severity=Severity.CRITICAL, fix=fix)


def _evidence(server: str, options: list[str]) -> Iterator[str]:
    yield f"the offers of DHCP server {server} before and after its host's last reboot"
    for option in options:
        yield f"the path for `tolerate:` is {offer_path(server, option)}"


def without_repeated_offer_findings(findings: Sequence[Finding]) -> list[Finding]:
    """Omit the check of a server's name servers if the comparison of its offers has failed."""
    failed = {
        finding.target
        for finding in findings
        if (finding.check, finding.verdict) == (OFFER_CAME_BACK, Verdict.FAIL)
        if finding.severity is Severity.CRITICAL
    }
    return [
        finding
        for finding in findings
        if not (finding.check == NAME_SERVER_CHECK and finding.target in failed)
    ]
