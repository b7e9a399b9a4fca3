"""Compare the live firewall with the rules that are loaded at boot.

The comparison is by effect: both rule sets are evaluated for the connections that the host serves
now.
"""

import re
import shlex
from collections import defaultdict
from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from functools import partial
from ipaddress import ip_address, ip_interface
from typing import Any

from blackstart.drivers.sections import ShellScriptFile, UnexpectedOutputError, shell_section
from blackstart.drivers.timeouts import observe
from blackstart.model.firewall.connections import (
    EPHEMERAL,
    MOST_SOURCES,
    Interface,
    InterfaceAddresses,
    ServerSocket,
    named_addresses,
)
from blackstart.model.firewall.iptables import read_iptables
from blackstart.model.firewall.nft import read_nft
from blackstart.model.firewall.rules import (
    ACCEPT,
    DROP,
    FirewallPacket,
    Ruleset,
    Verdict,
    combine_verdicts,
    possible_verdicts,
    ruleset_verdicts,
    tables_for,
)
from blackstart.model.hosts.access import FirewallBootProblem, FirewallRulesFile
from blackstart.model.hosts.units import LoadedSystemdUnit
from blackstart.model.hosts.unsaved import UnsavedFirewallRule
from blackstart.model.values.observed import Observed, propagate_unknown
from blackstart.model.values.text import join_first
from blackstart.observe.collect.host import firewall_boot
from blackstart.observe.collect.host.hooks import (
    HOOKS,
    SystemSettingCommand,
    boot_statements,
    custom_units_after,
    read_hooks,
    without_restored,
)
from blackstart.observe.collect.host.subject import FactParser, HostFactTopic, Lines, derive_fact
from blackstart.observe.collect.host.units import read_units
from blackstart.observe.collect.host.unsaved_rules import (
    FirewallRuleListings,
    candidate_rules,
    is_restored,
    with_effects,
)
from blackstart.observe.hoststate.subjects import firewall as live_firewall
from blackstart.observe.hoststate.subjects.firewall_rules import parse_firewall

WIREGUARD = 51820
MOST_INTERFACES = 8
_LOGIN = "this ssh login"
_NOT_SERVED = {("udp", 68), ("udp", 546)}
"""The ports of DHCP clients, which are not services."""
_FORWARDERS = ("docker-proxy", "conmon")
"""Programs that hold a published port whose packets are forwarded to a container."""
_SHARED = (("ip", "filter"), ("ip6", "filter"))
"""The iptables tables to which Docker, libvirt, Tailscale and others add rules at each boot."""
_SOURCE = re.compile(r'(?: -s |"saddr"\}\}, "right": (?:\{"prefix": \{"addr": )?")([0-9a-f.:]+)')
_DNAT = re.compile(
    r"\b(?P<protocol>tcp|udp) (?:--)?dport (?P<port>\d+)\b.*"
    r"(?:--to-destination|dnat(?: ip)? to) (?P<address>\d+(?:\.\d+){3})(?::(?P<inner>\d+))?"
)
_LOOPBACK_ONLY = re.compile(r"(?<!! )-d 127\.|daddr 127\.")
_SH = ShellScriptFile(__file__)
_LIST = ShellScriptFile(live_firewall.__file__)("firewall")
_HIDE_RESOLVERS = _SH("hide_resolvers")
_OF_HOST = (
    *("connection", "address", "uplink", "forwarding", "listen"),
    *("current", "booted", "loads", "ufw", "unprivileged", "planned", "replay"),
)


@dataclass
class _HostNetwork:
    """The host's network state as the script prints it, grouped by the first word of each line."""

    lines: dict[str, list[str]] = field(default_factory=lambda: defaultdict(list))

    def addresses(self) -> list[tuple[str, Interface]]:
        """Return the addresses with their interfaces, those of the uplinks first."""
        pairs = [(name, ip_interface(text)) for name, text in map(str.split, self.lines["address"])]
        return sorted(pairs, key=lambda pair: pair[0] not in self.lines["uplink"])

    def login_packet(self) -> FirewallPacket | None:
        """Return the first packet of our own ssh connection."""
        for client, client_port, server, port in map(str.split, self.lines["connection"]):
            for name, own in self.addresses():
                if str(own.ip) == server and client != server:
                    source = ip_address(client)
                    via = next((it for it, at in self.addresses() if source in at.network), name)
                    return FirewallPacket(
                        "input", "tcp", source, own.ip, int(client_port), int(port), via
                    )
        return None

    def published_packets(self) -> Iterator[tuple[str, FirewallPacket]]:
        """Yield each forwarded port with a client's first packet to it, as it is after DNAT."""
        rules = (rule for rule in self.lines["current"] if not _LOOPBACK_ONLY.search(rule))
        for match in filter(None, map(_DNAT.search, rules)):
            target, port = ip_address(match["address"]), int(match["inner"] or match["port"])
            for packet in self.network().to_forwarded_port(match["protocol"], target, port):
                outgoing = (name for name, own in self.addresses() if target in own.network)
                if (name := next(outgoing, packet.incoming)) != packet.incoming:
                    yield f"{match['protocol']}/{match['port']}", replace(packet, outgoing=name)

    def network(self) -> InterfaceAddresses:
        """Return the addresses, and the servers that will have the same port after a boot."""
        servers = []
        for protocol, place, *program in map(str.split, self.lines["listen"]):
            address, _, text = place.rpartition(":")
            address, _, device = address.partition("%")
            port, name = int(text), " ".join(program)
            lasting = port < EPHEMERAL or port == WIREGUARD
            if lasting and (protocol, port) not in _NOT_SERVED and name not in _FORWARDERS:
                servers.append(ServerSocket(protocol, port, address.strip("[]"), name, device))
        return InterfaceAddresses(self.addresses()[:MOST_INTERFACES], self.lines["uplink"], servers)


