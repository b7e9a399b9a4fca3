"""DHCP on the rack's own wire: one server offers, and it really gives, renews and takes back."""

import asyncio
from ipaddress import IPv4Address

import pytest

from blackstart.drivers.dhcp.client import (
    MAC,
    DhcpClient,
    DhcpClientLease,
    DhcpLeaseTester,
    DhcpOfferScanner,
    DhcpSocketAddresses,
)
from blackstart.practice.rack.network import BRIDGE
from blackstart.practice.rack.seed import maas
from blackstart.practice.rack.topology import PVE
from tests.support.rack.command import eventually, on, rack

SERVER = next(guest.address for guest in PVE.guests if guest.role == "maas")
POOL = {PVE.network[host] for host in range(maas.POOL[0], maas.POOL[1] + 1)}
ANSWER_S = 10.0
ACTIVE = "\n  binding state active;"

pytestmark = pytest.mark.usefixtures("inside")


def test_exactly_one_dhcp_server_makes_an_offer_on_the_rack() -> None:
    found = DhcpOfferScanner().scan(BRIDGE)
    (offer,) = found.value
    assert offer.server == str(SERVER)
    assert str(SERVER) in offer.options.name_servers


def recorded(address: IPv4Address) -> str:
    """The last record that the server wrote of an address."""
    script = f"sed -n '/^lease {address} /,/^}}/p' /{maas.DIRECTORY}/dhcp/dhcpd.leases"
    return "lease " + on("maas", script).rpartition("lease ")[2]


def test_dhcp_lease_is_acquired_renewed_and_released() -> None:
    client = DhcpClient(DhcpSocketAddresses(BRIDGE))

    async def through() -> tuple[DhcpClientLease, DhcpClientLease, str]:
        (offered,) = await client.discover_offers(ANSWER_S, until=SERVER)
        taken = await client.accept_offer(offered, ANSWER_S)
        try:
            held = recorded(taken.address)
            return taken, await client.keep(taken, ANSWER_S), held
        finally:
            client.release_lease(taken)

    taken, kept, held = asyncio.run(through())
    assert taken.address in POOL
    assert (kept.address, kept.server) == (taken.address, SERVER)
    assert 0 < kept.lease_s <= taken.lease_s
    assert taken.lease_s % PVE.lease_s == 0
    assert ACTIVE in held
    assert f"hardware ethernet {MAC};" in held
    eventually(lambda: ACTIVE not in recorded(taken.address), ANSWER_S)


def test_dhcp_lease_test_gets_a_pool_address_and_leaves_no_active_lease() -> None:
    found = DhcpLeaseTester().test_lease_cycle(BRIDGE, SERVER)
    assert found.error is None
    assert found.value is not None
    assert found.value.refused is None
    assert found.value.address is not None
    address = IPv4Address(found.value.address)
    assert address in POOL
    eventually(lambda: ACTIVE not in recorded(address), ANSWER_S)


def test_dhcp_lease_test_reports_no_offer_from_an_address_without_a_server() -> None:
    found = DhcpLeaseTester(answer_s=3.0).test_lease_cycle(BRIDGE, SERVER + 1)
    assert found.value is not None
    assert found.value.refused == "made no DHCP offer within 3 s"


def test_unprivileged_user_can_bind_the_dhcp_client_port_in_the_rack() -> None:
    setting = "/proc/sys/net/ipv4/ip_unprivileged_port_start"
    assert rack("exec", "--", "cat", setting).stdout.strip() == "68"
