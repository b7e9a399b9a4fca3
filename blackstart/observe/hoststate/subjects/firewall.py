"""The firewall and NAT rules. Filter rules are compared by their effect on the host's ports.

If the firewall now drops forwarded packets, but exempts every network with NAT, that is only a
warning. A routed VPN without NAT would still be blocked.
"""

import glob
import re
from dataclasses import replace
from ipaddress import ip_interface, ip_network
from typing import Any

from blackstart.drivers.sections import ShellScriptFile, shell_section
from blackstart.linux.networks import ENGINE_BRIDGE
from blackstart.model.results.fixes import Fix
from blackstart.observe.hoststate.changes_builder import HostStateChangesBuilder
from blackstart.observe.hoststate.model import FirewallState, HostState
from blackstart.observe.hoststate.subject_base import HostStateTopic, HostStateTopicGroup
from blackstart.observe.hoststate.subjects.addresses import TRANSIENT_INTERFACE
from blackstart.observe.hoststate.subjects.answers import FROM_OUTSIDE, is_comparable
from blackstart.observe.hoststate.subjects.ports import is_forwarded, lasting_listeners
lazy from blackstart.model.firewall.advice import save_chain_advice
lazy from blackstart.model.firewall.connections import (
    ANY_ADDRESS,
    INTERNET,
    MOST_SOURCES,
    InterfaceAddresses,
    ServerSocket,
    named_addresses,
)
lazy from blackstart.model.firewall.listing import SINGLE_BAN, filters_input, read_ruleset
lazy from blackstart.model.firewall.rules import ACCEPT, DROP, FirewallPacket, ruleset_verdicts
lazy from blackstart.observe.hoststate.subjects.firewall_engines import (
    is_docker_rule,
    needs_podman_network,
)
lazy from blackstart.observe.hoststate.subjects.firewall_fixes import (
    DOCKER_RULES_ADVICE,
    docker_rules_cause_and_fix,
    lost_rule_advice,
    opens_port,
    with_order_advice,
)
lazy from blackstart.observe.hoststate.subjects.firewall_rules import NAT, parse_firewall

UNITS = (
    *("nftables.service", "netfilter-persistent.service", "iptables.service", "ufw.service"),
    *("firewalld.service", "pve-firewall.service"),
)
_DOCKER_POLICY = (
    ("iptables filter FORWARD", "policy drop"),
    ("ip6tables filter FORWARD", "policy drop"),
)
"""Docker sets this only if it finds forwarding off, which depends on the start order."""
_NO_EFFECT = re.compile(r"hook \w+ policy accept|.*(-j (NF)?LOG\b.*|\blog( prefix \"[^\"]*\")?)")
_ALLOW_LIST = re.compile(
    r"! --match-set (\S+) src .*-j (?:DROP|REJECT)|set --match-set (\S+) src .*-j ACCEPT"
)
_UNUSED_PORT = 14
"""A port that IANA has not assigned, so that only a default policy applies to it."""
_LIST = "nft list ruleset; iptables-save"
_ROOTLESS_FORWARDERS = re.compile(r"rootlessport.*|pasta.*|slirp4netns")
"""Matches the programs that publish a port without NAT, so that the input filter applies to it."""
Rule = tuple[str, str]
"""A chain and the text of one of its rules."""


def _rules(state: HostState, firewall: FirewallState) -> list[Rule]:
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


def _compare_nat_of_programs(
    comparison: HostStateChangesBuilder, old: FirewallState, new: FirewallState
) -> None:
    """Report each program, such as Docker, that needs its NAT rules and has lost them."""
    for program in sorted({*old.nat_of} - {*new.nat_of}):
        if program == "Podman" and not needs_podman_network(comparison.after):
            continue
        if program == "Docker" and _has_replaced_docker_nat(comparison):
            text = "daemon.json disables Docker's NAT rules; its containers still reach the gateway"
            comparison.add_warning("firewall", text, program, fix=_LIST)
            continue
        text = f"the NAT rules of {program} are missing, as after `flush ruleset`"
        fix, explains = _LIST, tuple[str, ...]()
        if program == "Docker":
            cause, fix = docker_rules_cause_and_fix(comparison.after)
            text, explains = text + cause, _answers_of_published_ports(comparison.after)
        needs = ["docker.service"]
        if program != "Docker":  # which has its rules even without a container
            needs += ("a container", "libvirtd.service", "tailscaled.service")
        comparison.add_missing(
            "firewall",
            text,
            fix,
            program,
            needs=needs,
            explains=explains,
            external=program == "Tailscale",
        )


