"""DHCP probe: up when its own server offers, and whose trouble it is when none does."""

import os
import subprocess
import sys
from ipaddress import IPv4Address

import pytest

from blackstart.drivers.dhcp.client import DhcpMessageType, DhcpSocketAddresses
from blackstart.errors import ProbeBroken
from blackstart.observe.probes import dhcp
from blackstart.observe.probes.base import ProbeResult
from blackstart.observe.probes.dhcp import DhcpProbe
from tests.support.servers.dhcp_server import Asked, answer, serving

SERVER = IPv4Address("192.0.2.53")


@pytest.fixture(autouse=True)
def patient(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(dhcp, "OFFER_S", 0.2)


def probe(wire: DhcpSocketAddresses) -> DhcpProbe:
    return DhcpProbe("dhcp maas", "dhcp/maas", wire, SERVER, 0.1)


async def asked(*servers: str) -> ProbeResult:
    def script(asked: Asked) -> list[bytes]:
        return [answer(asked, DhcpMessageType.OFFER, server=server) for server in servers]

    async with serving(script) as (server, wire):
        found = await probe(wire).probe_once()
        assert [message.kind for message in server.asked] == [DhcpMessageType.DISCOVER]
    return found


async def test_dhcp_probe_succeeds_on_an_offer_from_the_expected_server() -> None:
    assert await asked("192.0.2.53") == ProbeResult(True)


async def test_dhcp_probe_succeeds_when_the_expected_server_offers_after_another_server() -> None:
    assert await asked("192.0.2.9", "192.0.2.53") == ProbeResult(True)


async def test_dhcp_probe_fails_when_no_offer_arrives() -> None:
    assert await asked() == ProbeResult(False, "no DHCP offer within 0.2 s")


async def test_dhcp_probe_fails_when_only_another_server_offers() -> None:
    found = await asked("192.0.2.9")
    assert found == ProbeResult(
        False, "no DHCP offer within 0.2 s; offers came only from 192.0.2.9"
    )


async def test_missing_local_interface_raises_probe_broken() -> None:
    with pytest.raises(
        ProbeBroken, match=r"cannot send DHCP requests on no-such-card: .*No such device"
    ):
        await probe(DhcpSocketAddresses("no-such-card")).probe_once()
    await probe(DhcpSocketAddresses("no-such-card")).close()


def test_dhcp_probe_timeout_is_at_least_the_time_a_server_needs_to_offer(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr(dhcp, "OFFER_S", 8.0)
    assert probe(DhcpSocketAddresses("lo")).timeout_s == 8.0
    assert (
        DhcpProbe("dhcp maas", "dhcp/maas", DhcpSocketAddresses("lo"), SERVER, 9.0).timeout_s == 9.0
    )


REQUESTS_A_SECOND = """
from blackstart.drivers.dhcp.client import AGAIN_S, OFFER_S
from blackstart.observe.probes.dhcp import RACK_DISCOVERS_HZ
print(RACK_DISCOVERS_HZ * OFFER_S / AGAIN_S)
"""


@pytest.mark.extended
def test_dhcp_request_rate_is_divided_by_the_slowness_factor() -> None:
    def rate(slowness):
        environment = {**os.environ, "BLACKSTART_SLOWNESS": slowness}
        return float(
            subprocess.check_output([sys.executable, "-c", REQUESTS_A_SECOND], env=environment)
        )

    assert rate("4") == rate("1") / 4
