"""Advise how to restore lost firewall rules.

None gets a fix: a rule that was added for an hour looks the same as one that was meant to last.
"""

import re

from blackstart.model.firewall.advice import save_chain_advice, with_interface_names
from blackstart.model.results.fixes import Fix
from blackstart.observe.hoststate.model import FirewallState, HostState

DOCKER_RULES_ADVICE = "restart Docker, which stops its containers and recreates its rules"
_MAX_LISTED_RULES = 8
_MAY_FLUSH = re.compile(r".*(firewall|iptables|nft|netfilter|rc-local).*\.service")
_PORTS = re.compile(r"dports? (\{[^}]*\}|\S+)")


def opens_port(rule: str, port: int, protocol: str) -> bool:
    """Return whether a rule accepts a port by its number, also in a list or a range."""
    ports = _PORTS.search(rule)
    if not (ports and protocol in rule and rule.lower().endswith("accept")):
        return False
    ranges = re.findall(r"(\d+)(?:[-:](\d+))?", ports[1])
    return any(int(low) <= port <= int(high or low) for low, high in ranges)


def lost_rule_advice(old: FirewallState, chain: str) -> Fix:
    """Return the advice for a lost rule of a chain."""
    if " firewalld " in chain or " filter IN_" in chain:
        return Fix.advice(
            "the rule may have been temporary; if it was meant to last, add it to the permanent "
            "configuration, together with any other missing rules and zones",
            "firewall-cmd --list-all-zones",
        )
    if " ufw" in chain:
        return Fix.advice(
            "add the missing rules to ufw in their former order", "ufw status verbose"
        )
    rules = old.chains.get(chain, ())
    note = save_chain_advice(chain, rules)
    if 1 < len(rules) <= _MAX_LISTED_RULES:
        note += f"; it had: {', then '.join(map(with_interface_names, rules))}"
    family = chain.split(maxsplit=1)[0]
    return Fix.advice(note, f"{family}-save" if family.endswith("tables") else "nft list ruleset")


def with_order_advice(fix: Fix, after: HostState) -> Fix:
    """Add the units that may have erased a rule, if one of the owner's units ran before them."""
    systemd = after.units.value
    if systemd is None:
        return fix
    ages = {
        name: age_s
        for name, unit in systemd.units.items()
        if name in systemd.setup_units or _MAY_FLUSH.fullmatch(name)
        if unit.local or _MAY_FLUSH.fullmatch(name)
        if (age_s := unit.age_s if unit.is_up else unit.ended_s) is not None
    }
    *earlier, last = sorted(ages, key=ages.__getitem__, reverse=True) or [""]
    if not (loaders := [name for name in earlier if systemd.units[name].local]):
        return fix
    return fix.with_note(
        f"if {' or '.join(loaders)} already adds it, give that unit After={last}, which ran later"
    )


def docker_rules_cause_and_fix(after: HostState) -> tuple[str, str]:
    """Name the setting that disables Docker's rules, or the firewall unit that flushed them."""
    if after.clients.value and (setting := after.clients.value.docker_nat_disabled_by):
        advice = "turn it on and restart Docker, or masquerade the containers in your firewall"
        return f": Docker's daemon.json disables `{setting}`", advice
    units = after.units.value.units if after.units.value else {}
    docker_age_s = units["docker.service"].age_s if "docker.service" in units else None
    late = [
        name
        for name, unit in units.items()
        if _MAY_FLUSH.fullmatch(name) and unit.type in ("oneshot", "forking")
        if (age_s := unit.age_s if unit.is_up else unit.ended_s) is not None
        if docker_age_s is not None and age_s <= docker_age_s
    ]
    cause = f": {', '.join(late)} ran after Docker had started" if late else ""
    loader = ", ".join(late) or "the firewall"
    return cause, Fix.advice(f"keep {loader} from flushing all rules, then {DOCKER_RULES_ADVICE}")
