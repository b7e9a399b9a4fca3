"""Echo requests and their answers as bytes, beside icmplib's own."""

from struct import pack

import pytest
from icmplib import ICMPv4Socket

from blackstart.observe.probes.icmp import PAYLOAD, IcmpEchoCodec, IcmpMessage

IDENT = 0xBEEF
IP = bytes([0x45]) + bytes(19)
IP_WITH_OPTIONS = bytes([0x46]) + bytes(23)
IPV6 = bytes(40)


@pytest.mark.parametrize("ident", [0, 1, IDENT, 0xFFFF])
def test_encoded_echo_requests_match_those_of_icmplib(ident: int) -> None:
    theirs, ours = ICMPv4Socket.__new__(ICMPv4Socket), IcmpEchoCodec(4, ident, headed=True)
    theirs._sock = None
    for sequence in (*range(0, 0x10000, 251), 0xFFFF):
        assert ours.encode_request(sequence) == theirs._create_packet(ident, sequence, PAYLOAD)


@pytest.mark.parametrize("header", [IP, IP_WITH_OPTIONS])
def test_echo_replies_and_icmp_errors_are_decoded_with_any_ip_header_length(header: bytes) -> None:
    echo = IcmpEchoCodec(4, IDENT, headed=True)
    reply = pack("!BBHHH", 0, 0, 0, IDENT, 7) + PAYLOAD
    assert echo.decode_packet(header + reply) == IcmpMessage(0, 0, IDENT, 7)
    unreachable = pack("!BBHHH", 3, 1, 0, 0, 0) + header + echo.encode_request(9)[:8]
    assert echo.decode_packet(header + unreachable) == IcmpMessage(3, 1, IDENT, 9)


def test_icmpv6_messages_are_decoded_without_an_ip_header() -> None:
    echo = IcmpEchoCodec(6, IDENT, headed=False)
    assert echo.decode_packet(pack("!BBHHH", 129, 0, 0, IDENT, 7) + PAYLOAD) == IcmpMessage(
        129, 0, IDENT, 7
    )
    no_route = pack("!BBHHH", 1, 0, 0, 0, 0) + IPV6 + echo.encode_request(9)
    assert echo.decode_packet(no_route) == IcmpMessage(1, 0, IDENT, 9)


def test_icmp_redirect_is_ignored() -> None:
    """A gateway that knows a shorter way delivers the request all the same."""
    echo = IcmpEchoCodec(4, IDENT, headed=True)
    assert (
        echo.decode_packet(IP + pack("!BBHHH", 5, 1, 0, 0, 0) + IP + echo.encode_request(9)) is None
    )


def test_unrelated_or_truncated_icmp_packets_are_ignored() -> None:
    echo = IcmpEchoCodec(4, IDENT, headed=True)
    assert echo.decode_packet(IP + echo.encode_request(9)) is None
    assert echo.decode_packet(IP + pack("!BBHHH", 3, 3, 0, 0, 0) + IP + bytes(8)) is None
    whole = IP + pack("!BBHHH", 3, 1, 0, 0, 0) + IP + echo.encode_request(9)[:8]
    assert all(echo.decode_packet(whole[:length]) is None for length in range(len(whole)))
