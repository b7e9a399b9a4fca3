"""Drill evidence for the invariant ``guests-boot``."""

from tests.support.invariants.drill_evidence import good, put, seen, series, with_series

BROKEN = {
    "stopped": (
        put(good(), "after", "guests.box.status", seen("stopped")),
        "box is stopped",
    ),
    "onboot off": (
        put(
            put(good(), "after", "guests.box.status", seen("stopped")),
            "after",
            "guests.box.onboot",
            seen(False),
        ),
        "box is stopped: onboot is off, so its node does not start it; set onboot 1",
    ),
    "not booted": (
        put(good(), "after", "guests.box.booted", seen(False)),
        "box is running but has not booted",
    ),
    "too late": (
        with_series(good(), series("guest/box", (101.0, 171.0))),
        "probe icmp guest/box recovered late, 70s after the fault; its budget is 60s",
    ),
    "down at the end": (
        with_series(
            good(recovery_wait_ended_at=150.0), series("guest/box", (101.0, 999.0), ended=150.0)
        ),
        "probe icmp guest/box was still failing when the drill ended",
    ),
}
