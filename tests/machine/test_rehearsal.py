"""A whole rehearsal on a hypervisor of the rack: its ``qm``, its guests, nftables and systemd."""

from __future__ import annotations

import re
import time
from collections.abc import Iterator, Mapping
from dataclasses import replace
from types import MappingProxyType, SimpleNamespace
from typing import Any

import pytest

from blackstart.drivers.base import Site
from blackstart.drivers.time import SystemClock
from blackstart.faults.registry import changes_of
from blackstart.loader.inventory import load
from blackstart.model.deadman import DeadMan
from blackstart.model.facts import ComposeFacts
from blackstart.model.inventory import Inventory
from blackstart.pace import paced
from blackstart.rehearsal.copy_inspection import RestoredGuestMonitor
from blackstart.rehearsal.faults import Rehearsal, restore_and_start_guests
from blackstart.rehearsal.invariants import restored_guests_healthy, restored_guests_isolated
from blackstart.rehearsal.model import Copy, Point, RestoreBatch
from blackstart.rehearsal.steps import RestoreCopy
from blackstart.safety.deadman import DeadMen
from blackstart.simulation.world import World
from tests.support.copies.archives import archived_guest
from tests.support.machines.hypervisor import cut_off, hypervisor, without
from tests.support.machines.machine import Machine
from tests.support.paths import ROOT
from tests.support.sites.inventories import small_site
from tests.support.sites.simulated import site_of

RACK = ROOT / "inventory/rack.yaml"
GUESTS = {"maas": 102, "k3s1": 114, "k3s2": 115, "k3s3": 116, "dns2": 103, "app1": 120}
BOOT_S, UNDO_S = paced(180.0), paced(120.0)
LEFT = """\
ls /sys/class/net | grep ^bsr; nft list tables; ls -d /var/lib/blackstart-copies
ls /srv/local/vz/images; ls /etc/pve/nodes/*/* | grep ^9
losetup -n -O BACK-FILE | grep -E '^/(srv|mnt)/.*/vm-9'
systemctl list-units --all --no-legend 'blackstart-copy-*'"""
"""Loop devices are the kernel's: those of other tests' hypervisors show with longer paths."""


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
def site(host: Machine, inventory: Inventory) -> Iterator[Site]:
    """The site as a rehearsal needs it; whatever a test does, nothing is left there."""
    yield site_on(host, inventory)
    assert said(host, LEFT) == ""


def site_on(host: Machine, inventory: Inventory) -> Site:
    """One with this hypervisor alone."""
    whole = site_of(World(small_site()))
    return replace(whole, runner=host, clock=SystemClock(), inventory=inventory)


def said(host: Machine, line: str) -> str:
    return host.run("pve1", line, timeout_s=60).stdout


def turn(host: Machine, *guests: str) -> RestoreBatch:
    """As the plan has it; the copies are numbered from 9000 on."""
    copies = []
    for vmid, guest in enumerate(guests, 9000):
        file = said(host, f"ls /mnt/nas/backups/dump | grep -e -{GUESTS[guest]}-").strip()
        text = said(host, f"tar -xOf /mnt/nas/backups/dump/{file} --occurrence=1 GUEST.conf")
        seen = archived_guest(re.sub(r"(?m)^((efidisk|scsi)0):", r"#qmdump#map:\1:x:\n\1:", text))
        kind = file.split("-")[1]
        point = Point(
            guest=guest,
            kind=kind,
            vmid=GUESTS[guest],
            node="pve1",
            archive=f"nas-backups:backup/{file}",
            made_at=time.time(),
            readers=("pve1",),
            memory=seen.max_memory_bytes(kind),
            disk=seen.max_disk_bytes or 0,
            cards=seen.cards,
            left_out=seen.options_to_remove,
        )
        copies.append(Copy(point=point, vmid=vmid, store="local"))
    return RestoreBatch(host="pve1", copies=tuple(copies))


def judged(
    site: Site,
    rehearsal: Rehearsal,
    during: str = "true",
    *,
    last: str = "",
    boot_s: float = BOOT_S,
    compose: Mapping[str, ComposeFacts] = MappingProxyType({}),
    cut_off: str = "pass",
) -> dict[str, str]:
    """Restore, start, ask, judge and destroy, guarded by a dead-man as in a drill.

    ``last``: the address with which all is known, where not all will be well. ``compose`` are the
    projects of the running guests, ``cut_off`` the verdict on the network of the copies.
    """
    men = DeadMen(site.runner)
    plan = rehearsal.plan(site)
    guard = DeadMan("rehearsal", "pve1", 600)
    men.arm(guard, plan.undo)
    plan = replace(plan, deadman=guard)
    asked = RestoredGuestMonitor(site, rehearsal)
    try:
        rehearsal.inject(site, plan)
        proof = rehearsal.prove_active(site, plan)
        assert proof.holds, proof.detail
        deadline = time.monotonic() + boot_s
        while not asked.settled() and time.monotonic() < deadline:
            served = [it for it in asked.facts.values() if it.well_at is not None]
            if last and last in str(asked.facts) and all(it.stayed for it in served):
                break
            time.sleep(1)
        assert site.runner.run("pve1", during, timeout_s=60).ok
    finally:
        undone = rehearsal.revert(site, plan)
        proven = rehearsal.prove_reverted(site, plan)
        men.disarm(guard)
    assert proven.holds, (undone, proven.detail)
    evidence: Any = SimpleNamespace(
        inventory=site.inventory,
        before=SimpleNamespace(taken_at=time.time(), compose=compose, guests={}),
        began_at=site.clock.monotonic(),
    )
    (network,) = restored_guests_isolated(rehearsal.batch, asked.network).judge(evidence)
    assert network.verdict == cut_off, network.reason
    judgements = restored_guests_healthy(rehearsal.batch, asked.facts).judge(evidence)
    return {it.target: f"{it.verdict}: {it.reason}" for it in judgements}


def test_restored_guests_boot_with_their_declared_ips_on_an_isolated_network(
    site: Site, host: Machine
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
    site: Site, host: Machine, inventory: Inventory
) -> None:
    during = LEAK.format(mac=inventory.guests["k3s1"].mac, other="10.77.0.99")
    judged(site, restore_and_start_guests(turn(host, "k3s1", "maas")), during)


def test_restore_test_fails_when_a_foreign_interface_joins_the_isolated_bridge(
    site: Site, host: Machine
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


def test_restored_containers_boot_and_pass_the_restore_test(site: Site, host: Machine) -> None:
    assert judged(site, restore_and_start_guests(turn(host, "maas", "dns2", "app1"))) == {
        "maas": "pass: the copy booted with the declared address and serves dns/maas",
        "dns2": "pass: the copy booted with the declared address and serves dns/dns2",
        "app1": "pass: the copy booted with the declared address and serves service/app",
    }


def test_restore_test_fails_for_a_truncated_backup_a_failed_boot_or_a_missing_service(
    site: Site, host: Machine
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
    site: Site, host: Machine
) -> None:
    """Proxmox VE has no description of the guest at that moment."""
    rehearsal = restore_and_start_guests(turn(host, "k3s1"))
    plan, men, guard = rehearsal.plan(site), DeadMen(host), DeadMan("rehearsal", "pve1", 3)
    men.arm(guard, plan.undo)
    for change in changes_of(plan)[:2]:
        assert host.run("pve1", change.command(), timeout_s=60).ok
    assert isinstance(change, RestoreCopy)
    deadline = time.monotonic() + UNDO_S
    while said(host, LEFT) and time.monotonic() < deadline:
        time.sleep(1)
    assert said(host, "qm list | grep 9000") == ""
    men.disarm(guard)
