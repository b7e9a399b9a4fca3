"""The twin's network, against a real kernel and against single frames."""

import os
import random
import socket
import subprocess
import sys
import threading
from contextlib import closing, contextmanager
from ipaddress import ip_address, ip_interface
from pathlib import Path

import pytest

from blackstart.copies.twin import packets, probes, tcp
from blackstart.copies.twin.network import MAC, UserspaceNetwork
from blackstart.model.site.inventory import Inventory
from tests.support.copies import twin_host
from tests.support.copies.twin_host import ADDRESS, CLIENT, GATEWAY
from tests.support.copies.twin_states import snapshot

SETUP = f"link set eth0 up\naddress add {ADDRESS}/24 dev eth0\nroute add default via {GATEWAY}\n"
TWIN_MAC = bytes.fromhex(twin_host.MAC.replace(":", ""))


@contextmanager
def kernel_peer(setup=SETUP):
    """Yield a network with a kernel behind it, and a function that evaluates Python there."""
    with closing(UserspaceNetwork(twin_host.host())) as network:
        nic = network.nic_sockets["eth0"].fileno()
        script = [sys.executable, Path(__file__).with_name("peer.py"), str(nic), setup]
        with subprocess.Popen(
            ["unshare", "--net", "--map-root-user", *script],
            pass_fds=[nic],
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            text=True,
            env={**os.environ, "PATH": f"{os.environ['PATH']}:/usr/sbin:/sbin"},
        ) as process:

            def evaluate(expression):
                os.write(process.stdin.fileno(), f"{expression}\n".encode())
                return process.stdout.readline().strip()

            if evaluate("1") != "1":
                pytest.skip("needs a network namespace, /dev/net/tun, ip(8) and IPv6")
            yield network, evaluate


@pytest.fixture(scope="module")
def peer():
    with kernel_peer() as both:
        yield both


def echoes(connection, size):
    data = random.Random(size).randbytes(size)
    connection.settimeout(60)
    with connection, connection.makefile("rb") as stream:
        threading.Thread(target=connection.sendall, args=(data,)).start()
        return stream.read(size) == data


def test_twin_network_tcp_connection_carries_data_in_both_directions(peer):
    assert echoes(peer[0].connect(ADDRESS, 7, 30), 500_000)


def test_twin_network_tcp_connection_delivers_all_data_when_frames_are_dropped(peer, monkeypatch):
    network, evaluate = peer
    monkeypatch.setattr(tcp, "RETRANSMIT_S", 0.05)
    evaluate("DROP_EVERY.insert(0, 23)")
    try:
        assert echoes(network.connect(ADDRESS, 7, 30), 40_000)
    finally:
        evaluate("DROP_EVERY.insert(0, 0)")


@pytest.mark.extended
def test_twin_network_tcp_connection_carries_data_over_ipv6():
    with kernel_peer(f"{SETUP}address add 2001:db8::10/64 dev eth0 nodad\n") as (network, _):
        assert echoes(network.connect("2001:db8::10", 7, 30), 5000)


def test_connecting_to_a_closed_port_of_the_twin_raises_connection_refused(peer):
    with pytest.raises(ConnectionRefusedError):
        peer[0].connect(ADDRESS, 9, 30)


def test_twin_cannot_connect_to_the_local_machine_or_to_an_outside_network(peer):
    network, evaluate = peer
    with socket.create_server(("127.0.0.1", 0)) as service:
        port = service.getsockname()[1]
        assert evaluate(f"connect({GATEWAY!r}, {port})") == "Connection refused"
        assert evaluate(f"connect({CLIENT!r}, {port})") == "Connection refused"
        assert evaluate(f"connect('198.51.100.7', {port})") == "Network is unreachable"
        service.setblocking(False)
        with pytest.raises(BlockingIOError):
            service.accept()
    assert "198.51.100.7" in network.unanswered


@pytest.mark.extended
def test_probes_of_declared_services_and_dns_names_report_those_that_fail_in_the_twin(peer):
    inventory = Inventory.model_validate(
        {
            "site": "home",
            "domain": "lan",
            "nodes": {"nas": {"address": ADDRESS, "role": "host"}},
            "services": {
                "good": {"http": "http://nas.lan/200"},
                "wrong": {"http": f"http://{ADDRESS}/404"},
                "closed": {"tcp": f"{ADDRESS}:9"},
                "elsewhere": {"tcp": "192.0.2.99:9"},
            },
            "dns": {
                "servers": {"nas": {"address": ADDRESS}},
                "names": {
                    "nas.lan": {"addresses": [ADDRESS]},
                    "tv.lan": {"addresses": ["192.0.2.20"]},
                },
            },
        }
    )
    wanted = list(probes.declared(inventory, [ADDRESS], {}))
    assert len(wanted) == 5
    assert [loss.text for _, loss in probes.failures(wanted, peer[0], snapshot())] == [
        "service wrong: status 404 instead of 200",
        "service closed: [Errno 111] Connection refused",
        "name tv.lan on nas: 192.0.2.10 instead of 192.0.2.20",
    ]


