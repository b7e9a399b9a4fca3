"""The firewall and NAT rules. Filter rules are compared by their effect on the host's ports."""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator
from contextlib import suppress
from ipaddress import IPv4Address, ip_address, ip_interface, ip_network
from itertools import islice

from blackstart.drivers.sections import ShellFile, shell_section
from blackstart.hoststate.comparison import Comparison
from blackstart.hoststate.model import RANDOM_PORTS, Firewall, HostState
from blackstart.hoststate.subject import Subject
from blackstart.hoststate.subjects.addresses import TRANSIENT_INTERFACE
from blackstart.hoststate.subjects.firewall_rules import NAT, parse_firewall
from blackstart.hoststate.subjects.ports import is_forwarded, lasting_listeners
from blackstart.model.firewall.iptables import read_iptables
from blackstart.model.firewall.nft import read_nft
from blackstart.model.firewall.rules import (
    ACCEPT,
    DROP,
    Address,
    Packet,
    Ruleset,
    Verdict,
    combine_verdicts,
    possible_verdicts,
    tables_for,
)

MOST_SOURCES = 8
UNITS = (
    *("nftables.service", "netfilter-persistent.service", "iptables.service", "ufw.service"),
    *("firewalld.service", "pve-firewall.service"),
)
_ELSEWHERE = IPv4Address("203.0.113.1")
"""An example address beyond the router, for evaluating rules. Nothing is ever sent to it."""
_SINGLE_BAN = re.compile(
    r"(?i)(-s|ip6? saddr) [\da-f.:]+(/32|/128)? (.*dports? (22|0:65535) )?(-j )?(drop|reject).*"
)
_DOCKER_POLICY = (
    ("iptables filter FORWARD", "policy drop"),
    ("ip6tables filter FORWARD", "policy drop"),
)
"""Docker sets this only if it finds forwarding off, which depends on the start order."""
_NO_EFFECT = re.compile(r"hook \w+ policy accept|.*(-j (NF)?LOG\b.*|\blog( prefix \"[^\"]*\")?)")
_ADDRESS = re.compile(r"\d+\.\d+\.\d+\.\d+(?:/\d+)?|[\da-f]+:[\da-f:]*:[\da-f]*(?:/\d+)?")
_LIST = "nft list ruleset; iptables-save"
_SAVE = "add it again, and to the file that the firewall loads at boot"
Rule = tuple[str, str]
"""A chain and the text of one of its rules."""


def _rules(state: HostState, firewall: Firewall) -> list[Rule]:
    """List the owner's rules, with names in place of the addresses of containers."""
    names = {at: key for key, it in (state.engines.value or {}).items() for at in it.addresses}

    def rename(match: re.Match[str]) -> str:
        return f"<{names[match[0]]}>" if match[0] in names else match[0]

    return [
        (chain, re.sub(r"\d+\.\d+\.\d+\.\d+", rename, rule))
        for chain, rules in firewall.chains.items()
        for rule in rules
        if not _NO_EFFECT.fullmatch(rule)
    ]


