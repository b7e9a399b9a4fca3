"""A fix for Proxmox VE restores what was observed, is repeatable, and says when it is pending."""

import os
import subprocess

import pytest

from blackstart.errors import BlackstartError, Found
from blackstart.helpers.clusters import migration_obstacles
from blackstart.model.hypervisors.proxmox_facts import PendingGuestConfigChange
from blackstart.model.repairs import guests, proxmox, proxmox_privileges, workloads
from blackstart.model.repairs.kind import FixKind
from blackstart.model.results.fixes import Fix, label_of
from blackstart.model.site.census import UndeclaredGuest
from tests.support.checks.check_cases import EVERY, red
from tests.support.checks.check_runner import call
from tests.support.checks.cluster_cases import replicated
from tests.support.checks.proxmox_cases import (
    config,
    content,
    copied,
    guest_facts,
    ha,
    managing,
    mount,
    mounted,
    site,
    stores,
    without,
)
from tests.support.invariants.drill_evidence import seen
from tests.support.sites.proxmox_site import CONFIG, DAY_S, NOW, cluster, inventory, plan, row

EFI_CHECK = "uefi_guest_has_its_efi_disk"
PENDING_CHECK = "no_change_waits_for_the_next_start"
EFI_VOLUME = "local:101/vm-101-disk-0.raw"
MOUNT_POINT = "local:101/vm-101-disk-1.raw,mp=/srv,size=8G"
STOPPED = guest_facts(status=seen("stopped", "api status"))

# As in Proxmox VE, `qm config` shows pending values, and a detached disk becomes unused0.
PROGRAMS = {
    "qm": """
        case "$1 $3" in
        "config ") cat config ;;
        "set --delete") sed -i "s/^$4:/unused0:/" config ;;
        set*) echo "${3#--}: $NEW,size=528K" >>config; echo "$NEW raw" | tee -a volumes >>created ;;
        esac
    """,
    "pvesm": "cat volumes",
    "sudo": 'exec "$@"',
}


def finding(check, given):
    with pytest.raises(Found) as caught:
        call(EVERY[check], given)
    return caught.value


def with_pending(next_start, *, kind="qemu", **current):
    """Return a site whose guest has other values now than at its next start."""
    changes = tuple(
        PendingGuestConfigChange(key=key, now=now, then=next_start.get(key))
        for key, now in current.items()
    )
    facts = cluster(
        guests=seen((row(101, "a1", kind=kind),), "api resources"),
        next_start_configs={f"{kind}/101": plan(next_start, pending=seen(changes, "api pending"))},
    )
    declared = inventory()
    box = declared.guests["box"].model_copy(update={"kind": kind})
    return site(facts, inventory=declared.model_copy(update={"guests": {"box": box}}))


@pytest.fixture(params=[str, Fix.with_sudo], ids=["root", "sudo"])
def paste(request, tmp_path):
    """Return a function that pastes a fix twice, and returns the volumes that it allocated."""
    for name, body in PROGRAMS.items():
        (tmp_path / name).write_text(f"#!/bin/sh\n{body}\n")
        (tmp_path / name).chmod(0o755)

    def run(fix, *, configured, volumes, new=EFI_VOLUME):
        (tmp_path / "config").write_text(configured and f"efidisk0: {configured},size=528K\n")
        (tmp_path / "created").write_text("")
        if volumes is not None:
            (tmp_path / "volumes").write_text(f"Volid Format\n{volumes} raw\n")
        environment = {"PATH": f"{tmp_path}:{os.environ['PATH']}", "NEW": new}
        for _ in range(2):
            command = ["bash", "-c", request.param(fix)]
            subprocess.run(command, cwd=tmp_path, env=environment, timeout=30, check=True)
        return (tmp_path / "created").read_text().split()[::2]

    return run


@pytest.fixture
def efi_fix():
    return finding(EFI_CHECK, site(content("a1/local", *without("disk-0")))).fix


