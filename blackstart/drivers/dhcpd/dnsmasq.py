"""Parse the configuration of dnsmasq, which Pi-hole also uses (dnsmasq(8), option.c).

Only options that assign addresses are read. Typos need no handling, because dnsmasq does not start
with an unknown option.
"""

import re
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field
from ipaddress import AddressValueError, IPv4Address

from blackstart.drivers.dhcpd.conf import DhcpServerConfig
from blackstart.drivers.dhcpd.files import DhcpConfigFiles
from blackstart.drivers.dhcpd.grammar import MAX_DEPTH
from blackstart.errors import Malformed
from blackstart.model.network.dhcp_facts import DhcpAddressRange, DhcpHostEntry, DhcpLease

LEASES = "/var/lib/misc/dnsmasq.leases"
_COMMENT = re.compile(r"(^|\s)#.*")
_MAC = re.compile(r"(?:([0-9a-f]{1,2})-)?((?:[0-9a-f]{1,2}[:-]){5}[0-9a-f]{1,2})", re.IGNORECASE)
_TIME = re.compile(r"([0-9]+)([wdhms]?)", re.IGNORECASE)
_SECONDS = {"w": 604800, "d": 86400, "h": 3600, "m": 60, "s": 1, "": 1}
_ETHERNET = 1
_LEAST_S = 120
_DEFAULT_S = 3600
_WITHOUT_END_S = 2**32 - 1
_LEASE_FIELDS = 4
_BY_NAME = ("addn-hosts", "hostsdir")
# The relevant short command-line options that take a value.
_SHORT = {"C": "conf-file", "7": "conf-dir", "F": "dhcp-range", "G": "dhcp-host"}
_SHORT |= {"l": "dhcp-leasefile", "H": "addn-hosts"}
_FLAGS = {"-9": "leasefile-ro", "-Z": "read-ethers", "-h": "no-hosts"}


@dataclass(slots=True)
class _DnsmasqParserState:
    files: DhcpConfigFiles
    hosts: list[DhcpHostEntry] = field(default_factory=list)
    ranges: list[DhcpAddressRange] = field(default_factory=list)
    serves: bool = False
    lease_times: list[int] = field(default_factory=list)
    leases: str = LEASES
    writes_leases: bool = True
    names_in: list[str] = field(default_factory=lambda: ["/etc/hosts"])


def arguments_as_config(words: Sequence[str]) -> str:
    """Convert dnsmasq's arguments to configuration lines, adding its default ``conf-file``."""
    lines: list[str] = []
    rest = iter(words)
    for word in rest:
        if word.startswith("--"):
            name, given, value = word[2:].partition("=")
        elif word[:1] == "-" and word[1:2] in _SHORT:
            name, given, value = _SHORT[word[1]], word[2:], word[2:]
        elif word in _FLAGS:
            name, given, value = _FLAGS[word], "", ""
        else:
            continue
        if not given and name in _SHORT.values():
            value = next(rest, "")
        lines.append(f"{name}={value}" if value else name)
    if not any(line.partition("=")[0] == "conf-file" for line in lines):
        lines.append("conf-file=/etc/dnsmasq.conf")
    return "\n".join(lines)


def read_dnsmasq(text: str, files: DhcpConfigFiles) -> DhcpServerConfig | None:
    """Parse a configuration and its includes; return ``None`` if it serves no DHCP.

    Raises ``Malformed`` for an invalid reservation.
    """
    found = _DnsmasqParserState(files)
    _parse_config(text, found, "", 0)
    if not found.serves:
        return None
    return DhcpServerConfig(
        hosts=tuple(_resolve_host_addresses(found)),
        ranges=tuple(found.ranges),
        partners=(),
        lease_s=max(found.lease_times, default=_DEFAULT_S),
        lease_files=(found.leases,) if found.writes_leases else (),
        without_lease_file=""
        if found.writes_leases
        else "dnsmasq writes no lease file (leasefile-ro)",
    )


def _parse_config(text: str, found: _DnsmasqParserState, path: str, depth: int) -> None:
    if depth > MAX_DEPTH:
        raise Malformed(1, f"includes are nested more than {MAX_DEPTH} levels deep", path=path)
    for number, line in enumerate(text.splitlines(), 1):
        name, _, value = _COMMENT.sub("", line).partition("=")
        name, value = name.strip(), value.strip().replace('"', "")
        if name == "dhcp-host":
            found.hosts += _parse_dhcp_host(value, number, path)
        elif name in ("conf-file", "conf-dir"):
            directory, *suffixes = (part.strip() for part in value.split(","))
            for at, more in found.files.files_at_path(directory) if directory else ():
                if name == "conf-file" or _conf_dir_includes(at, suffixes):
                    _parse_config(more, found, at, depth + 1)
        elif name in ("dhcp-hostsfile", "dhcp-hostsdir"):
            for at, hosts in found.files.files_at_path(value):
                for count, host in enumerate(hosts.splitlines(), 1):
                    found.hosts += _parse_dhcp_host(_COMMENT.sub("", host).strip(), count, at)
        else:
            _apply_option(name, value, found)


def _apply_option(name: str, value: str, found: _DnsmasqParserState) -> None:
    """Apply a server-wide option; ignore those that do not affect addresses."""
    if name == "dhcp-range":
        _parse_dhcp_range(value, found)
    elif name == "dhcp-leasefile":
        found.leases = value
    elif name == "leasefile-ro":
        found.writes_leases = False
    elif name in _BY_NAME:
        found.names_in.append(value)
    elif name == "no-hosts":
        found.names_in = [place for place in found.names_in if place != "/etc/hosts"]
    elif name == "read-ethers":
        _read_ethers(found)


