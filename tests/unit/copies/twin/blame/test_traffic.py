"""Which requests count as failed, given a service's packets."""

import socket
import struct

import pytest

from blackstart.copies.twin.blame.experiment import parse_run
from blackstart.copies.twin.blame.traffic import CapturedDnsQuery, UnansweredTraffic, failed_traffic
from blackstart.copies.twin.blame.usage import PeerAddress
from tests.unit.copies.twin.blame.twin import NAS, RESOLVER, connect, look_up, packet

NTP = struct.pack("!HHH2x", 40000, 123, 8)


def test_packet_analysis_reports_only_unaccepted_tcp_connections_as_failed():
    packets = [*connect(NAS, 80, accepted=True), *connect(NAS, 1883)]
    assert failed_traffic(packets) == UnansweredTraffic(frozenset({PeerAddress(NAS, 1883)}))


@pytest.mark.parametrize(("flags", "failed"), [(0x12, set()), (0x14, {PeerAddress(NAS, 80)})])
def test_tcp_connection_counts_as_failed_after_a_reset_but_not_after_a_syn_ack(flags, failed):
    segment = struct.pack("!HH8xBB6x", 80, 40000, 0x50, flags)
    reply = packet(socket.IPPROTO_TCP, NAS, segment, outgoing=False)
    assert failed_traffic([*connect(NAS, 80), reply]).peers == failed


def test_ping_counts_as_failed_traffic_only_when_no_echo_reply_arrives():
    request = packet(socket.IPPROTO_ICMP, NAS, b"\x08" + bytes(7))
    reply = packet(socket.IPPROTO_ICMP, NAS, bytes(8), outgoing=False)
    assert failed_traffic([request]).peers == {PeerAddress(NAS)}
    assert failed_traffic([request, reply]) == UnansweredTraffic()


@pytest.mark.parametrize(
    ("address", "failed"),
    [(NAS, {PeerAddress(NAS, 123)}), ("224.0.0.251", set()), ("255.255.255.255", set())],
)
def test_unanswered_udp_datagram_counts_as_failed_traffic_only_when_it_is_unicast(address, failed):
    assert failed_traffic([packet(socket.IPPROTO_UDP, address, NTP)]).peers == failed


def test_dns_lookup_does_not_count_as_failed_when_a_second_server_resolves_the_name():
    packets = [*look_up("nas.lan"), *look_up("NAS.lan", "NOERROR", server="192.0.2.54")]
    assert failed_traffic(packets) == UnansweredTraffic()


@pytest.mark.parametrize(("kind", "is_address"), [("A", True), ("AAAA", True), ("SRV", False)])
def test_refused_dns_lookup_counts_as_failed_traffic(kind, is_address):
    traffic = failed_traffic(look_up("nas.lan", "REFUSED", kind=kind))
    assert traffic.lookups == {CapturedDnsQuery("nas.lan", RESOLVER, is_address)}


@pytest.mark.parametrize("name", ["$(reboot).lan", "-s.lan", "a\\027b.lan"])
def test_traffic_parser_ignores_a_dns_query_for_an_invalid_host_name(name):
    assert failed_traffic(look_up(name)) == UnansweredTraffic()


def test_traffic_parser_ignores_truncated_dns_queries():
    ((_, data),) = look_up("nas.lan")
    cut = [(True, data[:length]) for length in range(len(data) - 4)]
    assert failed_traffic(cut) == UnansweredTraffic()


@pytest.mark.parametrize(
    ("lines", "traffic"),
    [
        (["watching 1", "end"], UnansweredTraffic()),
        (["watching 1"], None),
        (["watching 10", "end"], None),
        (["watching 1", "packet 1 1 4x", "end"], None),
    ],
    ids=["complete", "cut off", "not watched", "garbled"],
)
def test_incomplete_packet_capture_is_parsed_as_unknown_traffic_rather_than_no_traffic(
    lines, traffic
):
    assert parse_run(lines, 1, restarted=True).traffic == traffic
