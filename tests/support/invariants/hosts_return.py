"""Drill evidence for the invariant ``hosts-return``."""

from blackstart.drills.invariants.base import DrillEvidence
from tests.support.invariants.drill_evidence import good, put, seen, series, site

PLAIN = site(
    **{key: {} for key in ("guests", "compose", "services", "mounts", "certificates")},
    dns=None,
    nodes={"a1": {"address": "192.0.2.11", "boot_budget": "60s"}},
)
HOST = "node/a1"


def drill(*outage: float, **changes: float) -> DrillEvidence:
    """A reboot of one plain host."""
    ended = changes.get("ended_at", 200.0)
    asked = series(HOST, (outage[0], outage[1]), ended=ended)
    return good(inventory=PLAIN, probe_series=(asked,), blast_radius=("a1",), **changes)


BROKEN = {
    "never back": (
        drill(101.0, 999.0),
        "probe icmp node/a1 was still failing 1m40s after the fault; its budget is 60s",
    ),
    "waits in emergency mode": (
        put(drill(101.0, 135.0), "after", "hosts.a1.system_state", seen("maintenance")),
        "a1 has not finished booting: systemd reports maintenance",
    ),
}
