"""Run a rehearsal on one hypervisor of the rack."""

import re
import time
from collections.abc import Mapping
from dataclasses import replace
from types import MappingProxyType, SimpleNamespace
from typing import Any

from blackstart.copies.rehearsal.copy_inspection import RestoredGuestMonitor
from blackstart.copies.rehearsal.faults import RestoreRehearsalFault
from blackstart.copies.rehearsal.invariants import restored_guests_healthy, restored_guests_isolated
from blackstart.copies.rehearsal.model import PlannedGuestCopy, RestoreBatch, RestorePoint
from blackstart.drills.safety.deadman import DeadManTimerDriver
from blackstart.drivers.base import SiteDrivers
from blackstart.drivers.time import SystemClock
from blackstart.model.faults.deadman import DeadManTimer
from blackstart.model.site.inventory import Inventory
from blackstart.model.snapshots.facts import ComposeFacts
from blackstart.pace import paced
from blackstart.practice.simulation.world import SimulatedSiteState
from tests.support.copies.archives import archived_guest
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


def site_on(host: Machine, inventory: Inventory) -> SiteDrivers:
    """One with this hypervisor alone."""
    whole = site_of(SimulatedSiteState(small_site()))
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
        point = RestorePoint(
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
        copies.append(PlannedGuestCopy(point=point, vmid=vmid, store="local"))
    return RestoreBatch(host="pve1", copies=tuple(copies))


def judged(
    site: SiteDrivers,
    rehearsal: RestoreRehearsalFault,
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
    men = DeadManTimerDriver(site.runner)
    plan = rehearsal.plan(site)
    guard = DeadManTimer("rehearsal", "pve1", 600)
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
