"""Records in the form of the API: networks, addresses, users."""

from __future__ import annotations

import time
from datetime import UTC, datetime
from typing import Any

from . import API_ROOT
from .addresses import ALLOC_TYPES, AUTO, linked_interfaces
from .store import Record, State, by_id, select

Shown = dict[str, Any]

_FULL_CARD: Shown = {
    "tags": [],
    "firmware_version": None,
    "vendor": None,
    "enabled": True,
    "link_speed": 0,
    "params": {},
    "children": [],
    "sriov_max_vf": 0,
    "parents": [],
    "link_connected": True,
    "interface_speed": 0,
    "product": None,
    "numa_node": None,
}


def user_json(record: Record) -> Shown:
    """Return a user as the API shows it."""
    return {
        "is_superuser": record["is_superuser"],
        "username": record["username"],
        "email": record["email"],
        "is_local": True,
        "resource_uri": f"{API_ROOT}users/{record['username']}/",
    }


def vlan_json(state: State, number: int | None) -> Shown | None:
    """Return a VLAN as the API shows it, or ``None`` for an interface without one."""
    record = by_id(state, "vlans", number)
    if record is None:
        return None
    fabric = by_id(state, "fabrics", record["fabric"])
    return {
        "vid": record["vid"],
        "mtu": 1500,
        "dhcp_on": record["dhcp_on"],
        "external_dhcp": None,
        "relay_vlan": None,
        "primary_rack": record["primary_rack"],
        "fabric_id": record["fabric"],
        "id": record["id"],
        "fabric": fabric["name"] if fabric else "",
        "secondary_rack": record["secondary_rack"],
        "name": record["name"],
        "space": "undefined",
        "resource_uri": f"{API_ROOT}vlans/{record['id']}/",
    }


def subnet_json(state: State, number: int | None) -> Shown | None:
    """Return the subnet with this id as the API shows it."""
    record = by_id(state, "subnets", number)
    if record is None:
        return None
    return {
        "name": record["name"],
        "description": "",
        "vlan": vlan_json(state, record["vlan"]),
        "cidr": record["cidr"],
        "rdns_mode": 2,
        "gateway_ip": record["gateway_ip"],
        "dns_servers": record["dns_servers"],
        "allow_dns": True,
        "allow_proxy": True,
        "active_discovery": False,
        "managed": True,
        "disabled_boot_architectures": [],
        "id": record["id"],
        "space": "undefined",
        "resource_uri": f"{API_ROOT}subnets/{record['id']}/",
    }


def reserved_ip_json(state: State, record: Record) -> Shown:
    """Return a reserved IP as the API shows it."""
    return {
        "subnet": subnet_json(state, record["subnet"]),
        "ip": record["ip"],
        "mac_address": record["mac_address"],
        "comment": record["comment"],
        "id": record["id"],
        "resource_uri": f"{API_ROOT}reservedips/{record['id']}/",
    }


def interface_json(state: State, card: Record) -> Shown:
    """Return an interface as the API shows it; one without a node has fewer fields."""
    shown = {
        **_FULL_CARD,
        **card["attributes"],
        "id": card["id"],
        "name": card["name"],
        "mac_address": card["mac_address"],
        "type": card["type"],
        "vlan": vlan_json(state, card["vlan"]),
    }
    if card["node"] is None:
        return shown
    links = [
        subnet_link_json(state, held) for held in select(state, "addresses", interface=card["id"])
    ]
    return {
        **shown,
        "links": links,
        "system_id": card["node"],
        "effective_mtu": 1500,
        "discovered": None,
        "resource_uri": f"{API_ROOT}nodes/{card['node']}/interfaces/{card['id']}/",
    }


def subnet_link_json(state: State, held: Record) -> Shown:
    """Return an interface's link to a subnet, with its address mode, as the API shows it."""
    if held["subnet"] is None:
        return {"id": held["id"], "mode": "link_up"}
    shown: Shown = {"id": held["id"], "mode": "auto" if held["alloc_type"] == AUTO else "static"}
    if held["ip"]:
        shown["ip_address"] = held["ip"]
    return {**shown, "subnet": subnet_json(state, held["subnet"])}


def ip_address_json(state: State, held: Record) -> Shown:
    """Return an address as ``ipaddresses/`` shows it."""
    owner = by_id(state, "users", held["user"])
    return {
        "created": format_iso_time(held["created"]),
        "ip": held["ip"],
        "alloc_type": held["alloc_type"],
        "subnet": subnet_json(state, held["subnet"]),
        "alloc_type_name": ALLOC_TYPES[held["alloc_type"]],
        "interface_set": [interface_json(state, card) for card in linked_interfaces(state, held)],
        "owner": user_json(owner) if owner else None,
        "resource_uri": f"{API_ROOT}ipaddresses/",
    }


def format_iso_time(moment: float) -> str:
    """Format a time like ``2026-11-20T14:13:05.971Z``."""
    text = datetime.fromtimestamp(moment, UTC).isoformat(timespec="milliseconds")
    return text.replace("+00:00", "Z")


def format_weekday_time(moment: float) -> str:
    """Format a time like ``Fri, 20 Nov. 2026 14:12:55``."""
    return time.strftime("%a, %d %b. %Y %H:%M:%S", time.gmtime(moment))
