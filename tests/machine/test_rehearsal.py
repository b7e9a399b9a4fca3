"""A whole rehearsal on a hypervisor of the rack: its ``qm``, its guests, nftables and systemd."""

import time
from collections.abc import Iterator

import pytest

from blackstart.copies.rehearsal.faults import restore_and_start_guests
from blackstart.copies.rehearsal.steps import RestoreGuestStep
from blackstart.drills.faults.registry import changes_of
from blackstart.drills.safety.deadman import DeadManTimerDriver
from blackstart.drivers.base import SiteDrivers
from blackstart.loader.inventory import load
from blackstart.model.faults.deadman import DeadManTimer
from blackstart.model.site.inventory import Inventory
from tests.support.machines.hypervisor import cut_off, hypervisor, without
from tests.support.machines.machine import Machine
from tests.support.machines.rehearsal import (
    BOOT_S,
    GUESTS,
    LEFT,
    RACK,
    UNDO_S,
    judged,
    said,
    site_on,
    turn,
)

pytestmark = pytest.mark.integration

LEAK = """\
bridge=$(ls /sys/class/net | grep ^bsr) && ip link add leak type veth peer name other &&
trap 'ip link delete leak; nft delete table netdev seen' EXIT &&
echo 'table netdev seen {{ chain wire {{ type filter hook ingress device wire priority 0;
ether saddr {mac} counter; }}; }}' | nft -f - &&
ip link set other master vmbr9 up && ip link set leak master $bridge up &&
arrives() {{ qm guest exec 9000 --timeout 5 -- bash -c 'timeout 2 bash -c "</dev/tcp/{other}/9"'
! nft list table netdev seen | grep 'packets 0 '; }} &&
! arrives && nft list table netdev blackstart_$bridge | grep -A1 'elements.*eno1.*{mac}' &&
nft delete table netdev blackstart_$bridge && {{ arrives || arrives; }}"""
"""A bridge joins the network of the copies with the real one; then the rules are removed.

A connection in the last second of the earlier ARP lookup sends nothing, so it is tried twice.
"""


@pytest.fixture(scope="module")
def inventory() -> Inventory:
    return load(RACK)


@pytest.fixture(scope="module")
def host(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Machine]:
    """A hypervisor with a good backup of each guest."""
    with hypervisor(tmp_path_factory.mktemp("pve") / "disk", *GUESTS) as booted:
        yield booted


@pytest.fixture
def site(host: Machine, inventory: Inventory) -> Iterator[SiteDrivers]:
    """The site as a rehearsal needs it; whatever a test does, nothing is left there."""
    yield site_on(host, inventory)
    assert said(host, LEFT) == ""


def test_restored_guests_boot_with_their_declared_ips_on_an_isolated_network(
    site: SiteDrivers, host: Machine
) -> None:
    """One gives the other its address, and the host reaches neither while its rules are there."""
    bridge = "$(ls /sys/class/net | grep ^bsr)"
    reached = "timeout 5 bash -c '</dev/tcp/10.77.0.53/53' 2>/dev/null"
    during = (
        f"ip address add 10.77.0.1/24 dev {bridge} && ! {reached} && "
        f"nft delete table netdev blackstart_{bridge} && {reached}"
    )
    found = judged(site, restore_and_start_guests(turn(host, "k3s1", "maas")), during)
    assert found == {
        "maas": "pass: the copy booted with the declared address and serves dns/maas",
        "k3s1": "pass: the copy booted with the declared address and serves service/k3s1-api",
    }


def test_traffic_of_restored_guests_never_leaves_the_hypervisor(
    site: SiteDrivers, host: Machine, inventory: Inventory
) -> None:
    during = LEAK.format(mac=inventory.guests["k3s1"].mac, other="10.77.0.99")
    judged(site, restore_and_start_guests(turn(host, "k3s1", "maas")), during)


def test_restore_test_fails_when_a_foreign_interface_joins_the_isolated_bridge(
    site: SiteDrivers, host: Machine
) -> None:
    """A card of another network is added to their bridge while a copy boots."""
    bridge = "$(ls /sys/class/net | grep ^bsr)"
    join = f"until ip link set leak master {bridge}; do sleep 0.1; done"
    link = "ip link add leak type veth peer name other"
    begin = f"{link} && systemd-run --quiet --collect sh -c '{join}'"
    assert host.run("pve1", begin, timeout_s=60).ok
    found = judged(
        site, restore_and_start_guests(turn(host, "k3s1")), boot_s=BOOT_S, cut_off="fail"
    )
    assert host.run("pve1", "ip link delete leak", timeout_s=60).ok
    assert not found["k3s1"].startswith("pass")


def test_restored_containers_boot_and_pass_the_restore_test(
    site: SiteDrivers, host: Machine
) -> None:
    assert judged(site, restore_and_start_guests(turn(host, "maas", "dns2", "app1"))) == {
        "maas": "pass: the copy booted with the declared address and serves dns/maas",
        "dns2": "pass: the copy booted with the declared address and serves dns/dns2",
        "app1": "pass: the copy booted with the declared address and serves service/app",
    }


def test_restore_test_fails_for_a_truncated_backup_a_failed_boot_or_a_missing_service(
    site: SiteDrivers, host: Machine
) -> None:
    """One ends in the middle, one has a guest that never boots, one that does not serve."""
    rehearsal = restore_and_start_guests(turn(host, "maas", "k3s1", "k3s2", "k3s3"))
    without(host, GUESTS["k3s1"], "k3s.service")
    cut_off(host, GUESTS["k3s2"])
    without(host, GUESTS["k3s3"], "guest-booted.service")
    found = judged(site, rehearsal, last="10.77.0.71")
    assert found.pop("k3s2").startswith("fail: the backup could not be restored: ")
    assert found == {
        "maas": "pass: the copy booted with the declared address and serves dns/maas",
        "k3s1": "fail: service/k3s1-api: nothing listens on port 6443",
        "k3s3": "fail: the copy did not boot: QEMU guest agent is not running",
    }


def test_auto_revert_timer_removes_a_partly_restored_guest_if_blackstart_dies(
    site: SiteDrivers, host: Machine
) -> None:
    """Proxmox VE has no description of the guest at that moment."""
    rehearsal = restore_and_start_guests(turn(host, "k3s1"))
    plan, men, guard = (
        rehearsal.plan(site),
        DeadManTimerDriver(host),
        DeadManTimer("rehearsal", "pve1", 3),
    )
    men.arm(guard, plan.undo)
    for change in changes_of(plan)[:2]:
        assert host.run("pve1", change.command(), timeout_s=60).ok
    assert isinstance(change, RestoreGuestStep)
    deadline = time.monotonic() + UNDO_S
    while said(host, LEFT) and time.monotonic() < deadline:
        time.sleep(1)
    assert said(host, "qm list | grep 9000") == ""
    men.disarm(guard)
