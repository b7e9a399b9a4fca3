"""Who offers on a wire: everybody within the window, and nobody is an answer."""

from blackstart.drivers.dhcp.client import DhcpMessageType, DhcpOfferScanner
from tests.support.servers.dhcp_server import Asked, Script, answer, serving_beside


def look(script: Script) -> tuple[str, ...] | None:
    with serving_beside(script) as (_, wire):
        offers = DhcpOfferScanner(window_s=0.3, wire=lambda interface: wire).scan("lo").value
    return tuple(offer.server for offer in offers)


def test_everybody_who_offers_is_named() -> None:
    def two(asked: Asked) -> list[bytes]:
        return [
            answer(asked, DhcpMessageType.OFFER, server=server)
            for server in ("192.0.2.53", "192.0.2.9")
        ]

    assert look(two) == ("192.0.2.9", "192.0.2.53")


def test_nobody_is_an_answer() -> None:
    assert look(lambda asked: []) == ()


def test_an_interface_that_is_not_there_is_unknown() -> None:
    found = DhcpOfferScanner(window_s=0.3).scan("no-such-card")
    assert (found.value, found.error) == (
        None,
        "this machine cannot send DHCP requests: No such device",
    )
    assert found.source == "dhcp no-such-card: DISCOVER, 0.3 s"
