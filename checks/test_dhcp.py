"""Check that the declared DHCP server offers addresses and DNS, and that no other server does."""

import pytest

from blackstart.checking import Unproven, expect, value_of
from blackstart.facts import Inventory, Observed, SiteFacts
from blackstart.helpers.network import name_server_option_fix

pytestmark = pytest.mark.check


def _dhcp_offers(facts: SiteFacts, interface: str) -> Observed[tuple[str, ...]]:
    if interface not in facts.dhcp_offers:
        raise Unproven(f"no DHCP request was sent on {interface}")
    return facts.dhcp_offers[interface]


def _declared_server_addresses(inventory: Inventory, interface: str) -> set[str]:
    servers = inventory.dhcp.values()
    return {str(item.address) for item in servers if item.interface == interface}


@pytest.mark.claim(severity="critical", breaks="address")
def test_dhcp_server_offers(dhcp_server: str, facts: SiteFacts, inventory: Inventory) -> None:
    """The declared DHCP server offers addresses.

    Otherwise every client loses its address when its lease expires.
    """
    declared = inventory.dhcp[dhcp_server]
    offers = _dhcp_offers(facts, declared.interface)
    partners = sorted(
        {*value_of(offers)} & _declared_server_addresses(inventory, declared.interface)
    )
    if partners and str(declared.address) not in partners:
        raise Unproven(
            f"DHCP server {declared.address} left the request to {', '.join(partners)}, as a "
            "failover partner may, so it is unknown whether the first server is "
            f"running ({offers.source})"
        )
    expect(
        str(declared.address) in value_of(offers),
        f"DHCP server {dhcp_server} ({declared.address}) offers no address",
        evidence=offers.source,
        fix="check that the DHCP server is running and that its address pool is not full",
        touches=(declared.host,) if declared.host else (),
    )


@pytest.mark.claim(severity="critical", breaks="address")
def test_nobody_else_offers(dhcp_server: str, facts: SiteFacts, inventory: Inventory) -> None:
    """No undeclared DHCP server offers addresses.

    A second server that does not know about the first gives its clients different addresses.

    Notes: Not checked: MAAS DHCP relays.
    """
    interface = inventory.dhcp[dhcp_server].interface
    offers = _dhcp_offers(facts, interface)
    undeclared = sorted({*value_of(offers)} - _declared_server_addresses(inventory, interface))
    expect(
        not undeclared,
        f"an undeclared DHCP server also offers addresses: {', '.join(undeclared)}",
        evidence=offers.source,
        fix="turn off that DHCP server, or declare it under `dhcp:` in the inventory",
    )


@pytest.mark.claim(severity="critical", breaks="address")
def test_offered_name_server_answers(
    dhcp_server: str, facts: SiteFacts, inventory: Inventory
) -> None:
    """A name server that the declared DHCP server offers answers queries.

    Otherwise every client loses DNS when it next renews its lease.

    Notes: If this computer does not reach the name servers from the clients' network, or
    ``compare:`` forbids the queries, the result is unproven without blocking.
    """
    declared = inventory.dhcp[dhcp_server]
    offers = _dhcp_offers(facts, declared.interface)
    offer = facts.dhcp_offer_details.get(dhcp_server) if value_of(offers) else None
    if offer is None or not offer.options.name_servers:
        pytest.skip(f"{dhcp_server} has offered no name server")
    if not offer.name_server_tests:
        raise Unproven(f"no name server that {dhcp_server} offers was queried", blocks=False)
    expect(
        not offer.has_only_silent_name_servers,
        f"DHCP server {dhcp_server} offers only name servers that do not answer: "
        f"{', '.join(offer.options.name_servers)}",
        evidence=offers.source,
        fix=name_server_option_fix(inventory, dhcp_server, offer),
        touches=(declared.host,) if declared.host else (),
    )
