"""Guests of a libvirt host that would stay off with it: green, red, unproven."""

from __future__ import annotations

from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest

from blackstart.drivers.libvirt.domains import (
    ENDS,
    collect_domains,
    log_directory,
    parse_last_events,
)
from blackstart.drivers.sections import run
from blackstart.errors import Unproven
from blackstart.model.domain_needs import DomainRequirement
from blackstart.model.facts import Mount
from blackstart.model.host_boot import HostBootFacts
from blackstart.model.host_network import BridgePortVlans, Nic
from blackstart.model.inventory import Inventory
from blackstart.model.libvirt_guests import QEMU
from blackstart.model.observed import Observed, unknown_record
from blackstart.model.readiness import (
    Disk,
    DomainLogEvent,
    DomainLogEvents,
    DomainNic,
    Hook,
    LibvirtDomain,
    LibvirtFacts,
    LibvirtResource,
)
from tests.support.checks.check_runner import call, checks_in
from tests.support.checks.host_boots import well as well_host
from tests.support.checks.proxmox_cases import (
    Given,
    assert_red,
    assert_table_is_whole,
    mount,
    mounted,
    site,
)
from tests.support.invariants.drill_evidence import MACS, seen
from tests.support.sites.proxmox_site import readiness
from tests.unit.collect.local import LocalRunner
from tests.unit.drivers.test_libvirt import ANSWERS, UUID, Host

FILES = ("test_libvirt",)
OTHER = "8f2c1111-2222-4333-8444-555566667779"
NAS = "192.0.2.20:/export/images"


def domain(name: str = "box", uuid: str = UUID, **changes: Any) -> LibvirtDomain:
    well = LibvirtDomain(name=name, uuid=uuid, running=True, autostart=True, persistent=True)
    return well.model_copy(update=changes)


def disk(path: str = "/var/lib/libvirt/images/box.qcow2", **changes: Any) -> Disk:
    well = Disk(domain=UUID, kind="file", device="disk", target="vda", path=path)
    return well.model_copy(update=changes)


def inventory(**guest: Any) -> Inventory:
    """One libvirt host with one declared guest, beside a cluster of Proxmox VE."""
    box = {"node": "a1", "address": "192.0.2.61", "mac": MACS["box"], **guest}
    nodes = {"a1": {"address": "192.0.2.11", "api": "libvirt"}}
    whole = {"site": "home", "domain": "lab.test", "proxmox": {"token": "env:TOKEN"}}
    return Inventory.model_validate({**whole, "nodes": nodes, "guests": {"box": box}})


def network(name: str = "lan", **changes: Any) -> LibvirtResource:
    on = dict.fromkeys(("defined", "autostart", "active"), True)
    well = LibvirtResource(kind="network", name=name, domains=(UUID,), **on)
    return well.model_copy(update=changes)


def need(name: str = "/boot/guest", **changes: Any) -> DomainRequirement:
    well = DomainRequirement(
        domain=UUID, kind="path", name=name, real=name, role="kernel", exists=True
    )
    return well.model_copy(update=changes)


def hook(state: str = "runs", path: str = "/etc/libvirt/hooks/qemu") -> Hook:
    return Hook.model_validate({"path": path, "state": state, "interpreter": "/bin/sh"})


TAP = "fe:54:00:aa:bb:cc"
"""The MAC that libvirt gives the port of a card with 52:54:00:aa:bb:cc."""


def guest_card(
    *vlans: int, untagged: int | None = None, network: str = "", port: str = ""
) -> DomainNic:
    well = {"untagged": untagged, "network": network, "port": port}
    return DomainNic(domain=UUID, mac="52:54:00:aa:bb:cc", vlans=vlans, **well)


def boots(
    *vlans: int,
    untagged: int | None = None,
    aware: bool = True,
    default: int = 1,
    of_container: bool = False,
) -> dict[str, HostBootFacts]:
    """A host on whose bridge the guest's port passes these VLANs now."""

    def card(name: str, kind: str, **more: Any) -> Nic:
        well = {"master": "", "vlan_aware": False, "vlan_id": None, "errors": 0, "addresses": ()}
        return Nic(name=name, kind=kind, up=True, **(well | more))

    bridge = card("br0", "bridge", vlan_aware=aware, vlan_default=default)
    other = card("tap9", "tun", mac="fe:00:00:00:00:09", master="br0")
    own = ("veth", "62:1f:d9:f7:68:e3") if of_container else ("tun", TAP)
    port = card("vnet0", own[0], mac=own[1], master="br0")
    bridging = {
        "vnet0": BridgePortVlans(vlans=vlans, untagged=untagged),
        "tap9": BridgePortVlans(vlans=(7,), untagged=7),
    }
    facts = unknown_record(HostBootFacts, "ssh a1", "not asked").model_copy(
        update={
            "nics": seen((bridge, port, other), "ip addr"),
            "mounted": seen((), "/proc/self/mounts"),
            "bridge_port_vlans": seen(bridging, "bridge vlan show"),
        }
    )
    return {"a1": facts}


