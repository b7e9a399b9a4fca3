"""What the services of a running host hold."""

import os
import socket
from types import SimpleNamespace

import pytest

from blackstart.copies.twin.blame import usage
from blackstart.copies.twin.blame.usage import (
    HostResourcesInUse,
    PeerAddress,
    ServiceOpenResources,
    parse_usage,
)
from blackstart.errors import TimedOut

APP, ID = "app.service", "ab" * 32
PROCESS = f"/proc/7/cgroup:0::/system.slice/{APP}"


def row(own_port, peer, state, inode):
    return f"   0: 0A0200C0:{own_port:04X} {peer} {state} 0:0 00:0 0   0   0 {inode} 1 0"


def test_service_usage_lists_every_path_of_a_device_that_the_service_has_open():
    devices = ["device bc:0 /dev/ttyUSB0", "device bc:0 /dev/zigbee", "device bc:1 /dev/ttyUSB1"]
    found = parse_usage([PROCESS, *devices, "link /proc/7/fd/3 /dev/ttyUSB0"])
    assert found.held == {APP: ServiceOpenResources(frozenset({"/dev/ttyUSB0", "/dev/zigbee"}))}


def test_hardware_device_list_includes_dev_kvm_but_not_null_tun_or_pts():
    lines = ["virtual 1:3", "virtual 10:200", "virtual 10:232", "device 1:3 /dev/null"]
    lines += ["device a:c8 /dev/net/tun", "device a:e8 /dev/kvm", "device 88:0 /dev/pts/0"]
    assert usage.hardware_devices(lines) == {"/dev/kvm": "a:e8"}


@pytest.mark.parametrize(
    ("address", "peer"),
    [
        ("320200C0", "192.0.2.50"),
        ("0000000000000000FFFF0000320200C0", "192.0.2.50"),
        ("B80D0120000000000000000009000000", "2001:db8::9"),
    ],
)
def test_service_usage_lists_outgoing_connections_but_not_incoming_ones(address, peer):
    table = [
        row(80, "00000000:0000", "0A", 1),
        row(80, "630200C0:9C40", "01", 2),
        row(40000, f"{address}:075B", "01", 3),
    ]
    links = [f"link /proc/7/fd/{n} socket:[{n}]" for n in (1, 2, 3)]
    found = parse_usage([PROCESS, *links, "namespace", *table])
    assert found.held == {APP: ServiceOpenResources(peers=frozenset({PeerAddress(peer, 1883)}))}


def test_connection_counts_as_outgoing_even_if_another_netns_listens_on_its_source_port():
    lines = [
        PROCESS,
        "link /proc/7/fd/3 socket:[3]",
        "namespace",
        row(40000, "00000000:0000", "0A", 1),
    ]
    lines += ["namespace", row(40000, "320200C0:075B", "01", 3)]
    assert parse_usage(lines).held[APP].peers == {PeerAddress("192.0.2.50", 1883)}


def test_service_usage_lists_open_files_of_a_container_but_not_of_a_login_session():
    found = parse_usage(
        [
            f"container {ID} photos",
            f"/proc/8/cgroup:0::/system.slice/docker-{ID}.scope/init",
            "/proc/9/cgroup:0::/user.slice/user-0.slice/session-1.scope",
            "link /proc/8/fd/4 /mnt/media/my photos/a.jpg",
            "link /proc/9/cwd /mnt/media/films",
        ]
    )
    assert found.held == {
        "container photos": ServiceOpenResources(files=frozenset({"/mnt/media/my photos/a.jpg"}))
    }
    assert found.cgroups == {"container photos": "/system.slice/docker-{id}.scope"}


def test_service_usage_maps_a_unix_socket_and_its_symlink_to_the_listening_unit():
    lines = [PROCESS, "link /proc/7/fd/3 socket:[5]", "listens 5 /var/run/php/8.2.sock"]
    lines += [
        "socket 25:9 /run/php/8.2.sock",
        "socket 25:9 /run/php/fpm.sock",
        "socket 25:1 /run/a",
    ]
    assert parse_usage(lines).sockets == {"/run/php/8.2.sock": APP, "/run/php/fpm.sock": APP}


def test_usage_script_finds_the_open_file_and_tcp_connection_of_a_real_process(twin, tmp_path):
    for name in ("find", "sed"):
        (tmp_path / name).unlink()
    (mount := tmp_path / "my [nas]").mkdir()
    with (
        (mount / "db").open("w"),
        socket.create_server(("127.0.0.1", 0)) as server,
        socket.create_connection(server.getsockname()),
    ):
        wanted = [it for it in usage.usage_sections([str(mount)]) if it.name == "processes"]
        lines = usage.sections.run(twin, "nas", wanted, timeout_s=60)["processes"].lines
        held = parse_usage([*lines, f"/proc/{os.getpid()}/cgroup:0::/{APP}"]).held[APP]
        assert str(mount / "db") in held.files
        assert PeerAddress(*server.getsockname()) in held.peers


def test_resolve_returns_no_addresses_for_an_unknown_name_and_omits_a_name_when_getent_fails(
    twin, tmp_path
):
    getent = 'case $3 in nas) echo "192.0.2.50 STREAM";; typo) exit 2;; *) exit 1;; esac'
    (tmp_path / "getent").write_text(f"#!/bin/sh\n{getent}\n")
    (tmp_path / "getent").chmod(0o755)
    found = usage.resolve(twin, "nas", ["nas", "typo", "other"])
    assert found == {"nas": ("192.0.2.50",), "typo": ()}


def test_reading_resources_used_by_services_and_resolving_names_return_empty_on_host_timeout():
    def time_out(*_, **__):
        raise TimedOut("nas: the command timed out")

    runner = SimpleNamespace(run=time_out)
    assert usage.read_usage(runner, "nas", []) == HostResourcesInUse()
    assert usage.resolve(runner, "nas", ["nas.lan"]) == {}
