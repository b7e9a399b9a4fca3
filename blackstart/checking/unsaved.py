"""Describe unsaved firewall rules and WireGuard peers, and how to save them."""

from __future__ import annotations

from collections.abc import Sequence
from shlex import quote

from blackstart.checking.fixes import edit_file_command, with_shell_comment
from blackstart.checking.packages import save_iptables_rules_fix
from blackstart.model.hosts.boot import HostBootFacts
from blackstart.model.hosts.unsaved import UnsavedFirewallRule, UnsavedWireGuardPeer

_DROP_INS = "/etc/systemd/system/nftables.service.d"


def describe_firewall_rule(rule: UnsavedFirewallRule) -> str:
    """Return a rule with its chain."""
    return f"the rule `{rule.text}` of {rule.chain}"


def save_firewall_rules_fixes(
    rules: Sequence[UnsavedFirewallRule], facts: HostBootFacts
) -> list[str]:
    """Return the steps that restore the rules at boot, in their present order."""
    inserted = [it for it in reversed(rules) if it.position == "first"]
    ordered = (*inserted, *(it for it in rules if it not in inserted))
    return list(dict.fromkeys(_save_rule_fix(it, facts) for it in ordered))


def _save_rule_fix(rule: UnsavedFirewallRule, facts: HostBootFacts) -> str:
    program, table, chain = rule.chain.split(" ", 2)
    has_nftables = any(
        it.name == "nftables.service" and it.wanted_by for it in facts.units.value or ()
    )
    if program not in ("iptables", "ip6tables"):
        if rule.file and rule.position:
            line = (
                f"{'insert' if rule.position == 'first' else 'add'} rule {rule.chain} {rule.text}"
            )
            return f"printf '\\n%s\\n' {quote(line)} >>{quote(rule.file)}"
        note = f"copy it to {rule.file or 'the file that nftables.service loads'}"
        note += ", and enable that unit" * (not has_nftables)
        return with_shell_comment(f"nft list chain {rule.chain}", note)
    if has_nftables and rule.position and not rule.file and chain != "DOCKER-USER":
        # nftables.service flushes all rules, and is not ordered against iptables-persistent.
        line = f"ExecStartPost=-{program} -t {table} -I {chain} {rule.text}"
        append = f"printf '[Service]\\n%s\\n' {quote(line)} >>{_DROP_INS}/iptables.conf"
        return f"mkdir -p {_DROP_INS} && {append}"
    fix = save_iptables_rules_fix(facts)
    if program == "ip6tables" and "netfilter-persistent" not in fix:
        note = f"add the rule to {rule.file or 'the IPv6 rules that are loaded at boot'}"
        return with_shell_comment("ip6tables-save", note)
    return fix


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
    if not peer.file.startswith("/etc/wireguard/"):
        file = "/etc/netplan" if "netplan-" in peer.file else peer.file
        return with_shell_comment(
            f"wg show {quote(peer.interface)}", f"add the peer {peer.key}... to {file}"
        )
    select = quote(f'index($0, "{peer.key}") {{ print "\\n" $0 }}')
    return f"wg showconf {quote(peer.interface)} | awk -v RS= {select} >>{quote(peer.file)}"