BOOTED, WENT_DOWN = 1_800_000_000.0, 1_799_990_000.0


def ended(reason: str, at: float, *, before: float | None = WENT_DOWN) -> DomainLogEvents:
    """A host that was off for hours, and the last line of the guest's log."""
    end = DomainLogEvent(at=at, reason=reason, line=f"shutting down, reason={reason}")
    return DomainLogEvents(booted_at=BOOTED, before=before, guests={"box": end})


RUNS_ON = ended("", BOOTED + 60)


def given(
    *domains: LibvirtDomain,
    disks: tuple[Disk, ...] = (disk(),),
    needed: tuple[LibvirtResource, ...] = (network(),),
    hooks: tuple[Hook, ...] = (hook(),),
    cards: tuple[DomainNic, ...] = (guest_card(),),
    scripts: tuple[str, ...] = (),
    ends: DomainLogEvents = RUNS_ON,
    needs: tuple[DomainRequirement, ...] = (need(),),
    **changes: Any,
) -> Given:
    """A host with these domains, one that is well by default."""
    facts = LibvirtFacts(
        domains=seen(domains or (domain(),), "virsh dominfo"),
        disks=seen(disks, "virsh domblklist"),
        needed=seen(needed, "virsh net-info"),
        hooks=seen(hooks, "/etc/libvirt/hooks/qemu"),
        nics=seen(cards, "virsh dumpxml"),
        vlan_scripts=seen(scripts, "grep vlan"),
        needs=seen(needs, "virsh dumpxml"),
        ends=seen(ends, "/var/log/libvirt/qemu"),
    )
    on_nas: tuple[Mount, ...] = (
        mount("/", "/dev/sda1"),
        mount("/mnt/nas", NAS, "nfs4"),
    )
    return (
        site(
            hypervisor_and_bmc_facts=readiness(libvirt={"a1": facts}),
            libvirt_host="a1",
            inventory=inventory(),
            facts=mounted(*on_nas),
            host_boot_facts=boots(1, untagged=1),
        )
        | changes
    )


