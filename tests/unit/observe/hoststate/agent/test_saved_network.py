"""The agent reports edits of network and WireGuard files that are not yet in effect."""

import json
import os

import pytest

from blackstart.observe.hoststate.agent.saved_network import compare_interfaces, compare_wireguard
from blackstart.observe.hoststate.agent.saved_settings import BOOT_MARKER
from blackstart.observe.hoststate.model import UnsavedChange

UNITS = "/etc/systemd/system/multi-user.target.wants"
INTERFACES, WG_FILE = "/etc/network/interfaces", "/etc/wireguard/wg0.conf"
ROUTE_SCRIPT = "/etc/network/if-up.d/route"
STANZA = "iface eth0 inet static\n address 192.0.2.10/24\n"
ROUTES = [
    {"dev": "eth1", "gateway": "10.0.0.1"},
    {"dev": "eth0"},
    {"dev": "eth0", "gateway": "192.0.2.1"},
]
LINKS = [
    {"ifname": "eth0", "mtu": 1500, "addr_info": [{}, {"local": "192.0.2.10", "prefixlen": 24}]},
    {"ifname": "eth1", "mtu": 1500},
]
TUNNEL = """[Interface]
Address = 10.8.0.1/24
ListenPort = 51820
PrivateKey = secret-1
[Peer]
PublicKey = AbCdEfGhIj=
PresharedKey = secret-2
"""
KEY_VALUES = ("the one that its peers know", "another one")


@pytest.fixture(autouse=True)
def _configure_network(host):
    """Boot long ago with ifupdown and a WireGuard tunnel."""
    os.utime(host.write(BOOT_MARKER), (1, 1))
    host.write(f"{UNITS}/networking.service")
    host.write(ROUTE_SCRIPT, "ip route add default via 192.0.2.1\n")
    host.write(f"{UNITS}/wg-quick@wg0.service")
    host.install(
        "ip",
        f"""case "$*" in
            "-j -4 route show default") echo '{json.dumps(ROUTES)}';;
            "-j -4 address") echo '{json.dumps(LINKS)}';;
            "-4 address show wg0") echo 'inet 10.8.0.1/24 scope global wg0';;
        esac""",
    )
    host.install("wg", f"""case "$*" in "showconf wg0") echo '{TUNNEL}';; pubkey) cksum;; esac""")


def summarize(changes):
    parsed = map(UnsavedChange.model_validate, changes)
    return [(change.setting, change.now, change.at_boot) for change in parsed]


@pytest.mark.parametrize(
    ("line", "changes"),
    [
        ("gateway 10.0.0.1", [("the gateway of eth0", "192.0.2.1", "10.0.0.1")]),
        ("mtu 9000", [("the MTU of eth0", "1500", "9000")]),
        ("mtu 0", []),
        ("mtu auto", []),
    ],
)
def test_edited_stanza_is_compared_with_its_own_interface(host, line, changes):
    host.write(INTERFACES, f"{STANZA} {line}\n")
    assert summarize(compare_interfaces()) == changes


@pytest.mark.parametrize(
    ("is_linked", "servers", "is_reported"),
    [
        (True, "192.0.2.53", True),
        (True, "192.0.2.53 192.0.2.1", False),
        (False, "192.0.2.53", False),
    ],
)
def test_name_servers_count_only_if_all_change_and_resolv_conf_is_generated(
    host, is_linked, servers, is_reported
):
    if is_linked:
        host.link("/etc/resolv.conf", "/run/resolv.conf")
    host.write("/run/resolv.conf" if is_linked else "/etc/resolv.conf", "nameserver 192.0.2.1\n")
    host.write(INTERFACES, f"{STANZA} dns-nameservers {servers}\n")
    change = ("the name server", "192.0.2.1", "192.0.2.53")
    assert summarize(compare_interfaces()) == ([change] if is_reported else [])


