"""Parse the DHCP settings and leases of AdGuard Home.

The settings are under ``dhcp:`` in its configuration. ``leases.json`` holds both dynamic leases and
reservations (see internal/dhcpd in its source).
"""

import json
import re
from collections.abc import Iterator, Mapping
from datetime import datetime
from typing import Any

from blackstart.drivers.dhcpd.conf import DhcpServerConfig
from blackstart.drivers.dhcpd.files import DhcpConfigFiles
from blackstart.errors import Malformed
from blackstart.model.network.dhcp_facts import DhcpAddressRange, DhcpHostEntry, DhcpLease
from blackstart.model.values.ip_addresses import family

USUAL = "/opt/AdGuardHome"
"""The default working directory, where the installer puts AdGuard Home."""
DAY_S = 24 * 3600
"""The lease duration that applies if the configuration sets 0."""
_SETTING = re.compile(r"""^\s+(\w+):\s*["']?([^"'#\s]*)""")


def read_adguard(config: str, leases: str, files: DhcpConfigFiles) -> DhcpServerConfig | None:
    """Parse AdGuard Home's configuration and reservations. Raises ``Malformed``.

    Returns ``None`` if a file has not been fetched yet, or if DHCP is disabled.
    """
    settings = dict(_dhcp_settings("".join(text for _, text in files.files_at_path(config))))
    records = _parse_lease_records("".join(text for _, text in files.files_at_path(leases)))
    if files.wanted or settings.get("enabled") != "true":
        return None
    first, last = (settings.get(name, "") for name in ("range_start", "range_end"))
    if family(first) != family(last) or not settings.get("lease_duration", "0").isdigit():
        raise Malformed(1, "the dhcpv4 settings of AdGuard Home are invalid", path=config)
    return DhcpServerConfig(
        hosts=tuple(
            DhcpHostEntry(
                name=item.get("hostname") or item["ip"],
                mac=item["mac"].lower(),
                addresses=(item["ip"],),
                line=0,
                file=leases,
            )
            for item in records
            if item.get("static")
        ),
        ranges=(DhcpAddressRange(first=first, last=last),) if family(first) else (),
        partners=(),
        lease_s=int(settings.get("lease_duration", "0")) or DAY_S,
        lease_files=(leases,),
    )


def read_adguard_leases(text: str) -> tuple[DhcpLease, ...]:
    """Parse AdGuard Home's dynamic leases. Raises ``Malformed``."""
    try:
        return tuple(
            DhcpLease(
                address=item["ip"],
                mac=item["mac"].lower(),
                hostname=item.get("hostname") or None,
                ends=datetime.fromisoformat(item["expires"]).timestamp(),
                state="active",
            )
            for item in _parse_lease_records(text)
            if not item.get("static")
        )
    except ValueError:
        raise Malformed(1, "a lease has an invalid expiry time") from None


def _dhcp_settings(text: str) -> Iterator[tuple[str, str]]:
    """Yield the settings under ``dhcp:``, up to the IPv6 ones, which reuse the same names."""
    within = False
    for line in text.splitlines():
        if line[:1].strip():
            within = line.startswith("dhcp:")
        elif line.strip() == "dhcpv6:":
            return
        elif within and (found := _SETTING.match(line)):
            yield found[1], found[2]


def _parse_lease_records(text: str) -> list[Mapping[str, Any]]:
    """Parse the records of ``leases.json``; an empty file has none."""
    try:
        found = json.loads(text or "{}").get("leases") or []
        if not all(isinstance(item["ip"], str) and isinstance(item["mac"], str) for item in found):
            raise ValueError
    except AttributeError, KeyError, TypeError, ValueError:
        raise Malformed(1, "the file is not a valid AdGuard Home lease file") from None
    return list(found)