START, IMAGES = "domains_start_with_their_host", "images_are_on_the_host_itself"
THERE, NETWORKS = "images_are_there", "networks_and_pools_start_before_their_domains"
AGAIN, OFF = "guests_that_ran_run_again", domain(running=False)
HOOKS, VLANS = "hooks_of_domains_can_run", "guests_get_their_vlans_again"
RED: list[tuple[str, Given, str]] = [
    (
        THERE,
        given(needs=(need("/base", role="backing file", of_drive=True, exists=False),)),
        "^box would not start without the backing file /base.*virsh edit box",
    ),
    (
        IMAGES,
        given(needs=(need("/mnt/nas/kernel"),)),
        "^guest box would start from /mnt/nas/kernel",
    ),
    (
        "needs_of_domains_are_there",
        given(needs=(need(exists=False),)),
        "^box would not start: the kernel /boot/guest is missing.*virsh edit box",
    ),
    (
        "needs_of_domains_are_there",
        given(
            *(domain(), domain("pet", OTHER)),
            needs=tuple(need("1:2", kind="usb", role="stick", domain=it) for it in (UUID, OTHER)),
        ),
        "^pet would not start: box also uses the stick 1:2",
    ),
    (
        "needs_of_domains_come_back",
        given(needs=(need("/tmp/kernel"),), host_boot_facts={"a1": well_host()}),
        "^box would not start at boot: the kernel /tmp/kernel is in /tmp",
    ),
    (
        "needs_of_domains_come_in_order",
        given(needs=(need("/dev/sdb"),)),
        "may be a different device",
    ),
    *(
        (
            VLANS,
            given(host_boot_facts=boots(9, untagged=9), hooks=(hook(state),), scripts=(script,)),
            "^box loses VLAN 9 ",
        )
        for state in ("skipped", "broken")
        for script in (hook().path, "/etc/libvirt/hooks/called-by-it.sh")
    ),
    (
        NETWORKS,
        given(needed=(network(autostart=False, active=False),)),
        "virsh net-autostart lan; virsh net-start lan",
    ),
    (START, given(domain(autostart=False)), "box would stay off.*virsh autostart box"),
    (START, given(domain(autostart=False, running=False)), "box would stay off"),
    (
        START,
        given(domain(), domain("pet", OTHER, autostart=False)),
        "^pet would stay off",
    ),
    (START, given(domain(autostart=False, persistent=False)), "virsh define"),
    (
        IMAGES,
        given(disks=(disk("/mnt/nas/box.qcow2"),)),
        rf"box would start from /mnt/nas/box.qcow2 \({NAS}\)",
    ),
    (IMAGES, given(disks=(disk("rbd/box", kind="network"),)), r"rbd/box \(network\)"),
    (START, given(domain("my box", autostart=False)), f"virsh autostart {UUID}"),
    (THERE, given(disks=(disk(exists=False),)), "^box would not start without /var/lib.*box.qcow2"),
    (
        NETWORKS,
        given(needed=(network("my lan", autostart=False),)),
        "^box would not start: the network my lan has no autostart.*net-autostart 'my lan'",
    ),
    (NETWORKS, given(needed=(network(defined=False),)), r"lan is not defined.*net-define"),
    (NETWORKS, given(needed=(network(active=False),)), "lan is not active.*net-start lan"),
    (NETWORKS, given(needed=(network(kind="pool", autostart=False),)), "pool-autostart lan"),
    (
        VLANS,
        given(host_boot_facts=boots(100, untagged=100)),
        "^box loses VLAN 100 at its next start: it was set on vnet0 by hand.*virsh edit box  # "
        "add <vlan><tag id='100'/></vlan> to the interface with MAC 52:54:00:aa:bb:cc",
    ),
    (
        VLANS,
        given(host_boot_facts=boots(1, 10, 20, untagged=1)),
        "loses VLAN 10, 20 .*<vlan trunk='yes'><tag id='1' nativeMode='untagged'/><tag id='10'/>",
    ),
    (
        VLANS,
        given(cards=(guest_card(10, 20),), host_boot_facts=boots(10, 20, untagged=20)),
        "loses VLAN 20 ",
    ),
    (
        VLANS,
        given(host_boot_facts=boots(*range(1, 4095), untagged=1)),
        "loses VLAN 2-4094 .*a <tag> for",
    ),
    (
        VLANS,
        given(
            cards=(guest_card(port="vnet0"),),
            host_boot_facts=boots(1, 20, untagged=1, of_container=True),
        ),
        "^box loses VLAN 20 at its next start: it was set on vnet0 by hand",
    ),
    (
        AGAIN,
        given(OFF, ends=ended("shutdown", WENT_DOWN - 60)),
        r"^box is off and was running until its host went down \(shutting down.*virsh start box",
    ),
    (AGAIN, given(OFF, ends=ended("", WENT_DOWN - 9e6)), "was running when its host went down"),
    (AGAIN, given(OFF, ends=ended("crashed", BOOTED + 60)), "has crashed since the boot"),
    (HOOKS, given(hooks=(hook("skipped"),)), r"hooks/qemu is not executable.*chmod \+x"),
    (HOOKS, given(hooks=(hook("missing"),)), "is a broken link"),
    (
        HOOKS,
        given(hooks=(hook(), hook("broken", "/x"))),
        "^hook /x cannot be executed.*no guest would start",
    ),
]


@pytest.mark.parametrize(("name", "case", "told"), RED)
def test_libvirt_check_fails_for_a_guest_that_would_stay_off_after_a_host_reboot(
    name: str, case: Given, told: str
) -> None:
    assert_red(FILES, name, case, told)


def test_every_libvirt_check_has_a_failing_case() -> None:
    assert_table_is_whole(FILES, {name for name, _, _ in RED})


@pytest.mark.parametrize(
    "case",
    [
        given(),
        given(domain(), domain("old", OTHER, running=False, autostart=False)),
        given(domain(autostart=False), inventory=inventory(running=False)),
        given(disks=(disk("/mnt/nas/optional.iso", device="cdrom"),)),
        given(needs=(need(domain=OTHER, exists=False), need("/mnt/nas"))),
        given(disks=(disk("/mnt/nasty/box.qcow2"), disk("/dev/vg0/box", kind="block"))),
        given(disks=(disk(), disk("/old.iso", domain=OTHER, exists=False))),
        given(needed=(network(), network("lab", autostart=False, domains=(OTHER,)))),
        given(needed=(network("lab", autostart=False, domains=()),)),
        given(domain(running=False), inventory=inventory(running=False), hooks=(hook("broken"),)),
    ],
)
def test_libvirt_checks_pass_on_healthy_configurations(case: Given) -> None:
    for check in checks_in(*FILES).values():
        call(check, case)