def _has_replaced_docker_nat(comparison: HostStateChangesBuilder) -> bool:
    """Return whether Docker is set to leave NAT to the owner, and its containers still get out."""
    old, new = comparison.before.clients.value, comparison.after.clients.value
    if old is None or new is None or not new.docker_nat_disabled_by:
        return False
    had, has = old.containers_that_reach_gateway, new.containers_that_reach_gateway
    return bool(had) and had <= has


def _answers_of_published_ports(state: HostState) -> tuple[str, ...]:
    """Return the patterns of the requests that reach a running container through NAT."""
    owners = {
        f"container {key}" for key, own in (state.engines.value or {}).items() if own.published
    }
    return tuple(
        glob.escape(f"answers/{key}")
        for key, exchange in (state.answers.value or {}).items()
        if exchange.question.outside and exchange.question.owner in owners
    )


def _compare_ipsets(
    comparison: HostStateChangesBuilder, old: FirewallState, new: FirewallState
) -> None:
    """Explain an unreachable port by an emptied allow list. Sets may also vary by themselves."""
    for rule in (rule for rules in new.chains.values() for rule in rules):
        match = _ALLOW_LIST.search(rule)
        name = (match[1] or match[2]) if match else ""
        if not old.ipsets.get(name) or new.ipsets.get(name) != ():
            continue
        for key in sorted(_unreachable_ports(comparison)):
            port, protocol = key.split("/")
            if "dport" not in rule or opens_port(f"{rule} accept", int(port), protocol):
                text = f"port {key} admits only the IP set {name}, which is now empty"
                members = ", ".join(old.ipsets[name])
                fix = Fix.advice(f"add {members} to {name}, and to whatever creates it at boot")
                about: dict[str, Any] = {"before": "open", "after": "blocked", "needs": UNITS}
                comparison.add_missing("firewall", text, fix, key, port=key, **about)


def _compare_firewalls(
    comparison: HostStateChangesBuilder, old: FirewallState, new: FirewallState
) -> None:
    _compare_nat_of_programs(comparison, old, new)
    _compare_forwards_to_containers(comparison, old, new)
    _compare_ipsets(comparison, old, new)
    if (old.nft, old.iptables, old.chains) == (new.nft, new.iptables, new.chains):
        return
    had, has = _rules(comparison.before, old), _rules(comparison.after, new)
    # A rule with a container's former address is unchanged too, if it was saved as it was.
    literal = {(chain, rule) for chain, rules in new.chains.items() for rule in rules}
    kept = {*has} | {*_rules(comparison.before, new)}
    missing = [it for it in dict.fromkeys(had) if it not in kept | literal]
    added = [it for it in dict.fromkeys(has) if it not in {*had, *_rules(comparison.after, old)}]
    bans = [it for it in (*missing, *added) if SINGLE_BAN.fullmatch(it[1])]
    explained = _compare_effects(comparison, old, new, missing, added)
    of_docker = {rule for rule in missing if is_docker_rule(comparison.before, *rule)}
    explained |= {rule for rule in of_docker if not is_docker_rule(comparison.after, *rule)}
    explained |= {
        rule for rule in added if " raw " in rule[0] and is_docker_rule(comparison.after, *rule)
    }
    if _stops_blocking_by_default(comparison.before, old, new):
        text = "the firewall blocked the ports that it had no rule for, and now accepts them"
        about: dict[str, Any] = {"before": "blocked", "after": "open", "needs": UNITS}
        comparison.add_missing("firewall", text, _LIST, "default policy", **about)
        explained |= {it for it in missing if _only_filters_input(old, *it)}
    for chain, rule in (it for it in missing if it not in explained):
        text = (
            f"the {'NAT' if NAT.search(rule) else 'firewall'} rule `{rule}` of {chain} is missing"
        )
        # Such as a rule that has gained a port. A rule with another verdict replaces nothing.
        replaced = not NAT.search(rule) and any(
            (at, it.split()[-1:]) == (chain, rule.split()[-1:]) for at, it in added
        )
        about = {"before": rule, "needs": UNITS}
        if "Docker" in old.nat_of and (chain, rule) in _DOCKER_POLICY:
            text += ", but Docker manages it"
            comparison.add_change("firewall", text, f"{chain}/{rule}", **about)
        elif replaced or (chain, rule) in bans or _only_filters_input(old, chain, rule):
            fix = f"if it is still needed, {save_chain_advice(chain, [rule])}"
            comparison.add_warning("firewall", text, f"{chain}/{rule}", fix=fix, **about)
        else:
            text += ": no unit loads it at boot, or a later one erases it" * comparison.rebooted
            fix = lost_rule_advice(old, chain)
            fix = with_order_advice(fix, comparison.after) if comparison.rebooted else fix
            if (chain, rule) in of_docker and " raw " in chain:
                fix = DOCKER_RULES_ADVICE
                about["needs"] = (*UNITS, "firewall/Docker")
            comparison.add_missing("firewall", text, fix, f"{chain}/{rule}", **about)
    for chain, rule in (it for it in added if it not in (*explained, *bans)):
        text = f"the firewall rule `{rule}` of {chain} is new"
        blocks = rule.endswith("policy drop") and "forward" in f"{chain} {rule}".lower()
        if blocks and (inner := _unforwarded_interfaces(comparison.before, old, new)):
            text = f"forwarding was allowed, and is now dropped by the policy of {chain}"
            text += f", for the clients on {', '.join(inner)}"
            is_of_docker = "Docker" in new.nat_of and (chain, rule) in _DOCKER_POLICY
            fix = _LIST
            if is_of_docker:
                fix = Fix.advice(
                    f"accept the traffic of {', '.join(inner)} and its replies in the chain "
                    "DOCKER-USER at each boot, because Docker sets this policy"
                )
            comparison.add_missing("firewall", text, fix, f"{chain}/{rule}", after=rule)
        else:
            fix = "if you did not add it, check which clients it admits or blocks"
            comparison.add_warning("firewall", text, f"{chain}/{rule}", fix=fix, after=rule)