def test_files_of_a_disabled_unit_are_ignored(host):
    host.write(INTERFACES, f"{STANZA} mtu 9000\n")
    host.write(WG_FILE, TUNNEL.replace("51820", "51821"))
    for unit in host.path(UNITS).iterdir():
        unit.unlink()
    assert summarize([*compare_interfaces(), *compare_wireguard()]) == []


def test_files_from_before_the_boot_are_ignored(host):
    host.write(INTERFACES, f"{STANZA} mtu 9000\n")
    host.write(WG_FILE, TUNNEL.replace("51820", "51821"))
    os.utime(host.path(BOOT_MARKER), (2**31 - 1, 2**31 - 1))
    assert summarize([*compare_interfaces(), *compare_wireguard()]) == []


@pytest.mark.parametrize(
    ("old", "new", "change"),
    [
        ("51820", "51821", ("the port of wg0", "51820", "51821")),
        ("secret-1", "secret-3", ("the key of wg0", *KEY_VALUES)),
        ("PresharedKey = secret-2", "", ("the preshared key for AbCdEfGh... of wg0", *KEY_VALUES)),
        ("10.8.0.1/24", "10.9.0.1/24", ("the address of wg0", "10.8.0.1/24", "10.9.0.1/24")),
    ],
)
def test_edited_tunnel_setting_is_named_with_both_values(host, old, new, change):
    host.write(WG_FILE, TUNNEL.replace(old, new))
    assert summarize(compare_wireguard()) == [change]


@pytest.mark.parametrize(
    ("old", "new"),
    [
        ("51820", "0"),
        ("Address = 10.8.0.1/24", "PostUp = ip address add 10.8.0.1/24 dev %i"),
        ("secret-1", "secret-3\nPostUp = wg set %i private-key /etc/wireguard/key"),
    ],
    ids=["random port", "address from a script", "set by a script"],
)
def test_tunnel_setting_that_the_file_does_not_decide_is_ignored(host, old, new):
    host.write(WG_FILE, TUNNEL.replace(old, new))
    assert summarize(compare_wireguard()) == []


def test_tunnel_that_is_down_is_not_compared(host):
    host.install("wg", "exit 1")
    host.write(WG_FILE, TUNNEL.replace("10.8.0.1", "10.9.0.1"))
    assert summarize(compare_wireguard()) == []


@pytest.mark.parametrize(("down", "up"), [("wg0", "wg1"), ("wg1", "wg0")])
def test_tunnel_that_is_down_does_not_hide_another_one(host, down, up):
    host.install("wg", f"""[ "$2" = {down} ] || echo '{TUNNEL}'""")
    host.write(f"{UNITS}/wg-quick@wg1.service")
    for name in ("wg0", "wg1"):
        host.write(f"/etc/wireguard/{name}.conf", TUNNEL.replace("51820", "51821"))
    assert summarize(compare_wireguard()) == [(f"the port of {up}", "51820", "51821")]


def test_absent_gateway_is_lost_unless_another_file_sets_it(host):
    host.write(INTERFACES, f"{STANZA} # gateway 192.0.2.1\n")
    assert summarize(compare_interfaces()) == []
    host.write(ROUTE_SCRIPT, "ip route add 10.0.0.0/8 via 192.0.2.17\n")
    assert summarize(compare_interfaces()) == [("the gateway of eth0", "192.0.2.1", "none")]


@pytest.mark.parametrize(
    ("old", "new", "change"),
    [
        ("Address = ", "Address = 10.9.0.1/24\n# ", ("the address", "10.8.0.1/24", "10.9.0.1/24")),
        ("Address", "# Address", ("the address", "10.8.0.1/24", "none")),
        ("ListenPort", "# ListenPort", ("the port", "51820", "a random one")),
    ],
)
def test_wireguard_setting_in_a_comment_is_not_saved(host, old, new, change):
    host.write(WG_FILE, TUNNEL.replace(old, new))
    assert summarize(compare_wireguard()) == [(f"{change[0]} of wg0", *change[1:])]