@pytest.mark.parametrize(
    "case",
    [
        given(host_boot_facts=boots(100, untagged=100, default=100)),
        given(host_boot_facts=boots(default=0)),
        given(cards=(guest_card(100, untagged=100),), host_boot_facts=boots(100, untagged=100)),
        given(cards=(guest_card(100, untagged=100),)),  # written since it was started
        given(cards=(guest_card(1, 10, 20, untagged=1),), host_boot_facts=boots(1, 10, untagged=1)),
        given(cards=()),  # the port of something else, such as a VPN
        given(
            cards=(guest_card(port="vnet0"),),
            host_boot_facts=boots(1, untagged=1, of_container=True),
        ),
    ],
)
def test_libvirt_vlan_check_passes_when_vlans_are_persistent(case: Given) -> None:
    call(checks_in(*FILES)[VLANS], case)


@pytest.mark.parametrize(
    "case",
    [
        given(OFF, ends=ended("shutdown", WENT_DOWN - 9e5)),
        given(OFF, ends=ended("shutdown", BOOTED + 60)),
        given(OFF, ends=ended("migrated", WENT_DOWN - 60)),
        given(OFF, ends=ended("crashed", WENT_DOWN - 9e5)),
        given(OFF, ends=ended("", WENT_DOWN - 60), inventory=inventory(running=False)),
        given(domain("new", running=False), ends=ended("", WENT_DOWN - 60)),
        given(ends=ended("shutdown", WENT_DOWN - 60)),
    ],
)
def test_libvirt_restart_check_passes_a_guest_that_was_shut_down_deliberately(case: Given) -> None:
    call(checks_in(*FILES)[AGAIN], case)


def test_stopped_libvirt_guest_is_unproven_without_the_previous_boot_journal() -> None:
    case = given(OFF, ends=ended("shutdown", WENT_DOWN - 60, before=None))
    with pytest.raises(Unproven, match="whether these guests were running then: box"):
        call(checks_in(*FILES)[AGAIN], case)


def test_libvirt_vlan_check_is_skipped_for_hook_managed_or_plain_bridges() -> None:
    by_hand = boots(100, untagged=100)
    hooked = given(host_boot_facts=by_hand, scripts=("/etc/libvirt/hooks/qemu.d/vlans",))
    plain = given(host_boot_facts=boots(1, untagged=1, aware=False))
    for case, said in (
        (hooked, "VLANs are set by .*qemu.d/vlans"),
        (plain, "no guest is on a VLAN-aware"),
    ):
        with pytest.raises(pytest.skip.Exception, match=said):
            call(checks_in(*FILES)[VLANS], case)
    with pytest.raises(Unproven, match="whether the libvirt network lan sets VLANs"):
        call(
            checks_in(*FILES)[VLANS],
            given(host_boot_facts=by_hand, cards=(guest_card(network="lan"),)),
        )


def test_libvirt_vlan_check_is_unproven_when_guest_nics_are_unreadable() -> None:
    case = given(host_boot_facts=boots(1, 20, untagged=1, of_container=True))
    seen_there = case["hypervisor_and_bmc_facts"].libvirt["a1"]
    lost = Observed(source="virsh dumpxml", error="no answer")
    unread_cards = seen_there.model_copy(update={"nics": lost})
    case["hypervisor_and_bmc_facts"] = readiness(libvirt={"a1": unread_cards})
    with pytest.raises(Unproven, match="no answer"):
        call(checks_in(*FILES)[VLANS], case)


def test_libvirt_image_check_is_unproven_for_storage_pool_volumes() -> None:
    with pytest.raises(Unproven, match="storage pool volumes"):
        call(checks_in(*FILES)[IMAGES], given(disks=(disk("box", kind="volume"),)))


def test_libvirt_image_check_is_unproven_without_permission_to_see_the_file() -> None:
    with pytest.raises(Unproven, match="no permission to inspect /var/lib"):
        call(checks_in(*FILES)[THERE], given(disks=(disk(exists=None),)))


def test_libvirt_checks_are_unproven_when_domains_are_unreadable() -> None:
    nothing = unknown_record(LibvirtFacts, "virsh", "no answer")
    for domains in ({}, {"a1": nothing}):
        case = given(hypervisor_and_bmc_facts=readiness(libvirt=domains))
        for check in checks_in(*FILES).values():
            with pytest.raises(Unproven):
                call(check, case)


