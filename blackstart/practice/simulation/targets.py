"""Choose the targets of a simulated drill when no host has consented to its fault yet."""

from collections.abc import Sequence

from blackstart.model.faults.table import kind_of
from blackstart.model.site.consents import could_consent
from blackstart.model.site.hosting import dhcp_hosts, dns_hosts, has_guests
from blackstart.model.site.inventory import Inventory


def suitable_targets(
    inventory: Inventory, fault: str, names: Sequence[str], serving: str | None = None
) -> list[str]:
    """Return those of the named nodes and guests to which the fault could be applied."""
    return [name for name in names if _is_suitable_target(inventory, fault, name, serving)]


def _is_suitable_target(inventory: Inventory, fault: str, name: str, serving: str | None) -> bool:
    if not could_consent(inventory, name, fault):
        return False
    if name not in inventory.nodes:
        # DHCP and DNS servers have static addresses.
        return fault != "lease-renewal" or name not in _servers(inventory)
    if fault == "lease-renewal":
        return False
    if kind_of(fault).cuts_network and not inventory.nodes[name].controllers:
        return False
    if serving == "libvirt" and inventory.nodes[name].api != "libvirt":
        return False
    is_idle_hypervisor = has_guests(inventory, name) and not inventory.guests_of(name)
    return not (kind_of(fault).kills and is_idle_hypervisor)


def _servers(inventory: Inventory) -> set[str]:
    return {*dns_hosts(inventory), *dhcp_hosts(inventory)}
