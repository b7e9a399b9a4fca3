"""Drill evidence for the invariant ``services-answer``."""

from tests.support.invariants.drill_evidence import good, series, with_series

SHOP = "service/shop"

BROKEN = {
    "never back": (
        with_series(good(), series(SHOP, (101.0, 999.0))),
        "probe icmp service/shop was still failing 1m40s after the fault; its budget is 60s",
    ),
    "too late": (
        with_series(good(), series(SHOP, (101.0, 171.0))),
        "probe icmp service/shop recovered late, 70s after the fault; its budget is 60s",
    ),
    "down at the end": (
        with_series(good(recovery_wait_ended_at=150.0), series(SHOP, (101.0, 999.0), ended=150.0)),
        "probe icmp service/shop was still failing when the drill ended",
    ),
}