class TestLook:
    """What the checks are told, read from virsh."""

    def test_libvirt_disk_paths_are_collected_with_symlinks_resolved(self, tmp_path: Path) -> None:
        (tmp_path / "nas").mkdir()
        (tmp_path / "images").symlink_to(tmp_path / "nas")
        (tmp_path / "nas/my web.qcow2").touch()
        table = " Type Device Target Source\n-----\n"
        table += f" file   disk     vda      {tmp_path}/images/my web.qcow2\n"
        table += " file   cdrom    sda      -\n network disk vdb rbd/web\n\n"
        host = Host(tmp_path, ANSWERS | {"domblklist": table})
        facts = collect_domains(host, "kvm1")
        assert facts.domains.value == (domain("web"),)
        assert facts.disks.value == (
            disk(f"{tmp_path}/nas/my web.qcow2"),
            disk("rbd/web", kind="network", target="vdb"),
        )

    @pytest.mark.parametrize("broken", ["list", "dominfo", "domblklist"])
    def test_virsh_error_is_reported_rather_than_read_as_an_empty_list(
        self, tmp_path: Path, broken: str
    ) -> None:
        host = Host(tmp_path, ANSWERS)
        (tmp_path / f"{broken}.error").write_text("error: failed to connect to the hypervisor")
        facts = collect_domains(host, "kvm1")
        errors = [str(it.error) for it in (facts.domains, facts.disks) if not it.known]
        assert errors
        assert all("failed to connect" in error for error in errors)
        assert len(errors) == (2 if broken == "list" else 1)

    def test_missing_field_in_virsh_output_is_reported_as_an_error(self, tmp_path: Path) -> None:
        host = Host(tmp_path, ANSWERS | {"dominfo": "Id: 1\nUUID: x\n"})
        assert "the output of virsh has no field 'Name'" in str(
            collect_domains(host, "kvm1").domains.error
        )

    def test_vlan_tags_of_libvirt_nics_are_read_from_the_domain_xml(self, tmp_path: Path) -> None:
        """As virsh prints them; what is below <metadata> or a disk is no card."""
        xml = """\
<domain type='kvm' id='3'>
  <devices>
    <disk type='file' device='disk'>
      <target dev='vda' bus='virtio'/>
    </disk>
    <interface type='bridge'>
      <mac address='52:54:00:aa:bb:cc'/>
      <source bridge='br0'/>
      <vlan trunk='yes'>
        <tag id='100' nativeMode='untagged'/>
        <tag id='10'/>
      </vlan>
      <model type='virtio'/>
    </interface>
    <interface type='network'>
      <mac address='52:54:00:aa:bb:cd'/>
      <source network='default'/>
    </interface>
  </devices>
</domain>
"""
        answers = ANSWERS | {"dumpxml": xml, "net-list": "", "pool-list": ""}
        facts = collect_domains(Host(tmp_path, answers), "kvm1")
        assert facts.nics.value == (
            guest_card(100, 10, untagged=100),
            guest_card(network="default").model_copy(update={"mac": "52:54:00:aa:bb:cd"}),
        )
        assert facts.vlan_scripts.known

    def test_last_start_or_shutdown_of_a_libvirt_guest_is_read_from_its_qemu_log(
        self, tmp_path: Path
    ) -> None:
        """As libvirt writes them, between those of QEMU."""
        (tmp_path / "my web.log").write_text(
            "2026-04-12 20:00:00.100+0000: starting up libvirt version: 9.0.0, qemu version: 7.2\n"
            "char device redirected to /dev/pts/1 (label charserial0)\n"
            "2026-04-12 21:40:00.500+0000: shutting down, reason=crashed\n"
        )
        (tmp_path / "new.log").write_text("2026-04-12 20:00:00.100+0000: starting up libvirt\n")
        (tmp_path / "empty.log").touch()
        asked = ENDS[QEMU]
        section = replace(asked, line=asked.line.replace(log_directory(QEMU), str(tmp_path)))
        answer = run(LocalRunner(), "here", [section], timeout_s=60)["guest_ends"]
        found = parse_last_events("log", answer).value
        assert found is not None
        assert {name: end.reason for name, end in found.guests.items()} == {
            "my web": "crashed",
            "new": "",
        }
        assert found.guests["my web"].at == 1776030000.5
        assert found.booted_at > 1e9
