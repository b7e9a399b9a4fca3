"""Does every guest come back at its address, and do all sources agree on it?

The whole table: ``blackstart addresses --inventory FILE``.
"""

from __future__ import annotations

import pytest

from blackstart.checking import addresses_are_well
from blackstart.errors import Unproven
from blackstart.model.address_rows import row_of
from blackstart.model.census import is_undeclared, without_undeclared_guests
from blackstart.model.facts import SiteFacts
from blackstart.model.inventory import Inventory

pytestmark = pytest.mark.check


@pytest.fixture
def with_maas(inventory: Inventory) -> None:
    """The DHCP server is known only where the inventory declares MAAS."""
    if inventory.maas is None:
        pytest.skip("the inventory declares no MAAS")


def _skip_undeclared(inventory: Inventory, guest: str) -> None:
    if is_undeclared(inventory.guests[guest]):
        pytest.skip(f"the inventory declares no address for {guest}")


@pytest.mark.claim(severity="critical", breaks="address", incident="2025-07-27-addresses-moved")
def test_every_source_agrees(guest: str, facts: SiteFacts, inventory: Inventory) -> None:
    """All sources give a guest the same address.

    A guest whose certificate or DNS record has another address is up, but not reachable.
    """
    _skip_undeclared(inventory, guest)
    if not row_of(inventory, facts, guest).cells:
        pytest.skip(f"the inventory declares nothing else that knows the address of {guest}")
    addresses_are_well(without_undeclared_guests(inventory), facts, "disagrees", guest)


@pytest.mark.claim(severity="critical", breaks="address", incident="2025-07-27-addresses-moved")
def test_address_outlives_a_dhcp_restart(
    guest: str, facts: SiteFacts, inventory: Inventory
) -> None:
    """A guest's address survives a restart of DHCP.

    Dynamic host entries are gone at MAAS' next start of dhcpd (outage of July 2025).
    """
    _skip_undeclared(inventory, guest)
    if inventory.maas is None and not inventory.dhcp:
        pytest.skip("the inventory declares no DHCP server")
    if inventory.guests[guest].address.version == 6:
        raise Unproven(
            f"whether {guest} has its IPv6 address from a lease was not read; if it sets the "
            "address itself, say so in not_applicable"
        )
    addresses_are_well(without_undeclared_guests(inventory), facts, "moves", guest)


@pytest.mark.claim(severity="critical", breaks="address")
@pytest.mark.usefixtures("with_maas")
def test_no_declared_address_is_in_a_dynamic_range(facts: SiteFacts, inventory: Inventory) -> None:
    """No fixed address is in a dynamic range.

    dhcpd gives it to another client as soon as its owner is off (dhcpd.conf(5), range).

    Notes: Not checked: MAC addresses of guests that the inventory does not have.
    """
    addresses_are_well(without_undeclared_guests(inventory), facts, "in a range")


@pytest.mark.claim(severity="warning", breaks="address")
@pytest.mark.usefixtures("with_maas")
def test_no_record_is_left_over(facts: SiteFacts, inventory: Inventory) -> None:
    """Every reservation and DNS record has an owner.

    A reservation or DNS record without an owner blocks its address or misleads clients.
    """
    addresses_are_well(without_undeclared_guests(inventory), facts, "orphan")


@pytest.mark.claim(severity="warning", breaks="redundancy", incident="2025-07-29-maas-killed")
@pytest.mark.usefixtures("with_maas")
def test_dhcp_has_a_second_server(facts: SiteFacts, inventory: Inventory) -> None:
    """DHCP has a second server.

    With a single server, every lease that ends while it is down is an outage (July 2025).

    Notes: Not checked: lease times, which a drill tests, and second ways to MAAS' database.
    """
    addresses_are_well(without_undeclared_guests(inventory), facts, "one server")
