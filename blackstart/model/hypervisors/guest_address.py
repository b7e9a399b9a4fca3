"""Determines a guest's IP address from its hypervisor's data and from MAAS reservations."""

import re
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass
from ipaddress import ip_address
from typing import Protocol

from blackstart.model.hypervisors.guest_network import nic_address_config, nic_macs
from blackstart.model.hypervisors.guest_tools import Kind
from blackstart.model.hypervisors.guest_volumes import parse_property_string
from blackstart.model.network.maas_facts import MaasIpReservation
from blackstart.model.snapshots.facts import GuestFacts
from blackstart.model.values.ip_addresses import Ip

_NOT_CONFIGURED = re.compile(r"No QEMU guest agent configured|guest agent is not configured")
_OFF = ("0", "no", "off", "false")

Reserved = Mapping[str, tuple[str, ...]]
"""Addresses that MAAS reserves, by MAC."""


@dataclass(frozen=True, slots=True)
class KnownGuestAddress:
    """A guest's IP address and the MAC address of its NIC.

    If the choice of address is uncertain, ``decide`` has a note that asks the user to confirm it.
    """

    address: str
    mac: str
    decide: str = ""


@dataclass(frozen=True, slots=True)
class UnknownGuestAddress:
    """The reason why a guest's address could not be determined."""

    why: str


class GuestInfoProtocol(Protocol):
    """The data about a guest that every hypervisor provides."""

    @property
    def kind(self) -> Kind:
        """Whether the guest is a virtual machine or a container."""

    @property
    def facts(self) -> GuestFacts:
        """The guest's configuration and addresses."""


def is_agent_disabled(facts: GuestFacts) -> bool:
    """Return whether the hypervisor expects no guest agent in a virtual machine.

    For ``agent: 0``, Proxmox VE reports only that the agent is not running.
    """
    setting = parse_property_string((facts.config.value or {}).get("agent", ""), "enabled").get(
        "enabled"
    )
    return setting in _OFF or _NOT_CONFIGURED.search(facts.interfaces.error or "") is not None


def reserved_by_mac(reservations: Iterable[MaasIpReservation]) -> dict[str, tuple[str, ...]]:
    """Map each MAC address to the IP addresses that MAAS assigns to it at every start."""
    found: dict[str, set[str]] = {}
    for held in reservations:
        if held.mac is not None and held.fixes:
            found.setdefault(held.mac.lower(), set()).add(held.ip)
    return {mac: tuple(sorted(addresses)) for mac, addresses in found.items()}


def address_of(
    guest: GuestInfoProtocol, reserved: Reserved
) -> KnownGuestAddress | UnknownGuestAddress:
    """Return the address that the guest reports, else its configured one, else MAAS's reservation.

    An IPv6 address is used only if there is no IPv4 address.
    """
    found = _address_of_ip_version(guest, reserved, 4)
    other = (
        _address_of_ip_version(guest, reserved, 6)
        if isinstance(found, UnknownGuestAddress)
        else found
    )
    return other if isinstance(other, KnownGuestAddress) else found


def _address_of_ip_version(
    guest: GuestInfoProtocol, reserved: Reserved, version: int
) -> KnownGuestAddress | UnknownGuestAddress:
    config = guest.facts.config
    if config.value is None:
        return UnknownGuestAddress(f"its configuration could not be read: {config.error}")
    macs = nic_macs(config.value)
    if not macs:
        return UnknownGuestAddress("it has no NIC")
    seen = guest.facts.interfaces.value or {}
    for mac in macs:
        found = sorted(_usable_addresses(seen.get(mac, ()), version), key=int)
        if found:
            return _choose_reported_address(guest, mac, found, reserved.get(mac, ()))
    for mac in macs:
        static = nic_address_config(guest.kind, config.value, mac, version)
        for address in _usable_addresses([static.address or ""], version):
            return KnownGuestAddress(
                str(address), mac, f"configured in {static.key}, but the guest did not report it"
            )
    for mac in macs:
        given = list(_usable_addresses(reserved.get(mac, ()), version))
        if len(given) == 1:
            return KnownGuestAddress(
                str(given[0]), mac, "reserved by MAAS, but the guest did not report it"
            )
    return UnknownGuestAddress(_explain_missing_address(guest))


def _choose_reported_address(
    guest: GuestInfoProtocol, mac: str, found: list[Ip], reserved: tuple[str, ...]
) -> KnownGuestAddress:
    """Choose among a guest's reported addresses: a configured or reserved one, else the lowest."""
    config = guest.facts.config.value or {}
    static = nic_address_config(guest.kind, config, mac, found[0].version).address
    kept = [address for address in found if str(address) in (static, *reserved)]
    chosen = (kept or found)[0]
    others = ", ".join(str(address) for address in found if address != chosen)
    question = f"it also has {others}; declare the address that must stay the same"
    return KnownGuestAddress(str(chosen), mac, question if others else "")


def _usable_addresses(texts: Iterable[str], version: int) -> Iterator[Ip]:
    """Yield the addresses of one IP version that other machines can reach."""
    for text in texts:
        try:
            address = ip_address(text)
        except ValueError:
            continue
        special = address.is_link_local or address.is_loopback or address.is_unspecified
        if address.version == version and not special:
            yield address


def _explain_missing_address(guest: GuestInfoProtocol) -> str:
    """Explain why no address was found for a guest."""
    facts = guest.facts
    if facts.status.value == "stopped":
        return "it is off, and has neither a configured nor a reserved address"
    if is_agent_disabled(facts):
        return "it has no guest agent to report its address"
    if facts.interfaces.value is None:
        return f"its addresses could not be read: {facts.interfaces.error}"
    return "it reports no address"