def _compare_forwards_to_containers(
    comparison: HostStateChangesBuilder, old: FirewallState, new: FirewallState
) -> None:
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


def _only_filters_input(firewall: FirewallState, chain: str, rule: str) -> bool:
    """Return whether a rule can only matter through its effect on the host's own ports."""
    users = [chain]
    for used in users:  # the chain or set, and each chain that leads to it
        table = used.split()[:2]
        reference = re.compile(rf"(-[jg] |jump |goto |@){re.escape(used.split()[-1])}(?![\w-])")
        users += [
            name
            for name, rules in firewall.chains.items()
            if name not in users and name.split()[:2] == table and any(map(reference.search, rules))
        ]
    return all(filters_input(it, firewall.chains[it]) for it in users) and not NAT.search(rule)


def _compare_effects(
    comparison: HostStateChangesBuilder,
    old: FirewallState,
    new: FirewallState,
    missing: list[Rule],
    added: list[Rule],
) -> set[Rule]:
    """Report each port whose reachability has changed, and return the rules that explain it."""
    rulesets = [read_ruleset(it.nft, it.iptables) for it in (old, new)]
    explained: set[Rule] = set()
    reported = set()
    changed = [rule for _, rule in (*missing, *added)]
    banned = named_addresses(filter(SINGLE_BAN.fullmatch, changed))
    named = [it for it in named_addresses(changed) if it not in banned][:MOST_SOURCES]
    network, unreachable = _network(comparison.before), _unreachable_ports(comparison)
    for server, packet in network.inbound([*named, INTERNET]):
        if re.match("docker|virbr", packet.incoming) or TRANSIENT_INTERFACE.match(packet.incoming):
            continue
        key, program = f"{server.port}/{server.protocol}", server.program
        was, now = (ruleset_verdicts(it, packet) for it in rulesets)
        # A failed request decides what a rule that is not understood leaves open.
        may_have_closed = was != now and "accept" in was and "drop" in now
        if may_have_closed and key in unreachable and packet.incoming in network.uplinks:
            was, now = ACCEPT, DROP
        if key in reported or packet.source in banned or {was, now} != {ACCEPT, DROP}:
            continue
        reported.add(key)
        first, second = ("open", "blocked") if was == ACCEPT else ("blocked", "open")
        text = f"port {key}{f' ({program})' * bool(program)} was {first} for {packet.source} on "
        text += f"{packet.incoming}, and is now {second}"
        mention = re.compile(
            rf"\b{packet.port}\b|{re.escape(str(packet.source).rpartition('.')[0] or '::::')}"
        )
        opening = _opening_rules(missing, packet) if was == ACCEPT else []
        fix = lost_rule_advice(old, opening[0][0]) if opening else _LIST
        for state, rules in (("is missing", missing), ("is new", added)):
            found = [rule for rule in rules if rule in opening]
            found += [it for it in rules if mention.search(it[1]) or len(missing + added) == 1]
            text += "".join(f": the rule `{rule}` of {chain} {state}" for chain, rule in found[:1])
            explained |= {*found[:1]}
        comparison.add_missing(
            "firewall", text, fix, key, before=first, after=second, port=key, needs=UNITS
        )
    return explained


def _opening_rules(rules: list[Rule], packet: FirewallPacket) -> list[Rule]:
    """Return the rules that accept a packet's port on the host itself."""
    return [
        (chain, rule)
        for chain, rule in rules
        if filters_input(chain, ()) and opens_port(rule, packet.port, packet.protocol)
    ]


