"""Describing a host: its wires, its boot entries and its mounts."""

import json
import struct
import subprocess
from ipaddress import ip_interface

import pytest

from blackstart.copies.twin import hardware, host, nvram
from blackstart.copies.twin.segments import NicVlan, segments_of
from blackstart.drivers import sections
from blackstart.drivers.sections import ScriptSectionOutput
from blackstart.errors import Unproven
from blackstart.observe.hoststate.model import MountedFilesystemState
from blackstart.observe.hoststate.subject_base import HostScriptOutput
from blackstart.observe.hoststate.subjects.mounts import MOUNTS
from tests.support.copies import twin_host

MACHINE = """uid 0
arch x86_64
MemTotal 8000000
MemAvailable 6000000
cpus 4
ssh 192.0.2.77 50000 ::ffff:192.0.2.10 2222"""
DEVICES = """
disk sda
sectors 2048000
serial
vendor ATA
model WDC WD40EFRX-68N
path /sys/devices/pci0000:00/0000:00:17.0/ata1/host0/target0:0:0/0:0:0:0
driver sd
driver ahci
ID_BUS ata
ID_MODEL WDC_WD40EFRX-68N32N0
ID_SERIAL_SHORT WD-1234

disk sdb
sectors 2048
path /sys/devices/platform/host3/session1/target3:0:0/3:0:0:0

disk sr0
sectors 2048

nic enp3s0
path /sys/devices/pci0000:00/0000:00:1c.0/0000:03:00.0
driver r8169
driver pcieport

member /sys/devices/pci0000:00/0000:00:17.0/ata1/host0/target0:0:0/0:0:0:0/block/sda/sda2
start 4096
sectors 100000
metadata 1.2
degraded 0"""


def link(name, kind=None, address=None, data=None, dynamic=False, **more):
    entry = {"family": "inet", "local": address, "prefixlen": 24, "scope": "global"}
    return {
        "ifindex": 2,
        "ifname": name,
        "flags": ["UP"],
        "link_type": "ether",
        "address": "52:54:00:00:00:01",
        "linkinfo": {"info_kind": kind, "info_data": data or {}},
        "addr_info": [entry | {"dynamic": dynamic}] if address else [],
        **more,
    }


def parse(machine=MACHINE):
    texts = {
        "machine": machine,
        "devices": DEVICES,
        "mounted": '{"blockdevices": [{"kname": "sda", "children": [{"mountpoint": "/"}]}]}',
        "links": json.dumps([link("enp3s0", address="192.0.2.10", dynamic=True)]),
        "routes": '[{"dst": "default", "gateway": "192.0.2.1", "dev": "enp3s0"}]',
    }
    return host.parse(
        {
            it.name: ScriptSectionOutput(tuple(texts.get(it.name, "").splitlines()))
            for it in host.SECTIONS
        }
    )


def test_host_parser_extracts_disks_nics_dhcp_lease_and_login_from_the_script_output():
    described = parse()
    (disk,), (nic,), (segment,) = described.disks, described.nics, described.segments
    assert (disk.driver, disk.model, disk.serial) == ("ahci", "WDC_WD40EFRX-68N32N0", "WD-1234")
    assert (disk.boot_rank, disk.raid_superblocks) == (1, (4104 * 512,))
    assert (nic.driver, nic.pci) == ("r8169", (3, 0, 0))
    assert (segment.lease, segment.router) == (ip_interface("192.0.2.10/24"), "192.0.2.1")
    assert described.login == host.SshConnectionAddresses("192.0.2.77", "192.0.2.10", 2222)
    assert described.efi is None


@pytest.mark.parametrize(
    ("machine", "reason"),
    [
        (MACHINE.replace("uid 0", "uid 1000"), "only root"),
        (f"{MACHINE}\ncontainer yes", "container"),
        (MACHINE.replace("8000000", "much"), "could not parse"),
    ],
)
def test_host_parser_raises_unproven_when_the_host_cannot_have_a_twin(machine, reason):
    with pytest.raises(Unproven, match=reason):
        parse(machine)


def test_host_description_scripts_run_without_errors_in_a_local_shell():
    wanted = [*host.SECTIONS[:3], *MOUNTS.sections]
    script = sections.build_script(wanted, "test")
    done = subprocess.run(["sh", "-s"], input=script, capture_output=True, text=True, check=True)
    answers = sections.split_output(wanted, "test", done.stdout, done.stderr)
    assert [it.error for it in answers.values()] == [None] * len(wanted)
    assert any(line.startswith("MemTotal ") for line in answers["machine"].lines)


