"""Compare edited network and WireGuard files with the running interfaces."""

from __future__ import annotations

import glob
import json
import os
import re
from collections.abc import Iterator
from contextlib import suppress
from ipaddress import IPv4Interface
from typing import NamedTuple

from blackstart.linux.resolvers import RESOLV_CONF, upstream_servers
from blackstart.observe.hoststate.agent.jobs import Json, read_text
from blackstart.observe.hoststate.agent.saved_settings import (
    NOT_NEEDED,
    SCRIPTS,
    difference,
    is_edited,
    output_of,
)

NETWORK_FILES = {
    "/etc/network/interfaces": "networking.service",
    "/etc/network/interfaces.d/*": "networking.service",
    "/etc/systemd/network/*.network": "systemd-networkd.service",
    "/etc/NetworkManager/system-connections/*": "NetworkManager.service",
}
"""The files of each network manager. Their keys differ so little that one parser reads them."""
_OTHER_FILES = (
    *("/etc/network/if-*.d/*", "/etc/netplan/*", "/etc/NetworkManager/dispatcher.d/*"),
    *("/etc/systemd/network/*.link", "/etc/systemd/*/*.d/*.conf", "/etc/cron.d/*"),
)
DEFAULT_MTU = 1500
_FIXED_PORT = re.compile(r"51820|[12]?\d{1,4}")
"""Matches WireGuard's usual port, and those that the kernel does not choose at random."""
WIREGUARD_FILES = "/etc/wireguard/*.conf"
ENABLED_UNITS = "/etc/systemd/system/*.wants"
_IPV4 = re.compile(r"\d+\.\d+\.\d+\.\d+")


class _Stanza(NamedTuple):
    path: str
    address: IPv4Interface
    text: str


def _values(keys: str, text: str) -> list[str]:
    return re.findall(rf"(?im)^[ \t]*(?:{keys})[ \t=]+([^#\s][^#\n]*?)[ \t]*(?:#.*)?$", text)


def _is_set(value: str, *files: str) -> bool:
    """Return whether these files, or any that configure the network, have a value in use."""
    patterns = (
        *NETWORK_FILES,
        *_OTHER_FILES,
        *(name for name in SCRIPTS if "wireguard" not in name),
    )
    paths = (*files, *(path for pattern in patterns for path in glob.glob(pattern)))
    mention = re.compile(rf"(?m)^[^#\n]*(?<![\d.]){re.escape(value)}(?!\d)")
    return any(mention.search(read_text(path, 1 << 16)) for path in paths)


def _is_enabled(unit: str) -> bool:
    return bool(glob.glob(f"{ENABLED_UNITS}/{glob.escape(unit)}"))


def _read_stanzas() -> Iterator[_Stanza]:
    """Yield the configuration around each static IPv4 address."""
    for pattern, unit in NETWORK_FILES.items():
        for path in glob.glob(pattern) if _is_enabled(unit) else ():
            for text in re.split(r"(?m)^[ \t]*iface\s", read_text(path)):
                is_active = _values("autoconnect", text) != ["false"]
                for value in _values(r"address\d*", text) if is_active else ():
                    address = value.partition(",")[0]
                    if "/" not in address:
                        address += f"/{''.join(_values('netmask', text))}"
                    with suppress(ValueError):
                        yield _Stanza(path, IPv4Interface(address), text)


def compare_interfaces() -> Iterator[Json]:
    """Yield what an edited file changes for an interface, which is found by its static address."""
    stanzas = [*_read_stanzas()]
    if not any(is_edited(stanza.path) for stanza in stanzas):
        return
    routes = json.loads(output_of("ip", "-j", "-4", "route", "show", "default") or "[]")
    for link in json.loads(output_of("ip", "-j", "-4", "address") or "[]"):
        for entry in filter(None, link.get("addr_info", ())):
            address = IPv4Interface(f"{entry['local']}/{entry['prefixlen']}")
            matching = [stanza for stanza in stanzas if stanza.address.ip == address.ip]
            # Of several files with this address, it is not known which one applies.
            if len(matching) == 1 and is_edited(matching[0].path):
                yield from _compare_stanza(matching[0], address, link, routes)