@pytest.mark.extended(keep=1)
@pytest.mark.parametrize("new", [EFI_VOLUME, "local:101/vm-101-disk-3.raw"])
def test_missing_efi_disk_is_replaced_once(paste, efi_fix, new):
    assert label_of(efi_fix) == "fix"
    assert paste(efi_fix, configured=EFI_VOLUME, volumes="", new=new) == [new]


@pytest.mark.extended(keep=1)
@pytest.mark.parametrize(
    ("configured", "volumes"),
    [(EFI_VOLUME, EFI_VOLUME), (EFI_VOLUME, None), ("fast:vm-101-disk-0", "")],
    ids=["restored", "storage fails", "replaced by the owner"],
)
def test_efi_disk_that_may_work_is_kept(paste, efi_fix, configured, volumes):
    assert paste(efi_fix, configured=configured, volumes=volumes) == []


def test_first_efi_disk_is_added_once(paste):
    fix = finding(EFI_CHECK, site(config(efidisk0=None))).fix
    assert paste(fix, configured="", volumes="") == [EFI_VOLUME]


def test_no_efi_disk_is_allocated_while_other_disks_are_missing():
    fix = finding(EFI_CHECK, site(content("a1/local"))).fix
    assert "check that local is mounted" in fix
    assert not fix.data.commands


def test_new_efi_disk_keeps_format_and_secure_boot():
    drive = "local:101/vm-101-disk-7.qcow2,efitype=4m,pre-enrolled-keys=1"
    fix = finding(EFI_CHECK, site(config(efidisk0=drive))).fix
    assert "--efidisk0 local:0,efitype=4m,format=qcow2,pre-enrolled-keys=1;" in fix


def test_cloud_init_drive_is_replaced_only_while_it_is_missing():
    volume = "local:900/vm-900-cloudinit.qcow2"
    given = site(config(ide3=f"{volume},media=cdrom"))
    fix = finding("every_volume_is_on_its_store", given).fix
    assert f'! echo "$volumes" | grep -qwF {volume}; then qm set 101 --delete ide3' in fix


@pytest.mark.parametrize("now", [MOUNT_POINT, f"{MOUNT_POINT},backup=0"])
def test_pending_backup_flag_keeps_the_warning_and_is_not_reverted(now):
    reordered = MOUNT_POINT.replace(",size", ",backup=1,size")
    given = with_pending({"mp0": reordered}, kind="lxc", mp0=now)
    warning = finding("guest_is_in_a_backup_job", given)
    assert "still leave out mp0, because backup=1 is only pending" in str(warning)
    assert warning.fix.startswith("restart container 101")
    call(EVERY[PENDING_CHECK], given)


def test_other_pending_change_of_a_mount_point_is_reported():
    given = with_pending({"mp0": f"{MOUNT_POINT},backup=1,ro=1"}, kind="lxc", mp0=MOUNT_POINT)
    assert "ro=1" in str(finding(PENDING_CHECK, given))


def test_pending_repair_gets_no_command_that_reverts_it():
    given = with_pending({"efidisk0": EFI_VOLUME}, efidisk0="local:101/vm-101-disk-7.raw")
    fix = finding(PENDING_CHECK, given).fix
    assert fix.startswith("restart the guest")
    assert not fix.data.commands


def test_pending_removal_of_a_device_does_not_allow_a_migration():
    facts = with_pending({"memory": "512"}, usb0="host=0bda:8153")["proxmox"]
    assert migration_obstacles(facts, {}, row(101, "a1")) == ["it uses the local device usb0"]


def test_backup_of_etc_pve_need_not_have_a_pending_disk():
    archive = copied(parsed={"nodes/a1/qemu-server/101.conf": ("scsi0",)})
    given = with_pending({"scsi0": CONFIG["scsi0"], "efidisk0": EFI_VOLUME}, efidisk0=None)
    call(
        EVERY["configuration_copy_brings_guests_back"],
        given | {"hypervisor_and_bmc_facts": archive},
    )


