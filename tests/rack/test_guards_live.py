"""The guards on the rack: a healthy one passes them all, and real trouble is seen."""

from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest

from blackstart.drills.faults.reboot import power_cut
from blackstart.drills.safety.guard import GUARDS, SafetyGuardContext, run_guards
from blackstart.drills.safety.options import DrillOptions
from blackstart.drivers.base import SiteDrivers
from blackstart.practice.rack import enter
from blackstart.practice.rack.topology import PVE
from tests.support.rack.command import eventually, on

HOLD = (
    'python3 -c \'import fcntl, time; file = open("/var/lib/dpkg/lock", "w"); '
    "fcntl.lockf(file, fcntl.LOCK_EX); time.sleep(300)'"
)

pytestmark = pytest.mark.usefixtures("pristine_again")


def request_for(site: SiteDrivers, root: Path) -> SafetyGuardContext:
    """May we cut the power of pve1?"""
    terms = DrillOptions("test", 300.0, site.inventory.site, root / "one", root, root / "leases")
    return SafetyGuardContext(site, terms, power_cut("pve1").plan(site), site.facts())


def refusal(name: str, request: SafetyGuardContext) -> str:
    """What one guard objects to."""
    (given,) = run_guards(request, [guard for guard in GUARDS if guard.name == name])
    return given.refusal or ""


@pytest.fixture
def request_(site: SiteDrivers, tmp_path: Path) -> SafetyGuardContext:
    """A request on the rack as it is."""
    return request_for(site, tmp_path)


def test_healthy_rack_passes_every_pre_drill_safety_check(request_: SafetyGuardContext) -> None:
    results = run_guards(request_)
    for result in results:
        print(f"{result.guard}: {result.display_text}")
    assert [f"{result.guard}: {result.refusal}" for result in results if result.refusal] == []


@contextmanager
def transient(host: str, unit: str, command: str) -> Iterator[None]:
    """A command that runs on a host meanwhile."""
    on(host, f"systemd-run --quiet --collect --unit={unit} {command}")
    try:
        yield
    finally:
        on(host, f"systemctl stop {unit}")


@pytest.mark.parametrize("host", ["pve2", "nas1"])
def test_drill_guard_detects_a_held_package_manager_lock(
    request_: SafetyGuardContext, host: str
) -> None:
    with transient(host, "test-upgrade", HOLD):
        eventually(lambda: f"{host}: /var/lib/dpkg/lock is locked" in refusal("busy", request_), 20)
    assert refusal("busy", request_) == ""


def test_drill_guard_detects_a_running_backup_on_the_nas(request_: SafetyGuardContext) -> None:
    on("nas1", "install -m 755 /bin/sleep /root/restic")
    with transient("nas1", "test-backup", "/root/restic 300"):
        eventually(lambda: "nas1: restic is running" in refusal("busy", request_), 20)
    on("nas1", "rm /root/restic")


def test_drill_guard_detects_a_locked_guest(site: SiteDrivers, tmp_path: Path) -> None:
    docker1 = next(guest for guest in PVE.guests if guest.name == "docker1")
    conf = f"/etc/pve/qemu-server/{docker1.vmid}.conf"
    on("pve1", f"cp {conf} /root/kept.conf; echo 'lock: backup' >>{conf}")
    try:
        said = refusal("guest-locks", request_for(site, tmp_path))
    finally:
        on("pve1", f"cat /root/kept.conf >{conf}; rm /root/kept.conf")
    unlock = f"qm unlock {docker1.vmid} on pve1"
    assert f"guest docker1 is locked (backup); to unlock it, run {unlock}" in said


def test_drill_guard_detects_missing_storage(request_: SafetyGuardContext) -> None:
    on("pve2", "umount -l /mnt/nas/vms")
    try:
        eventually(lambda: "nas-vms" in refusal("storage", request_), 60)
        assert "pve2" in refusal("storage", request_)
    finally:
        on("pve2", "mount /mnt/nas/vms")
    eventually(lambda: refusal("storage", request_) == "", 60)


def test_drill_guard_detects_outdated_backups(request_: SafetyGuardContext) -> None:
    on("nas1", "find /export/backups/etc-pve -type f -exec touch -d '9 days ago' {} +")
    try:
        assert "days old (limit: 8.0)" in refusal("etc-pve-backup", request_)
    finally:
        on("nas1", "find /export/backups/etc-pve -type f -exec touch {} +")
    assert refusal("etc-pve-backup", request_) == ""


def test_rescue_notes_have_guest_network_and_mount_configuration_but_no_secrets(
    site: SiteDrivers,
) -> None:
    home = enter.rack_home()
    assert home is not None
    vmids = tuple(str(guest.vmid) for guest in PVE.guests if guest.node == "pve1")
    notes = site.circumstances.rescue_notes({"pve1": vmids, "nas1": (), "maas": ()})
    for host, seen in notes.items():
        assert seen.value is not None, f"{host}: {seen.error}"
        for secret in ("pve-token", "bmc-password"):
            assert (home / "secrets" / secret).read_text().strip() not in seen.value
        assert "PRIVATE" not in seen.value
    pve1, nas1 = notes["pve1"].value or "", notes["nas1"].value or ""
    assert all(f"/{vmid}.conf" in pve1 for vmid in vmids)
    assert "iface vmbr0" in pve1
    assert "/mnt/nas/vms nfs" in pve1
    assert "/export/vms" in nas1
