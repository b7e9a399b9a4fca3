"""Drill evidence for the invariant ``names-resolve``."""

from tests.support.invariants.drill_evidence import good, put, seen, series, with_series

BOX, WWW = "names.ns/box.lab.test", "names.ns/www.lab.test"
SERVFAIL = seen((), "dns @192.0.2.62: box.lab.test A: SERVFAIL")

BROKEN = {
    "refused zone": (
        put(good(), "after", BOX, SERVFAIL),
        "ns resolves box.lab.test to no address (dns @192.0.2.62: box.lab.test A: SERVFAIL); "
        "before the fault: 192.0.2.61",
    ),
    "other address": (
        put(good(), "after", BOX, seen(("192.0.2.99",), "dns")),
        "ns resolves box.lab.test to 192.0.2.99 (dns); before the fault: 192.0.2.61",
    ),
    "one address of two": (
        put(good(), "after", WWW, seen(("192.0.2.61",), "dns")),
        "ns resolves www.lab.test to 192.0.2.61 (dns); before the fault: 192.0.2.61, 192.0.2.62",
    ),
    "one address too many": (
        put(good(), "after", BOX, seen(("192.0.2.61", "192.0.2.62"), "dns")),
        "ns resolves box.lab.test to 192.0.2.61, 192.0.2.62 (dns); before the fault: 192.0.2.61",
    ),
    "too late": (
        with_series(good(), series("dns/ns", (101.0, 171.0))),
        "probe icmp dns/ns recovered late, 70s after the fault; its budget is 60s",
    ),
    "down at the end": (
        with_series(
            good(recovery_wait_ended_at=150.0), series("dns/ns", (101.0, 999.0), ended=150.0)
        ),
        "probe icmp dns/ns was still failing when the drill ended",
    ),
}
