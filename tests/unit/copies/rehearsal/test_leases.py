"""Restored copies get their original's address from a DHCP server on the isolated bridge."""

import json
import shlex
import shutil
import subprocess
import sys
from ipaddress import ip_address
from types import SimpleNamespace

import pytest

from blackstart.copies.rehearsal.faults import restore_and_start_guests
from blackstart.copies.rehearsal.leases import parse_lease, with_leases
from blackstart.copies.rehearsal.model import RehearsalPlan, RestoreBatch, RestoredGuestLease
from blackstart.copies.rehearsal.report import plan_lines
from blackstart.copies.rehearsal.steps import IsolateNetworkStep
from blackstart.copies.twin import packets
from blackstart.drills.faults.steps import read_change
from blackstart.drivers.base import CommandResult
from blackstart.errors import Rejected
from blackstart.linux.dhcp_server import answer_packet
from tests.support.common.privileges import need_namespaces
from tests.support.drills.fault_families import copies, shared_site
from tests.support.invariants.drill_evidence import seen

MAC, OTHER_MAC = "bc:24:11:73:51:73", "bc:24:11:00:00:09"
LEASE = RestoredGuestLease(
    mac=MAC, address="192.0.2.61/25", router="192.0.2.1", name_servers=("192.0.2.53",)
)
NETWORK = f"""\
1: lo: <LOOPBACK,UP,LOWER_UP> mtu 65536
    link/loopback 00:00:00:00:00:00 brd 00:00:00:00:00:00
    inet 127.0.0.1/8 scope host lo
2: eth0@if7: <BROADCAST,MULTICAST,UP,LOWER_UP> mtu 1500
    link/ether {MAC} brd ff:ff:ff:ff:ff:ff link-netnsid 0
    inet 192.0.2.6/32 scope global eth0
    inet 192.0.2.61/25 brd 192.0.2.127 scope global dynamic eth0
3: eth1@if8: <BROADCAST,MULTICAST,UP,LOWER_UP> mtu 1500
    link/ether {OTHER_MAC} brd ff:ff:ff:ff:ff:ff link-netnsid 0
    inet 198.51.100.7/24 brd 198.51.100.255 scope global dynamic eth1
default via 192.0.2.1 dev eth0
resolver 127.0.0.53
resolver 192.0.2.53
resolver 2001:db8::53
resolver 192.0.2.53
"""


def test_lease_has_the_prefix_router_and_name_servers_of_the_original():
    assert parse_lease(NETWORK, MAC, "192.0.2.61") == LEASE


def test_further_nic_keeps_its_address_and_gets_no_router_of_another_network():
    lease = parse_lease(NETWORK, OTHER_MAC, None)
    assert (lease.address, lease.router) == ("198.51.100.7/24", None)


def test_nic_without_a_valid_or_declared_address_gets_no_lease():
    assert parse_lease(NETWORK.replace("100.7/24", "100.777/24"), OTHER_MAC, None) is None


def plan_batch(*guests, ipconfig="ip=dhcp", output=NETWORK, address="192.0.2.61"):
    def run(*_, **__):
        if output is None:
            raise Rejected("QEMU guest agent is not running")
        return CommandResult(0, output, "")

    inventory = shared_site()
    box = inventory.guests["box"].model_copy(update={"mac": MAC, "address": ip_address(address)})
    inventory = inventory.model_copy(update={"guests": {**inventory.guests, "box": box}})
    readers = {"box": SimpleNamespace(runner=SimpleNamespace(run=run))}
    site = SimpleNamespace(inventory=inventory, state_readers=None, guest_readers=readers)
    config = {"net0": f"virtio={MAC}"} | ({"ipconfig0": ipconfig} if ipconfig else {})
    facts = SimpleNamespace(guests={"box": SimpleNamespace(config=seen(config))})
    batch = with_leases(RestoreBatch(host="a1", copies=copies("box", *guests)), site, facts)
    lines = plan_lines(RehearsalPlan(turns=(batch,)), inventory, 0.0)
    return batch, "\n".join(text for _, text, _ in lines)


@pytest.mark.parametrize("ipconfig", ["ip=dhcp", None])
def test_guest_that_may_use_dhcp_gets_a_lease_on_its_own_port(ipconfig):
    batch, printed = plan_batch(ipconfig=ipconfig)
    assert "if net0 uses DHCP, the rehearsal gives it 192.0.2.61/25 and the router" in printed
    network, *_ = restore_and_start_guests(batch).changes(None)
    assert read_change(json.loads(network.model_dump_json())).leases == {"tap9000i0": LEASE}


