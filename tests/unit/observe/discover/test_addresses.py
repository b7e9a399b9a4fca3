"""Which address a guest is given in a first inventory, and why another one has none."""

import pytest

from blackstart.errors import UsageError
from blackstart.model.hypervisors.guest_address import (
    KnownGuestAddress,
    UnknownGuestAddress,
    address_of,
    reserved_by_mac,
)
from blackstart.model.network.maas_facts import MaasIpReservation, ReservationKind
from blackstart.observe.discover.endpoints import ApiEndpoint, maas_url, parse_proxmox_url
from tests.support.sites.discovered_guests import CARD, LOST, MAC, SECOND, guest

BOTH = {**CARD, "net1": f"virtio={SECOND.upper()},bridge=vmbr1"}


def held(ip: str, mac: str | None = MAC, kind: ReservationKind = "reservedip") -> MaasIpReservation:
    return MaasIpReservation(ip=ip, kind=kind, mac=mac, hostname=None, subnet=1, source="maas")


def test_discover_uses_the_ip_address_that_the_guest_reports() -> None:
    assert address_of(guest(CARD, {MAC: ("192.0.2.9",)}), {}) == KnownGuestAddress("192.0.2.9", MAC)


def test_discover_uses_the_first_nic_that_has_an_ip_address() -> None:
    seen = {MAC: (), SECOND: ("192.0.2.9",)}
    assert address_of(guest(BOTH, seen), {}) == KnownGuestAddress("192.0.2.9", SECOND)


@pytest.mark.parametrize("useless", ["169.254.3.4", "127.0.0.1", "0.0.0.0", "fe80::1", "x"])
def test_discover_ignores_guest_addresses_that_are_not_lan_addresses(useless: str) -> None:
    assert address_of(guest(CARD, {MAC: (useless,)}), {}) == UnknownGuestAddress(
        "it reports no address"
    )
    found = address_of(guest(CARD, {MAC: (useless, "192.0.2.9")}), {})
    assert found == KnownGuestAddress("192.0.2.9", MAC)


def test_discover_asks_the_user_to_choose_when_a_guest_has_several_addresses() -> None:
    several = {MAC: ("192.0.2.100", "192.0.2.9")}
    found = address_of(guest(CARD, several), {})
    assert found == KnownGuestAddress(
        "192.0.2.9", MAC, "it also has 192.0.2.100; declare the address that must stay the same"
    )
    reserved = reserved_by_mac([held("192.0.2.100")])
    found = address_of(guest(CARD, several), reserved)
    assert found == KnownGuestAddress(
        "192.0.2.100", MAC, "it also has 192.0.2.9; declare the address that must stay the same"
    )
    config = {**CARD, "ipconfig0": "ip=192.0.2.100/24,gw=192.0.2.1"}
    assert address_of(guest(config, several), {}) == found


def test_discover_uses_the_configured_address_when_the_guest_reports_none() -> None:
    config = {**CARD, "ipconfig0": "ip=192.0.2.9/24,gw=192.0.2.1"}
    told = "configured in ipconfig0, but the guest did not report it"
    assert address_of(guest(config), {}) == KnownGuestAddress("192.0.2.9", MAC, told)
    container = {"net0": f"name=eth0,hwaddr={MAC.upper()},ip=192.0.2.9/24"}
    told = "configured in net0, but the guest did not report it"
    assert address_of(guest(container, {}, "lxc"), {}) == KnownGuestAddress("192.0.2.9", MAC, told)


def test_discover_uses_a_maas_reservation_only_if_the_nic_has_exactly_one() -> None:
    told = "reserved by MAAS, but the guest did not report it"
    assert address_of(guest(CARD), reserved_by_mac([held("192.0.2.9")])) == KnownGuestAddress(
        "192.0.2.9", MAC, told
    )
    lost = UnknownGuestAddress(f"its addresses could not be read: {LOST}")
    for others in (
        [held("192.0.2.9"), held("192.0.2.10")],
        [held("192.0.2.9", SECOND)],
        [held("192.0.2.9", None)],
    ):
        assert address_of(guest(CARD), reserved_by_mac(others)) == lost


def test_discover_explains_why_the_address_of_a_guest_is_unknown() -> None:
    assert address_of(guest(None), {}) == UnknownGuestAddress(
        "its configuration could not be read: pve2 is offline"
    )
    assert address_of(guest({"name": "x"}), {}) == UnknownGuestAddress("it has no NIC")
    assert address_of(guest({"net0": "bridge=vmbr0"}), {}) == UnknownGuestAddress("it has no NIC")


@pytest.mark.parametrize(
    ("text", "host", "port"),
    [
        ("https://192.0.2.11:8006", "192.0.2.11", 8006),
        ("https://pve1.example.net/", "pve1.example.net", 8006),
        ("pve1", "pve1", 8006),
        ("pve1:443", "pve1", 443),
        ("  192.0.2.11 ", "192.0.2.11", 8006),
        ("https://[2001:db8::11]:8006/", "2001:db8::11", 8006),
        ("2001:db8::11", "2001:db8::11", 8006),
        ("https://192.0.2.11:8006/?console=kvm#v1:0:18:4", "192.0.2.11", 8006),
    ],
)
def test_proxmox_url_is_parsed_into_host_and_port(text: str, host: str, port: int) -> None:
    assert parse_proxmox_url(text) == ApiEndpoint(host, port)


@pytest.mark.parametrize("text", ["https://192.0.2.53:5443", "https://192.0.2.53:5443/MAAS/"])
def test_maas_url_is_normalised_to_its_base_path(text: str) -> None:
    assert maas_url(text) == "https://192.0.2.53:5443/MAAS"


@pytest.mark.parametrize("text", ["192.0.2.53:5240/MAAS", "ftp://x/MAAS", "https://x/MAAS/r/"])
def test_invalid_maas_url_is_a_usage_error(text: str) -> None:
    with pytest.raises(UsageError, match="--maas"):
        maas_url(text)