def _compare_firewalls(comparison: Comparison, old: Firewall, new: Firewall) -> None:
    for program in sorted({*old.nat_of} - {*new.nat_of}):
        text = f"the NAT rules of {program} are missing, as after `flush ruleset`"
        fix = "systemctl restart docker.service" if program == "Docker" else _LIST
        needs = ("docker.service", "a container", "libvirtd.service", "tailscaled.service")
        comparison.add_missing(
            "firewall", text, fix, program, needs=needs, external=program == "Tailscale"
        )
    _compare_forwards_to_containers(comparison, old, new)
    if (old.nft, old.iptables, old.chains) == (new.nft, new.iptables, new.chains):
        return
    had, has = _rules(comparison.before, old), _rules(comparison.after, new)
    # A rule with a container's former address is unchanged too, if it was saved as it was.
    literal = {(chain, rule) for chain, rules in new.chains.items() for rule in rules}
    kept = {*has} | {*_rules(comparison.before, new)}
    missing = [it for it in dict.fromkeys(had) if it not in kept | literal]
    added = [it for it in dict.fromkeys(has) if it not in {*had, *_rules(comparison.after, old)}]
    bans = [it for it in (*missing, *added) if _SINGLE_BAN.fullmatch(it[1])]
    explained = _compare_effects(comparison, old, new, missing, added)
    for chain, rule in (it for it in missing if it not in explained):
        text = (
            f"the {'NAT' if NAT.search(rule) else 'firewall'} rule `{rule}` of {chain} is missing"
        )
        # Such as a rule that has gained a port. A rule with another verdict replaces nothing.
        replaced = not NAT.search(rule) and any(
            (at, it.split()[-1:]) == (chain, rule.split()[-1:]) for at, it in added
        )
        about = {"before": rule, "needs": UNITS}
        is_managed = (chain, rule) in (*bans, *_DOCKER_POLICY * ("Docker" in old.nat_of))
        if is_managed or replaced or _only_filters_input(old, chain, rule):
            comparison.add_warning("firewall", text, f"{chain}/{rule}", **about)
        else:
            text += ": nothing restores it at boot" * comparison.rebooted
            comparison.add_missing("firewall", text, _SAVE, f"{chain}/{rule}", **about)
    for chain, rule in (it for it in added if it not in (*explained, *bans)):
        text = f"the firewall rule `{rule}` of {chain} is new"
        blocks = rule.endswith("policy drop") and "forward" in f"{chain} {rule}".lower()
        if blocks and _stops_forwarding(comparison.before, old, new):
            text = f"forwarding was allowed, and is now dropped by the policy of {chain}"
            comparison.add_missing("firewall", text, _LIST, f"{chain}/{rule}", after=rule)
        else:
            comparison.add_warning("firewall", text, f"{chain}/{rule}", after=rule)


def _compare_forwards_to_containers(comparison: Comparison, old: Firewall, new: Firewall) -> None:
    """Report each saved port forward whose container has got another address."""
    had, has = (it.engines.value or {} for it in (comparison.before, comparison.after))
    moved = {
        address: key
        for key, container in had.items()
        for address in container.addresses
        if key in has and address not in has[key].addresses
    }
    for chain, rules in new.chains.items():
        for rule in (it for it in rules if it in old.chains.get(chain, ())):
            target = "".join(re.findall(r"(?i)dnat\b.*?(\d+\.\d+\.\d+\.\d+)", rule))
            if target in moved:
                text = f"the NAT rule `{rule}` of {chain} led to container {moved[target]}, "
                text += "which now has another address"
                fix = "publish the container's port, or give it a fixed address"
                comparison.add_missing("firewall", text, fix, f"{chain}/{rule}", before=rule)


def _only_filters_input(firewall: Firewall, chain: str, rule: str) -> bool:
    """Return whether a rule can only matter through its effect on the host's own ports."""
    users, words = [chain], []
    for used in users:  # the chain or set, and each chain that leads to it
        table = used.split()[:2]
        reference = re.compile(rf"(-[jg] |jump |goto |@){re.escape(used.split()[-1])}(?![\w-])")
        words += [used, *(it for it in firewall.chains[used] if it.startswith("hook "))]
        users += [
            name
            for name, rules in firewall.chains.items()
            if name not in users and name.split()[:2] == table and any(map(reference.search, rules))
        ]
    passing = re.search(r"(?i)forward|output|routing|DOCKER-USER", " ".join(words))
    return not (passing or NAT.search(rule))


def _ruleset(firewall: Firewall) -> Ruleset:
    tables = dict(read_nft(firewall.nft)) if firewall.nft else {}
    for version, lines in firewall.iptables.items():
        tables |= {(key[0], "iptables"): it for key, it in read_iptables(lines, version).items()}
    return tables


def _verdicts(ruleset: Ruleset, packet: Packet) -> frozenset[Verdict]:
    tables = tables_for(ruleset, packet).values()
    return combine_verdicts(possible_verdicts(table, packet) for table in tables)


