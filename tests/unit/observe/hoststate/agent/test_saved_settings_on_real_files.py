"""The agent compares edited files with what is in effect."""

import json
import os
from types import SimpleNamespace

import pytest

from blackstart.linux.mounts import parse_mountinfo
from blackstart.observe.hoststate.agent import saved_network, saved_settings
from blackstart.observe.hoststate.agent.processes import HostProcess


@pytest.fixture
def write(tmp_path, monkeypatch):
    """Return a function that edits a file after the boot, and returns its path."""

    def write(name, text=""):
        path = tmp_path / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(text)
        return str(path)

    os.utime(marker := write("booted"), (1, 1))
    monkeypatch.setattr(saved_settings, "BOOT_MARKER", marker)
    monkeypatch.setattr(saved_network, "_is_enabled", lambda _: True)
    return write


def summarize(changes):
    return [(change["owner"], change["at_boot"], not change["doubt"]) for change in changes]


def running(*programs):
    owners = {f"{name}.service": [HostProcess(0, 1, name, "", "")] for name in programs}
    return SimpleNamespace(owners=owners, containers={"web": {}})


@pytest.mark.parametrize(
    "case",
    [
        ("net.ipv4.ip_forward = 0", (), "", [("net.ipv4.ip_forward", "0", True)]),
        ("net.ipv4.ip_forward=0", (), "sysctl ip_forward=1", [("net.ipv4.ip_forward", "0", False)]),
        ("net.ipv4.ip_forward = 0", ("dockerd",), "", []),
        ("#net.ipv4.ip_forward = 0\nvm.absent = 1", (), "", []),
        ("vm/swappiness=10", (), "", [("vm.swappiness", "10", False)]),
    ],
)
def test_last_sysctl_file_decides(write, tmp_path, monkeypatch, case):
    saved, programs, script, expected = case
    write("proc/net/ipv4/ip_forward", "1\n")
    write("proc/vm/swappiness", "60\n")
    write("sysctl.d/10-vpn.conf", "net.ipv4.ip_forward=1\n")
    write("sysctl.d/90-hardening.conf", saved)
    monkeypatch.setattr(saved_settings, "PROC_SYS", f"{tmp_path}/proc")
    monkeypatch.setattr(saved_settings, "SYSCTL_FILES", [f"{tmp_path}/sysctl.d/*.conf"])
    monkeypatch.setattr(saved_settings, "SCRIPTS", [write("rc.local", script)])
    assert summarize(saved_settings.compare_sysctls(running(*programs))) == expected
    os.utime(saved_settings.BOOT_MARKER, (2**32, 2**32))
    assert not [*saved_settings.compare_sysctls(running(*programs))]


MOUNTS = [
    "1 0 8:1 / / rw - ext4 /dev/null rw",
    "2 1 8:1 /pool/a /data rw - ext4 /dev/null rw",
    "3 1 0:9 / /films rw - nfs4 192.0.2.5:/export/films rw",
    "4 1 0:7 /@home /homes rw - btrfs /dev/null rw",
]


@pytest.mark.parametrize(
    ("line", "at_boot"),
    [
        ("/pool/a/ /data none bind", None),
        ("/pool/b /data none bind", "/pool/b"),
        ("/pool/a /data none bind,ro", "read-only"),
        ("/pool/b /data none bind,noauto", None),
        ("/pool/b /absent none bind", None),
        ("nas:/export/films/ /films nfs nofail", None),
        ("nas:/export/music /films nfs nofail", "nas:/export/music"),
        ("/dev/zero /homes btrfs subvol=@home", None),
        ("/dev/null /homes btrfs subvol=@old", "/@old"),
        ("/dev/null / ext4 errors=remount-ro", None),
        ("/dev/zero / ext4 defaults", "/dev/zero"),
    ],
)
def test_fstab_is_compared_with_the_mounts(write, monkeypatch, line, at_boot):
    monkeypatch.setattr(saved_settings, "FSTAB", write("fstab", f"# a b c ro\n{line} 0 0\n"))
    table = parse_mountinfo(MOUNTS)
    monkeypatch.setattr(saved_settings, "mounts_of", lambda _: table)
    changes = saved_settings.compare_mounts(running())
    assert [change["at_boot"] for change in changes] == ([at_boot] if at_boot else [])


