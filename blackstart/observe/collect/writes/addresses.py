"""Normalise the IP addresses that ss, smbstatus, nfsd and mount options print."""

import re
from ipaddress import IPv6Address, ip_address


def normalise_address(text: str) -> str:
    """Return an address without brackets, zone or IPv4 mapping. Raises ``ValueError``."""
    address = ip_address(re.sub(r"%.*|[][]", "", text))
    if isinstance(address, IPv6Address) and address.ipv4_mapped:
        return str(address.ipv4_mapped)
    return str(address)


def address_of_endpoint(text: str) -> str:
    """Return the address in ``ADDRESS:PORT``. Raises ``ValueError``."""
    return normalise_address(text.rpartition(":")[0])
