"""Parses the NIC and IP address settings in a guest's Proxmox VE configuration."""

import re
from collections.abc import Mapping
from typing import Literal

from blackstart.model.hypervisors.guest_tools import Kind
from blackstart.model.values.ip_addresses import canonical_address, family
from blackstart.model.values.observed import Record

_CARD = re.compile(r"net([0-9]+)")
_MAC = re.compile(r"([0-9A-Fa-f]{2}:){5}[0-9A-Fa-f]{2}")


class NicAddressConfig(Record):
    """How the hypervisor's configuration assigns a NIC's address: ``static`` or ``dhcp``.

    ``inside`` means that only the guest knows (no cloud-init, or ``ip=manual``). ``key`` is the
    configuration entry, or ``None`` if no NIC of the guest has the MAC address.
    """

    mode: Literal["static", "dhcp", "inside", "no such card"]
    address: str | None = None
    key: str | None = None


def nic_address_config(
    kind: Kind | None, config: Mapping[str, str], mac: str, version: int = 4
) -> NicAddressConfig:
    """Return how the NIC with this MAC gets its address, from a Proxmox VE guest configuration.

    ``version`` is the IP version, 4 or 6.

    cloud-init's ``ipconfigN`` belongs to ``netN``, and without one cloud-init uses DHCP (qm(1),
    Cloud-Init); a container has both in ``netN`` (pct.conf(5)).
    """
    ip = "ip6" if version == 6 else "ip"
    for key, value in config.items():
        found = _CARD.fullmatch(key)
        if found is None or mac not in map(str.lower, _parse_properties(value).values()):
            continue
        if kind == "lxc":
            return _parse_ip_setting(_parse_properties(value).get(ip), key)
        cloud = f"ipconfig{found[1]}"
        if cloud in config:
            return _parse_ip_setting(_parse_properties(config[cloud]).get(ip), cloud)
        drives = version == 4 and any(
            "cloudinit" in text for name, text in config.items() if name != "name"
        )
        return NicAddressConfig(mode="dhcp" if drives else "inside", key=key)
    return NicAddressConfig(mode="no such card")


def address_setting_takes_effect(config: Mapping[str, str], found: NicAddressConfig) -> bool:
    """Return whether an address setting takes effect: ``ipconfigN`` needs a cloud-init drive."""
    if not (found.key or "").startswith("ipconfig"):
        return True
    return any("cloudinit" in text for name, text in config.items() if name != "name")


def nic_macs(config: Mapping[str, str]) -> tuple[str, ...]:
    """Return the MAC addresses of a guest's NICs, in lower case and in the order of ``netN``."""
    found: dict[int, str] = {}
    for key, value in config.items():
        card = _CARD.fullmatch(key)
        macs = [text.lower() for text in _parse_properties(value).values() if _MAC.fullmatch(text)]
        if card and macs:
            found[int(card[1])] = macs[0]
    return tuple(found[number] for number in sorted(found))


def nic_bridges(config: Mapping[str, str]) -> dict[str, tuple[str, int | None]]:
    """Return the bridge and VLAN tag of each of a guest's NICs."""
    found = {}
    for key, value in sorted(config.items()):
        parts = _parse_properties(value)
        if _CARD.fullmatch(key) and "bridge" in parts:
            tag = parts.get("tag", "")
            found[key] = (parts["bridge"], int(tag) if tag.isdigit() else None)
    return found


def _parse_properties(text: str) -> dict[str, str]:
    """Parse a property string such as ``virtio=BC:24:…,bridge=vmbr0``."""
    pairs = (part.partition("=") for part in text.split(","))
    return {key: value for key, _, value in pairs}


def _parse_ip_setting(ip: str | None, key: str) -> NicAddressConfig:
    if ip == "dhcp":
        return NicAddressConfig(mode="dhcp", key=key)
    if ip is None or family(ip) is None:  # manual, or auto (SLAAC)
        return NicAddressConfig(mode="inside", key=key)
    return NicAddressConfig(mode="static", address=canonical_address(ip.partition("/")[0]), key=key)
