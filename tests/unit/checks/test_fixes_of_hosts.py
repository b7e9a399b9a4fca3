"""A fix for a host's network or storage names the tools that this host has."""

import pytest

from tests.support.checks.look_files import Look

DEBIAN = {"unit_files -pve": ""}
FEDORA = {**DEBIAN, "kernels": "running 6.11.4-301.fc41.x86_64"}
VLAN = {"bridging": "[]"}
IFUPDOWN2 = {"file /etc/network/ifupdown2/ifupdown2.conf": "#"}
LOOSE = {"no file /usr/local/lib/systemd/network/50-pve-eno1.link": ""}
NAT = {"firewall": "current iptables:\ncurrent *nat\ncurrent -A POSTROUTING -o eno1 -j MASQUERADE"}
UFW = {"systemd +": "ufw.service exited enabled"}
UNORDERED = {"systemd": "networking.service exited enabled"}
EXPORTER = {"listening": "0016", "systemd +": "node_exporter.service running enabled"}


@pytest.mark.extended(keep=1)
@pytest.mark.parametrize(
    ("check", "parts", "printed", "absent"),
    [
        ("vlans_are_as_written", VLAN | DEBIAN, "from a console", "ifreload"),
        ("vlans_are_as_written", VLAN | IFUPDOWN2, "from a console", "ifdown"),
        ("bridge_ports_are_pinned", LOOSE | DEBIAN, "10-eno1.link", "pve-network"),
        ("bridge_ports_are_pinned", LOOSE, "pve-network-interface-pinning", "dracut"),
        ("bridge_ports_are_pinned", LOOSE | FEDORA, "rebuild the initrd", "update-initramfs"),
        ("no_network_change_is_staged", {"staged": "staged"}, "web interface", "netplan try"),
        ("arrays_are_declared", FEDORA | {"links": ""}, "rebuild the initrd", "update-initramfs"),
        ("settings_are_written", NAT | DEBIAN, "iptables-persistent", "dnf"),
        ("settings_are_written", NAT | FEDORA, "iptables-services", "apt "),
        ("settings_are_written", NAT | UFW, "before.rules", "iptables-persistent"),
        ("node_is_measured", EXPORTER, "node_exporter.service runs", "prometheus-"),
        ("network_mounts_wait_for_the_network", UNORDERED, "Before=network-online", "enable"),
        ("pools_have_their_disks", {"pools": "btrfs DEGRADED 0a"}, "btrfs-replace(8)", "{"),
    ],
)
def test_suggested_network_or_storage_fix_names_only_tools_installed_on_the_host(
    check: str, parts: dict[str, str], printed: str, absent: str
) -> None:
    verdict, said = Look("", check, "fail", parts).answer()
    assert verdict == "fail"
    assert printed in said
    assert absent not in said
