"""Find the owner's firewall and NAT rules that a boot does not restore.

Input rules count only if a listening port opens without them. Other rules are compared by text.
"""

import re
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import Literal

from blackstart.model.firewall.connections import (
    INTERNET,
    MOST_SOURCES,
    InterfaceAddresses,
    named_addresses,
)
from blackstart.model.firewall.listing import SINGLE_BAN, filters_input, read_ruleset
from blackstart.model.firewall.rules import ACCEPT, DROP, ruleset_verdicts
from blackstart.model.hosts.unsaved import UnsavedFirewallRule
from blackstart.observe.collect.host.hooks import BootSettingSources
from blackstart.observe.hoststate.model import FirewallState
from blackstart.observe.hoststate.subjects.firewall_rules import NAT

_VERSIONS = {"iptables": 4, "ip6tables": 6}
_BUILT_IN = re.compile(
    r"ip6?tables (filter|nat) (INPUT|OUTPUT|FORWARD|(PRE|POST)ROUTING|DOCKER-USER)"
)
_USUAL_TABLE = re.compile(r"\S+ (filter|nat) ")
_MANAGED = re.compile(
    r"\S+ (firewalld|wg-quick-|nm-shared-|io\.systemd\.|netbird|mullvad|sing-box)|.*\b(ufw6?-|xt )"
    # Engines exempt their own network from NAT, and let a container reach its own published port.
    r"|.*POSTROUTING (.*! -[od] |.*!= |-s (\S+) -d \4 |.*--src-type LOCAL)"
    r"|\S+ filter FORWARD (hook forward )?policy"
)
FRONT_ENDS = re.compile(
    r"shorewall|firehol|^(ferm|csf|firewall|firewalld|middlewared)\.|arno-iptables"
    r"|openmediavault-firewall|yunohost|nordvpn|piavpn|expressvpn|wg-easy|netclient|netbird|knockd"
)
"""Matches the units and containers that write to the built-in chains from their own settings."""
_BLOCKS = re.compile(r"-j (DROP|REJECT)\b|(^| )(drop|reject)\b")
_ACCEPTS = re.compile(r"-j ACCEPT\b|(^| )(?<!policy )accept\b")
_BRIDGE = re.compile(r"-o (\S+) -j DOCKER\b")


@dataclass(frozen=True, slots=True)
class FirewallRuleListings:
    """A host's live rules, and those that its files give an empty network namespace.

    Attributes:
        files: The file that each of ``nft``, ``iptables`` and ``ip6tables`` loads at boot.
        ignored: The built-in chains to which ufw's files append rules.
        scripts: The scripts and units that might add any rule at boot.
    """

    live: FirewallState
    saved: FirewallState
    network: InterfaceAddresses
    files: Mapping[str, str]
    ignored: Collection[str]
    scripts: tuple[str, ...]


def candidate_rules(listings: FirewallRuleListings) -> Iterator[UnsavedFirewallRule]:
    """Yield the live rules that are in no file, unless they belong to a known program."""
    live, saved = listings.live, listings.saved
    bridges = {*_BRIDGE.findall(" ".join(it for rules in live.iptables.values() for it in rules))}
    tables = {it.rpartition(" ")[0] for it in saved.chains}
    for chain, rules in live.chains.items():
        program, (table, _, name) = chain.split()[0], chain.rpartition(" ")
        exists = chain in saved.chains or _BUILT_IN.fullmatch(chain) is not None
        if name in listings.ignored or (program in _VERSIONS and not exists):
            continue
        kept = saved.chains.get(chain, ())
        file = listings.files.get(
            program if program in _VERSIONS or table not in tables else "nft", ""
        )
        is_strict = any(map(_BLOCKS.search, rules))
        for rule in (it for it in dict.fromkeys(rules) if it not in kept):
            matters = (
                NAT.search(rule) or _BLOCKS.search(rule) or (is_strict and _ACCEPTS.search(rule))
            )
            managed = _MANAGED.match(f"{chain} {rule}") or bridges & {*rule.split()}
            if matters and not (managed or SINGLE_BAN.fullmatch(rule)):
                yield UnsavedFirewallRule(
                    chain=chain,
                    text=rule,
                    file=file,
                    position=_position(rule, rules, kept) if exists else "",
                    scripts=listings.scripts,
                )


