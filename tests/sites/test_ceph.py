"""Test the decision about a reboot on a site with Ceph."""

import pytest

from tests.support.sites.ceph_site import ceph
from tests.support.vendors.ceph_hosts import NO_KEYRING, TIMEOUT

pytestmark = pytest.mark.extended


def test_reboot_is_no_go_while_ceph_is_degraded(before_reboot):
    decision = before_reboot(host_sections=ceph("degraded"))
    assert decision.word == "no-go"
    assert "Ceph osd.2 on pve3 is down" in decision.blockers[0].problem


def test_reboot_is_unproven_if_ok_to_stop_times_out(before_reboot):
    assert before_reboot(host_sections=ceph(osd=TIMEOUT)).word == "unproven"


def test_missing_admin_keyring_does_not_change_a_go(before_reboot):
    assert before_reboot(host_sections=ceph(report=NO_KEYRING)).word == "go"
