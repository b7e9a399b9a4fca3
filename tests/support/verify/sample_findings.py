"""An inventory and findings from which ``verify`` makes a decision."""

from datetime import date

from blackstart.model.results.finding import Finding, FindingImpact, Severity
from blackstart.model.results.verdict import Verdict
from tests.support.sites.inventories import small_site

TODAY = date(2026, 6, 15)


def finding(target: str, verdict: Verdict = Verdict.PASS, **more: object) -> Finding:
    body = {
        "check": "guest_starts_with_its_node",
        "target": target,
        "verdict": verdict,
        "severity": Severity.CRITICAL,
        "breaks": FindingImpact.BOOT,
        "claim": "It does.",
    }
    return Finding.model_validate(body | more)


INVENTORY = small_site()
NODE = next(iter(INVENTORY.nodes))
GUEST = next(iter(INVENTORY.guests_of(NODE)))
OTHER = next(name for name in INVENTORY.nodes if name != NODE)
