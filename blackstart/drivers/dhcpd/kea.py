"""Parse Kea's DHCPv4 configuration and lease file (Kea Administrator Reference Manual)."""

import csv
import json
import posixpath
import re
from collections.abc import Iterator, Mapping
from ipaddress import AddressValueError, IPv4Address, IPv4Network
from typing import Any

from blackstart.drivers.dhcpd.conf import DhcpServerConfig
from blackstart.drivers.dhcpd.files import DhcpConfigFiles
from blackstart.drivers.dhcpd.grammar import MAX_DEPTH
from blackstart.errors import Malformed
from blackstart.model.network.dhcp_facts import DhcpAddressRange, DhcpHostEntry, DhcpLease

DATA = "/var/lib/kea"
"""The data directory of Kea's distribution packages."""
_DEFAULT_S = 7200
_TOKEN = re.compile(
    r"""(?P<string>"(?:[^"\\]|\\.)*") | (?P<include><\?include\s*"(?P<path>[^"]+)"\s*\?>)
      | (?P<comment>\#[^\n]* | //[^\n]* | /\*.*?\*/) | (?P<comma>,(?=\s*[\]}]))""",
    re.VERBOSE | re.DOTALL,
)
_ACTIVE = "0"
_OLDER = (".completed", ".2", ".1", "")
"""Suffixes of the lease file during Kea's cleanup, oldest first; the last record wins."""

Part = Mapping[str, Any]


def read_kea(path: str, files: DhcpConfigFiles, data: str = DATA) -> DhcpServerConfig | None:
    """Parse Kea's configuration; return ``None`` if a file has not been fetched yet.

    ``data`` is the directory for a lease file with a relative name. Raises ``Malformed``.
    """
    text = _expand_includes(path, files, 0)
    if files.wanted:
        return None
    try:
        # Trailing commas can be recognised only after the comments are gone.
        server = json.loads(_TOKEN.sub(_keep_only_strings, text))["Dhcp4"]
        return _build_configuration(server, data)
    except json.JSONDecodeError as error:
        raise Malformed(error.lineno, "the Kea configuration is not valid JSON") from None
    except AttributeError, KeyError, TypeError, ValueError:
        raise Malformed(1, "the file is not a valid configuration of Kea's DHCPv4 server") from None


def _keep_only_strings(found: re.Match[str]) -> str:
    return found["string"] or ""


def _expand_includes(path: str, files: DhcpConfigFiles, depth: int) -> str:
    """Return a file's text with comments removed and includes expanded."""
    if depth > MAX_DEPTH:
        raise Malformed(1, f"includes are nested more than {MAX_DEPTH} levels deep", path=path)

    def expand_token(found: re.Match[str]) -> str:
        if found["include"]:
            return _expand_includes(found["path"], files, depth + 1)
        return found["string"] or ("," if found["comma"] else "\n" * found[0].count("\n"))

    return "".join(_TOKEN.sub(expand_token, text) for _, text in files.files_at_path(path))


def _build_configuration(server: Part, data: str) -> DhcpServerConfig:
    hosts = [*_parse_reservations(server, "global")] if _reservation_modes(server)["global"] else []
    ranges, times = [], []
    default_s = server.get("valid-lifetime", _DEFAULT_S)
    for network, modes in _iter_subnets(server):
        ranges += [_parse_pool(pool["pool"]) for pool in network.get("pools", ())]
        times.append(network.get("valid-lifetime") or default_s)
        if modes["subnet"]:
            hosts += _parse_reservations(network, network["subnet"])
    lease_files, without = _lease_files(server.get("lease-database") or {}, data)
    return DhcpServerConfig(
        hosts=tuple(hosts),
        ranges=tuple(ranges),
        partners=tuple(_failover_partners(server)),
        lease_s=int(max(times, default=default_s)),
        lease_files=lease_files,
        without_lease_file=without,
    )


