"""No consent allows a fault that would reach the user's kernel through the rack's container."""

import pytest

from blackstart import fill_memory, power_cut, reboot, renew_lease, restart_service
from blackstart.drills.safety.shared_kernel import refuse_on_shared_kernel
from blackstart.errors import Refusal
from blackstart.model.faults.table import SHIPPED, kind_of
from blackstart.runtime import location

ALLOWED = {"reboot", "guest-reboot", "lease-renewal"}
ALLOWED |= {"service-restart", "service-stop", "service-kill"}


@pytest.fixture
def marker(tmp_path, monkeypatch):
    monkeypatch.setattr(location, "SHARED_KERNEL_NETWORK", tmp_path / "shared-kernel")
    return location.SHARED_KERNEL_NETWORK


def test_only_reboots_service_faults_and_renewals_may_share_the_kernel():
    assert {name for name in (*SHIPPED, "custom") if kind_of(name).may_share_kernel} == ALLOWED


def test_only_the_other_faults_are_refused_in_the_containers_network(marker):
    marker.symlink_to("/proc/self/ns/net")
    allowed = [reboot("a1"), restart_service("box", "nginx"), renew_lease("box")]
    with pytest.raises(Refusal) as refusal:
        refuse_on_shared_kernel([*allowed, fill_memory("a1", "50%"), power_cut("a2")])
    memory, power = refusal.value.reasons
    assert memory.startswith("a1 shares this computer's kernel")
    assert power.endswith("power-cut needs a rack of virtual machines")


def test_hosts_in_another_network_do_not_share_the_kernel(marker, tmp_path):
    assert not location.hosts_share_this_kernel()
    marker.symlink_to(tmp_path)
    assert not location.hosts_share_this_kernel()
