"""Read the current interfaces, VLANs and listening ports (ip(8), bridge(8), systemd.link(5))."""

import json
import posixpath
import re
from collections.abc import Iterator, Mapping, Sequence
from fnmatch import fnmatchcase
from ipaddress import IPv4Address
from typing import Any

from blackstart.drivers.sections import builtin_section, program_section
from blackstart.model.hosts.network import BridgePortVlans, Nic
from blackstart.model.hosts.units import TUNNEL_INTERFACE_KINDS
from blackstart.model.values.located import FileLine
from blackstart.model.values.observed import Observed
from blackstart.model.values.vocabulary import require_known
from blackstart.observe.collect.host.hooks import HOOKS, boot_statements, brings_interface_up
from blackstart.observe.collect.host.subject import (
    FactParser,
    Files,
    HostFactTopic,
    Lines,
    Rows,
    derive_fact,
)
from blackstart.runtime.redaction import mask_and_shorten

LINK_DIRECTORIES = (
    *("/etc/systemd/network", "/run/systemd/network", "/usr/local/lib/systemd/network"),
)
_UDEV_MAC = re.compile(r"^[^#]*ATTRS?\{address\}==")
_UDEV_NAME = re.compile(r'\bNAME:?="([^"]+)"')
# Of two files with the same name, the one in the first directory counts (sysctl.d(5)).
SETTINGS = ("/etc/sysctl.d", "/run/sysctl.d", "/usr/local/lib/sysctl.d", "/usr/lib/sysctl.d")
_NONLOCAL = re.compile(r"^-?net[./]ipv(4|6)[./]ip_nonlocal_bind\s*=\s*(\d+)")
_LINK_STATES = ("UNKNOWN", "NOTPRESENT", "DOWN", "LOWERLAYERDOWN", "TESTING", "DORMANT", "UP")
_EVERYWHERE = re.compile(r"0+:")
_MAPPED = "0000000000000000FFFF0000"
"""The prefix of an IPv4-mapped address in /proc/net/tcp6."""
_PORT = re.compile(r"(?<=\]):\d+$|(?<=\.\d):\d+$|(?<=\.\d\d):\d+$|(?<=\.\d\d\d):\d+$")
SSH_SERVER, SSH_UNIT = "/etc/ssh/sshd_config", "/etc/systemd/system/ssh.service"
DHCPCD = "/etc/dhcpcd.conf"
# The file may contain an authentication token.
_DHCPCD_LINES = f"""\
[ ! -r {DHCPCD} ] || {{
    echo 'file {DHCPCD}'; row=0
    while read -r word rest || [ -n "$word" ]; do
        case $word in
        allowinterfaces|denyinterfaces|interface|noipv4|ipv6only) kept="$word ${{rest%%#*}}" ;;
        profile|ssid) kept=$word ;;
        *) kept='' ;;
        esac
        row=$((row + 1)); printf '%s:%s|\\n' "$row" "$kept"
    done <{DHCPCD}
}}
"""
LISTENING = """\
for file in /proc/net/tcp /proc/net/tcp6; do
    [ -r "$file" ] || continue
    while read -r slot local remote state rest; do
        [ "$state" != 0A ] || printf '%s\\n' "$local"
    done <"$file"
done
:"""


def parse_interfaces(lines: Sequence[str]) -> tuple[Nic, ...]:
    """Parse all interfaces except the loopback from ``ip -j addr``.

    Raises ``ValueError`` or ``KeyError`` for invalid input.
    """
    links = [*filter(None, _parse_json_list(lines))]
    if not links:
        raise ValueError("ip lists no interface, not even the loopback")
    cards = tuple(_parse_interface(item) for item in links if item["link_type"] != "loopback")
    # A VRRP address is added to a machine that has another address, so a sole address is not one.
    own = [it for card in cards if not card.kind for it in card.addresses if ":" not in it]
    return tuple(
        card.model_copy(update={"alone": ()}) if [*card.alone] == own else card for card in cards
    )


def read_loopback(lines: Sequence[str]) -> Lines:
    """Return the addresses that were added to the loopback interface."""
    loopbacks = (
        item for item in _parse_json_list(lines) if item and item["link_type"] == "loopback"
    )
    found = (address["local"] for item in loopbacks for address in _address_entries(item))
    return tuple(address for address in found if address not in ("127.0.0.1", "::1"))


