"""The census of libvirt, Incus and network mounts, and the wait for undeclared guests."""

import subprocess
from contextlib import ExitStack
from dataclasses import replace
from types import SimpleNamespace

import pytest

from blackstart.drills.engine.undeclared import BOUND_S, wait_for_undeclared
from blackstart.drivers.base import CommandResult
from blackstart.drivers.hypervisor import DriverDependencies
from blackstart.drivers.sections import ScriptSectionOutput
from blackstart.errors import InventoryError, Unreachable
from blackstart.loader.inventory import parse
from blackstart.model.site.census import (
    NO_ADDRESS,
    ActiveUndeclaredGuest,
    UndeclaredHostWorkloads,
    UndeclaredSiteWorkloads,
    undeclared_keys,
    with_census_additions,
)
from blackstart.model.site.inventory import Inventory
from blackstart.model.snapshots.differences import compare
from blackstart.model.snapshots.facts import GuestFacts, Observed, SiteFacts
from blackstart.observe.collect import census as collecting
from blackstart.observe.collect.host import census as host_census
from blackstart.observe.collect.host.census import HostWorkloads
from blackstart.practice.simulation.world import SimulatedSiteState
from tests.support.checks.look_files import shown
from tests.support.sites.inventories import small_site
from tests.support.sites.simulated import site_of
from tests.support.sites.site_loader import Runner
from tests.support.vendors import incus_recordings, libvirt_recordings

QEMU = "qemu:///system"
MAC = "bc:24:11:00:00:01"


def seen(value):
    return Observed(source="test", value=value)


def lab(**changes):
    nodes = {"kvm1": {"address": "192.0.2.11"}, "nas": {"address": "192.0.2.20", "role": "nas"}}
    return Inventory.model_validate({"site": "lab", "domain": "lab.test", "nodes": nodes} | changes)


def census_of(monkeypatch, runner, inventory, *kinds):
    contents = HostWorkloads(seen(kinds), seen(()), None)
    monkeypatch.setattr(collecting, "read_contents", lambda *_, **__: contents)
    wires = DriverDependencies(inventory, runner, None, None, ExitStack())
    return collecting.take_census(wires, containers=False)


@pytest.mark.extended(keep=1)
@pytest.mark.parametrize("role", ["hypervisor", "host"])
def test_guest_discovery_finds_libvirt_domains_on_a_node_that_declares_no_api(
    monkeypatch, tmp_path, role
):
    inventory = lab(nodes={"kvm1": {"address": "192.0.2.11", "role": role}})
    runner = libvirt_recordings.recorded(tmp_path, libvirt_recordings.VERSIONS[0])
    whole = with_census_additions(inventory, census_of(monkeypatch, runner, inventory, QEMU))
    assert (whole.nodes["kvm1"].api, whole.nodes["kvm1"].role) == ("libvirt", "hypervisor")
    assert {"web", "held", "fleeting"} <= whole.guests.keys()
    assert not any(it.ssh or it.may_break for it in whole.guests.values())


def test_guest_discovery_adds_only_the_incus_instance_missing_from_the_inventory(
    monkeypatch, tmp_path
):
    inventory = incus_recordings.declared()
    census = census_of(monkeypatch, incus_recordings.recorded(tmp_path), inventory, "incus")
    assert undeclared_keys(with_census_additions(inventory, census)) == {
        "manual": f"{incus_recordings.NODE}/manual"
    }


@pytest.mark.extended
def test_guest_discovery_warns_of_unchecked_libvirt_guests_on_an_incus_node(monkeypatch, tmp_path):
    inventory = lab(nodes={"kvm1": {"address": "192.0.2.11", "api": "incus"}})
    runner = libvirt_recordings.recorded(tmp_path, libvirt_recordings.VERSIONS[0])
    problems = [
        it.problem for it in census_of(monkeypatch, runner, inventory, QEMU).gaps_of("kvm1")
    ]
    assert any("kvm1 also has libvirt guests" in it and "web" in it for it in problems)


def test_unreadable_mounts_of_a_guest_are_reported_as_missing_data_on_its_node(monkeypatch):
    def read(_runner, _inventory, host, **_):
        mounts = Observed(source="test", error="no answer") if host == "web" else seen(())
        return HostWorkloads(seen(()), mounts, None)

    web = {"vmid": 100, "kind": "qemu", "node": "kvm1", "address": "192.0.2.31", "mac": MAC}
    monkeypatch.setattr(collecting, "read_contents", read)
    wires = DriverDependencies(
        lab(guests={"web": {**web, "ssh": True}}), None, None, None, ExitStack()
    )
    census = collecting.take_census(wires, containers=False)
    assert [it.name for it in census.gaps_on("kvm1")] == ["mounts of web"]
    assert census.gaps_on("nas") == census.gaps_of("kvm1") == ()


def test_guest_discovery_reports_that_guests_of_an_unreachable_hypervisor_were_not_listed(
    monkeypatch,
):
    def run(host, *_, **__):
        raise Unreachable(f"{host}: the connection broke")

    census = census_of(monkeypatch, SimpleNamespace(run=run), lab(), QEMU)
    (gap,) = census.gaps_of("kvm1")
    assert gap.problem.startswith("the libvirt guests of kvm1 could not be listed")


