"""Build trials, and convert them to findings."""

from types import SimpleNamespace

from blackstart.copies.twin.findings import findings
from blackstart.copies.twin.loss import BOOTS, COMPLETE, PORTS, RESEMBLES, UNCHANGED, UNITS
from tests.support.copies import twin_states

COMMAND = "blackstart verify --twin"
BASELINE = twin_states.baseline()
EQUAL = BASELINE.compare(twin_states.snapshot())[1]
CHECKS = {BOOTS, UNITS, PORTS, COMPLETE, RESEMBLES, UNCHANGED}


def trial(*losses, **changes):
    usual = {
        **{"name": "nas", "losses": losses, "compared": CHECKS, "logged_in": True},
        **{"boots": ["power cut"], "seconds": 125, "cache": SimpleNamespace(fetched=3 << 20)},
        **dict.fromkeys(("screenshot", "kernel", "assessment", "guests", "booted_guests")),
        **{"guest_gaps": {}, "tolerated": ()},
        "expected": SimpleNamespace(baseline=BASELINE),
        "settings": SimpleNamespace(inventory=BASELINE.inventory),
    }
    return SimpleNamespace(**usual | changes)


def results(*losses, **changes):
    return list(findings(trial(*losses, **changes), COMMAND))
