"""Frames between twins: VLANs, learning, loops and machines that are off."""

import socket
from contextlib import closing

import pytest

from blackstart.copies.twin import packets
from blackstart.copies.twin.site.lans import find_lans
from blackstart.copies.twin.site.layout import GUEST_VLANS
from blackstart.copies.twin.site.switch import VirtualSwitch
from tests.support.copies.twin_host import wait_until
from tests.unit.copies.twin.site.home import host, segment

HOSTS = {
    "hv": host(segment("192.0.2.10/24"), segment("198.51.100.10/24", vlan=20)),
    "nas": host(segment("198.51.100.20/24")),
    "pi": host(segment("192.0.2.30/24")),
}
MACS = {name: bytes([2, 0, 0, 0, 0, index]) for index, name in enumerate(HOSTS)}


class Site:
    def __init__(self, switch, taps):
        self.switch, self.taps = switch, taps
        self.nics = {name: link.nic_sockets["eth0"] for name, link in switch.links.items()}

    def send(self, name, text, vlan=0, to=packets.BROADCAST, source=None):
        frame = packets.frame(to, source or MACS[name], vlan, packets.IPV4, text.encode())
        self.nics[name].sendall(len(frame).to_bytes(4) + frame)

    def next_frame(self, name):
        """Return the VLAN tag and the text of the next frame that a machine gets."""
        if name in self.taps:
            frame = self.taps[name].recv(2000)
        else:
            nic = self.nics[name]
            frame = nic.recv(int.from_bytes(nic.recv(4, socket.MSG_WAITALL)), socket.MSG_WAITALL)
        tagged = frame[12:14] == packets.VLAN.to_bytes(2)
        vlan = int.from_bytes(frame[14:16]) if tagged else 0
        return vlan, frame[18 if tagged else 14 :].rstrip(b"\0").decode()


@pytest.fixture
def site():
    pairs = {
        it: socket.socketpair(type=socket.SOCK_DGRAM) for it in ("twin0", "twin1", GUEST_VLANS)
    }
    descriptors = {name: pair[0].fileno() for name, pair in pairs.items()}
    with closing(VirtualSwitch(HOSTS, find_lans(HOSTS), descriptors)) as switch:
        made = Site(switch, {name: pair[1] for name, pair in pairs.items()})
        for end in (*made.nics.values(), *made.taps.values()):
            end.settimeout(60)
        yield made
    for end in (*made.nics.values(), *(it for pair in pairs.values() for it in pair)):
        end.close()


def test_switch_delivers_a_broadcast_only_within_its_lan_using_each_ports_vlan_tag(site):
    site.send("hv", "lan")
    site.send("hv", "storage", vlan=20)
    assert site.next_frame("pi") == site.next_frame("twin0") == (0, "lan")
    assert site.next_frame("nas") == site.next_frame("twin1") == (0, "storage")
    site.send("nas", "reply")
    assert site.next_frame("hv") == (20, "reply")


def test_switch_sends_a_unicast_frame_only_to_the_port_of_the_learned_mac_address(site):
    site.send("pi", "hello")
    assert site.next_frame("hv") == site.next_frame("twin0") == (0, "hello")
    site.send("hv", "private", to=MACS["pi"])
    site.send("hv", "public")
    assert site.next_frame("pi") == (0, "private")
    assert site.next_frame("twin0") == (0, "public")


def test_switch_forwards_guest_vlan_frames_to_other_twins_and_to_the_local_machine(site):
    site.send("hv", "guest", vlan=30)
    assert site.next_frame("pi") == (30, "guest")
    assert site.next_frame(GUEST_VLANS) == (0, "guest")
    site.taps[GUEST_VLANS].send(packets.frame(MACS["hv"], b"\2" * 6, 0, packets.IPV4, b"answer"))
    assert site.next_frame("hv") == (30, "answer")


def test_switch_drops_a_frame_that_a_twins_bridge_loops_back(site, monkeypatch):
    monkeypatch.setattr("blackstart.copies.twin.site.switch._LOOP_S", 600)
    site.send("pi", "once")
    assert site.next_frame("hv") == site.next_frame("twin0") == (0, "once")
    site.send("hv", "once", source=MACS["pi"])
    site.send("hv", "next")
    assert site.next_frame("twin0") == (0, "next")


def test_switch_delivers_no_frames_to_a_powered_off_twin(site):
    site.switch.links["pi"].is_on = False
    site.send("hv", "lost")
    site.send("hv", "barrier", vlan=20)
    assert site.next_frame("nas") == (0, "barrier")
    site.switch.links["pi"].is_on = True
    site.send("hv", "later")
    assert site.next_frame("pi") == (0, "later")


def test_switch_learns_a_twins_ip_address_from_arp_and_forgets_it_on_reset(site):
    address, link = bytes([192, 0, 2, 30]), site.switch.links["pi"]
    request = packets.arp(1, MACS["pi"], address, bytes(6), bytes(4))
    frame = packets.frame(packets.BROADCAST, MACS["pi"], 0, packets.ARP, request)
    site.nics["pi"].sendall(b"\0\0\0\2no" + len(frame).to_bytes(4) + frame)
    wait_until(lambda: address in link.senders)
    assert link.resolve("192.0.2.30", 0)
    link.reset()
    assert (link.senders, link.frames) == (set(), 0)
