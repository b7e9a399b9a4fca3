"""Unsaved WireGuard peers, policy routes, sysctls and volatile files, read by the real scripts."""

import re
from pathlib import Path

import pytest

from blackstart.observe.collect.host.wireguard import WIREGUARD
from tests.support.checks.host_boots import ask
from tests.support.common.files import write
from tests.support.hosts.boot_script import asked
from tests.support.hosts.local_runner import LocalRunner, tool

KEY, SECRET = "Ph/ne+00" + "A" * 35 + "=", "s3cr3t" * 7 + "A="
QUICK = "etc/wireguard/wg0.conf"
NETDEV = "etc/systemd/network/vpn.netdev"
KEYFILE = "etc/NetworkManager/system-connections/vpn.nmconnection"
INTERFACE = f"[Interface]\nPrivateKey = {SECRET}\n"
PEER = "[Peer]\nAllowedIPs = 10.8.0.7, 10.9.0.1/24 # phone\n"
PEER += f"PresharedKey = {SECRET}\nPublicKey = {KEY}\n"
KEYFILE_PEER = f"[wireguard-peer.{KEY}]\nallowed-ips=10.8.0.7;10.9.0.0/24;"
ADD_PEER = f"#!/bin/sh\nwg set wg0 peer {KEY} allowed-ips 10.8.0.7/32\n"


def read(top: Path, sections, files, **programs):
    places = {it: top / it for it in ("tmp", "proc", "etc", "usr", "run", "var", "root", "opt")}
    places["sys/devices"], places["sys/fs"] = top / "devices", top / "fs"
    for name, text in {"proc/cmdline": "quiet\n", "etc/hosts": "", **files}.items():
        write(top, name, text).chmod(0o755)
    for name, script in programs.items():
        tool(top, name, script)
    return asked(*sections, tools=top, as_root=True, **places)


def read_peers(top: Path, files):
    wg = f"""case "$*" in
    'show interfaces') echo wg0 ;;
    'show all allowed-ips') printf 'wg0\\t{KEY}\\t10.8.0.7/32 10.9.0.0/24\\n' ;;
    'show all listen-port') printf 'wg0\\t51820\\n' ;;
    'show all public-key') printf 'wg0\\tServer00AAAA=\\n' ;;
    *) exit 1 ;;
    esac"""
    return read(top, ("wireguard", "saved_peers", "hooks"), files, wg=wg)


@pytest.mark.extended(keep=1)
@pytest.mark.parametrize(
    ("files", "verdict"),
    [
        ({QUICK: INTERFACE}, "fail"),
        ({QUICK: INTERFACE + PEER}, "pass"),
        ({QUICK: (INTERFACE + PEER).replace("\n", "\r\n")}, "pass"),
        ({QUICK: (INTERFACE + PEER).replace("\n", "\n#")}, "fail"),
        ({QUICK: INTERFACE + PEER.replace(", 10.9.0.1/24", "")}, "fail"),
        ({QUICK: INTERFACE + "SaveConfig = true\n"}, "pass"),
        ({QUICK: INTERFACE, "etc/wireguard/wg1.conf": PEER}, "fail"),
        ({}, "pass"),
        ({NETDEV: "[NetDev]\nName=wg0\n"}, "fail"),
        ({NETDEV: "Name=wg0\n", f"{NETDEV}.d/a.conf": PEER.replace("[", "[WireGuard")}, "pass"),
        ({NETDEV: "Name=wg0\n[WireGuardPeer]\nPublicKey=@phone.key\n"}, "pass"),
        ({KEYFILE: "interface-name=wg0\n"}, "fail"),
        (
            {KEYFILE: f"interface-name=wg0\n{KEYFILE_PEER}"},
            "pass",
        ),
    ],
)
def test_peer_is_reported_unless_a_file_restores_it(tmp_path, files, verdict):
    assert ask("wireguard_peers_are_saved", read_peers(tmp_path, files)).verdict == verdict


def test_script_that_may_add_a_peer_is_recorded_as_a_doubt(tmp_path):
    facts = read_peers(tmp_path, {QUICK: INTERFACE, "usr/local/bin/peers": ADD_PEER})
    assert [it.doubt for it in facts.unsaved_wireguard_peers.value] == ["/usr/local/bin/peers"]


