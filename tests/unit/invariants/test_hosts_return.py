"""hosts-return: a host that carries no guest is back in its boot budget, and has booted."""

from __future__ import annotations

import pytest

from blackstart.invariants import hosts_without_guests_boot
from blackstart.invariants.base import DrillEvidence
from blackstart.model.verdict import Judgement, Verdict
from tests.support.invariants.drill_evidence import good, lost, put, seen, series, site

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


def only(evidence: DrillEvidence) -> Judgement:
    (judged,) = hosts_without_guests_boot().judge(evidence)
    return judged


def test_host_recovery_check_passes_when_the_host_is_back_before_the_boot_timeout() -> None:
    judged = only(drill(101.0, 135.0))
    assert (judged.target, judged.verdict) == ("a1", Verdict.PASS)
    assert judged.reason == "recovered after 34s to 35s, budget 60s"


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


@pytest.mark.parametrize("name", BROKEN)
def test_host_recovery_check_fails_when_the_host_does_not_recover(name: str) -> None:
    evidence, said = BROKEN[name]
    judged = only(evidence)
    assert (judged.verdict, judged.reason) == (Verdict.FAIL, said)


def test_host_recovery_check_is_unproven_without_systemd_state_or_probe_samples() -> None:
    unread = put(drill(101.0, 135.0), "after", "hosts.a1.system_state", lost())
    assert only(unread).verdict is Verdict.UNPROVEN
    assert only(good(inventory=PLAIN, probe_series=())).verdict is Verdict.UNPROVEN


def test_host_recovery_check_is_unproven_when_every_host_is_a_hypervisor_or_file_server() -> None:
    judged = only(good())
    assert (judged.target, judged.verdict) == ("home", Verdict.UNPROVEN)
    assert judged.reason == "the inventory declares no host without guests or exports"