# --- Single frames.


def send(network, frame):
    network.nic_sockets["eth0"].sendall(len(frame).to_bytes(4) + frame)


def receive(network):
    nic = network.nic_sockets["eth0"]
    nic.settimeout(30)
    return nic.recv(int.from_bytes(nic.recv(4)))


def who_has(target, vlan=0, source=ADDRESS):
    request = packets.arp(
        1, TWIN_MAC, ip_address(source).packed, bytes(6), ip_address(target).packed
    )
    return packets.frame(packets.BROADCAST, TWIN_MAC, vlan, packets.ARP, request)


def dhcp(kind, requested=b""):
    options = bytes([53, 1, kind]) + (b"\x32\4" + requested if requested else b"") + b"\xff"
    message = b"\1\1\6\0wxyz" + bytes(20) + TWIN_MAC + bytes(202) + b"\x63\x82\x53\x63" + options
    packet = packets.IpPacket(bytes(4), b"\xff" * 4, packets.UDP, packets.udp(68, 67, message))
    return packets.frame(packets.BROADCAST, TWIN_MAC, 0, packets.IPV4, bytes(packet))


def test_twin_gateway_replies_to_arp_only_for_its_own_address_on_the_hosts_vlan():
    with closing(
        UserspaceNetwork(twin_host.host(segments=(twin_host.segment(vlan=20),)))
    ) as network:
        send(network, who_has(GATEWAY))
        send(network, who_has(GATEWAY, vlan=30))
        send(network, who_has("192.0.2.50", vlan=20))
        send(network, who_has(ADDRESS, vlan=20, source="0.0.0.0"))
        send(network, who_has(GATEWAY, vlan=20))
        reply = receive(network)
        assert reply[12:16] == bytes.fromhex("81000014")
        assert reply[26:36] == MAC + ip_address(GATEWAY).packed
        assert {*network.unanswered} == {"192.0.2.50"}


def test_twin_dhcp_server_offers_the_hosts_current_lease_and_rejects_other_addresses():
    leased = twin_host.segment(lease=ip_interface(f"{ADDRESS}/24"))
    with closing(UserspaceNetwork(twin_host.host(segments=(leased,)))) as network:
        send(network, dhcp(1))
        offer = receive(network)[42:]
        assert (offer[4:8], offer[16:20], offer[242]) == (b"wxyz", ip_address(ADDRESS).packed, 2)
        assert b"\3\4" + ip_address(GATEWAY).packed + b"\6\4\xc0\0\2\x35" in offer
        send(network, dhcp(3, ip_address("192.0.2.11").packed))
        assert receive(network)[42 + 242] == 6


def test_twin_dhcp_server_makes_no_offer_when_the_host_has_a_static_address():
    with closing(UserspaceNetwork(twin_host.host())) as network:
        send(network, dhcp(1))
        send(network, who_has(GATEWAY))
        assert receive(network)[12:14] == packets.ARP.to_bytes(2)


def test_twin_network_handles_random_frames_without_crashing_or_opening_a_socket(monkeypatch):
    generator = random.Random(7)
    with closing(UserspaceNetwork(twin_host.host())) as network:
        monkeypatch.setattr(socket.socket, "__init__", None)
        targets = [ip_address(it).packed for it in (GATEWAY, CLIENT, "127.0.0.1", "203.0.113.9")]
        for _ in range(600):
            protocol = generator.choice([packets.ICMP, packets.TCP, packets.UDP, packets.ICMPV6])
            payload = generator.randbytes(generator.randrange(20, 60))
            packet = packets.IpPacket(
                ip_address(ADDRESS).packed, generator.choice(targets), protocol, payload
            )
            frame = packets.frame(MAC, TWIN_MAC, 0, packets.IPV4, bytes(packet))
            send(network, frame[: generator.choice([None, generator.randrange(1, 60)])])
        twin_host.wait_until(lambda: network.frames == 600)
        monkeypatch.undo()