def _compare_effects(
    comparison: Comparison, old: Firewall, new: Firewall, missing: list[Rule], added: list[Rule]
) -> set[Rule]:
    """Report each port whose reachability has changed, and return the rules that explain it."""
    rulesets, explained, reported = (_ruleset(old), _ruleset(new)), set(), set()
    banned = _named_addresses(it for it in (*missing, *added) if _SINGLE_BAN.fullmatch(it[1]))
    named = [it for it in _named_addresses([*missing, *added]) if it not in banned]
    for key, program, packet in _connections(comparison.before, named[:MOST_SOURCES]):
        was, now = (_verdicts(it, packet) for it in rulesets)
        if key in reported or packet.source in banned or {was, now} != {ACCEPT, DROP}:
            continue
        reported.add(key)
        first, second = ("open", "blocked") if was == ACCEPT else ("blocked", "open")
        text = f"port {key}{f' ({program})' * bool(program)} was {first} for {packet.source} on "
        text += f"{packet.incoming}, and is now {second}"
        mention = re.compile(
            rf"\b{packet.port}\b|{re.escape(str(packet.source).rpartition('.')[0] or '::::')}"
        )
        for state, rules in (("is missing", missing), ("is new", added)):
            found = [it for it in rules if mention.search(it[1]) or len(missing + added) == 1]
            text += "".join(f": the rule `{rule}` of {chain} {state}" for chain, rule in found[:1])
            explained |= {*found[:1]}
        comparison.add_missing(
            "firewall", text, _LIST, key, before=first, after=second, port=key, needs=UNITS
        )
    return explained


def _named_addresses(rules: Iterable[Rule]) -> list[Address]:
    found: list[Address] = []
    for text in (it for _, rule in rules for it in _ADDRESS.findall(rule)):
        with suppress(ValueError):
            network = ip_network(text, strict=False)
            found.append(network[min(2, network.num_addresses - 1)])
    return [it for it in dict.fromkeys(found) if not (it.is_loopback or it.is_multicast)]


def _connections(state: HostState, named: list[Address]) -> Iterator[tuple[str, str, Packet]]:
    """Yield the first packet of a connection to each listener, from each neighbouring network."""
    listeners = lasting_listeners(state)
    for text, interface in (state.addresses.value or {}).items():
        own = ip_interface(text)
        if (
            interface.name == "lo"
            or re.match("docker|virbr", interface.name)
            or TRANSIENT_INTERFACE.match(interface.name)
        ):
            continue
        is_uplink = str(own.ip) in state.uplink_addresses
        neighbours = (ip_address(str(it)) for it in islice(own.network.hosts(), 4))
        sources = [*islice((it for it in neighbours if it != own.ip), 2)]
        sources += [it for it in (*named, _ELSEWHERE) if it in own.network or is_uplink]
        for key, listener in listeners.items():
            port, _, protocol = key.partition("/")
            wildcards = {str(own.ip), "::", *["0.0.0.0"] * (own.version == 4)}  # noqa: S104
            if is_forwarded(listener) or not wildcards & {*listener.addresses}:
                continue
            for source in (it for it in sources if it.version == own.version):
                packet = Packet(
                    "input", protocol, source, own.ip, RANDOM_PORTS, int(port), interface.name
                )
                yield key, listener.program, packet


def _stops_forwarding(state: HostState, old: Firewall, new: Firewall) -> bool:
    """Return whether clients on an inner network could reach the uplink, and no longer can."""
    addresses = {ip_interface(it): at.name for it, at in (state.addresses.value or {}).items()}
    uplinks = {name for own, name in addresses.items() if str(own.ip) in state.uplink_addresses}
    packets = [
        Packet("forward", "tcp", own.ip + 1, _ELSEWHERE, RANDOM_PORTS, 443, inner, outer)
        for own, inner in addresses.items()
        for outer in uplinks
        if own.version == 4 and inner not in uplinks and inner != "lo"
    ]
    forwards = (state.sysctls.value or {}).get("net/ipv4/ip_forward") == "1"
    return forwards and any(
        (_verdicts(_ruleset(old), it), _verdicts(_ruleset(new), it)) == (ACCEPT, DROP)
        for it in packets
    )


FIREWALL = Subject(
    "firewall",
    "firewall rules",
    _compare_firewalls,
    lambda output: parse_firewall(output.lines("firewall")),
    (shell_section("firewall", 60, ShellFile(__file__)("firewall"), source="nft, iptables-save"),),
    counts=("firewall rule", lambda firewall: sum(map(len, firewall.chains.values()))),
)
