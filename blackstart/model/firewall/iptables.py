"""Translate a table of ``iptables -S`` or iptables-save(8) into rules to evaluate."""

import re
from collections.abc import Iterable, Iterator, Mapping
from functools import partial
from ipaddress import ip_network

from blackstart.model.firewall.rules import (
    Action,
    Condition,
    FirewallChain,
    FirewallPacket,
    FirewallRule,
    Ruleset,
    Table,
    any_of,
    negated,
)

_HOOKS = ("INPUT", "OUTPUT", "FORWARD")
_ACTIONS: Mapping[str, Action] = {
    "ACCEPT": "accept",
    "DROP": "drop",
    "REJECT": "drop",
    "RETURN": "return",
}
_WITHOUT_EFFECT = ("", "LOG", "NFLOG", "MARK", "CONNMARK", "TCPMSS", "AUDIT")
_ALWAYS_TRUE = ("-m", "--limit", "--limit-burst", "--set", "--name", "--mask", "--rsource")
"""Options that load a module, only record the packet, or hold for a single connection."""
_COMMENT = re.compile(r'--comment ("(\\.|[^"\\])*"|\S+)')
_NAT_TARGET = re.compile(
    r" -j (?:DNAT --to-destination (?:\[(?P<ipv6>.+)\]|(?P<ip>[\d.]*|[\da-f:]+)):?"
    r"|REDIRECT(?: --to-ports )?)(?P<port>\d*)(?: --random| --persistent)*$"
)
_LONG_OPTIONS = {
    "--match": "-m",
    "--protocol": "-p",
    "--source": "-s",
    "--destination": "-d",
    "--in-interface": "-i",
    "--out-interface": "-o",
    "--jump": "-j",
    "--goto": "-g",
    "--state": "--ctstate",
    **dict.fromkeys(("--dports", "--destination-port", "--destination-ports"), "--dport"),
    **dict.fromkeys(("--sports", "--source-port", "--source-ports"), "--sport"),
}


def _matches_port(port: int, text: str) -> bool | None:
    low, colon, high = text.partition(":")
    if not f"{low}{high}".isdigit():
        return None
    return int(low or 0) <= port <= int(high or 65535) if colon else port == int(low)


def _matches_interface(name: str, text: str) -> bool:
    return name.startswith(text[:-1]) if text.endswith("+") else name == text


def _option_matches(option: str, text: str, packet: FirewallPacket) -> bool | None:  # noqa: PLR0911
    items = text.split(",")
    match option:
        case "-p":
            number = "6" if packet.protocol == "tcp" else "17"
            return text.lower() in ("all", "0", number, packet.protocol)
        case "-s" | "-d":
            address = packet.source if option == "-s" else packet.destination
            try:
                return any(address in ip_network(it, strict=False) for it in items)
            except ValueError:
                return None
        case "-i" | "-o":
            return _matches_interface(packet.incoming if option == "-i" else packet.outgoing, text)
        case "--sport" | "--dport":
            port = packet.source_port if option == "--sport" else packet.port
            return any_of(_matches_port(port, it) for it in items)
        case "--ctstate":
            return packet.state.upper() in items
        case "--dst-type" if packet.hook == "input":
            return "LOCAL" in items
        case "--dst-type" if packet.is_for_host is not None:
            return ("LOCAL" if packet.is_for_host else "UNICAST") in items
        case "--update" | "--rcheck" | "--rt-type":
            return False  # the first packet from an address, without extension headers
    return True if option in _ALWAYS_TRUE else None


def _negated_option_matches(option: str, text: str, packet: FirewallPacket) -> bool | None:
    return negated(_option_matches(option, text, packet))


def _iter_options(words: Iterable[str]) -> Iterator[tuple[bool, str, str]]:
    """Yield each option: whether ``!`` precedes it, its name, and its arguments."""
    groups: list[tuple[bool, str, list[str]]] = []
    inverted = False
    for word in words:
        if word.startswith("-"):
            groups.append((inverted, _LONG_OPTIONS.get(word, word), []))
        elif groups and word != "!":
            groups[-1][2].append(word)
        inverted = word == "!"
    return ((inverted, option, " ".join(rest)) for inverted, option, rest in groups)


def _parse_rule(words: Iterable[str]) -> FirewallRule | None:
    conditions: list[Condition] = []
    how = target = ""
    for inverted, option, text in _iter_options(words):
        if option in ("-j", "-g"):
            how, target = option, text
        elif not (target and option.startswith(("--reject-", "--log-"))):
            conditions.append(
                partial(_negated_option_matches if inverted else _option_matches, option, text)
            )
    if target in _WITHOUT_EFFECT:
        return None
    action = _ACTIONS.get(target, "goto" if how == "-g" else "jump")
    return FirewallRule(tuple(conditions), action, target)


def read_iptables(lines: Iterable[str], version: int) -> Ruleset:
    """Parse the rules for one IP version. Raises ``ValueError``."""
    table: Table = {name: FirewallChain(hook=name.lower()) for name in _HOOKS}
    current = "*filter"
    for line in lines:
        current = line.strip() if line.startswith("*") else current
        if current != "*filter" or line.startswith("*"):
            continue
        verb, name, *words = (f"-P {line[1:]}" if line.startswith(":") else line).split()
        chain = table.setdefault(name, FirewallChain())
        if verb == "-P":
            chain.policy = "drop" if words[:1] == ["DROP"] else "accept"
        elif verb == "-A" and (rule := _parse_rule(words)) is not None:
            chain.rules.append(rule)
    return {("ip" if version == 4 else "ip6", "filter"): table}


def read_nat_table(lines: Iterable[str]) -> Table:
    """Parse the output of ``iptables-save -t nat``."""
    table: Table = {"PREROUTING": FirewallChain(nat_hook="prerouting")}
    for line in lines:
        if line.startswith(":"):
            table.setdefault(line[1:].split()[0], FirewallChain())
        elif line.startswith("-A "):
            text = _COMMENT.sub("", line).rstrip()
            nat = _NAT_TARGET.search(text)
            _, name, *arguments = (f"{text[: nat.start()]} -j DNAT" if nat else text).split()
            rule = _parse_rule(arguments)
            if rule is not None and nat is not None:
                target = f"{nat['ipv6'] or nat['ip'] or ''} {nat['port']}"
                rule = FirewallRule(rule.conditions, "dnat", target)
            if rule is not None:
                table[name].rules.append(rule)
    return table
