"""Which requests count as failed, given a service's packets."""

import socket
import struct

import pytest

from blackstart.twin.blame.experiment import parse_run
from blackstart.twin.blame.traffic import Lookup, Traffic, failed_traffic
from blackstart.twin.blame.usage import Peer
from tests.unit.twin.blame.twin import NAS, RESOLVER, connect, look_up, packet

NTP = struct.pack("!HHH2x", 40000, 123, 8)


def test_only_the_unanswered_port_of_a_machine_has_failed():
    packets = [*connect(NAS, 80, accepted=True), *connect(NAS, 1883)]
    assert failed_traffic(packets) == Traffic(frozenset({Peer(NAS, 1883)}))


@pytest.mark.parametrize(("flags", "failed"), [(0x12, set()), (0x14, {Peer(NAS, 80)})])
def test_reset_does_not_count_as_an_answer(flags, failed):
    segment = struct.pack("!HH8xBB6x", 80, 40000, 0x50, flags)
    reply = packet(socket.IPPROTO_TCP, NAS, segment, outgoing=False)
    assert failed_traffic([*connect(NAS, 80), reply]).peers == failed


def test_ping_fails_only_without_a_reply():
    request = packet(socket.IPPROTO_ICMP, NAS, b"\x08" + bytes(7))
    reply = packet(socket.IPPROTO_ICMP, NAS, bytes(8), outgoing=False)
    assert failed_traffic([request]).peers == {Peer(NAS)}
    assert failed_traffic([request, reply]) == Traffic()


@pytest.mark.parametrize(
    ("address", "failed"),
    [(NAS, {Peer(NAS, 123)}), ("224.0.0.251", set()), ("255.255.255.255", set())],
)
def test_datagram_has_a_peer_only_if_it_is_unicast(address, failed):
    assert failed_traffic([packet(socket.IPPROTO_UDP, address, NTP)]).peers == failed


def test_lookup_has_not_failed_if_the_second_server_answers():
    packets = [*look_up("nas.lan"), *look_up("NAS.lan", "NOERROR", server="192.0.2.54")]
    assert failed_traffic(packets) == Traffic()


@pytest.mark.parametrize(("kind", "is_address"), [("A", True), ("AAAA", True), ("SRV", False)])
def test_refused_lookup_has_failed(kind, is_address):
    traffic = failed_traffic(look_up("nas.lan", "REFUSED", kind=kind))
    assert traffic.lookups == {Lookup("nas.lan", RESOLVER, is_address)}


@pytest.mark.parametrize("name", ["$(reboot).lan", "-s.lan", "a\\027b.lan"])
def test_name_that_is_no_host_name_is_ignored(name):
    assert failed_traffic(look_up(name)) == Traffic()


def test_truncated_queries_are_ignored():
    ((_, data),) = look_up("nas.lan")
    cut = [(True, data[:length]) for length in range(len(data) - 4)]
    assert failed_traffic(cut) == Traffic()


@pytest.mark.parametrize(
    ("lines", "traffic"),
    [
        (["watching 1", "end"], Traffic()),
        (["watching 1"], None),
        (["watching 10", "end"], None),
        (["watching 1", "packet 1 1 4x", "end"], None),
    ],
    ids=["complete", "cut off", "not watched", "garbled"],
)
def test_incomplete_recording_is_not_taken_for_silence(lines, traffic):
    assert parse_run(lines, 1, restarted=True).traffic == traffic
