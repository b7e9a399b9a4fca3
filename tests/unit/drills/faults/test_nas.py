"""The NAS's three faults: planned, seen by clients, undone; red when they had no effect."""

from collections.abc import Callable
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest

from blackstart.drills.faults import nas, nas_clients
from blackstart.drills.faults.base import PLAN, FaultPlan
from blackstart.drills.faults.nas import (
    NasFault,
    block_ports_on_nas,
    stop_nas_file_server,
    unexport_nas_shares,
)
from blackstart.drills.faults.nas_exports import NfsUnexportStep
from blackstart.drivers.base import SiteDrivers
from blackstart.errors import Rejected
from blackstart.model.faults.deadman import DeadManTimer
from blackstart.model.hosts.mount_probe import MountProbeResult, MountState
from blackstart.model.site.inventory import Inventory
from blackstart.practice.simulation.world import SimulatedSiteState
from tests.support.hosts.local_runner import tool
from tests.support.sites.inventories import small_site
from tests.support.sites.simulated import site_of

from .nas_machine import MEDIA, MEDIA_V6, OTHER, VMS, NasMachine

ALL = [stop_nas_file_server, block_ports_on_nas, unexport_nas_shares]


def inventory(**changes: Any) -> Inventory:
    document: dict[str, Any] = {
        "site": "home",
        "domain": "home.test",
        "nodes": {
            "pve": {"address": "10.0.0.11"},
            "nas": {"address": "10.0.0.20", "role": "nas"},
        },
        "guests": {
            "box": {
                "vmid": 101,
                "kind": "qemu",
                "node": "pve",
                "address": "10.0.0.101",
                "mac": "bc:24:11:00:00:01",
                "ssh": True,
            }
        },
        "compose": {
            "film": {
                "guest": "box",
                "directory": "/opt/film",
                "services": ["player"],
                "sentinel": "/mnt/media/sentinel",
            },
            "web": {
                "guest": "box",
                "directory": "/mnt/media2/web",
                "services": ["web"],
                "sentinel": "/opt/web/s",
            },
        },
        "mounts": {
            "vms": {"host": "pve", "path": "/mnt/vms", "server": "nas", "export": "/export/vms"},
            "media": {
                "host": "box",
                "path": "/mnt/media",
                "server": "nas",
                "export": "/export/media",
            },
        },
    }
    return Inventory.model_validate({**document, **changes})