def test_guest_that_cannot_be_read_gets_its_declared_address():
    _, printed = plan_batch(output=None)
    assert "the rehearsal gives it 192.0.2.61/24 and the router 192.0.2.1" in printed


@pytest.mark.parametrize(
    ("guests", "ipconfig"),
    [((), "ip=192.0.2.61/25"), (("dns1",), "ip=dhcp")],
    ids=["static address", "restored DHCP server"],
)
def test_no_dhcp_server_is_started_where_it_could_hide_a_failure(guests, ipconfig):
    batch, printed = plan_batch(*guests, ipconfig=ipconfig)
    network, *_ = restore_and_start_guests(batch).changes(None)
    assert "DHCP" not in printed + network.command()


def test_plan_warns_that_an_ipv6_address_is_not_leased():
    batch, printed = plan_batch(address="2001:db8::61")
    assert batch.copies[0].leases == {}
    assert "only a static one can pass" in printed


def request(kind, mac=MAC, requested=None):
    options = bytes([53, 1, kind]) + (
        b"\x32\4" + ip_address(requested).packed if requested else b""
    )
    client = bytes.fromhex(mac.replace(":", ""))
    message = b"\1\1\6\0wxyz" + bytes(20) + client + bytes(202) + b"\x63\x82\x53\x63" + options
    datagram = packets.udp(68, 67, message + b"\xff")
    return bytes(packets.IpPacket(bytes(4), b"\xff" * 4, packets.UDP, datagram))


@pytest.mark.parametrize(
    ("packet", "reply_type", "address"),
    [
        (request(1), 2, "192.0.2.61"),
        (request(3, requested="192.0.2.61"), 5, "192.0.2.61"),
        (request(3, requested="192.0.2.99"), 6, "0.0.0.0"),
    ],
    ids=["offer", "acknowledgement", "refusal of an older lease"],
)
def test_server_answers_its_client(packet, reply_type, address):
    reply = answer_packet(packet, LEASE.model_dump())
    assert packets.checksum(reply[:10] + reply[12:20]) == reply[10:12]
    message = packets.IpPacket.parse(packets.IPV4, reply).payload[8:]
    assert (message[242], str(ip_address(message[16:20]))) == (reply_type, address)


def test_server_ignores_other_clients_and_truncated_packets():
    ignored = [request(1, OTHER_MAC), *(request(1)[:length] for length in range(270))]
    assert {answer_packet(packet, LEASE.model_dump()) for packet in ignored} == {None}


CLIENT = """\
import socket, sys
copy, site = (socket.socket(socket.AF_PACKET, socket.SOCK_DGRAM) for _ in range(2))
copy.bind(("copy", 0x0800)); site.bind(("site", 0x0800))
def offered(link):
    link.settimeout(0.2)
    try:
        while (packet := link.recv(2048))[20:22] != (67).to_bytes(2, "big"): pass
        return socket.inet_ntoa(packet[44:48])
    except TimeoutError: return None
for _ in range(100):
    copy.sendto(bytes.fromhex(sys.argv[1]), ("copy", 0x0800, 0, 0, b"\\xff" * 6))
    if address := offered(copy): break
print(address, offered(site))
"""


@pytest.mark.integration
def test_server_answers_through_the_firewall_on_one_port_and_ends_with_the_bridge():
    need_namespaces("net", "mount")
    if shutil.which("nft") is None:
        pytest.skip("needs nft: apt install nftables")
    step = IsolateNetworkStep(bridge="bsrx1", copies=(9000,), leases={"veth9000i0": LEASE})
    script = f"""
        mount -t sysfs sysfs /sys || exit
        launch() {{ while [ "$1" != python3 ]; do shift; done; timeout 40 "$@" & server=$!; }}
        {step.command().replace("systemd-run", "launch")} || exit
        for link in veth9000i0:copy uplink:site; do
            ip link add ${{link%:*}} master bsrx1 up type veth peer name ${{link#*:}}
            ip link set ${{link#*:}} up
        done
        {shlex.join([sys.executable, "-c", CLIENT, request(1).hex()])}
        ip link delete bsrx1; wait $server
    """
    command = ["unshare", "--net", "--mount", "sh", "-c", script]
    result = subprocess.run(command, capture_output=True, text=True, timeout=90, check=False)
    assert (result.returncode, result.stdout) == (0, "192.0.2.61 None\n"), result.stderr