def test_vlan_on_a_bridge_on_a_bond_is_mapped_to_both_physical_nics():
    links = [
        *(link(name, master="bond0") for name in ("eth0", "eth1")),
        link("eth2"),
        link("bond0", "bond", master="br0"),
        link("br0", "bridge"),
        link("br0.20", "vlan", "192.0.2.10", {"id": 20}, link="br0"),
        link("docker0", "bridge", "172.17.0.1"),
    ]
    (segment,) = segments_of(["eth0", "eth1", "eth2"], links, [], [])
    assert segment.wires == (NicVlan("eth0", 20), NicVlan("eth1", 20))


def test_segments_of_a_vlan_aware_bridge_get_their_tags_from_the_port_vlan_table():
    native = {"flags": ["PVID", "Egress Untagged"]}
    links = [
        link("eth0", master="vmbr0"),
        link("vmbr0", "bridge", "192.0.2.10", {"vlan_filtering": 1}),
        link("vmbr0.5", "vlan", "198.51.100.10", {"id": 5}, link="vmbr0"),
    ]
    vlans = [
        {"ifname": "eth0", "vlans": [{"vlan": 1, **native}, {"vlan": 2, "vlanEnd": 4094}]},
        {"ifname": "vmbr0", "vlans": [{"vlan": 1, **native}, {"vlan": 5}]},
    ]
    segments = segments_of(["eth0"], links, [], vlans)
    assert [it.wires for it in segments] == [(NicVlan("eth0", 0),), (NicVlan("eth0", 5),)]


def boot_entry(*nodes):
    path = b"".join(nodes) + b"\x7f\xff\4\0"
    return struct.pack("<IH", 1, len(path)) + "debian\0".encode("utf-16-le") + path + b"options"


def test_portable_uefi_boot_entry_drops_the_pci_path_and_keeps_the_partition():
    pci, partition = b"\1\1\6\0\0\x17", b"\4\1\x2a\0" + bytes(38)
    assert nvram.portable_entry(boot_entry(pci, partition)) == boot_entry(partition)
    assert nvram.portable_entry(boot_entry(pci)) is None
    assert nvram.portable_entry(b"\1") is None


def test_mount_parser_omits_docker_and_runtime_mounts():
    rows = (
        r"1 0 8:1 / /srv/my\040data rw - ext4 /dev/sda1 ro",
        "2 1 0:9 / /var/lib/docker/btrfs rw - btrfs /dev/sda2 rw",
        "3 1 0:9 / /run/user/0 rw - tmpfs tmpfs rw",
    )
    parsed = MOUNTS.parse(HostScriptOutput({"mounts": sections.ScriptSectionOutput(rows)}))
    expected = MountedFilesystemState(
        source="/dev/sda1",
        type="ext4",
        writable=False,
        device="sda1",
        failure="the kernel has made it read-only",
    )
    assert parsed == {"/srv/my data": expected}


@pytest.mark.parametrize(
    ("driver", "length"), [("megaraid_sas", 32), ("virtio_scsi", 32), ("uas", 20)]
)
def test_long_disk_serial_is_truncated_for_usb_but_kept_with_a_short_device_id_for_scsi(
    driver, length
):
    serial = "6d09466047a1b2002a3f5c1e0b7d4e91"
    described = twin_host.host(disks=[host.HostDisk("sda", 1 << 30, driver, serial=serial)])
    options = hardware.devices(described, [0]).arguments[-1].split(",")
    assert f"serial={serial[:length]}" in options
    assert (f"device_id={serial[:20]}" in options) is (length > 20)


def test_nvme_and_usb_by_id_paths_used_in_the_host_config_are_reported_as_missing_in_the_twin():
    nvme, usb, sata, unused, absent = (
        f"/dev/disk/by-id/{it}"
        for it in ("nvme-eui.0025", "usb-WD_1-0:0", "ata-A", "nvme-B", "nvme-C")
    )
    lines = [f"device {it}" for it in (nvme, usb, sata, unused)]
    lines += [f"configured {it}" for it in (nvme, usb, sata, absent)]
    assert hardware.lost_disk_names(parse("\n".join([MACHINE, *lines]))) == [nvme, usb]
