"""Compare the live WireGuard peers with the files of wg-quick, networkd and NetworkManager.

An interface that has no such file belongs to a program with its own storage, such as NetBird.

An interface with ``SaveConfig`` counts as saved, although wg-quick saves it only at a clean
shutdown.
"""

import re
from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from ipaddress import ip_network
from typing import Any

from blackstart.drivers.sections import (
    ScriptSectionOutput,
    ShellScriptFile,
    UnexpectedOutputError,
    only_if_installed,
    shell_section,
)
from blackstart.model.hosts.units import LoadedSystemdUnit
from blackstart.model.hosts.unsaved import UnsavedWireGuardPeer
from blackstart.model.values.observed import Observed
from blackstart.observe.collect.host.hooks import (
    BootSettingSources,
    custom_units_after,
    without_restored,
)
from blackstart.observe.collect.host.subject import FactParser, HostFactTopic, Lines, derive_fact
from blackstart.observe.collect.host.units import read_units
from blackstart.observe.hoststate.subject_base import HostScriptOutput, lines_with_tag
from blackstart.observe.hoststate.subjects import kernel_settings

KEY_LENGTH = 8
"""The length of a peer's abbreviated key. Other names are settings of an interface or a peer."""
_MANAGERS = re.compile(
    r"(wg|wireguard)[-_]?(portal|easy|dashboard|access|api|manager|gen|dynamic|mesh|ui)"
    r"|netclient|firezone|innernet|defguard|dsnet|wesher|wirey|vpn-daemon"
)
"""Matches the units and containers that add peers from their own storage."""
_PEER = re.compile(r"(?im)^(?=\[)")
_KEY = re.compile(r"(?im)^(?:PublicKey=|\[wireguard-peer\.)(.{8})")
_ALLOWED = re.compile(r"(?im)^Allowed-?IPs=(.*)")
_NOT_COMPARABLE = re.compile(r"(?im)^(SaveConfig=|PublicKeyFile=|PublicKey=@)")


@dataclass
class _WireGuardConfig:
    """The public lines of an interface's files, without white space."""

    file: str
    lines: list[str] = field(default_factory=list)
    doubt: str = ""

    def peers(self) -> dict[str, set[str]]:
        """Return each peer's allowed networks, as the kernel lists them."""
        found: dict[str, set[str]] = {}
        for block in _PEER.split("\n".join(self.lines)):
            for key in _KEY.findall(block):
                networks = found.setdefault(key, set())
                for text in re.split("[,;]", ",".join(_ALLOWED.findall(block))):
                    with suppress(ValueError):
                        networks.add(str(ip_network(text, strict=False)))
        return found


def _parse_configurations(lines: Lines) -> dict[str, _WireGuardConfig]:
    found: dict[str, _WireGuardConfig] = {}
    script, interface = "".join(lines_with_tag(lines, "script")[:1]), ""
    for line in (it for it in lines if not it.startswith("script ")):
        if line.startswith("file "):
            _, interface, file = line.split(" ", 2)
            # A network manager's file comes last, and is often imported from that of wg-quick.
            found.setdefault(interface, _WireGuardConfig(file, doubt=script)).file = file
        elif interface:
            found[interface].lines.append("".join(line.split()))
        else:
            raise UnexpectedOutputError.quoting(line)
    return {name: it for name, it in found.items() if not any(map(_NOT_COMPARABLE.match, it.lines))}


def _unsaved_peers(
    lines: Lines, saved: Mapping[str, _WireGuardConfig]
) -> Iterator[UnsavedWireGuardPeer]:
    if not saved and lines_with_tag(lines, "unavailable"):
        return  # only root may list peers, but there is no interface
    if unexpected := next((it for it in lines if "\t" not in it), ""):
        raise UnexpectedOutputError.quoting(unexpected)
    live = kernel_settings.WIREGUARD.parse(
        HostScriptOutput({"wireguard": ScriptSectionOutput(lines)})
    )
    peers = {interface: it.peers() for interface, it in saved.items()}
    for name, allowed in live.items():
        interface, _, key = name.partition("/")
        if len(key) != KEY_LENGTH or interface not in saved:
            continue
        if missing := tuple(
            it for it in allowed.split() if it not in peers[interface].get(key, ())
        ):
            yield UnsavedWireGuardPeer(
                interface=interface,
                key=key,
                addresses=missing,
                file=saved[interface].file,
                is_listed=key in peers[interface],
                doubt=saved[interface].doubt,
            )


def _other_source(interface: str, file: str, units: Sequence[LoadedSystemdUnit]) -> str:
    """Return what else may give an interface its peers at boot, if anything."""
    name = f"wg-quick@{interface}.service"
    if file.startswith("/etc/wireguard/") and not any(it.name == name for it in units):
        return f"the program that creates {interface}"
    return ", ".join(custom_units_after(units, name))


def _is_restored(peer: UnsavedWireGuardPeer, restorers: BootSettingSources) -> bool:
    return restorers.runs(_MANAGERS) or restorers.may_add("peer", " ".join(peer.addresses))


def _parse_facts(reader: FactParser) -> Mapping[str, Observed[Any]]:
    files = reader.fact("saved_peers", _parse_configurations)
    if (saved := files.value) is None:
        return {"unsaved_wireguard_peers": derive_fact(files, lambda _: ())}
    if saved and (units := reader.fact("units", read_units).value):
        for interface, it in saved.items():
            it.doubt = it.doubt or _other_source(interface, it.file, units)
    found = reader.fact("wireguard", lambda lines: tuple(_unsaved_peers(lines, saved)))
    return {"unsaved_wireguard_peers": without_restored(reader, found, _is_restored)}


_SAVED = shell_section(
    "saved_peers",
    8,
    ShellScriptFile(__file__)("saved_peers"),
    source="WireGuard's configuration files",
)
WIREGUARD = HostFactTopic(
    _parse_facts, (*kernel_settings.WIREGUARD.sections, only_if_installed(_SAVED, "wg", ":"))
)
