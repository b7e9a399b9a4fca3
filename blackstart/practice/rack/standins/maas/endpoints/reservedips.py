"""``reservedips/`` (from MAAS 3.6): an address for a MAC, assigned by DHCP."""

from __future__ import annotations

import re
from ipaddress import IPv4Address
from typing import Any

from .. import views
from ..addresses import (
    dynamic_range,
    find_address_record,
    linked_interfaces,
    read_address,
    subnet_of,
)
from ..errors import MaasValidationError, invalid_field_error, not_found_error
from ..routing import DELETED, MaasApiRequest, MaasRoute
from ..store import Record, State, allocate_id, by_id, find

MAC = re.compile(r"[0-9a-f]{2}(:[0-9a-f]{2}){5}")


def _list_reserved_ips(call: MaasApiRequest) -> Any:
    state = call.maas.store.snapshot()
    return [views.reserved_ip_json(state, each) for each in state["reservedips"]]


def _create_reserved_ip(call: MaasApiRequest) -> Any:
    with call.maas.store.transaction() as state:
        address, mac = _parse_address_and_mac(call)
        subnet = subnet_of(state, address)
        if subnet is None:
            words = f"There is no subnet for {address}. Create the subnet and try again."
            raise invalid_field_error("subnet", words)
        _require_free(state, subnet, address, mac)
        record = {
            "id": allocate_id(state, "reservedips"),
            "ip": str(address),
            "mac_address": mac,
            "subnet": subnet["id"],
            "comment": call.values.get("comment", ""),
        }
        state["reservedips"].append(record)
    call.maas.dhcp.add_reservation(call.maas.store, mac, str(address))
    return views.reserved_ip_json(call.maas.store.snapshot(), record)


def _parse_address_and_mac(call: MaasApiRequest) -> tuple[IPv4Address, str]:
    errors: dict[str, list[str]] = {}
    ip, mac = call.values.get("ip", ""), call.values.get("mac_address", "").lower()
    address = read_address(ip)
    if not ip:
        errors["ip"] = ["This field is required."]
    elif address is None:
        errors["ip"] = ["Enter a valid IPv4 or IPv6 address."]
    if not mac:
        errors["mac_address"] = ["This field cannot be blank."]
    elif not MAC.fullmatch(mac):
        errors["mac_address"] = [f"'{mac}' is not a valid MAC address."]
    if errors or address is None:
        raise MaasValidationError(errors)
    return address, mac


def _require_free(state: State, subnet: Record, address: IPv4Address, mac: str) -> None:
    """Raise ``Refused`` if the IP or MAC address cannot be reserved because it is in use.

    An address that a user has reserved without an interface, as for a DNS record, is not in use.
    """
    ip = str(address)
    if find(state, "reservedips", ip=ip) is not None:
        raise invalid_field_error("ip", "Reserved IP with this IP address already exists.")
    if find(state, "reservedips", mac_address=mac, subnet=subnet["id"]) is not None:
        words = "Reserved IP with this MAC address and Subnet already exists."
        raise invalid_field_error("__all__", words)
    dynamic = dynamic_range(state, subnet, address)
    if dynamic is not None:
        span = f"{dynamic.first} - {dynamic.last}"
        raise invalid_field_error(
            "ip", f"The reserved IP {ip} must be outside the dynamic range {span}."
        )
    held = find_address_record(state, ip)
    cards = linked_interfaces(state, held) if held is not None else []
    if any(card["mac_address"] != mac for card in cards):
        raise invalid_field_error("ip", f"The ip {ip} is already in use by another machine.")


def _delete_reserved_ip(call: MaasApiRequest) -> Any:
    with call.maas.store.transaction() as state:
        record = by_id(state, "reservedips", call.id)
        if record is None:
            raise not_found_error("ReservedIP")
        state["reservedips"].remove(record)
    call.maas.dhcp.sync_configuration(call.maas.store)
    return DELETED


ENDPOINTS = (
    MaasRoute("GET", "reservedips/", _list_reserved_ips),
    MaasRoute("POST", "reservedips/", _create_reserved_ip, admin=True),
    MaasRoute("DELETE", "reservedips/{id}/", _delete_reserved_ip, admin=True),
)