@pytest.fixture
def machine(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> NasMachine:
    """A NAS whose dead-man is somebody else's test, and questions that end in two seconds."""
    monkeypatch.setattr(nas_clients, "PROBE_S", 2)
    monkeypatch.setattr(nas, "EFFECT_TIMEOUT_S", 3.0)
    monkeypatch.setattr(DeadManTimer, "guarding", lambda _, command: command)
    return NasMachine(tmp_path)


def site_with(machine: NasMachine, **changes: Any) -> SiteDrivers:
    site = site_of(SimulatedSiteState(small_site()))
    return replace(site, inventory=inventory(**changes), runner=machine, thread_safe=True)


def planned(fault: NasFault, site: SiteDrivers) -> FaultPlan:
    """A plan as the journal gives it back, with its dead-man."""
    plan = replace(fault.plan(site), deadman=DeadManTimer("one", "nas", 20))
    return PLAN.validate_python(PLAN.dump_python(plan, mode="json"))


@pytest.mark.extended(keep=1)
@pytest.mark.parametrize("make", ALL)
def test_nas_faults_break_client_mounts_and_their_undo_restores_the_exports_exactly(
    machine: NasMachine, make: Callable[[str], NasFault]
) -> None:
    fault, site = make("nas"), site_with(machine)
    plan = planned(fault, site)
    assert plan.blast_radius == ("mount/vms", "mount/media", "compose/film")
    assert {host for host, command in machine.ran if "stat -f" in command} == {"pve", "box"}
    assert machine.exports == sorted([VMS, MEDIA, MEDIA_V6, OTHER])
    fault.inject(site, plan)
    proof = fault.prove_active(site, plan)
    assert proof.holds, proof.detail
    for _ in range(2):  # the dead-man may have been there before
        fault.revert(site, plan)
        assert fault.prove_reverted(site, plan).holds
    assert machine.exports == sorted([VMS, MEDIA, MEDIA_V6, OTHER])
    assert nas.probe_mount(site, site.inventory.mounts["vms"]).state == "answers"


@pytest.mark.extended
def test_evidence_of_a_nas_fault_says_for_every_client_mount_that_it_hangs_or_is_stale(
    machine: NasMachine,
) -> None:
    site = site_with(machine)
    said = {}
    for make in ALL:
        fault = make("nas")
        plan = planned(fault, site)
        fault.inject(site, plan)
        said[fault.name] = fault.prove_active(site, plan).detail
        fault.revert(site, plan)
    hangs = (
        "mount/vms on pve hangs: no answer within 2 s; "
        "mount/media on box hangs: no answer within 2 s"
    )
    assert said == {
        "nas-stop": hangs,
        "nas-block": hangs,
        "nas-stale": "mount/vms on pve is stale: Stale file handle; "
        "mount/media on box is stale: Stale file handle",
    }


@pytest.mark.extended(keep=1)
@pytest.mark.parametrize("make", ALL)
def test_nas_fault_is_not_confirmed_when_all_mounts_still_respond(
    machine: NasMachine, make: Callable[[str], NasFault]
) -> None:
    fault, site = make("nas"), site_with(machine)
    plan = planned(fault, site)
    machine.does("lie")
    fault.inject(site, plan)
    proof = fault.prove_active(site, plan)
    assert not proof.holds
    assert proof.detail == (
        f"not every client was affected within 3 s of {fault.name}: mount/vms on pve still "
        "answers; mount/media on box still answers"
    )


def test_nas_fault_is_not_confirmed_when_one_mount_still_responds(machine: NasMachine) -> None:
    fault, site = unexport_nas_shares("nas"), site_with(machine)
    plan = planned(fault, site)
    machine.exported(MEDIA)
    proof = fault.prove_active(site, plan)
    assert not proof.holds
    assert "mount/media on box still answers" in proof.detail


@pytest.mark.extended(keep=1)
@pytest.mark.parametrize("make", ALL)
def test_nas_fault_is_not_confirmed_when_a_client_is_unreachable(
    machine: NasMachine, make: Callable[[str], NasFault]
) -> None:
    fault, site = make("nas"), site_with(machine)
    plan = planned(fault, site)
    fault.inject(site, plan)
    machine.away = {"pve"}
    proof = fault.prove_active(site, plan)
    assert not proof.holds
    assert "mount/vms could not be tested: pve: No route to host" in proof.detail


def test_nas_stop_is_confirmed_by_an_io_error_on_a_soft_mount(machine: NasMachine) -> None:
    fault, site = stop_nas_file_server("nas"), site_with(machine)
    plan = planned(fault, site)
    machine.does("soft")
    fault.inject(site, plan)
    proof = fault.prove_active(site, plan)
    assert proof.holds
    assert proof.detail.startswith("mount/vms on pve fails: Input/output error; ")


@pytest.mark.extended
def test_stale_nfs_handle_fault_is_not_confirmed_when_a_mount_hangs_instead(
    machine: NasMachine,
) -> None:
    fault, site = unexport_nas_shares("nas"), site_with(machine)
    plan = planned(fault, site)
    fault.inject(site, plan)
    machine.does("soft")
    proof = fault.prove_active(site, plan)
    assert not proof.holds
    assert "mount/vms on pve hangs" in proof.detail


def test_stale_handle_fault_is_rejected_without_a_declared_mount(machine: NasMachine) -> None:
    with pytest.raises(Rejected, match=r"declares no mount from.*add mounts: {NAME: {host: HOST"):
        unexport_nas_shares("nas").plan(site_with(machine, mounts={}))
    assert machine.ran == []


@pytest.mark.extended(keep=1)
@pytest.mark.parametrize("make", [stop_nas_file_server, block_ports_on_nas])
@pytest.mark.parametrize("works", [True, False])
def test_outage_without_a_declared_mount_is_confirmed_at_the_server(machine, make, works):
    machine.exported(VMS, MEDIA)
    machine.connected("[::ffff:10.0.0.101]", "10.0.0.77")
    fault, site = make("nas"), site_with(machine, mounts={})
    plan = planned(fault, site)
    assert plan.blast_radius == ("shares/box",)
    if not works:
        machine.does("lie")
    fault.inject(site, plan)
    assert fault.prove_active(site, plan).holds is works
    fault.revert(site, plan)
    assert not fault.prove_lasting(site, plan).holds
    assert {host for host, _ in machine.ran} == {"nas"}


@pytest.mark.extended
def test_stop_is_not_confirmed_while_another_server_keeps_the_clients(machine):
    machine.exported(VMS)
    machine.connected("10.0.0.101")
    machine.does("other-server")
    fault, site = stop_nas_file_server("nas"), site_with(machine, mounts={})
    plan = planned(fault, site)
    fault.inject(site, plan)
    proof = fault.prove_active(site, plan)
    assert (proof.holds, proof.detail) == (False, "nas still serves 10.0.0.101")


@pytest.mark.parametrize(
    ("client", "port", "remedy"),
    [
        ("10.0.0.101", 445, "start a client"),
        ("10.0.0.77", 2049, "declare the machine at 10.0.0.77"),
    ],
)
def test_outage_without_a_known_client_is_rejected(machine, client, port, remedy):
    machine.connected(client, port=port)
    with pytest.raises(Rejected, match=f"connected to nas over NFS; {remedy}"):
        block_ports_on_nas("nas").plan(site_with(machine, mounts={}))


def test_stop_without_a_declared_mount_needs_every_export_to_be_saved(machine):
    machine.connected("10.0.0.101")
    machine.etc_exports = '"/export/vms"\\\n\t*(rw)\n/export/media/ *(ro)\n'
    with pytest.raises(Rejected, match=r"nas: /export/media2 is not listed in /etc/exports"):
        stop_nas_file_server("nas").plan(site_with(machine, mounts={}))


def test_connected_host_without_a_declared_mount_joins_the_blast_radius(machine):
    machine.connected("10.0.0.11", "10.0.0.101")
    vms = inventory().mounts["vms"]
    plan = block_ports_on_nas("nas").plan(site_with(machine, mounts={"vms": vms}))
    assert plan.blast_radius == ("mount/vms", "shares/box")


def test_stale_nfs_handle_fault_unexports_the_real_path_of_a_symlinked_export(
    machine: NasMachine, tmp_path: Path
) -> None:
    """exportfs names what it leads to, and a client may mount either."""
    (tmp_path / "tank").mkdir()
    (tmp_path / "link").symlink_to("tank")
    machine.exported(VMS, f"{tmp_path}/tank  *(ro)")
    mount = {"host": "pve", "path": "/mnt/vms", "server": "nas", "export": f"{tmp_path}/link"}
    (change,) = unexport_nas_shares("nas").changes(site_with(machine, mounts={"vms": mount}))
    assert isinstance(change, NfsUnexportStep)
    assert change.path == f"{tmp_path}/tank"


@pytest.mark.parametrize("make", ALL)
def test_nas_fault_is_rejected_when_a_mount_is_already_broken(
    machine: NasMachine, make: Callable[[str], NasFault]
) -> None:
    machine.exported(VMS)
    missing = (
        "does not export /export/media"
        if make is unexport_nas_shares
        else "mount/media on box is stale"
    )
    with pytest.raises(Rejected, match=missing):
        make("nas").plan(site_with(machine))


def test_nas_fault_is_rejected_when_a_client_lacks_the_timeout_program(machine: NasMachine) -> None:
    tool(machine.root, "timeout", "echo 'sh: 1: timeout: not found' >&2; exit 127")
    with pytest.raises(
        Rejected, match=r"the mounts on pve could not be tested: .*timeout: not found"
    ):
        block_ports_on_nas("nas").plan(site_with(machine))


def test_nas_stop_is_rejected_without_an_active_nfs_unit(machine: NasMachine) -> None:
    (machine.state / "nfs-server.service").write_text("inactive\n")
    with pytest.raises(Rejected, match=r"no active NFS server unit .*use the fault nas-block"):
        stop_nas_file_server("nas").plan(site_with(machine))


def test_nas_stop_is_rejected_when_an_export_is_not_in_etc_exports(machine: NasMachine) -> None:
    machine.etc_exports = "# by hand: exportfs 10.0.0.0/24:/export/media\n/export/vms *(rw)\n"
    with pytest.raises(Rejected, match="/export/media is not listed in /etc/exports"):
        stop_nas_file_server("nas").plan(site_with(machine))


def test_nas_firewall_fault_is_rejected_when_its_nftables_table_already_exists(
    machine: NasMachine,
) -> None:
    (machine.state / "table").touch()
    with pytest.raises(
        Rejected, match=r"nas-block cannot be injected on nas.* in its current state"
    ):
        block_ports_on_nas("nas").plan(site_with(machine))


def test_stale_nfs_handle_fault_unexports_only_the_exports_in_the_inventory(
    machine: NasMachine,
) -> None:
    fault, site = unexport_nas_shares("nas"), site_with(machine)
    fault.inject(site, planned(fault, site))
    assert machine.exports == [OTHER]
    unexported = [command for _, command in machine.ran if command.startswith("exportfs -u")]
    assert unexported == [
        "exportfs -u '*:/export/media'",
        "exportfs -u '[2001:db8::]/32:/export/media'",
        "exportfs -u '10.0.0.0/24:/export/vms'",
    ]


@pytest.mark.parametrize("root", ["fsid=0", "fsid=root"])
def test_nas_faults_resolve_client_paths_under_an_nfsv4_pseudo_root(
    machine: NasMachine, root: str
) -> None:
    """NFSv4 with a pseudo-root: ``mount nas:/vms`` is the server's ``/export/vms``."""
    top = f"/export  10.0.0.0/24(sync,{root},sec=sys,rw)"
    machine.exported(top, VMS, MEDIA, OTHER)
    machine.etc_exports = (
        f"/export 10.0.0.0/24(rw,{root})\n/export/vms *(rw)\n/export/media *(ro)\n"
    )
    mounts = {
        "vms": {"host": "pve", "path": "/mnt/vms", "server": "nas", "export": "/vms"},
        "media": {"host": "box", "path": "/mnt/media", "server": "nas", "export": "/media"},
    }
    site = site_with(machine, mounts=mounts)
    assert stop_nas_file_server("nas").plan(site).undo
    fault = unexport_nas_shares("nas")
    fault.inject(site, planned(fault, site))
    assert machine.exports == sorted([top, OTHER])


def test_nas_faults_reject_a_relative_export_without_a_pseudo_root(machine: NasMachine) -> None:
    mounts = {"vms": {"host": "pve", "path": "/mnt/vms", "server": "nas", "export": "/vms"}}
    for make in (unexport_nas_shares, stop_nas_file_server):
        with pytest.raises(Rejected, match="/vms"):
            make("nas").plan(site_with(machine, mounts=mounts))


@pytest.mark.extended(keep=1)
@pytest.mark.parametrize("text", ["rw'; reboot; '", 'x"}; reboot; {"', "$(reboot)", "rw`reboot`"])
def test_stale_nfs_handle_fault_rejects_export_options_with_shell_metacharacters(
    machine: NasMachine, text: str
) -> None:
    machine.exported(MEDIA, f"/export/vms  *({text.replace(' ', '')})")
    with pytest.raises(Rejected, match="an export that the drill could not restore"):
        unexport_nas_shares("nas").plan(site_with(machine))


@pytest.mark.extended(keep=1)
@pytest.mark.parametrize("make", ALL)
def test_nas_fault_plan_lists_one_manual_ssh_command_per_undo_step(
    machine: NasMachine, make: Callable[[str], NasFault]
) -> None:
    plan = make("nas").plan(site_with(machine))
    assert all(line.startswith("ssh root@10.0.0.20 ") for line in plan.manual_undo_commands)
    assert len(plan.manual_undo_commands) == len(plan.undo) > 0


@pytest.mark.extended(keep=1)
@pytest.mark.parametrize("make", ALL)
def test_nas_fault_still_counts_as_active_when_a_rebooted_client_has_no_mount(
    machine: NasMachine, monkeypatch: pytest.MonkeyPatch, make: Callable[[str], NasFault]
) -> None:
    """Its mount is not there, which alone proves nothing: the change must be there."""
    fault, site = make("nas"), site_with(machine)
    plan = planned(fault, site)
    fault.inject(site, plan)
    assert fault.prove_lasting(site, plan).holds
    gone = MountProbeResult(MountState.NOT_MOUNTED, "/mnt is on ext4")
    monkeypatch.setattr(nas_clients, "probe_mount", lambda _, mount: gone)
    assert not fault.prove_active(site, plan).holds
    assert fault.prove_lasting(site, plan).holds
    fault.revert(site, plan)
    proof = fault.prove_lasting(site, plan)
    assert not proof.holds
    assert "nas: the fault was undone early: " in proof.detail
