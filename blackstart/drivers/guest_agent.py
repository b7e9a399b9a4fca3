"""Parse the addresses inside a guest, as QEMU's guest agent and LXC report them."""

import re
from collections.abc import Iterable, Mapping
from typing import Any

from blackstart.model.values.ip_addresses import canonical_address

# Interfaces of container engines and overlay networks, which do not carry the guest's address.
_INNER = re.compile(r"^(lo$|docker|br-[0-9a-f]{12}$|veth|cni|flannel|cali|kube|virbr|lxc|podman)")
_TYPES = frozenset({"ipv4", "inet", "ipv6", "inet6"})


def addresses_by_mac(interfaces: Iterable[Mapping[str, Any]]) -> dict[str, tuple[str, ...]]:
    """Map each MAC address in ``guest-network-get-interfaces`` to its IP addresses.

    Link-local IPv6 addresses are omitted.
    """
    found: dict[str, tuple[str, ...]] = {}
    for interface in interfaces:
        mac = str(interface.get("hardware-address") or interface.get("hwaddr") or "").lower()
        if not mac or _INNER.match(str(interface.get("name", ""))):
            continue
        addresses = [
            canonical_address(str(item["ip-address"]).partition("%")[0])
            for item in interface.get("ip-addresses") or ()
            if item.get("ip-address-type") in _TYPES and item.get("ip-address")
        ]
        addresses = [item for item in addresses if not item.startswith(("fe80:", "::1"))]
        if not addresses and interface.get("inet"):  # before 8.4 containers had only this one
            addresses = [str(interface["inet"]).split("/")[0]]
        found[mac] = tuple(sorted({*found.get(mac, ()), *addresses}))
    return found
