"""Only what is declared is promised, and all of that."""

from ipaddress import IPv4Address

import pytest

from blackstart.drills.invariants import default_invariants
from blackstart.model.site.inventory import Inventory, VirtualAddress
from tests.support.sites.rack_inventory import RACK

ALL = {
    "guests-boot": {"guests": {}},
    "names-resolve": {"dns": None, "maas": None},
    "mounts-answer": {"mounts": {}},
    "containers-run": {"compose": {}},
    "addresses-stable": {"guests": {}},
    "services-answer": {"services": {}},
    "nodes-ready": {"k3s": None},
    "maas-answers": {"maas": None},
    "reservations-kept": {"maas": None, "dhcp": {}},
    "dhcp-answers": {"dhcp": {}},
    "virtual-addresses-held": {"virtual_addresses": {}},
}
VIRTUAL = VirtualAddress(address=IPv4Address("10.77.0.200"), held_by=("dns2", "maas"))
WHOLE = RACK.model_copy(update={"virtual_addresses": {"names": VIRTUAL}})


def promised(inventory: Inventory) -> set[str]:
    return {promise.name for promise in default_invariants(inventory)}


def test_default_recovery_checks_are_selected_for_all_components_in_the_inventory() -> None:
    assert promised(WHOLE) == set(ALL)
    assert promised(RACK) == set(ALL) - {"virtual-addresses-held"}


@pytest.mark.parametrize("name", sorted(ALL))
def test_default_recovery_checks_omit_components_that_the_inventory_does_not_declare(
    name: str,
) -> None:
    assert name not in promised(WHOLE.model_copy(update=ALL[name]))
