"""Drill evidence for the invariant ``dhcp-answers``."""

from dataclasses import replace
from typing import Any

from blackstart.drills.invariants.base import DrillEvidence
from blackstart.model.outages.samples import ProbeSeries
from blackstart.model.snapshots.facts import Observed
from tests.support.invariants.drill_evidence import good, seen, series, site

SERVER = {"address": "192.0.2.61", "interface": "eno1", "guest": "box", "budget": "60s"}
INVENTORY = site(dhcp={"maas": SERVER})
DHCP = "dhcp/maas"
ALONE = seen(("192.0.2.61",), "dhcp eno1")
TWO = seen(("192.0.2.61", "192.0.2.9"), "dhcp eno1")
NOT_READ = seen((), "dhcp eno1")
Offers = Observed[tuple[str, ...]] | None


def drill(
    before: Offers = ALONE,
    after: Offers = ALONE,
    answers: ProbeSeries | None = None,
    **changes: Any,
) -> DrillEvidence:
    evidence = good(inventory=INVENTORY, **changes)
    asked = answers or series(DHCP, (101.0, 131.0))
    evidence = replace(evidence, probe_series=(*evidence.probe_series, asked))
    for when, offers in (("before", before), ("after", after)):
        facts = getattr(evidence, when)
        changed = facts.model_copy(update={"dhcp_offers": {"eno1": offers} if offers else {}})
        evidence = replace(evidence, **{when: changed})
    return evidence


BROKEN = {
    "offers no more": (
        drill(after=NOT_READ),
        "DHCP server 192.0.2.61 offers no address (dhcp eno1)",
    ),
    "another one as well": (
        drill(after=TWO),
        "the undeclared DHCP server 192.0.2.9 offers addresses (dhcp eno1)",
    ),
    "another one instead": (
        drill(after=seen(("192.0.2.9",), "dhcp eno1")),
        "DHCP server 192.0.2.61 offers no address (dhcp eno1); "
        "the undeclared DHCP server 192.0.2.9 offers addresses (dhcp eno1)",
    ),
    "too late": (
        drill(answers=series(DHCP, (101.0, 171.0))),
        "probe icmp dhcp/maas recovered late, 70s after the fault; its budget is 60s",
    ),
}
