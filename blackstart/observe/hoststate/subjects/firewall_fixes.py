"""The commands that restore firewall rules, now and at each boot, through the host's manager."""

from __future__ import annotations

import json
import re
import shlex
from collections.abc import Iterator, Sequence

from blackstart.model.firewall.nft import TERSE
from blackstart.model.results.fixes import (
    add_drop_in_command,
    append_lines_command,
    until_next_boot,
)
from blackstart.observe.hoststate.model import FirewallState, HostState

SAVE = "add it again, and to the file that the firewall loads at boot"
RESTART_DOCKER = "systemctl restart docker.service"
FLUSHING_UNITS = ("nftables.service", "netfilter-persistent.service", "iptables.service")
"""The units that replace all rules when they start."""
_RULES_UNIT = "local-firewall.service"
_MAY_FLUSH = re.compile(r".*(firewall|iptables|nft|netfilter|rc-local).*\.service")
_BUILT_IN_CHAINS = ("INPUT", "FORWARD", "OUTPUT", "PREROUTING", "POSTROUTING", "DOCKER-USER")
_REFERENCE = re.compile(
    r"[<@%$]|\b(jump|goto) |--match-set|^(hook|policy|element) "
    r"|-[jg] (?!(ACCEPT|DROP|REJECT|RETURN|MASQUERADE|[SD]NAT|REDIRECT|MARK|TCPMSS)\b)"
)
"""Matches what is not a rule, or needs a set, chain or container that may be missing."""
_MASQUERADING_ZONE = re.compile(r"(?:inet|ip) firewalld nat_POST_(?!policy_)(\S+)_allow")
_PORTS = re.compile(r"dports? (\{[^}]*\}|\S+)")
_PLAIN_RULE = re.compile(
    r"((-s|ip6? saddr) (?P<source>[\da-f.:/]+) )?(-p \w+ -m )?(?P<protocol>tcp|udp) (--)?dport "
    r"(?P<ports>[\d:-]+)( ct state (\{[^}]*\}|\S+)| -m conntrack --ctstate \S+)? (accept|-j ACCEPT)"
)
"""Matches a rule that depends only on the port and the source, so a manager can express it."""
_ZONE_CHAIN = re.compile(r"(?:inet firewalld filter_|ip6?tables filter )IN_(?!policy_)(\S+)_allow")
_BLOCKS = re.compile(r"(?i)(?!.*(policy drop|invalid)).*\b(drop|reject)\b")
_BLOCKS_CLIENTS = re.compile(r"(?i)(-[si] |saddr |iif|--match-set ).*\b(drop|reject)\b")


def opens_port(rule: str, port: int, protocol: str) -> bool:
    """Return whether a rule accepts a port by its number, also in a list or a range."""
    ports = _PORTS.search(rule)
    if not (ports and protocol in rule and rule.lower().endswith("accept")):
        return False
    ranges = re.findall(r"(\d+)(?:[-:](\d+))?", ports[1])
    return any(int(low) <= port <= int(high or low) for low, high in ranges)


def restore_command(old: FirewallState, after: HostState, chain: str, rule: str) -> str:
    """Return the fix for a rule that a firewall has lost. It admits no more than the rule did."""
    plain, chains = _PLAIN_RULE.fullmatch(rule), (after.firewall.value or FirewallState()).chains
    if (zone := _MASQUERADING_ZONE.fullmatch(chain)) and rule.endswith('!= "lo" masquerade'):
        return _firewalld_command(zone[1], "--add-masquerade")
    zone = _ZONE_CHAIN.fullmatch(chain)
    # A zone that has lost its interfaces has no chains, and then no rule would help.
    if plain and zone and chain.removesuffix("_allow") in chains:
        return _firewalld_command(zone[1], _firewalld_option(**plain.groupdict("")))
    if zone or chain.startswith("inet firewalld "):
        return "firewall-cmd --list-all-zones  # restore the rule or its zone with --permanent"
    family, table, name = chain.split()[:3]
    is_iptables = family.endswith("tables")
    if (
        is_iptables
        and table == "filter"
        and name != "DOCKER-USER"
        and any(" ufw" in other for other in chains)
    ):
        if plain and name in ("INPUT", "ufw-user-input", "ufw6-user-input"):
            return _ufw_command(family, **plain.groupdict(""))
        return "ufw status verbose  # add the rule again with ufw allow"
    return _restore_without_manager(old, after, chain, rule)


def _restore_without_manager(old: FirewallState, after: HostState, chain: str, rule: str) -> str:
    family, table, name = chain.split()[:3]
    chains = (after.firewall.value or FirewallState()).chains
    verb = _insert_or_add(rule, old.chains.get(chain, ()), chains.get(chain, ()))
    if not verb or _REFERENCE.search(rule):
        return SAVE
    if not family.endswith("tables"):
        return _nft_command(old, after, chain, f"{verb} rule {chain} {rule}")
    place = ["-I" if verb == "insert" else "-A", name]
    if name == "DOCKER-USER":  # Docker ends it with RETURN
        place = ["-I", name, str(old.chains[chain].index(rule) + 1)]
    command = shlex.join([family, "-t", table, *place, *rule.split()]).replace("'!'", "!")
    is_possible = (chain in chains or name in _BUILT_IN_CHAINS) and '"' not in rule
    return persist_iptables(command, after) if is_possible else SAVE


def _insert_or_add(rule: str, old: Sequence[str], new: Sequence[str]) -> str:
    """Return where a rule has its former effect: first, last, or nothing if neither is certain."""
    if rule not in old:
        return ""
    earlier = old[: old.index(rule)]
    is_accepting = rule.lower().endswith("accept")
    overrides = any(map(_BLOCKS.match, earlier)) or any(map(_BLOCKS_CLIENTS.search, new))
    if is_accepting and not overrides:
        return "insert"
    if {*new} <= {*earlier}:
        return "add"
    was_first = all(other.startswith(("hook ", "policy ")) for other in earlier)
    return "insert" if was_first and {*new} <= {*old} else ""


