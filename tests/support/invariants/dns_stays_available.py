"""Drill evidence for the invariant ``dns-stays-available``."""

from dataclasses import replace
from typing import Any

from blackstart.drills.invariants.base import DrillEvidence
from tests.support.invariants.drill_evidence import document, good, series, site, with_series

HELD = 60.0


def evidence(**changes: Any) -> DrillEvidence:
    """ns on far is stopped for a minute; two is another server, on box."""
    dns = document()["dns"]
    servers = {**dns["servers"], "two": {"address": "192.0.2.61", "guest": "box", "budget": "5s"}}
    whole = good(
        inventory=site(dns={**dns, "servers": servers}),
        fault="service-stop",
        target="far",
        blast_radius=("far",),
        fault_duration_s=HELD,
    )
    return with_series(replace(whole, **changes), series("dns/two"))