def parse_bridge_vlans(lines: Sequence[str]) -> dict[str, BridgePortVlans]:
    """Parse the VLANs of each bridge port. Raises ``ValueError`` or ``KeyError``."""
    found: dict[str, BridgePortVlans] = {}
    for port in _parse_json_list(lines):
        vlans: list[int] = []
        untagged = None
        for item in port["vlans"] if port.keys() - {"ifname"} else ():
            vlans += range(item["vlan"], item.get("vlanEnd", item["vlan"]) + 1)
            if "PVID" in item.get("flags", ()):
                untagged = item["vlan"]
        found[port["ifname"]] = BridgePortVlans(vlans=tuple(vlans), untagged=untagged)
    return found


def parse_pinned_interface_names(files: Files) -> Lines:
    """Return the interface names set by ``.link`` files or by udev rules with a MAC address."""
    rules = (text for path, rows in files.items() if path.endswith(".rules") for _, text in rows)
    by_rule = (_UDEV_NAME.search(text) for text in rules if _UDEV_MAC.search(text))
    return tuple(name[1] for name in by_rule if name is not None) + tuple(
        value.strip()
        for path, rows in files.items()
        if path.endswith(".link")
        for _, text in rows
        for key, _, value in [text.partition("=")]
        if key.strip() == "Name"
    )


def read_ports(lines: Lines) -> tuple[int, ...]:
    """Parse the listening ports from hexadecimal ``ADDRESS:PORT`` lines."""
    return tuple(sorted({int(line.rpartition(":")[2], 16) for line in lines}))


def parse_wildcard_ports(lines: Lines) -> tuple[int, ...]:
    """Return the ports on which a program listens on all addresses."""
    everywhere = read_ports(tuple(line for line in lines if _EVERYWHERE.match(line)))
    return tuple(port for port in read_ports(lines) if port in everywhere)


def parse_exclusively_bound_addresses(lines: Lines) -> frozenset[str]:
    """Return the IPv4 addresses to which some server is specifically bound.

    An address counts only if it is the sole listen address of a port. A server that listens on
    several addresses may simply have bound all that it found.
    """
    by_port: dict[str, set[str]] = {}
    for line in lines:
        address, _, port = line.removeprefix(_MAPPED).partition(":")
        by_port.setdefault(port, set()).add(address)
    single = {address for found in by_port.values() if len(found) == 1 for address in found}
    return frozenset(str(IPv4Address(bytes.fromhex(it)[::-1])) for it in single if len(it) == 8)


def parse_nonlocal_bind(files: Files) -> tuple[int, ...]:
    """Return the IP versions (4, 6) for which ``ip_nonlocal_bind`` is configured."""
    by_name = {
        posixpath.basename(path): rows
        for directory in reversed(SETTINGS)
        for path, rows in files.items()
        if posixpath.dirname(path) == directory
    }
    settings = {
        int(match[1]): match[2] != "0"
        for name in sorted(by_name)
        for _, text in by_name[name]
        if (match := _NONLOCAL.match(text.strip()))
    }
    return tuple(sorted(version for version, allowed in settings.items() if allowed))


def read_ssh_addresses(files: Files) -> tuple[FileLine, ...]:
    """Return each ``ListenAddress`` of sshd_config(5), as the address without a port."""
    return tuple(
        FileLine(file=path, line=number, text=_PORT.sub("", text.split()[1]).strip("[]"))
        for path, rows in files.items()
        if path.startswith(SSH_SERVER)
        for number, text in rows
        if len(text.split()) > 1
    )


def parse_ssh_unit_overrides(files: Files) -> tuple[FileLine, ...]:
    """Return the local overrides of Debian's ssh.service that add waits or retries."""
    return tuple(
        FileLine(file=path, line=number, text=text)
        for path, rows in files.items()
        if path.startswith(SSH_UNIT)
        for number, text in rows
        if text
    )


def dhcpcd_ignores(rows: Rows, name: str) -> bool:
    """Return whether dhcpcd.conf(5) keeps dhcpcd from giving this interface an IPv4 address."""
    lists: dict[str, list[str]] = {"allowinterfaces": [], "denyinterfaces": []}
    options: set[str] = set()
    applies = True
    for key, *words in filter(None, (text.replace(",", " ").split() for _, text in rows)):
        if key in lists:
            lists[key] += words
        elif key in ("interface", "profile", "ssid"):
            applies = key == "interface" and name in words
        elif applies:
            options.add(key)
    allowed, denied = (any(fnmatchcase(name, it) for it in found) for found in lists.values())
    return denied or (bool(lists["allowinterfaces"]) and not allowed) or bool(options)


