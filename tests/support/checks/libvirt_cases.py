"""Cases for the checks of libvirt guests."""

from typing import Any

from blackstart.model.hosts.boot import HostBootFacts
from blackstart.model.hosts.network import BridgePortVlans, Nic
from blackstart.model.hypervisors.domain_needs import LibvirtDomainRequirement
from blackstart.model.site.inventory import Inventory
from blackstart.model.snapshots.facts import Mount
from blackstart.model.snapshots.readiness import (
    LibvirtDomain,
    LibvirtDomainDisk,
    LibvirtDomainNic,
    LibvirtFacts,
    LibvirtHook,
    LibvirtLogEvent,
    LibvirtLogEvents,
    LibvirtResource,
)
from blackstart.model.values.observed import unknown_record
from tests.support.checks.host_boots import well as well_host
from tests.support.checks.proxmox_cases import Given, mount, mounted, site
from tests.support.invariants.drill_evidence import MACS, seen
from tests.support.sites.proxmox_site import readiness
from tests.support.vendors.fake_virsh import UUID

OTHER = "8f2c1111-2222-4333-8444-555566667779"
NAS = "192.0.2.20:/export/images"


def domain(name: str = "box", uuid: str = UUID, **changes: Any) -> LibvirtDomain:
    well = LibvirtDomain(name=name, uuid=uuid, running=True, autostart=True, persistent=True)
    return well.model_copy(update=changes)


def disk(path: str = "/var/lib/libvirt/images/box.qcow2", **changes: Any) -> LibvirtDomainDisk:
    well = LibvirtDomainDisk(domain=UUID, kind="file", device="disk", target="vda", path=path)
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


def need(name: str = "/boot/guest", **changes: Any) -> LibvirtDomainRequirement:
    well = LibvirtDomainRequirement(
        domain=UUID, kind="path", name=name, real=name, role="kernel", exists=True
    )
    return well.model_copy(update=changes)


def hook(state: str = "runs", path: str = "/etc/libvirt/hooks/qemu") -> LibvirtHook:
    return LibvirtHook.model_validate({"path": path, "state": state, "interpreter": "/bin/sh"})


TAP = "fe:54:00:aa:bb:cc"
"""The MAC that libvirt gives the port of a card with 52:54:00:aa:bb:cc."""


def guest_card(
    *vlans: int, untagged: int | None = None, network: str = "", port: str = ""
) -> LibvirtDomainNic:
    well = {"untagged": untagged, "network": network, "port": port}
    return LibvirtDomainNic(domain=UUID, mac="52:54:00:aa:bb:cc", vlans=vlans, **well)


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


def ended(reason: str, at: float, *, before: float | None = WENT_DOWN) -> LibvirtLogEvents:
    """A host that was off for hours, and the last line of the guest's log."""
    end = LibvirtLogEvent(at=at, reason=reason, line=f"shutting down, reason={reason}")
    return LibvirtLogEvents(booted_at=BOOTED, before=before, guests={"box": end})


RUNS_ON = ended("", BOOTED + 60)


def given(
    *domains: LibvirtDomain,
    disks: tuple[LibvirtDomainDisk, ...] = (disk(),),
    needed: tuple[LibvirtResource, ...] = (network(),),
    hooks: tuple[LibvirtHook, ...] = (hook(),),
    cards: tuple[LibvirtDomainNic, ...] = (guest_card(),),
    scripts: tuple[str, ...] = (),
    ends: LibvirtLogEvents = RUNS_ON,
    needs: tuple[LibvirtDomainRequirement, ...] = (need(),),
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
        "start and autostart the libvirt network lan",
    ),
    (START, given(domain(autostart=False)), "box would stay off.*virsh autostart box"),
    (START, given(domain(autostart=False, running=False)), "box would stay off"),
    (
        START,
        given(domain(), domain("pet", OTHER, autostart=False)),
        "^pet would stay off",
    ),
    (START, given(domain(autostart=False, persistent=False)), "define the transient domain"),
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
        "^box would not start: the network my lan has no autostart.*autostart the libvirt",
    ),
    (NETWORKS, given(needed=(network(defined=False),)), r"lan is not defined.*define the"),
    (NETWORKS, given(needed=(network(active=False),)), "lan is not active.*start the"),
    (
        NETWORKS,
        given(needed=(network(kind="pool", autostart=False),)),
        "autostart the libvirt pool lan",
    ),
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
    (HOOKS, given(hooks=(hook("skipped"),)), r"hooks/qemu is not executable.*chmod a\+x"),
    (HOOKS, given(hooks=(hook("missing"),)), "is a broken link"),
    (
        HOOKS,
        given(hooks=(hook(), hook("broken", "/x"))),
        "^hook /x cannot be executed.*no guest would start",
    ),
]
