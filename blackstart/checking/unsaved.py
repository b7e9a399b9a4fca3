"""Describe unsaved firewall rules and WireGuard peers, and how to save them."""

from collections.abc import Sequence
from shlex import quote

from blackstart.checking.fixes import edit_file_command
from blackstart.checking.packages import iptables_rules_place
from blackstart.model.firewall.advice import save_chain_advice
from blackstart.model.hosts.boot import HostBootFacts
from blackstart.model.hosts.unsaved import UnsavedFirewallRule, UnsavedWireGuardPeer
from blackstart.model.results.fixes import Fix


def describe_firewall_rule(rule: UnsavedFirewallRule) -> str:
    """Return a rule with its chain."""
    return f"the rule `{rule.text}` of {rule.chain}"


def save_firewall_rules_fixes(
    rules: Sequence[UnsavedFirewallRule], facts: HostBootFacts
) -> list[str]:
    """Return advice for each table. A rule that is saved without the others may block the login."""
    tables: dict[tuple[str, ...], list[UnsavedFirewallRule]] = {}
    for rule in rules:
        tables.setdefault(tuple(rule.chain.split()[:2]), []).append(rule)
    fixes: list[str] = []
    for (family, table), unsaved in tables.items():
        if family in ("iptables", "ip6tables"):
            listing = f"{family}-save -t {quote(table)}"
            place = iptables_rules_place(facts)
        else:
            listing = f"nft list table {family} {quote(table)}"
            place = "the file of nftables.service, which must be enabled"
        chains = " and ".join(dict.fromkeys(rule.chain for rule in unsaved))
        note = save_chain_advice(chains, (rule.text for rule in unsaved), unsaved[0].file or place)
        fixes.append(Fix.advice(note, listing))
    return fixes


def describe_unsaved_wireguard_peer(peer: UnsavedWireGuardPeer) -> str:
    """Return what a boot loses of a peer."""
    name, addresses = f"WireGuard peer {peer.key}...", ", ".join(peer.addresses)
    if peer.is_listed:
        return f"the allowed address {addresses} of {name} on {peer.interface}"
    return f"{name} ({addresses}) of {peer.interface}"


def save_wireguard_peer_fix(peer: UnsavedWireGuardPeer) -> str:
    """Return how to save a peer. ``wg-quick save`` would drop the file's comments."""
    if peer.is_listed:
        note = f"add {', '.join(peer.addresses)} to the allowed addresses of {peer.key}..."
        return edit_file_command(peer.file, note)
    file = "/etc/netplan" if "netplan-" in peer.file else peer.file
    note = f"add the peer {peer.key}... to {file}, with its preshared key if it has one"
    return Fix.advice(note, f"wg show {quote(peer.interface)}")
