"""Tests of the network settings in DHCP replies, and of the tests on the local link."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from blackstart.drivers.dhcp.client import DhcpMessageType, DhcpOfferScanner
from blackstart.drivers.dhcp.link import LocalLink
from blackstart.drivers.dhcp.options import REQUESTED_OPTIONS, parse_network_options
from blackstart.model.network.dhcp_offer import DhcpOfferOptions
from tests.support.servers.dhcp_server import answer, serving_beside

OPTIONS = {
    1: bytes([255, 255, 255, 0]),
    3: bytes([192, 0, 2, 1]),
    6: bytes([192, 0, 2, 53, 192, 0, 2, 54]),
    15: b"maas",
    119: b"\x03Lab\x04test\x00\x03iot\xc0\x04",
    121: bytes([0, 192, 0, 2, 1, 17, 10, 1, 128, 192, 0, 2, 2]),
}


def test_scan_returns_the_settings_of_an_offer():
    encoded = b"".join(bytes([code, len(value)]) + value for code, value in OPTIONS.items())
    with serving_beside(lambda asked: [answer(asked, DhcpMessageType.OFFER, more=encoded)]) as (
        server,
        wire,
    ):
        (offer,) = DhcpOfferScanner(window_s=0.3, wire=lambda _: wire).scan("lo").value
    assert offer.options == DhcpOfferOptions(
        name_servers=("192.0.2.53", "192.0.2.54"),
        routers=("192.0.2.1",),
        mask="255.255.255.0",
        search_domains=("lab.test", "iot.test"),
        routes={"0.0.0.0/0": "192.0.2.1", "10.1.128.0/17": "192.0.2.2"},
    )
    assert {request.kind for request in server.asked} == {DhcpMessageType.DISCOVER}


def test_domain_name_is_the_search_list_if_there_is_none():
    assert parse_network_options({15: b"a.test b.test\0"}).search_domains == ("a.test", "b.test")


@pytest.mark.parametrize(
    "options",
    [
        {6: b"\1\2\3"},
        {119: b"\xc0\x00"},
        {119: b"\x09lab"},
        {121: b"\x21" + bytes(9)},
        {121: b"\x18\n"},
    ],
)
def test_malformed_option_counts_as_absent(options):
    assert parse_network_options(options) == DhcpOfferOptions()


@pytest.mark.extended
@given(st.dictionaries(st.sampled_from(list(REQUESTED_OPTIONS)), st.binary(max_size=80)))
def test_any_options_parse_into_printable_text(options):
    assert "".join(parse_network_options(options).search_domains).isprintable()


def test_this_computer_counts_as_a_gateway_that_answers():
    link = LocalLink()
    assert link.source_address("127.0.0.1") == "127.0.0.1"
    assert link.answers_arp("127.0.0.1") is True


def test_address_without_an_arp_entry_does_not_answer():
    assert LocalLink().answers_arp("127.0.0.2", timeout_s=0.0) is False
