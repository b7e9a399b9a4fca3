"""The address of a card, as Proxmox VE writes it in a guest's configuration."""

from typing import Literal

import pytest

from blackstart.model.hypervisors.guest_network import NicAddressConfig, nic_address_config

MAC = "bc:24:11:00:00:01"
CARD = "virtio=BC:24:11:00:00:01,bridge=vmbr0,firewall=1"
OTHER = "virtio=BC:24:11:00:00:02,bridge=vmbr0"
LXC = "name=eth0,bridge=vmbr0,hwaddr=BC:24:11:00:00:01,type=veth"


@pytest.mark.parametrize(
    ("kind", "config", "expected"),
    [
        (
            "qemu",
            {"net0": CARD, "ipconfig0": "ip=dhcp"},
            NicAddressConfig(mode="dhcp", key="ipconfig0"),
        ),
        (
            "qemu",
            {"net0": CARD, "ipconfig0": "gw=192.0.2.1,ip=192.0.2.9/24"},
            NicAddressConfig(mode="static", address="192.0.2.9", key="ipconfig0"),
        ),
        (
            "qemu",
            {"net0": OTHER, "ipconfig0": "ip=dhcp", "net1": CARD, "ipconfig1": "ip=192.0.2.9/24"},
            NicAddressConfig(mode="static", address="192.0.2.9", key="ipconfig1"),
        ),
        (
            "qemu",
            {"net0": CARD, "ide2": "local:vm-101-cloudinit,media=cdrom"},
            NicAddressConfig(mode="dhcp", key="net0"),
        ),
        (
            "qemu",
            {"net0": CARD, "name": "cloudinit-test"},
            NicAddressConfig(mode="inside", key="net0"),
        ),
        (
            "qemu",
            {"net0": CARD, "ipconfig0": "ip6=auto"},
            NicAddressConfig(mode="inside", key="ipconfig0"),
        ),
        ("qemu", {"net0": OTHER, "ipconfig0": "ip=dhcp"}, NicAddressConfig(mode="no such card")),
        ("qemu", {}, NicAddressConfig(mode="no such card")),
        ("lxc", {"net0": f"{LXC},ip=dhcp"}, NicAddressConfig(mode="dhcp", key="net0")),
        ("lxc", {"net0": f"{LXC},ip=manual"}, NicAddressConfig(mode="inside", key="net0")),
        ("lxc", {"net0": LXC}, NicAddressConfig(mode="inside", key="net0")),
        (
            "lxc",
            {"net0": f"{LXC},ip=192.0.2.9/24"},
            NicAddressConfig(mode="static", address="192.0.2.9", key="net0"),
        ),
    ],
)
def test_dhcp_or_static_mode_of_a_nic_is_parsed_from_the_proxmox_guest_config(
    kind: Literal["qemu", "lxc"], config: dict[str, str], expected: NicAddressConfig
) -> None:
    assert nic_address_config(kind, config, MAC) == expected
