"""The topology of libvirt: its seeds agree with it and with its inventory."""

import re
import subprocess
import xml.etree.ElementTree as ET
from pathlib import Path

import pytest

from blackstart.loader.inventory import load
from blackstart.practice.rack import pki, seed
from blackstart.practice.rack.seed import base
from blackstart.practice.rack.seed import dns as zones
from blackstart.practice.rack.topology import LIBVIRT, RackGuest
from tests import programs
from tests.support.common.privileges import need_namespaces
from tests.support.paths import ROOT

INVENTORY = load(ROOT / "inventory/rack-libvirt.yaml")
HOSTS = tuple(it for it in LIBVIRT.machines if it.role == "libvirt")


@pytest.fixture(scope="module")
def composed(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """The seeds of all machines, in a directory per machine."""
    need_namespaces("mount")
    if lacking := programs.without("mkfs.ext4", "debugfs"):
        pytest.skip(lacking)
    directory = tmp_path_factory.mktemp("seeds")
    pki.generate_secrets(directory / "secrets", LIBVIRT)
    for machine in LIBVIRT.machines:
        seed.compose(LIBVIRT, machine, directory / "secrets", directory / machine.name)
    return directory


class TestInventory:
    """It is written by hand, as an owner's is."""

    def test_libvirt_inventory_declares_the_machines_of_the_topology(self) -> None:
        assert (INVENTORY.site, INVENTORY.domain, INVENTORY.rack) == (
            *(LIBVIRT.site, LIBVIRT.domain, LIBVIRT.name),
        )
        assert {(name, it.address, it.api) for name, it in INVENTORY.nodes.items()} == {
            (it.name, it.address, "libvirt" if it.role == "libvirt" else None)
            for it in LIBVIRT.machines
        }

    def test_libvirt_inventory_declares_the_guests_of_the_topology(self) -> None:
        assert {(name, it.node, it.address, it.mac) for name, it in INVENTORY.guests.items()} == {
            (it.name, it.node, it.address, it.mac) for it in LIBVIRT.guests
        }

    def test_libvirt_inventory_has_the_dns_names_and_virtual_ip_of_the_topology(self) -> None:
        assert INVENTORY.dns is not None
        told = {name: str(*it.addresses) for name, it in INVENTORY.dns.names.items()}
        assert told == {
            f"{name}.{LIBVIRT.domain}": str(address)
            for name, address in zones.addresses(LIBVIRT).items()
            if not name.endswith("-bmc")
        }
        (gateway,) = INVENTORY.virtual_addresses.values()
        assert gateway.address == LIBVIRT.shared
        assert {*gateway.held_by} == {it.name for it in LIBVIRT.guests if it.role == "router"}


@pytest.mark.parametrize("guest", LIBVIRT.guests, ids=lambda guest: guest.name)
def test_each_libvirt_domain_refers_to_an_existing_disk(composed: Path, guest: RackGuest) -> None:
    """On its host's data disk, or on the export that the host mounts there."""
    definition = ET.parse(composed / guest.node / f"root/etc/libvirt/lxc/{guest.name}.xml")
    sources = [it.attrib["dir"] for it in definition.iterfind(".//filesystem/source")]
    (disk,) = (it for it in sources if it.endswith(".raw"))
    places = {
        f"{base.DATA_MOUNT['libvirt']}/": composed / guest.node / "data",
        "/mnt/nas/vms/": composed / "nas1/data/vms",
    }
    (held,) = (root / disk.removeprefix(at) for at, root in places.items() if disk.startswith(at))
    assert held.is_file()
    assert disk.startswith("/mnt/nas/") is (guest.store == "nas")
    hostname = ["debugfs", "-R", "cat /upper/etc/hostname", held]
    read = subprocess.run(hostname, capture_output=True, text=True, check=True, timeout=60)
    assert read.stdout == f"{guest.name}\n"


def test_redundant_guests_are_placed_on_different_hosts(composed: Path) -> None:
    for role in ("router", "app"):
        assert len({it.node for it in LIBVIRT.guests if it.role == role}) == len(HOSTS)
    for host in HOSTS:
        links = (composed / host.name / "root/etc/libvirt/lxc/autostart").iterdir()
        assert {it.stem for it in links} == {it.name for it in LIBVIRT.guests_of(host.name)}


def test_libvirt_host_bridge_has_vlan_filtering_enabled(composed: Path) -> None:
    text = (composed / "kvm1/root/etc/network/interfaces").read_text()
    assert re.search(r"^iface br0 inet static$.*bridge_vlan_aware yes$", text, re.M | re.S)


def test_a_nas_without_a_cluster_has_no_quorum_device(composed: Path) -> None:
    wanted = composed / "nas1/root/etc/systemd/system/multi-user.target.wants"
    assert {it.name for it in wanted.iterdir()} == {"nfs-server.service"}
    assert "votes=1\n" in (composed / "nas1/root/etc/blackstart-rack/site").read_text()
