"""A node's address counts as saved only if a network manager or failover daemon sets it."""

import os
import re
import subprocess

import pytest

from blackstart.observe.collect.host.addresses import saved_address_section
from tests.support.sites.node_addresses import NAS_AT, inventory

ENTRY = f"2: eth0    inet {NAS_AT}/24 scope global secondary eth0"
INTERFACES, NETPLAN = "etc/network/interfaces", "etc/netplan/01.yaml"
NETWORKD, KEEPALIVED = "etc/systemd/network/lan.network", "etc/keepalived/keepalived.conf"


@pytest.mark.parametrize(
    ("path", "text", "answer"),
    [
        (INTERFACES, "iface eth0 inet static\n  address @/24", "yes"),
        (INTERFACES, "iface eth0 inet dhcp\n  up ip addr add @/24 dev eth0", "yes"),
        (NETPLAN, "      dhcp4: true\n      addresses: [@/24]", "yes"),
        (NETPLAN, "      addresses:\n        - @/24", "yes"),
        (NETWORKD, "[Network]\nDHCP=yes\nAddress=@/24", "yes"),
        ("etc/NetworkManager/system-connections/lan", "method=auto\naddress1=@/24", "yes"),
        ("etc/dhcpcd.conf", "static ip_address=@/24", "yes"),
        (KEEPALIVED, "virtual_ipaddress {\n    @/24\n}", "yes"),
        (KEEPALIVED, "virtual_ipaddress { @ }", "yes"),
        (KEEPALIVED, "    unicast_src_ip @", "no"),
        (INTERFACES, "iface eth0 inet dhcp\n#  address @/24", "no"),
        (NETWORKD, "[Network]\nDNS=@\nAddress=@1/24", "no"),
        ("etc/patroni/config.yml", "  connect_address: @:8008", "no"),
        ("etc/hosts", "@ nas", "no"),
        ("etc/rc.local", "ip addr add @/24 dev eth0", ""),
    ],
)
def test_saved_address(tmp_path, path, text, answer):
    file = tmp_path / path
    file.parent.mkdir(parents=True)
    file.write_text(text.replace("@", NAS_AT) + "\n")
    (tmp_path / "ip").write_text(f"#!/bin/sh\necho '{ENTRY}'\n")
    (tmp_path / "ip").chmod(0o755)
    script = saved_address_section(inventory(), "nas").line.replace("[ -O / ]", "true")
    script = re.sub(r"(?<= )(?=/(etc|usr|run|var|root|opt|proc)/)", str(tmp_path), script)
    environment = {"PATH": f"{tmp_path}:{os.environ['PATH']}"}
    result = subprocess.run(
        ["sh", "-c", script], capture_output=True, text=True, env=environment, check=False
    )
    assert (result.stdout.strip(), result.returncode) == (answer, 0 if answer else 1)