def _test_connections(
    host: _HostNetwork, live: str, *, shared: bool
) -> Iterator[tuple[str, FirewallPacket]]:
    """Yield the connections with which the live and the saved firewall rules are compared.

    Each is a description and the connection's first packet. If the table is ``shared`` with other
    programs, which add rules for their own interfaces, only the uplinks are tested.
    """
    login = host.login_packet()
    if login is not None:
        yield f"{_LOGIN} (tcp/{login.port} from {login.source})", login
    network = host.network()
    named = named_addresses(_SOURCE.findall(live))[:MOST_SOURCES]
    for server, packet in network.inbound([*([login.source] if login else []), *named]):
        is_inner = packet.incoming not in network.uplinks
        is_login = login is not None and (server.protocol, server.port) == ("tcp", login.port)
        if not (is_login or (shared and is_inner)):
            place = f" on {packet.incoming}" if is_inner and network.uplinks else ""
            yield f"{server}{place}", packet
    if not shared and "forwarding" in host.lines:
        for packet in network.forwarded():
            yield f"forwarding from {packet.incoming} to {packet.outgoing}", packet


def _is_blocked_after_boot(
    first: FirewallPacket, live: Ruleset, saved: Ruleset, *, established: bool
) -> bool:
    """Return whether a connection is certainly allowed now and certainly blocked after a boot.

    ``live`` are the current firewall rules, and ``saved`` those that a boot loads. If the
    connection is already ``established``, tables that exist only in ``live`` are known to allow it.
    """

    def verdicts_now(packet: FirewallPacket) -> frozenset[Verdict]:
        return combine_verdicts(
            possible_verdicts(table, packet, saved.get(key) if key in _SHARED else None)
            for key, table in tables_for(live, packet).items()
            if key in saved or not established
        )

    reply = first.reply()
    return (
        DROP in (ruleset_verdicts(saved, first), ruleset_verdicts(saved, reply))
        and verdicts_now(first) == ACCEPT
        and verdicts_now(reply) != DROP
    )


def _compare_with_live_rules(
    heading: str, lines: Mapping[str, list[str]], host: _HostNetwork
) -> FirewallRulesFile:
    syntax, _, file = heading.partition(" ")
    if lines["unchecked"] or not lines["saved"]:
        return FirewallRulesFile(file=file, unchecked="".join(lines["unchecked"]))
    if syntax == "nft":
        live, saved = (read_nft("".join(lines[it])) for it in ("live", "saved"))
    else:
        version = int(syntax.removeprefix("iptables"))
        live, saved = (read_iptables(lines[it], version) for it in ("live", "saved"))
    shared, login = any(key in _SHARED for key in saved), host.login_packet()
    blocked = dict.fromkeys(
        description
        for description, packet in _test_connections(host, " ".join(lines["live"]), shared=shared)
        if _is_blocked_after_boot(packet, live, saved, established=packet == login)
    )
    ports: dict[str, dict[str, None]] = defaultdict(dict)
    # The engine's own tables admit these packets, in rules that cannot all be evaluated.
    for port, packet in host.published_packets() if not shared else ():
        is_open = ruleset_verdicts(live, packet) != DROP
        if is_open and _is_blocked_after_boot(packet, live, saved, established=True):
            ports[f"forwarding from {packet.incoming} to {packet.outgoing}"][port] = None
    blocked |= dict.fromkeys(
        f"{path} (published {join_first(names, 3)})" for path, names in ports.items()
    )
    return FirewallRulesFile(file=file, blocked=tuple(blocked), scripts=tuple(lines["script"]))


def _split_output(lines: Lines) -> tuple[_HostNetwork, list[tuple[str, dict[str, list[str]]]]]:
    host = _HostNetwork()
    files: list[tuple[str, dict[str, list[str]]]] = []
    for line in lines:
        kind, _, rest = line.partition(" ")
        if kind == "firewall":
            files.append((rest, defaultdict(list)))
        elif kind in ("live", "saved", "script", "unchecked") and files:
            files[-1][1][kind].append(rest)
        elif kind in _OF_HOST:
            host.lines[kind].append(rest)
        else:
            raise UnexpectedOutputError.quoting(line)
    return host, files


