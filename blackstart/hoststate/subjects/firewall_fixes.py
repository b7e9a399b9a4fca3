"""Find the rule that opened a port, and the command that restores it in the host's firewall."""

from __future__ import annotations

import re
import shlex

from blackstart.hoststate.model import Firewall

SAVE = "add it again, and to the file that the firewall loads at boot"
_PORTS = re.compile(r"dports? (\{[^}]*\}|\S+)")
_PLAIN_RULE = re.compile(
    r"((-s|ip6? saddr) (?P<source>[\da-f.:/]+) )?(-p \w+ -m )?(?P<protocol>tcp|udp) (--)?dport "
    r"(?P<ports>[\d:-]+)( ct state (\{[^}]*\}|\S+)| -m conntrack --ctstate \S+)? (accept|-j ACCEPT)"
)
"""Matches a rule that depends only on the port and the source, so a manager can express it."""
_ZONE_CHAIN = re.compile(r"(?:inet firewalld filter_|ip6?tables filter )IN_(?!policy_)(\S+)_allow")
_BLOCKS_CLIENTS = re.compile(r"(?i)(-[si] |saddr |iif|--match-set ).*\b(drop|reject)\b")


def opens_port(rule: str, port: int, protocol: str) -> bool:
    """Return whether a rule accepts a port by its number, also in a list or a range."""
    ports = _PORTS.search(rule)
    if not (ports and protocol in rule and rule.lower().endswith("accept")):
        return False
    ranges = re.findall(r"(\d+)(?:[-:](\d+))?", ports[1])
    return any(int(low) <= port <= int(high or low) for low, high in ranges)


def restore_command(firewall: Firewall, chain: str, rule: str) -> str:
    """Return the fix for a rule that a firewall has lost. It admits no more than the rule did."""
    plain, chains = _PLAIN_RULE.fullmatch(rule), firewall.chains
    zone = _ZONE_CHAIN.fullmatch(chain)
    # A zone that has lost its interfaces has no chains, and then no rule would help.
    if plain and zone and chain.removesuffix("_allow") in chains:
        return _firewalld_command(zone[1], **plain.groupdict(""))
    if zone or chain.startswith("inet firewalld "):
        return "firewall-cmd --list-all-zones  # restore the rule or its zone with --permanent"
    family, table, name = chain.split()[:3]
    is_iptables = family.endswith("tables")
    if is_iptables and any(" ufw" in other for other in chains):
        if plain and name in ("INPUT", "ufw-user-input", "ufw6-user-input"):
            return _ufw_command(family, **plain.groupdict(""))
        return "ufw status verbose  # add the rule again with ufw allow"
    # The rule is inserted first, where it would override those that block some clients.
    if chain not in chains or "<" in rule or any(map(_BLOCKS_CLIENTS.search, chains[chain])):
        return SAVE
    if is_iptables:
        command = [family, "-t", table, "-I", name, *rule.split()]
    else:
        command = ["nft", f"insert rule {chain} {rule}"]
    return f"{shlex.join(command)}  # also add it to the file that the firewall loads at boot"


def _firewalld_command(zone: str, source: str, protocol: str, ports: str) -> str:
    """Change both configurations, because a reload would discard the other runtime rules."""
    ports = ports.replace(":", "-")
    option = f"--add-port={ports}/{protocol}"
    if source:
        family = "ipv6" if ":" in source else "ipv4"
        option = f"--add-rich-rule='rule family={family} source address={source} "
        option += f"port port={ports} protocol={protocol} accept'"
    options = f"{option} --zone={shlex.quote(zone)}"
    return f"firewall-cmd --permanent {options} && firewall-cmd {options}"


def _ufw_command(family: str, source: str, protocol: str, ports: str) -> str:
    everyone = "0.0.0.0/0" if family == "iptables" else "::/0"
    return f"ufw allow from {source or everyone} to any port {ports} proto {protocol}"