def _compare_stanza(
    stanza: _Stanza, address: IPv4Interface, link: Json, routes: list[Json]
) -> Iterator[Json]:
    path, name = stanza.path, link["ifname"]
    if stanza.address != address:
        doubt = NOT_NEEDED if stanza.address.network.supernet_of(address.network) else ""
        values = (address, stanza.address)
        yield difference(path, f"{name}/{address}", f"the address of {name}", values, doubt)
    after_addresses = (value.partition(",")[2] for value in _values(r"address\d+", stanza.text))
    saved = _IPV4.findall(" ".join([*_values("gateway", stanza.text), *after_addresses]))
    gateways = [
        route["gateway"] for route in routes if route.get("dev") == name and "gateway" in route
    ]
    is_learned = any(route.get("protocol") not in (None, "boot", "static") for route in routes)
    if gateways and not (saved or is_learned or _is_set(gateways[0])):
        saved = ["none"]
    if saved and gateways and {*saved}.isdisjoint(gateways):
        item = f"{name}/default via {gateways[0]}"
        yield difference(path, item, f"the gateway of {name}", (gateways[0], saved[0]))
    mtus = _values("mtu|mtubytes", stanza.text)[:1]
    if not mtus and link["mtu"] > DEFAULT_MTU and link.get("link_type") == "ether":
        mtus = [] if _is_set(str(link["mtu"])) else [str(DEFAULT_MTU)]
    for mtu in mtus:
        if mtu.isdecimal() and int(mtu) not in (0, link["mtu"]):
            doubt = "the rest of its network uses that size"
            yield difference(path, name, f"the MTU of {name}", (link["mtu"], mtu), doubt)
    saved = _IPV4.findall(" ".join(_values("dns|dns[-_]nameservers?", stanza.text)))
    servers = upstream_servers(lambda file: read_text(file).splitlines())
    is_generated = os.path.islink(RESOLV_CONF) or "by NetworkManager" in read_text(RESOLV_CONF)
    if saved and servers and is_generated and {*saved}.isdisjoint(servers):
        values_of_dns = (", ".join(servers), ", ".join(saved))
        yield difference(path, name, "the name server", values_of_dns, "it gives the same answers")


def compare_wireguard() -> Iterator[Json]:
    """Yield each port, key or address that an edited file of wg-quick changes."""
    for path in filter(is_edited, glob.glob(WIREGUARD_FILES)):
        name, saved = os.path.basename(path).removesuffix(".conf"), read_text(path)
        is_overridden = re.search(
            r"(?im)^\s*(SaveConfig\s*=\s*true|PostUp.*\bwg (set|addconf))", saved
        )
        if is_overridden or not _is_enabled(f"wg-quick@{name}.service"):
            continue
        if not (running := output_of("wg", "showconf", name)):
            continue
        now, at_boot = (_wireguard_settings(text) for text in (running, saved))
        port = now.get("port", "")
        if _FIXED_PORT.fullmatch(port) and not _is_set(port, path):
            at_boot.setdefault("port", "a random one")
        for key in sorted(now.keys() & at_boot.keys()):
            if key == "port" and now[key] != at_boot[key] != "0":
                yield difference(
                    path, f"{name}/port", f"the port of {name}", (now[key], at_boot[key])
                )
            elif key != "port" and now[key] != at_boot[key]:
                setting = "the key" if key == "key" else f"the preshared key for {key}..."
                values = ("the one that its peers know", "another one")
                yield difference(path, f"{name}/{key}", f"{setting} of {name}", values)
        addresses = ", ".join(_values("Address", saved))
        for address in re.findall(r"inet (\S+)", output_of("ip", "-4", "address", "show", name)):
            if not _is_set(address.removesuffix("/32"), path):
                values = (address, addresses or "none")
                yield difference(path, f"{name}/{address}", f"the address of {name}", values)


def _wireguard_settings(text: str) -> dict[str, str]:
    """Return the ``port``, the public ``key``, and each peer's preshared key, which is secret."""
    interface, *peers = re.split(r"(?im)^\s*\[Peer\]", text)
    settings = {}
    for port in _values("ListenPort", interface):
        settings["port"] = port
    for key in _values("PrivateKey", interface):
        settings["key"] = output_of("wg", "pubkey", stdin=key)
    for peer in peers:
        for key in _values("PublicKey", peer):
            settings[key[:8]] = "".join(_values("PresharedKey", peer))
    return settings