def read_firewalls(lines: Lines) -> tuple[FirewallRulesFile, ...]:
    """Parse the output of ``firewall.sh``. Raises ``ValueError`` or ``KeyError``."""
    host, files = _split_output(lines)
    return tuple(_compare_with_live_rules(heading, parts, host) for heading, parts in files)


def _read_listings(
    lines: Lines, parsed: Collection[str], units: Collection[LoadedSystemdUnit]
) -> FirewallRuleListings:
    """Parse the listings. The rules of the ``parsed`` scripts are known, and raise no doubt."""
    host, files = _split_output(lines)
    is_comparable = "loads" in host.lines or "planned" not in host.lines
    return FirewallRuleListings(
        live=parse_firewall(tuple(host.lines["current"]) if is_comparable else ()),
        saved=parse_firewall(tuple(host.lines["booted"])),
        network=host.network(),
        files=dict(it.partition(" ")[::2] for it in host.lines["loads"]),
        ignored=host.lines["ufw"],
        scripts=(
            *(it for _, parts in files for it in parts["script"] if it not in parsed),
            *custom_units_after(units, *live_firewall.UNITS),
        ),
    )


def _unsaved_rules(reader: FactParser) -> Observed[tuple[UnsavedFirewallRule, ...]]:
    if reader.fact("firewall", lambda lines: "unprivileged" in lines).value:
        return reader.denied("firewall", "the firewall rules")
    statements = reader.fact(HOOKS.name, read_hooks).value or ()
    parsed = {it.origin for it in statements if it.kind == "filter"}
    units = reader.fact("units", read_units).value or ()
    found = reader.fact("firewall", partial(_read_listings, parsed=parsed, units=units))
    candidates = derive_fact(found, lambda it: tuple(candidate_rules(it)))
    lost = without_restored(reader, candidates, is_restored)
    if found.value is None or not lost.value:
        return lost
    return observe(lost.source, partial(with_effects, found.value, lost.value))


def _read_boot_problems(
    host: _HostNetwork,
    files: Sequence[FirewallRulesFile],
    units: Sequence[LoadedSystemdUnit],
    statements: Sequence[SystemSettingCommand],
) -> tuple[FirewallBootProblem, ...]:
    if "rules" not in host.lines["replay"]:
        raise ValueError("the rules cannot be loaded into an empty network namespace")
    replay = firewall_boot.FirewallReplay(host.lines["replay"], units, statements)
    problems = [*replay.load_problems()]
    if login := host.login_packet():
        live = parse_firewall(tuple(host.lines["current"]))
        scripts = [script for file in files for script in file.scripts]
        reported = {file.file for file in files for name in file.blocked if name.startswith(_LOGIN)}
        lockouts = replay.lockouts(login, live, scripts)
        problems += (lockout for lockout in lockouts if lockout.place not in reported)
    return tuple(problems)


def _boot_problems(
    reader: FactParser, files: Sequence[FirewallRulesFile]
) -> Observed[tuple[FirewallBootProblem, ...]]:
    host = reader.fact("firewall", lambda lines: _split_output(lines)[0])
    if host.value is None or "planned" not in host.value.lines:
        return derive_fact(host, lambda _: ())
    if "unprivileged" in host.value.lines:
        return reader.denied("firewall", "the firewall rules")
    units = reader.fact("units", read_units)
    statements = boot_statements(reader)
    if units.value is None or statements.value is None:
        return propagate_unknown(units if units.value is None else statements)
    return observe(
        host.source, partial(_read_boot_problems, host.value, files, units.value, statements.value)
    )


def _parse_facts(reader: FactParser) -> Mapping[str, Observed[Any]]:
    files = reader.fact("firewall", read_firewalls)
    return {
        "saved_firewalls": files,
        "firewall_boot_problems": _boot_problems(reader, files.value or ()),
        "unsaved_firewall_rules": _unsaved_rules(reader),
    }


FIREWALL = HostFactTopic(
    _parse_facts,
    (
        shell_section(
            "firewall",
            20,
            _SH(
                "firewall",
                LOAD=shlex.quote(_HIDE_RESOLVERS + _SH("load") + _SH("list_nft")),
                BOOT=shlex.quote(_HIDE_RESOLVERS + _SH("load") + _SH("load_iptables") + _LIST),
                LIST=_LIST,
                PLAN=firewall_boot.SCRIPTS("plan"),
                REPLAY=shlex.quote(_HIDE_RESOLVERS + firewall_boot.SCRIPTS("replay") + _LIST),
            ),
            source="nft list ruleset, iptables -S, and the rule files loaded at boot",
        ),
    ),
)