def _parse_json_list(lines: Sequence[str]) -> list[dict[str, Any]]:
    """Parse a JSON list; older versions of iproute2 print nothing for an empty one."""
    found = json.loads("".join(lines) or "[]")
    if not isinstance(found, list):
        raise ValueError(f"expected a JSON list, got {mask_and_shorten(repr(found), 40)}")
    return found


def _parse_interface(item: dict[str, Any]) -> Nic:
    info = item.get("linkinfo", {})
    data = info.get("info_data", {})
    kind = info.get("info_kind", "")
    state = require_known(item["operstate"], _LINK_STATES, "link state")
    return Nic(
        name=item["ifname"],
        kind=kind,
        up="UP" in item["flags"] and state in ("UP", "UNKNOWN"),
        # Ports of a bond share its address.
        mac=item.get("permaddr") or item.get("address", ""),
        other_names=tuple(item.get("altnames", ())),
        master=item.get("master", ""),
        addresses=tuple(it["local"] for it in _address_entries(item)),
        alone=tuple(
            it["local"]
            for it in _address_entries(item)
            # Cloud providers lease /32 addresses, and tunnels have them too.
            if it.get("prefixlen") == 32
            and not it.get("dynamic")
            and kind not in TUNNEL_INTERFACE_KINDS
        ),
        leased=tuple(it["local"] for it in _address_entries(item) if it.get("dynamic")),
        errors=sum(item["stats64"][way]["errors"] for way in ("rx", "tx")),
        vlan_aware=kind == "bridge" and bool(data.get("vlan_filtering")),
        vlan_id=data.get("id") if kind == "vlan" else None,
        vlan_default=data.get("vlan_default_pvid", 1) if kind == "bridge" else 1,
    )


def _address_entries(item: dict[str, Any]) -> Iterator[dict[str, Any]]:
    """Return the addresses of a link. ip prints an empty object for one that it filters out."""
    return filter(None, item["addr_info"])


def _annotated_interfaces(reader: FactParser) -> Observed[tuple[Nic, ...]]:
    """Return the host's interfaces, with details on what configures and uses their addresses."""
    stated = boot_statements(reader).value
    dhcpcd = reader.fact_from_file(DHCPCD, lambda rows: rows).value or ()
    served = reader.fact("listening", parse_exclusively_bound_addresses).value or frozenset()
    return derive_fact(
        reader.fact("cards", parse_interfaces),
        lambda cards: tuple(
            it.model_copy(
                update={
                    "by_daemon": None if stated is None else brings_interface_up(stated, it),
                    "dhcpcd_ignores": dhcpcd_ignores(dhcpcd, it.name),
                    "served": tuple(address for address in it.addresses if address in served),
                }
            )
            for it in cards
        ),
    )


def _parse_facts(reader: FactParser) -> Mapping[str, Observed[Any]]:
    return {
        "nics": _annotated_interfaces(reader),
        "bridge_port_vlans": reader.fact("bridging", parse_bridge_vlans),
        "pinned_interface_names": reader.fact_from_files(
            f"{LINK_DIRECTORIES[0]}/*.link", parse_pinned_interface_names
        ),
        "listening_tcp_ports": reader.fact("listening", read_ports),
        "wildcard_ports": reader.fact("listening", parse_wildcard_ports),
        "sshd_listen_addresses": reader.fact_from_files(SSH_SERVER, read_ssh_addresses),
        "sshd_unit_waits_and_retries": reader.fact_from_files(
            f"{SSH_UNIT}.d/*.conf", parse_ssh_unit_overrides
        ),
        "nonlocal_bind_ip_versions": reader.fact_from_files(
            f"{SETTINGS[0]}/*.conf", parse_nonlocal_bind
        ),
    }


NETWORK = HostFactTopic(
    _parse_facts,
    (
        builtin_section("listening", LISTENING, source="/proc/net/tcp, /proc/net/tcp6"),
        program_section(
            "cards", 4, *("ip", "-j", "-s", "-d", "addr", "show"), source="ip -s -d addr"
        ),
        program_section(
            "bridging",
            4,
            *("bridge", "-j", "-compressvlans", "vlan", "show"),
            source="bridge vlan show",
        ),
        HOOKS,
    ),
    {
        "/etc/udev/rules.d/*.rules": "names",
        **dict.fromkeys((SSH_SERVER, f"{SSH_SERVER}.d/*.conf"), "listen"),
        **dict.fromkeys((SSH_UNIT, f"{SSH_UNIT}.d/*.conf"), "listen"),
        **{f"{directory}/*.link": "all" for directory in LINK_DIRECTORIES},
        **{f"{directory}/*.conf": "binding" for directory in SETTINGS},
    },
    _DHCPCD_LINES,
)
