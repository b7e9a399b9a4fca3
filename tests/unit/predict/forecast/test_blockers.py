"""A guest that a check found unable to start is not forecast to come back."""

import pytest

from blackstart.model.results.finding import Finding, FindingImpact, Severity
from blackstart.model.results.verdict import Verdict
from blackstart.predict.forecast.blockers import MOUNT_CHECKS, START_CHECKS, blocked_guests
from blackstart.predict.forecast.collect import calculate_expectation
from blackstart.predict.forecast.model import ForecastBasis
from tests.support.checks.check_runner import checks_in
from tests.support.sites.graph_sites import with_guest
from tests.support.sites.outages import REBOOT, SITE, drill

LOCKED = Finding(
    check="guest_is_not_locked",
    target="maas",
    verdict=Verdict.FAIL,
    severity=Severity.CRITICAL,
    breaks=FindingImpact.BOOT,
    claim="",
)


def staying_down(drills=(), **changes):
    findings = [LOCKED.model_copy(update=changes)]
    expected = calculate_expectation(SITE, REBOOT, lambda: drills, {}, findings=findings)
    assert expected.error is None
    return {item.subject for item in expected.forecast.returns if item.basis is ForecastBasis.NEVER}


@pytest.mark.parametrize("passed_drills", [0, 2])
def test_forecast_says_that_a_guest_with_a_start_blocker_and_its_services_stay_down(passed_drills):
    subjects = staying_down([drill(REBOOT)] * passed_drills)
    assert {"guest/maas", "dns/maas"} <= subjects
    assert "node/pve1" not in subjects


def test_failed_hypervisor_check_marks_the_guests_that_it_names_as_not_starting():
    assert "guest/maas" in staying_down(
        check="images_are_there", target="pve1", touches=("pve1", "maas")
    )


@pytest.mark.parametrize(
    "changes",
    [
        {"verdict": Verdict.PASS},
        {"verdict": Verdict.UNPROVEN},
        {"severity": Severity.WARNING},
        {"check": "containers_start_with_the_engine"},
        {"target": "k3s1"},
    ],
)
def test_findings_unrelated_to_guest_startup_do_not_block_a_guest_in_the_forecast(changes):
    assert not staying_down(**changes)


def test_every_check_that_the_forecast_treats_as_a_start_blocker_exists():
    subjects = ("guest_boot", "guest_network", "guest_volumes", "libvirt", "incus")
    assert checks_in(*(f"test_{name}" for name in subjects)).keys() >= START_CHECKS
    assert checks_in("test_fstab", "test_mounts").keys() >= MOUNT_CHECKS


@pytest.mark.parametrize(
    ("node", "mount", "is_blocked"),
    [("pve1", "/var/lib", True), ("pve1", "/var/lib/v", False), ("pve2", "/var/lib/vz", False)],
)
def test_missing_mount_blocks_the_guests_on_its_storage(node, mount, is_blocked):
    given = with_guest(SITE, "maas", scsi1="local:100/vm-100-disk-1.raw")
    changes = {"check": "what_is_mounted_comes_back", "target": node, "items": (mount,)}
    assert ("maas" in blocked_guests([LOCKED.model_copy(update=changes)], given)) is is_blocked
