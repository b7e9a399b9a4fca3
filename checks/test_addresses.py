"""Check that every guest and node keeps its IP address, and that all sources agree on it.

For the full table, run ``blackstart addresses --inventory FILE``.
"""

from typing import NoReturn

import pytest

from blackstart.checking import Unproven, expect_no_address_findings
from blackstart.facts import Inventory, SiteFacts
from blackstart.helpers.addresses import node_address_book_row
from blackstart.helpers.guests import is_undeclared, without_undeclared_guests
from blackstart.helpers.network import guest_address_book_row
from blackstart.model.hypervisors.guest_network import NicAddressConfig
from blackstart.model.results.cause import FindingRootCause

pytestmark = pytest.mark.check


@pytest.fixture
def with_maas(inventory: Inventory) -> None:
    """Skip the check unless the inventory declares MAAS, which provides the DHCP data."""
    if inventory.maas is None:
        pytest.skip("the inventory does not declare MAAS")


def _skip_without_server(name: str, configured: NicAddressConfig | None) -> NoReturn:
    """End the check of a machine whose DHCP server was not read: as a gap, if it has a lease."""
    problem = f"no DHCP server that was read assigns the address of {name} by its MAC"
    if configured is None or configured.mode != "dhcp":
        pytest.skip(problem)
    fix = "reserve the address in your DHCP server, and declare that server in `dhcp:` if you can"
    cause = FindingRootCause(f"DHCP server of {name}", problem, fix)
    raise Unproven(problem, because=cause, blocks=False)


def _skip_unless_compared(inventory: Inventory, facts: SiteFacts, name: str) -> None:
    """Skip an undeclared guest or a static node. An unknown DHCP server is a gap."""
    if name in inventory.guests:
        if is_undeclared(inventory.guests[name]):
            pytest.skip(f"the inventory declares no address for {name}")
        return
    row = node_address_book_row(inventory, facts, name)
    if row.configured is not None and row.configured.mode == "static":
        pytest.skip(f"{name} has a static address")
    if not row.is_compared:
        _skip_without_server(name, row.configured)


@pytest.mark.claim(severity="critical", breaks="address", incident="2025-07-27-addresses-moved")
def test_every_source_agrees(node_or_guest: str, facts: SiteFacts, inventory: Inventory) -> None:
    """All sources of address information agree on the machine's address.

    A guest whose certificate or DNS record has a different address is running but unreachable.

    Notes: A node fails if its address is neither leased nor in its saved configuration, while DHCP
    has leased another address to the same NIC.
    """
    name = node_or_guest
    if name in inventory.guests or not node_address_book_row(inventory, facts, name).other_leases:
        _skip_unless_compared(inventory, facts, name)
    if name in inventory.guests and not guest_address_book_row(inventory, facts, name).cells:
        pytest.skip(
            f"the inventory declares no other source for the address of {name}, such as DNS or DHCP"
        )
    expect_no_address_findings(without_undeclared_guests(inventory), facts, "disagrees", name)


@pytest.mark.claim(severity="critical", breaks="address", incident="2025-07-27-addresses-moved")
def test_address_outlives_a_dhcp_restart(
    node_or_guest: str, facts: SiteFacts, inventory: Inventory
) -> None:
    """The machine keeps its address when the DHCP server restarts.

    MAAS drops dynamic host entries the next time that it starts dhcpd.

    Notes: A node is checked only if a DHCP server that was read assigns its address. An address
    without a lifetime, which BusyBox's DHCP client also sets, is not checked.
    """
    name = node_or_guest
    _skip_unless_compared(inventory, facts, name)
    if inventory.maas is None and not inventory.dhcp:
        is_guest = name in inventory.guests
        row = (guest_address_book_row if is_guest else node_address_book_row)(
            inventory, facts, name
        )
        _skip_without_server(name, row.configured)
    if name in inventory.guests and inventory.guests[name].address.version == 6:
        raise Unproven(
            f"cannot tell whether {name} gets its IPv6 address from a DHCP lease; if the address "
            "is static, add this check to not_applicable in the inventory"
        )
    expect_no_address_findings(without_undeclared_guests(inventory), facts, "moves", name)


@pytest.mark.claim(severity="critical", breaks="address")
@pytest.mark.usefixtures("with_maas")
def test_no_declared_address_is_in_a_dynamic_range(facts: SiteFacts, inventory: Inventory) -> None:
    """No fixed address is inside a dynamic DHCP range.

    dhcpd can give such an address to another client as soon as its owner is off (dhcpd.conf(5),
    range).

    Notes: Not checked: MAC addresses of guests that are not in the inventory.
    """
    expect_no_address_findings(without_undeclared_guests(inventory), facts, "in a range")


@pytest.mark.claim(severity="warning", breaks="address")
@pytest.mark.usefixtures("with_maas")
def test_no_record_is_left_over(facts: SiteFacts, inventory: Inventory) -> None:
    """Every DHCP reservation and DNS record belongs to a declared machine.

    An orphaned reservation blocks its address, and an orphaned DNS record misleads clients.
    """
    expect_no_address_findings(without_undeclared_guests(inventory), facts, "orphan")


@pytest.mark.claim(severity="warning", breaks="redundancy", incident="2025-07-29-maas-killed")
@pytest.mark.usefixtures("with_maas")
def test_dhcp_has_a_second_server(facts: SiteFacts, inventory: Inventory) -> None:
    """There is a second DHCP server.

    With a single server, every client whose lease expires while that server is down loses its
    address.

    Notes: Not checked: lease times, which a drill tests, and redundant access to the MAAS database.
    """
    expect_no_address_findings(without_undeclared_guests(inventory), facts, "one server")