def _lease_files(database: Part, data: str) -> tuple[tuple[str, ...], str]:
    """Return the paths of Kea's lease files, and an error text for the case that none exists.

    The text is empty if missing files simply mean that there are no leases.
    """
    if database.get("type", "memfile") != "memfile":
        return (), "Kea keeps its leases in a database, which blackstart does not read"
    if database.get("persist") is False:
        return (), "Kea writes no lease file (persist: false)"
    name = database.get("name")
    path = posixpath.join(data, name or "kea-leases4.csv")
    # The data directory is compiled in, and older versions resolve a relative name against the
    # working directory.
    certain = posixpath.isabs(name) if name else data == DATA
    without = "" if certain else f"Kea's lease file is not in {data}"
    return tuple(f"{path}{ending}" for ending in _OLDER), without


def _reservation_modes(part: Part, above: Mapping[str, bool] | None = None) -> dict[str, bool]:
    """Return whether global and subnet reservations apply in a scope; both are inherited."""
    modes = dict(above or {"global": False, "subnet": True})
    old = part.get("reservation-mode")  # until Kea 1.9
    if old is not None:
        modes = {"global": old == "global", "subnet": old not in ("global", "disabled", "off")}
    modes["global"] = part.get("reservations-global", modes["global"])
    modes["subnet"] = part.get("reservations-in-subnet", modes["subnet"])
    return modes


def _iter_subnets(server: Part) -> Iterator[tuple[Part, Mapping[str, bool]]]:
    modes = _reservation_modes(server)
    yield from ((subnet, _reservation_modes(subnet, modes)) for subnet in server.get("subnet4", ()))
    for shared in server.get("shared-networks", ()):
        within = _reservation_modes(shared, modes)
        for subnet in shared.get("subnet4", ()):
            yield (
                {"valid-lifetime": shared.get("valid-lifetime"), **subnet},
                _reservation_modes(subnet, within),
            )


def _parse_reservations(part: Part, where: str) -> Iterator[DhcpHostEntry]:
    """Yield a scope's reservations; those by client id or switch port have no MAC address."""
    for item in part.get("reservations", ()):
        mac = item.get("hw-address")
        address = item.get("ip-address")
        yield DhcpHostEntry(
            name=f"{mac or address} in {where}",
            mac=_normalize_mac(mac) if mac else None,
            addresses=(address,) if address else (),
            line=0,
        )


def _normalize_mac(text: str) -> str:
    """Normalize a MAC address; Kea accepts colons, spaces or nothing between the octets."""
    parts = re.split("[: ]", text.lower().removeprefix("0x"))
    digits = "".join(part.zfill(2) for part in parts)
    return ":".join(digits[turn : turn + 2] for turn in range(0, len(digits), 2))


def _parse_pool(text: str) -> DhcpAddressRange:
    """Parse a pool, given as ``FIRST - LAST`` or as a network."""
    first, dash, last = (part.strip() for part in text.partition("-"))
    if dash:
        return DhcpAddressRange(first=str(IPv4Address(first)), last=str(IPv4Address(last)))
    network = IPv4Network(first)
    return DhcpAddressRange(first=str(network[0]), last=str(network[-1]))


def _failover_partners(server: Part) -> Iterator[str]:
    for hook in server.get("hooks-libraries", ()):
        for group in (hook.get("parameters") or {}).get("high-availability", ()):
            own = group.get("this-server-name")
            yield from (peer["name"] for peer in group.get("peers", ()) if peer["name"] != own)


def read_kea_leases(text: str) -> tuple[DhcpLease, ...]:
    """Parse Kea's concatenated CSV lease files, keeping the last record of each address."""
    heading: list[str] = []
    found: dict[str, DhcpLease] = {}
    for number, row in enumerate(csv.reader(text.splitlines()), 1):
        if row[:1] == ["address"]:
            heading = row
            continue
        if not row:
            continue
        record = dict(zip(heading, row, strict=False))
        try:
            address = str(IPv4Address(record["address"]))
            held = record["state"] == _ACTIVE and record["valid_lifetime"] != "0"
            found[address] = DhcpLease(
                address=address,
                mac=record["hwaddr"].lower() or None,
                hostname=record["hostname"] or None,
                ends=float(record["expire"]),
                state="active" if held else "free",
            )
        except AddressValueError, KeyError, ValueError:
            raise Malformed(number, "invalid lease record") from None
    return tuple(found.values())