@pytest.mark.parametrize(
    ("saved", "expected"),
    [
        ({"storage-driver": "btrfs", "iptables": True, "log-level": "warn"}, []),
        ({"storage-driver": "overlay2"}, [("docker.service", "overlay2", True)]),
        ({"iptables": False}, [("docker.service", "false", True)]),
        ({"userns-remap": "default"}, [("docker.service", "default", True)]),
        ([1], []),
    ],
)
def test_daemon_json_is_compared_with_the_engine(write, monkeypatch, saved, expected):
    bridge = [{"Options": {"com.docker.network.bridge.enable_ip_masquerade": "true"}}]
    outputs = iter(map(json.dumps, ({"Driver": "btrfs"}, bridge)))
    monkeypatch.setattr(saved_settings, "DAEMON_JSON", write("daemon.json", json.dumps(saved)))
    monkeypatch.setattr(saved_settings, "is_edited", lambda *_: True)
    monkeypatch.setattr(saved_settings, "output_of", lambda *_: next(outputs))
    assert summarize(saved_settings.compare_docker(running("docker"))) == expected


IFACE = "iface eth0 inet static\n address 192.0.2.10"
GATEWAY = ("eth0/default via 192.0.2.1", "192.0.2.9", True)


@pytest.mark.parametrize(
    ("saved", "expected"),
    [
        (f"{IFACE}\n netmask 255.255.255.0\n gateway 192.0.2.1 # router\n mtu 1500", []),
        (f"{IFACE}/24\niface eth1 inet static\n address 10.0.0.2/8\n gateway 10.0.0.1", []),
        (f"{IFACE}/24\n{IFACE}/28", []),
        (f"{IFACE}/28", [("eth0/192.0.2.10/24", "192.0.2.10/28", True)]),
        (f"{IFACE}/23", [("eth0/192.0.2.10/24", "192.0.2.10/23", False)]),
        (f"{IFACE}/24\n gateway 192.0.2.9", [GATEWAY]),
        ("[Network]\nAddress=192.0.2.10/24\nGateway=192.0.2.9", [GATEWAY]),
        ("[ipv4]\naddress1=192.0.2.10/24,192.0.2.9", [GATEWAY]),
        ("autoconnect=false\n[ipv4]\naddress1=192.0.2.10/24,192.0.2.9", []),
        ("MTUBytes=9000\nAddress=192.0.2.10/24", [("eth0", "9000", False)]),
        (f"{IFACE}/24\n dns-nameservers 192.0.2.53", [("eth0", "192.0.2.53", False)]),
    ],
)
def test_network_file_is_compared_with_its_interface(write, monkeypatch, saved, expected):
    link = {"ifname": "eth0", "mtu": 1500, "addr_info": [{"local": "192.0.2.10", "prefixlen": 24}]}
    outputs = iter(map(json.dumps, ([{"dev": "eth0", "gateway": "192.0.2.1"}], [link])))
    monkeypatch.setattr(saved_network, "NETWORK_FILES", {write("network", saved): "a.service"})
    monkeypatch.setattr(saved_network, "SCRIPTS", [write("script", "default via 192.0.2.1")])
    monkeypatch.setattr(saved_network, "RESOLV_CONF", write("resolv", "# by NetworkManager"))
    monkeypatch.setattr(saved_network, "upstream_servers", lambda _: ("192.0.2.1",))
    monkeypatch.setattr(saved_network, "output_of", lambda *_: next(outputs))
    assert summarize(saved_network.compare_interfaces()) == expected


TUNNEL = """[Interface]
Address = 10.8.0.1/24
ListenPort = 51820
PrivateKey = secret-1
[Peer]
PublicKey = AbCdEfGhIj=
PresharedKey = secret-2
"""


@pytest.mark.parametrize(
    ("old", "new", "items"),
    [
        ("[Peer]", "# phone\n[Peer]", []),
        ("51820", "51821", ["wg0/port"]),
        ("51820", "51821\nSaveConfig = true", []),
        ("secret-1", "secret-3", ["wg0/key"]),
        ("secret-2", "secret-3", ["wg0/AbCdEfGh"]),
        ("10.8.0.1/24", "10.8.0.1/32", ["wg0/10.8.0.1/24"]),
    ],
)
def test_wireguard_file_is_compared_without_its_secrets(write, monkeypatch, old, new, items):
    outputs = {"showconf": TUNNEL, "-4": "inet 10.8.0.1/24 scope global"}
    monkeypatch.setattr(
        saved_network, "WIREGUARD_FILES", write("wg0.conf", TUNNEL.replace(old, new))
    )
    monkeypatch.setattr(
        saved_network, "output_of", lambda *words, stdin="": stdin or outputs[words[1]]
    )
    changes = [*saved_network.compare_wireguard()]
    assert [change["owner"] for change in changes] == items
    assert "secret-" not in str(changes)
