"""No consent allows a fault that would reach the user's kernel through the rack's container."""

from dataclasses import replace

import pytest

from blackstart.drills.faults.reboot import reboot
from blackstart.model.faults.table import SHIPPED, kind_of
from blackstart.runtime import location
from tests.support.drills.guard_inputs import answer, planned, request_for

ALLOWED = {"reboot", "guest-reboot", "lease-renewal"}
ALLOWED |= {"service-restart", "service-stop", "service-kill"}


@pytest.fixture
def marker(tmp_path, monkeypatch):
    monkeypatch.setattr(location, "SHARED_KERNEL_NETWORK", tmp_path / "shared-kernel")
    return location.SHARED_KERNEL_NETWORK


def on_real_site(request):
    return replace(request, site=replace(request.site, simulated=False))


def test_only_reboots_service_faults_and_renewals_may_share_the_kernel():
    assert {name for name in (*SHIPPED, "custom") if kind_of(name).may_share_kernel} == ALLOWED


@pytest.mark.parametrize("fault", ["power-cut", "memory", "clock-step", "hard-reset", "custom"])
def test_other_faults_are_refused_in_the_containers_network(tmp_path, marker, fault):
    marker.symlink_to("/proc/self/ns/net")
    request = on_real_site(planned(request_for(tmp_path / "drills"), fault=fault))
    result = answer("consent", request)
    assert result.blocks_drill
    assert f"a1 shares this computer's kernel, so no consent allows {fault}" in result.refusal


def test_reboot_is_allowed_in_the_containers_network(tmp_path, marker):
    marker.symlink_to("/proc/self/ns/net")
    request = on_real_site(request_for(tmp_path / "drills", fault=reboot("a1")))
    assert answer("consent", request).refusal is None


def test_sites_outside_the_containers_network_are_unaffected(tmp_path, marker):
    marker.symlink_to(tmp_path)
    assert answer("consent", on_real_site(request_for(tmp_path / "drills"))).refusal is None