def _is_enabled(unit: str, state: HostState) -> bool:
    units = state.units.value.units if state.units.value else {}
    return unit in units and units[unit].file == "enabled"


def _nft_command(old: FirewallState, after: HostState, chain: str, line: str) -> str:
    """Apply a line and append it to the ruleset's file. A reload would flush Docker's rules."""
    lines = [line]
    if chain not in (after.firewall.value or FirewallState()).chains:
        lines = [*_nft_chain_definition(old, chain), line]
        if len(lines) == 1:
            return SAVE
    command = shlex.join(["nft", "; ".join(lines)])
    is_debian = after.units.value is not None and "nftables.service" in after.units.value.packages
    if is_debian and _is_enabled("nftables.service", after):
        return f"{command} && {append_lines_command('/etc/nftables.conf', *lines)}"
    return run_now_and_at_boot(command, after)


def _nft_chain_definition(firewall: FirewallState, chain: str) -> Iterator[str]:
    """Yield the lines that create a base chain, unless its policy could lock the owner out."""
    for item in json.loads(firewall.nft.removeprefix(TERSE) or "{}").get("nftables", ()):
        body = item.get("chain", {})
        if body.get("policy") == "accept" and "{family} {table} {name}".format(**body) == chain:
            hook = "type {type} hook {hook} priority {prio};".format(**body)
            yield f"add table {chain.rpartition(' ')[0]}"
            yield f"add chain {chain} {{ {hook} }}"


def persist_iptables(command: str, after: HostState) -> str:
    """Return an iptables command with the step that makes its effect survive a boot."""
    loaders = [unit for unit in FLUSHING_UNITS if _is_enabled(unit, after)]
    if loaders == ["netfilter-persistent.service"]:
        return f"{command} && netfilter-persistent save"
    return run_now_and_at_boot(command, after)


def run_now_and_at_boot(command: str, after: HostState) -> str:
    """Run a command, and add it to a unit that starts after everything that loads rules."""
    units = after.units.value.units if after.units.value else {}
    loaders = [name for name in units if _MAY_FLUSH.fullmatch(name) and name != _RULES_UNIT]
    unit = append_lines_command(
        f"/etc/systemd/system/{_RULES_UNIT}",
        *("[Unit]", " ".join(["After=ufw.service docker.service", *sorted(loaders)])),
        *("[Service]", "Type=oneshot", f"ExecStart={command}"),
        *("[Install]", "WantedBy=multi-user.target"),
    )
    return f"{command} && {unit} && systemctl enable {_RULES_UNIT}"


def refill_ipset_command(name: str, members: Sequence[str]) -> str:
    """Add members to an IP set now, and at the end of each boot, when the set exists."""
    commands = [shlex.join(["ipset", "-exist", "add", name, member]) for member in members]
    unit = append_lines_command(
        "/etc/systemd/system/local-ipsets.service",
        *("[Unit]", "After=multi-user.target", "[Service]", "Type=oneshot"),
        *(f"ExecStart={command}" for command in commands),
        *("[Install]", "WantedBy=multi-user.target"),
    )
    return " && ".join([*commands, unit, "systemctl enable local-ipsets.service"])


def docker_rules_cause_and_fix(after: HostState) -> tuple[str, str]:
    """Name the setting that disables Docker's rules, or the firewall unit that flushed them.

    The fix makes that unit restart Docker, because an ordering could create a cycle.
    """
    if after.clients.value and (setting := after.clients.value.docker_nat_disabled_by):
        advice = "enable it and restart Docker, or masquerade the containers in your firewall"
        return f": Docker's daemon.json disables `{setting}`", advice
    units = after.units.value.units if after.units.value else {}
    docker_age_s = units["docker.service"].age_s if "docker.service" in units else None
    late = [
        name
        for name, unit in units.items()
        if _MAY_FLUSH.fullmatch(name)
        and name != _RULES_UNIT
        and unit.type in ("oneshot", "forking")
        if (age_s := unit.age_s if unit.is_up else unit.ended_s) is not None
        if docker_age_s is not None and age_s <= docker_age_s
    ]
    cause = f": {', '.join(late)} ran after Docker had started" if late else ""
    if len(late) != 1 or "docker.service" in units[late[0]].requires:
        return cause, until_next_boot(RESTART_DOCKER)
    hook = "ExecStartPost=systemctl --no-block try-restart docker.service"
    return cause, f"{add_drop_in_command(late[0], 'docker', '[Service]', hook)} && {RESTART_DOCKER}"


def _firewalld_option(source: str, protocol: str, ports: str) -> str:
    ports = ports.replace(":", "-")
    option = f"--add-port={ports}/{protocol}"
    if source:
        family = "ipv6" if ":" in source else "ipv4"
        option = f"--add-rich-rule='rule family={family} source address={source} "
        option += f"port port={ports} protocol={protocol} accept'"
    return option


def _firewalld_command(zone: str, option: str) -> str:
    """Change both configurations, because a reload would discard the other runtime rules."""
    options = f"{option} --zone={shlex.quote(zone)}"
    return f"firewall-cmd --permanent {options} && firewall-cmd {options}"


def _ufw_command(family: str, source: str, protocol: str, ports: str) -> str:
    everyone = "0.0.0.0/0" if family == "iptables" else "::/0"
    return f"ufw allow from {source or everyone} to any port {ports} proto {protocol}"