@pytest.mark.parametrize(
    ("check", "given"),
    [
        (EFI_CHECK, site(content("a1/local", *without("disk-0")))),
        (EFI_CHECK, site(config(efidisk0=None))),
        ("guest_boots_from_a_disk_that_it_has", site(config(boot="order=net0;sata0"))),
        ("guest_runs_once_it_is_started", site(facts=guest_facts(config=seen({"freeze": "1"})))),
        ("guest_is_in_a_backup_job", with_pending({"mp0": MOUNT_POINT}, kind="lxc")),
    ],
)
def test_change_to_a_running_guest_says_that_it_is_pending(check, given):
    assert "pending until you restart" in finding(check, given).fix.data.note


def test_change_to_a_stopped_guest_is_not_pending():
    stopped = seen((row(101, "a1", running=False),), "api resources")
    given = site(content("a1/local", *without("disk-0"), guests=stopped))
    assert finding(EFI_CHECK, given).fix.data.note == ""


def after_failed_start():
    failed = plan(CONFIG, start_error=seen("storage 'local' is disabled", "api tasks"))
    return site(cluster(next_start_configs={"qemu/101": failed}), facts=STOPPED)


def stopped_and_undeclared():
    declared = inventory()
    box = UndeclaredGuest.model_construct(**dict(declared.guests["box"]))
    return site(facts=STOPPED, inventory=declared.model_copy(update={"guests": {"box": box}}))


def without_is_mountpoint(*nodes):
    facts = mounted(mount("/"), mount("/srv"))
    return site(stores(local={"mountpoint": None, "nodes": nodes}), facts=facts)


@pytest.mark.parametrize(
    ("check", "given", "label"),
    [
        ("replication_is_fresh", site(replicated(failures=3, error="no route")), "inspect"),
        ("replication_is_fresh", site(replicated(last_sync=NOW - 2 * DAY_S)), "inspect"),
        ("high_availability_is_at_work", site(ha(maintenance=("a1",))), "inspect"),
        ("guest_is_started_by_high_availability", site(managing(requested="stopped")), "fix"),
        ("guest_is_started_by_high_availability", site(managing(requested="ignored")), "inspect"),
        ("guest_is_running", site(facts=STOPPED), "fix"),
        ("guest_is_running", stopped_and_undeclared(), "inspect"),
        ("guest_is_running", after_failed_start(), "inspect"),
        ("directory_store_on_a_mount_says_so", without_is_mountpoint("a1"), "fix"),
        ("directory_store_on_a_mount_says_so", without_is_mountpoint(), "inspect"),
    ],
)
def test_label_depends_on_what_was_observed(check, given, label):
    assert label_of(finding(check, given).fix) == label


def test_restart_of_a_workload_is_advice_because_each_paste_repeats_it():
    assert (
        label_of(workloads.restart_workload("kubectl", "default", "deployment/wiki")) == "inspect"
    )


@pytest.mark.extended
def test_only_these_checks_repair_a_hypervisor_or_kubernetes():
    """A check belongs here if it restores something that was observed or declared."""
    modules = (guests, proxmox, proxmox_privileges, workloads)
    values = (value for module in modules for value in vars(module).values())
    kinds = {value.name for value in values if isinstance(value, FixKind)}
    repairing = set()
    for name, cases in red().items():
        for given in cases:
            try:
                call(EVERY[name], given)
            except Found as error:
                if label_of(error.fix) == "fix" and kinds & set(error.fix.data.kinds):
                    repairing.add(name)
            except BlackstartError, KeyError:  # the case needs fixtures of its own tests
                continue
    assert repairing == {
        EFI_CHECK,
        "domains_start_with_their_host",
        "guest_is_running",
        "guest_is_started_by_high_availability",
        "guest_runs_once_it_is_started",
        "guest_starts_with_its_node",
        "guests_that_ran_run_again",
        "instances_start_with_their_host",
    }