def _conf_dir_includes(path: str, suffixes: Sequence[str]) -> bool:
    """Return whether dnsmasq's ``conf-dir`` option loads this file.

    In the option's ``suffixes``, ``.old`` excludes files, and ``*.conf`` selects only those.
    """
    name = path.rpartition("/")[2]
    if name.endswith("~") or name.startswith(".") or (name[0] == name[-1] == "#"):
        return False
    only = tuple(suffix[1:] for suffix in suffixes if suffix.startswith("*"))
    never = tuple(suffix for suffix in suffixes if suffix and not suffix.startswith("*"))
    return not name.endswith(never) and (not only or name.endswith(only))


def _parse_dhcp_host(value: str, line: int, path: str) -> Iterator[DhcpHostEntry]:
    """Yield an entry per MAC address of a ``dhcp-host``, or one entry if it names none."""
    macs: list[str] = []
    addresses: list[str] = []
    name = ""
    for part in filter(None, (item.strip() for item in value.split(","))):
        if part.lower().startswith(("id:", "set:", "tag:", "net:", "[")) or "*" in part:
            continue
        if part == "ignore":
            return
        if ":" in part:
            found = _MAC.fullmatch(part)
            if found is None:
                raise Malformed(line, "invalid MAC address", path=path)
            if int(found[1] or "1", 16) == _ETHERNET:
                macs.append(_normalize_mac(found[2]))
        elif (address := _parse_ipv4(part)) is not None:
            addresses.append(address)
        elif part != "infinite" and not _TIME.fullmatch(part):
            name = part.lower()
    owners: list[str | None] = [*macs] or [None]
    for mac in owners:
        called = name or mac or ", ".join(addresses)
        yield DhcpHostEntry(name=called, mac=mac, addresses=tuple(addresses), line=line, file=path)


def _normalize_mac(text: str) -> str:
    return ":".join(octet.zfill(2) for octet in text.lower().replace("-", ":").split(":"))


def _parse_ipv4(text: str) -> str | None:
    try:
        return str(IPv4Address(text))
    except AddressValueError:
        return None


def _parse_dhcp_range(value: str, found: _DnsmasqParserState) -> None:
    """Parse ``[tag:…,][set:…,]FIRST,LAST|static|proxy[,MASK[,BROADCAST]][,TIME]``."""
    given = [part.strip() for part in value.split(",")]
    start = next((turn for turn, part in enumerate(given) if _parse_ipv4(part)), None)
    if start is None or given[start + 1 : start + 2] == ["proxy"]:
        return  # IPv6, or another server assigns the addresses
    found.serves = True
    first, last = given[start], _parse_ipv4(given[start + 1]) if given[start + 1 :] else None
    if last is not None:
        first, last = sorted((first, last), key=IPv4Address)
        found.ranges.append(DhcpAddressRange(first=first, last=last))
    time = _TIME.fullmatch(given[-1])
    if time is not None:
        found.lease_times.append(max(_LEAST_S, int(time[1]) * _SECONDS[time[2].lower()]))
    elif given[-1] == "infinite":
        found.lease_times.append(_WITHOUT_END_S)
    else:
        found.lease_times.append(_DEFAULT_S)


def _read_ethers(found: _DnsmasqParserState) -> None:
    """Add the reservations in ``/etc/ethers``: ``MAC ADDRESS`` or ``MAC NAME`` on each line."""
    for path, text in found.files.files_at_path("/etc/ethers"):
        for number, line in enumerate(text.splitlines(), 1):
            words = line.partition("#")[0].split()
            if len(words) > 1:
                found.hosts += _parse_dhcp_host(",".join(words[:2]), number, path)


def _resolve_host_addresses(found: _DnsmasqParserState) -> Iterator[DhcpHostEntry]:
    """Yield the host entries, resolving those with only a name from dnsmasq's hosts files."""
    known: dict[str, str] = {}
    if any(host.name and not host.addresses for host in found.hosts):
        for place in found.names_in:
            for _, text in found.files.files_at_path(place):
                for line in text.splitlines():
                    address, *names = line.partition("#")[0].split() or [""]
                    if _parse_ipv4(address) is not None:
                        known = {**dict.fromkeys(map(str.lower, names), address), **known}
    for host in found.hosts:
        if host.addresses or host.name not in known:
            yield host
        else:
            yield host.model_copy(update={"addresses": (known[host.name],)})


def read_dnsmasq_leases(text: str) -> tuple[DhcpLease, ...]:
    """Parse dnsmasq's IPv4 leases, ``EXPIRY MAC ADDRESS NAME CLIENT`` on each line.

    An expiry of 0 means never. The IPv6 leases after the ``duid`` line are ignored.
    """
    found = []
    for number, line in enumerate(text.splitlines(), 1):
        words = line.split()
        if words[:1] == ["duid"]:
            break
        if not words:
            continue
        if len(words) < _LEASE_FIELDS or not words[0].isdigit() or _parse_ipv4(words[2]) is None:
            raise Malformed(number, "invalid lease record")
        mac = _MAC.fullmatch(words[1])
        found.append(
            DhcpLease(
                address=words[2],
                mac=_normalize_mac(mac[2]) if mac else None,
                hostname=None if words[3] == "*" else words[3],
                ends=float(words[0]) or None,
                state="active",
            )
        )
    return tuple(found)