@pytest.mark.parametrize(
    ("files", "expected"),
    [
        (["run/libvirt/libvirt-sock", "etc/libvirt/qemu/networks/default.xml"], []),
        (["run/libvirt/qemu/web.xml"], [QEMU]),
        (["etc/libvirt/lxc/web.xml", "bin/virsh"], ["lxc:///system"]),
        (["etc/libvirt/qemu/of-a-removed-libvirt.xml"], []),
        (["run/libvirt/virtqemud-sock"], [QEMU]),
    ],
)
def test_guest_discovery_detects_libvirt_only_on_a_host_that_may_have_domains(
    tmp_path, files, expected
):
    for name in files:
        (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / name).touch(0o755)
    script = host_census._LIBVIRT.replace(" /run/", " ./run/").replace(" /etc/", " ./etc/")
    done = subprocess.run(
        ["/bin/sh", "-c", script],
        cwd=tmp_path,
        env={"PATH": "bin"},
        capture_output=True,
        check=True,
    )
    assert done.stdout.decode().split() == expected


def test_network_mounts_are_found_in_fstab_and_in_the_mount_table():
    fstab = """\
nas:/media /mnt/media nfs defaults 0 0
//192.0.2.20/photos /mnt/photos cifs x-systemd.automount 0 0
nas:/old /mnt/old nfs noauto 0 0
nas:/declared /mnt/declared nfs defaults 0 0
"""
    mounted = (
        "/dev/sda1 / ext4 rw 0 0",
        "192.0.2.99:/iso /mnt/pve/iso nfs4 rw 0 0",
        "192.0.2.99:/iso/old /mnt/pve/iso/old nfs4 rw 0 0",
        "nas:/volume /var/lib/docker/volumes/a/_data nfs4 rw 0 0",
    )
    said = {
        "kinds": ScriptSectionOutput(),
        "mounted": ScriptSectionOutput(mounted),
        **shown({"/etc/fstab": fstab}),
    }
    entry = {"host": "kvm1", "path": "/mnt/declared", "server": "nas", "export": "/declared"}
    inventory = lab(mounts={"declared": entry})
    found = host_census.read_contents(
        Runner({"kvm1": said}), inventory, "kvm1", containers=False, timeout_s=5
    ).mounts.value
    assert {it.path: it.required for it in found} == {
        "/mnt/media": True,
        "/mnt/photos": False,
        "/mnt/pve/iso": True,
        "/mnt/pve/iso/old": False,
    }
    mounts = with_census_additions(
        inventory, UndeclaredSiteWorkloads(hosts={"kvm1": UndeclaredHostWorkloads(mounts=found)})
    ).mounts
    assert {name: (it.server, it.export, it.protocol) for name, it in mounts.items()} == {
        "declared": ("nas", "/declared", "nfs"),
        "kvm1-media": ("nas", "/media", "nfs"),
        "kvm1-photos": ("nas", "/photos", "smb"),
    }


def test_guest_discovery_gives_guests_with_clashing_or_empty_names_unique_names():
    names = {100: "Web", 101: "web", 102: "", 103: "nas", 104: "\x1b[2J"}
    guests = tuple(
        ActiveUndeclaredGuest(id=vmid, name=name, kind="qemu") for vmid, name in names.items()
    )
    whole = with_census_additions(
        lab(),
        UndeclaredSiteWorkloads(
            hosts={"kvm1": UndeclaredHostWorkloads(api="proxmox", guests=guests)}
        ),
    )
    assert list(whole.guests) == ["web", "web-101", "qemu-102", "nas-103", "2j"]
    assert whole.guests["web"].address == NO_ADDRESS
    assert whole.proxmox.token is None


def test_inventory_with_a_proxmox_node_is_rejected_without_an_api_token_or_ssh_login():
    text = "site: lab\ndomain: lab.test\nnodes: {pve1: {address: 192.0.2.11, api: proxmox}}\n"
    assert parse(text, "lab.yaml").proxmox.token is None
    with pytest.raises(InventoryError, match="no login is declared"):
        parse(f"{text}ssh: none\n", "lab.yaml")


def snapshot(status="running", address="192.0.2.31"):
    guest = GuestFacts(
        node=seen("a1"),
        status=seen(status),
        onboot=seen(True),
        config=seen({"net0": f"virtio={MAC},bridge=vmbr0"}),
        booted=seen(address is not None),
        interfaces=seen({MAC: (address,) if address else ()}),
    )
    runs = {"a1/900": seen("runs" if status == "running" else "does not run")}
    return SiteFacts(
        taken_at=0.0, undeclared_guest_states=runs, undeclared_guests={"a1/900": guest}
    )


@pytest.mark.parametrize(
    ("after", "paths"),
    [
        (snapshot(), []),
        (snapshot("stopped", None), ["undeclared/a1/900"]),
        (snapshot(address="192.0.2.32"), [f"undeclared/a1/900/inside/{MAC}"]),
        (snapshot(address=None), ["undeclared/a1/900/inside/booted"]),
    ],
)
def test_snapshot_diff_lists_an_undeclared_guest_that_stopped_or_changed_its_address(after, paths):
    assert [it.path for it in compare(snapshot(), after)] == paths


@pytest.mark.parametrize(("boots_s", "waited_s"), [(0, 0), (100, 100), (10**6, BOUND_S)])
def test_a_drill_waits_until_an_undeclared_guest_has_booted(boots_s, waited_s):
    site = site_of(SimulatedSiteState(small_site()))
    began = site.clock.monotonic()

    def facts():
        return snapshot() if site.clock.monotonic() - began >= boots_s else snapshot(address=None)

    runner = SimpleNamespace(run=lambda *_, **__: CommandResult(0, "qm 900\n", ""))
    wait_for_undeclared(replace(site, facts=facts, runner=runner), snapshot())
    assert site.clock.monotonic() - began == pytest.approx(waited_s, abs=6)
