"""Helpers for virtual IP addresses, which move between machines.

VRRP puts its address on an interface of the current master: either the machine's own NIC, or a
separate one with the group's MAC (RFC 5798, 7.3: 00-00-5E-00-01-{VRID}). Such an address is the
same wherever it is, so it is compared separately and never as part of a machine.
"""

from collections.abc import Iterator, Mapping

from blackstart.model.site.inventory import Inventory
from blackstart.model.snapshots.facts import NEIGHBOURS, GuestFacts, HostFacts, SiteFacts
from blackstart.model.values.observed import Observed

Cards = Mapping[str, tuple[str, ...]]

_OF_A_GROUP = ("00:00:5e:00:01:", "00:00:5e:00:02:", "vrrp")
"""The MAC and name prefixes of VRRP's own interfaces (``vrrp.51``, ``vrrp6.51``, ``vrrp4-2-1``)."""


def virtual_addresses_of(inventory: Inventory, name: str) -> frozenset[str]:
    """Return the virtual addresses that a node or guest may hold."""
    declared = inventory.virtual_addresses.values()
    return frozenset(str(it.address) for it in declared if not it.held_by or name in it.held_by)


def interface_addresses_of(
    facts: SiteFacts, name: str
) -> Observed[dict[str, tuple[str, ...]]] | None:
    """Return a node's addresses by interface, or a guest's by MAC; ``None`` if it was not read."""
    if name in facts.hosts:
        return facts.hosts[name].addresses
    return facts.guests[name].interfaces if name in facts.guests else None


def reported_addresses(facts: SiteFacts, name: str) -> Observed[dict[str, tuple[str, ...]]] | None:
    """Return all addresses of a node or guest. They are unknown if only its host has seen it."""
    seen = interface_addresses_of(facts, name)
    if seen is not None and NEIGHBOURS in seen.source:
        error = "no guest agent reports the other addresses of this guest"
        return Observed(source=seen.source, error=error)
    return seen


def strip_prefix_length(address: str) -> str:
    """Strip the prefix length from an address in CIDR notation."""
    return address.partition("/")[0]


def without_virtual(inventory: Inventory, facts: SiteFacts) -> SiteFacts:
    """Return the facts with the virtual addresses removed from every machine."""
    if not inventory.virtual_addresses:
        return facts
    hosts = {
        name: _host_without_virtual(host, virtual_addresses_of(inventory, name))
        for name, host in facts.hosts.items()
    }
    guests = {
        name: _guest_without_virtual(it, virtual_addresses_of(inventory, name))
        for name, it in facts.guests.items()
    }
    return facts.model_copy(update={"hosts": hosts, "guests": guests})


def _host_without_virtual(host: HostFacts, virtual: frozenset[str]) -> HostFacts:
    return host.model_copy(update={"addresses": _observed_without_virtual(host.addresses, virtual)})


def _guest_without_virtual(guest: GuestFacts, virtual: frozenset[str]) -> GuestFacts:
    return guest.model_copy(
        update={"interfaces": _observed_without_virtual(guest.interfaces, virtual)}
    )


def _observed_without_virtual(
    seen: Observed[dict[str, tuple[str, ...]]], virtual: frozenset[str]
) -> Observed[dict[str, tuple[str, ...]]]:
    if seen.value is None or not virtual:
        return seen
    return seen.model_copy(update={"value": dict(_interfaces_without_virtual(seen.value, virtual))})


def _interfaces_without_virtual(
    cards: Cards, virtual: frozenset[str]
) -> Iterator[tuple[str, tuple[str, ...]]]:
    """Yield each interface without its virtual addresses, skipping VRRP's own interfaces."""
    for card, addresses in cards.items():
        own = tuple(address for address in addresses if strip_prefix_length(address) not in virtual)
        if own or not card.lower().startswith(_OF_A_GROUP):
            yield card, own