def _is_policy(rule: str) -> bool:
    return rule.startswith(("hook ", "policy "))


def _position(rule: str, live: Sequence[str], saved: Sequence[str]) -> Literal["first", "last", ""]:
    follows = {
        live.index(rule) > live.index(it) for it in saved if it in live and not _is_policy(it)
    }
    return "" if len(follows) > 1 or _is_policy(rule) else "last" if True in follows else "first"


def is_restored(rule: UnsavedFirewallRule, restorers: BootSettingSources) -> bool:
    """Return whether a boot script or a daemon may add the rule again."""
    program, table, _ = rule.chain.split(" ", 2)
    if program in _VERSIONS:
        has_owner = restorers.runs(FRONT_ENDS) or (
            _is_policy(rule.text) and restorers.runs(re.compile(r"^ufw\."))
        )
    else:
        namesake = re.compile(re.escape(re.split("[-_46]", table.lower())[0]))
        has_owner = not (rule.file or _USUAL_TABLE.match(rule.chain)) and restorers.runs(namesake)
    return has_owner or restorers.may_add("filter", f"{rule.chain} {rule.text}")


def with_effects(
    listings: FirewallRuleListings, rules: Sequence[UnsavedFirewallRule]
) -> tuple[UnsavedFirewallRule, ...]:
    """Add the ports that would open to the input rules, or omit those rules if there are none."""
    inputs = [
        it
        for it in rules
        if filters_input(it.chain, listings.live.chains[it.chain]) and not NAT.search(it.text)
    ]
    opens = _opened_ports(listings, inputs) if any(_BLOCKS.search(it.text) for it in inputs) else ()
    return tuple(
        it.model_copy(update={"opens": opens}) if it in inputs else it
        for it in rules
        if opens or it not in inputs
    )


def _opened_ports(
    listings: FirewallRuleListings, lost: Sequence[UnsavedFirewallRule]
) -> tuple[str, ...]:
    """Return the servers that a client certainly cannot reach now, and can without these rules."""
    live = listings.live
    tables, lines = set(), set()
    for rule in lost:
        family, table, chain = rule.chain.split(" ", 2)
        tables.add((family, table))
        line = f":{chain} DROP" if _is_policy(rule.text) else f"-A {chain} {rule.text}"
        lines.add((_VERSIONS.get(family), line))
    remaining = {
        version: [it for it in listed if (version, it) not in lines]
        for version, listed in live.iptables.items()
    }
    now, saved = (read_ruleset(it.nft, it.iptables) for it in (live, listings.saved))
    restored = {
        key: it for key, it in read_ruleset(live.nft, remaining).items() if key not in tables
    }
    banned = named_addresses(
        it for rules in live.chains.values() for it in rules if SINGLE_BAN.fullmatch(it)
    )
    # A table is evaluated as its file has it, without the blocking rules that boot scripts add.
    scripted = _blocked_ports(candidate_rules(listings)) - _blocked_ports(lost)
    clients = [*named_addresses(it.text for it in lost)[:MOST_SOURCES], INTERNET]
    opened = (
        f"{server} on {packet.incoming}"
        for server, packet in listings.network.inbound(clients)
        if packet.source not in banned
        and str(server.port) not in scripted
        and ruleset_verdicts(now, packet) == DROP
        and ruleset_verdicts(saved, packet) == ruleset_verdicts(restored, packet) == ACCEPT
    )
    return tuple(dict.fromkeys(opened))


def _blocked_ports(rules: Iterable[UnsavedFirewallRule]) -> set[str]:
    texts = (it.text.partition("dport")[2] for it in rules if _BLOCKS.search(it.text))
    return {port for text in texts for port in re.findall(r"\d+", text)}