def _unreachable_ports(comparison: HostStateChangesBuilder) -> set[str]:
    """Return the ports that still answer the host itself, but no longer the network."""
    old, new = comparison.before.answers.value or {}, comparison.after.answers.value or {}
    return {
        exchange.question.host_port
        for key, exchange in new.items()
        if exchange.answer.error and key in old and is_comparable(old[key].answer)
        if (inside := new.get(key.removesuffix(FROM_OUTSIDE))) and is_comparable(inside.answer)
    }


def _network(state: HostState) -> InterfaceAddresses:
    """Return the host's addresses and servers."""
    addresses = [
        (it.name, ip_interface(text))
        for text, it in (state.addresses.value or {}).items()
        if it.name != "lo"
    ]
    servers = [
        ServerSocket(
            protocol, int(port), ANY_ADDRESS if address == "::" else address, listener.program
        )
        for key, listener in lasting_listeners(state).items()
        if not is_forwarded(listener) or _ROOTLESS_FORWARDERS.fullmatch(listener.program)
        for port, protocol in [key.split("/")]
        for address in listener.addresses
    ]
    uplinks = {name for name, own in addresses if str(own.ip) in state.uplink_addresses}
    return InterfaceAddresses(addresses, uplinks, servers)


def _stops_blocking_by_default(state: HostState, old: FirewallState, new: FirewallState) -> bool:
    """Return whether the uplink dropped connections to an unused port, and now accepts them."""
    was, now = (read_ruleset(it.nft, it.iptables) for it in (old, new))
    network = replace(_network(state), servers=[ServerSocket("tcp", _UNUSED_PORT, ANY_ADDRESS)])
    verdicts = {
        (ruleset_verdicts(was, packet), ruleset_verdicts(now, packet))
        for _, packet in network.inbound([INTERNET])
        if packet.incoming in network.uplinks and packet.source == INTERNET
    }
    return verdicts == {(DROP, ACCEPT)}


def blocked_ports(state: HostState) -> set[str]:
    """Return the listening ports, such as ``53/udp``, that the firewall closes to the LAN."""
    firewall, network = state.firewall.value, _network(state)
    if firewall is None:
        return set()
    ruleset = read_ruleset(firewall.nft, firewall.iptables)
    verdicts: dict[str, set[object]] = {}
    for server, packet in network.inbound([]):
        if packet.incoming in network.uplinks and packet.source.version == 4:
            key = f"{server.port}/{server.protocol}"
            verdicts.setdefault(key, set()).add(ruleset_verdicts(ruleset, packet))
    return {key for key, found in verdicts.items() if found == {DROP}}


def _unforwarded_interfaces(state: HostState, old: FirewallState, new: FirewallState) -> list[str]:
    """Return the inner interfaces whose clients could reach the uplink, and no longer can.

    If the owner's rules exempt one network from the policy, another counts only if it had NAT.
    """
    if (state.sysctls.value or {}).get("net/ipv4/ip_forward") != "1":
        return []
    was, now = (read_ruleset(firewall.nft, firewall.iptables) for firewall in (old, new))
    verdicts = {
        packet: ruleset_verdicts(now, packet)
        for packet in _network(state).forwarded()
        if ruleset_verdicts(was, packet) == ACCEPT
    }
    dropped = [packet for packet, verdict in verdicts.items() if verdict == DROP]
    exempt = (packet.incoming for packet, verdict in verdicts.items() if verdict == ACCEPT)
    has_exemption = not all(map(ENGINE_BRIDGE.match, exempt))
    translated = [packet for packet in verdicts if _may_be_masqueraded(packet, old)]
    if has_exemption and translated:  # a router without any NAT serves all its networks
        dropped = [packet for packet in dropped if packet in translated]
    return sorted({packet.incoming for packet in dropped})


def _may_be_masqueraded(packet: FirewallPacket, firewall: FirewallState) -> bool:
    for rule in (rule for rules in firewall.chains.values() for rule in rules):
        if re.search(r"(?i)\b(masquerade|snat)\b", rule):
            source = re.search(r"(?:(?<!! )-s|saddr) ([\d.]+/\d+) ", rule)
            if source is None or packet.source in ip_network(source[1], strict=False):
                return True
    return False


FIREWALL = HostStateTopic(
    "firewall",
    "firewall rules",
    _compare_firewalls,
    lambda output: parse_firewall(output.lines("firewall")),
    (
        shell_section(
            "firewall", 60, ShellScriptFile(__file__)("firewall"), source="nft, iptables-save"
        ),
    ),
    counts=("firewall rule", lambda firewall: sum(map(len, firewall.chains.values()))),
    category=HostStateTopicGroup.NETWORK_SETTINGS,
)
