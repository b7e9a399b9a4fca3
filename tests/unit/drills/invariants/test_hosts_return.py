"""hosts-return: a host that carries no guest is back in its boot budget, and has booted."""

import pytest

from blackstart.drills.invariants import hosts_without_guests_boot
from blackstart.drills.invariants.base import DrillEvidence
from blackstart.model.results.verdict import Judgement, Verdict
from tests.support.invariants.drill_evidence import good, lost, put
from tests.support.invariants.hosts_return import BROKEN, PLAIN, drill


def only(evidence: DrillEvidence) -> Judgement:
    (judged,) = hosts_without_guests_boot().judge(evidence)
    return judged


def test_host_recovery_check_passes_when_the_host_is_back_before_the_boot_timeout() -> None:
    judged = only(drill(101.0, 135.0))
    assert (judged.target, judged.verdict) == ("a1", Verdict.PASS)
    assert judged.reason == "recovered after 34s to 35s"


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