def test_private_keys_stay_on_the_host(tmp_path):
    write(tmp_path, QUICK, INTERFACE + PEER)
    tool(tmp_path, "wg", "echo wg0")
    script = WIREGUARD.sections[-1].line.replace("[ -O / ]", "true")
    script = re.sub(r"/(etc|run|var|usr)/", rf"{tmp_path}/\1/", script)
    output = LocalRunner(tmp_path).run("here", script, timeout_s=60).stdout
    assert KEY[:8] in output
    assert SECRET[:6] not in output


RULES = """\
0:\tfrom all lookup local proto kernel
220:\tfrom all lookup 220 proto unspec
900:\tfrom 10.1.0.0/24 lookup 9 proto static
5270:\tfrom all lookup 52 proto unspec
32763:\tfrom 10.8.0.0/24 lookup 100 proto unspec
32764:\tfrom all lookup main suppress_prefixlength 0 proto unspec
32765:\tnot from all fwmark 0xca6c lookup 51820 proto unspec"""
RULE = "ip -4 rule add priority 32763 from 10.8.0.0/24 lookup 100"
ROUTE = "ip -4 route add default via 192.0.2.2 dev eno1 table 100"


@pytest.mark.parametrize(
    ("files", "lost"),
    [
        ({}, [RULE, ROUTE]),
        ({"etc/netplan/a.yaml": "  table: 100\n"}, []),
        ({QUICK: "Table = 100\n"}, [RULE]),
    ],
)
def test_only_policy_routes_without_an_owner_are_reported(tmp_path, files, lost):
    ip = f"""case "$*" in
    '-4 -details rule show') echo '{RULES}' ;;
    *' table '*) echo 'default via 192.0.2.2 dev eno1 ' ;;
    esac"""
    found = read(tmp_path, ("unwritten", "hooks"), files, ip=ip).unsaved_settings.value
    assert [it.text for it in found] == lost


@pytest.mark.extended(keep=1)
@pytest.mark.parametrize(
    ("files", "is_lost"),
    [
        ({}, True),
        (
            {"etc/sysctl.d/a.conf": "net.ipv4.ip_forward=1\nnet.ipv6.conf.all.forwarding = 0\n"},
            True,
        ),
        ({"etc/sysctl.d/a.conf": "net.ipv6.conf.all.forwarding = 1\n"}, False),
        ({"etc/systemd/networkd.conf": "IPv6Forwarding=yes\n"}, False),
        ({"proc/net/if_inet6": f"fd{'0' * 30} 03 40 00 80  docker0\n"}, False),
        ({"proc/net/if_inet6": f"fe80{'0' * 28} 03 40 20 80  docker0\n"}, True),
    ],
)
def test_ipv6_forwarding_is_reported_unless_a_boot_turns_it_on(tmp_path, files, is_lost):
    files = {"proc/sys/net/ipv6/conf/all/forwarding": "1\n", **files}
    found = read(tmp_path, ("unwritten", "hooks"), files, ip=":").unsaved_settings.value
    assert [it.text for it in found] == ["net/ipv6/conf/all/forwarding=1"] * is_lost


@pytest.mark.parametrize(
    ("files", "paths"),
    [
        ({}, ["/tmp/my wiki"]),
        ({"etc/tmpfiles.d/tmp.conf": "d /tmp 1777\n"}, []),
        ({"usr/lib/tmpfiles.d/tmp.conf": "q /tmp 1777 root root 10d\n"}, []),
        (
            {"etc/tmpfiles.d/tmp.conf": "", "proc/self/mounts": "none /tmp tmpfs rw\n"},
            ["/tmp/my wiki"],
        ),
    ],
)
def test_tmp_is_listed_only_if_a_boot_empties_it(tmp_path, files, paths):
    host = {
        "usr/lib/tmpfiles.d/tmp.conf": "D /tmp 1777 root root -\n",
        "proc/self/mounts": "/dev/sda1 / ext4 rw\n",
        "proc/uptime": "5000.00 1\n",
        "tmp/my wiki/page": "text",
        "tmp/cache/page": "text",
    }
    found = read(tmp_path, ("volatile_files",), host | files).directories_wiped_at_boot.value
    assert [it.path for it in found] == paths
    assert all(0 < it.first_s == it.last_s <= 5000 for it in found)
