"""Parse the live packet filter, and separate the owner's rules from those that programs manage."""

import json
import re
from collections import defaultdict
from collections.abc import Iterator
from typing import Any

from blackstart.model.firewall.nft import TERSE
from blackstart.observe.hoststate.model import FirewallState
from blackstart.observe.hoststate.subject_base import Lines, lines_with_tag

NAT = re.compile(r"(?i)\b(masquerade|snat|dnat|redirect)\b")
MOST_ELEMENTS = 200
"""A longer set is a block list."""
MOST_IPSET_MEMBERS = 20
_BANS = re.compile(
    r"(?i)f2b|fail2ban|crowdsec|sshguard|miniupnpd|\bban|bl[ao]ck_?(list|hole)|deny_?list"
)
_MANAGERS = {
    "Docker": re.compile(
        r"DOCKER(?!-USER)|docker(0|_gwbridge|-bridges)|br-[0-9a-f]{12}"
        r"|-s (\S+/(?:32|128)) -d \2 .*-j MASQUERADE"  # lets a container reach its own port
    ),
    "Podman": re.compile(r"(?i)netavark|CNI-|podman\d"),
    "libvirt": re.compile(r"(?i)libvirt|virbr\d"),
    "Kubernetes": re.compile(r"(?i)kube-|cali|flannel|cilium"),
    "Tailscale": re.compile(r"\bts-(input|forward|postrouting)"),
    "Proxmox VE": re.compile(r"PVEFW|proxmox-firewall|(tap|veth)\d+i\d"),
    "Incus": re.compile(r"\b(incus|lx[cd])(br\d)?\b"),
}
_COMMENT = re.compile(
    r' (-m comment --)?comment ("(\\.|[^"\\])*"|\S+)| counter\b(?! name)| ?\[\d+:\d+\]'
)


def parse_firewall(lines: Lines) -> FirewallState:
    """Parse the output of ``firewall.sh``. Raises ``ValueError``."""
    listings: dict[str, list[str]] = defaultdict(list)
    current = ""
    for line in lines:
        if line in ("nft:", "iptables:", "ip6tables:"):
            current = line[:-1]
        elif current and not line.startswith("#"):
            listings[current].append(_COMMENT.sub("", line))
    # nft also lists the tables of iptables, but cannot show all of their matches.
    of_iptables = {
        (family, line[1:])
        for family, program in (("ip", "iptables"), ("ip6", "ip6tables"))
        for line in listings[program]
        if line.startswith("*")
    }
    text = "".join(lines_with_tag(lines, "json"))
    objects = [*_nft_objects(text, of_iptables)]
    rules = [
        *_nft_rules(listings["nft"], of_iptables),
        *_set_elements(objects),
        *(it for name in ("iptables", "ip6tables") for it in _iptables_rules(name, listings[name])),
    ]
    chains: dict[str, list[str]] = defaultdict(list)
    nat_of = set()
    for chain, rule in rules:
        about = "" if "DOCKER-USER" in chain and rule != "-j RETURN" else f"{chain} {rule}"
        manager = next((name for name, it in _MANAGERS.items() if it.search(about)), "")
        if manager and NAT.search(rule):
            nat_of.add(manager)
        elif not (manager or _BANS.search(f"{chain} {rule}") or "DOCKER-USER" in about):
            chains[chain].append(rule)
    return FirewallState(
        chains={name: tuple(it) for name, it in chains.items()},
        ipsets=_ipsets(lines),
        nat_of=tuple(sorted(nat_of)),
        nft=TERSE * text.startswith(TERSE) + json.dumps({"nftables": objects}),
        iptables={
            version: tuple(_filter_table(listings[program]))
            for version, program in ((4, "iptables"), (6, "ip6tables"))
        },
    )


def _ipsets(lines: Lines) -> dict[str, tuple[str, ...]]:
    sets: dict[str, tuple[str, ...]] = {}
    for verb, name, value, *options in map(str.split, lines_with_tag(lines, "#ipset")):
        if {"timeout", "nomatch"} & {*options} or _BANS.search(name):
            sets.pop(name, None)
        elif verb == "create":
            sets[name] = ()
        elif name in sets:
            sets[name] += (value,)
    return {
        name: tuple(sorted(own)) for name, own in sets.items() if len(own) <= MOST_IPSET_MEMBERS
    }


def _nft_objects(text: str, omitted: set[tuple[str, str]]) -> Iterator[dict[str, Any]]:
    """Yield the chains, sets and rules that decide about packets, without anything that varies."""
    for item in json.loads(text.removeprefix(TERSE))["nftables"] if text else ():
        ((kind, body),) = item.items()
        place = (body.get("family"), body.get("table"))
        if (
            kind not in ("chain", "set", "map", "rule")
            or place in omitted
            or _BANS.search(place[1])
        ):
            continue
        kept = {key: it for key, it in body.items() if key not in ("handle", "comment")}
        if kind == "rule":
            kept["expr"] = [it for it in body["expr"] if "counter" not in it]
        elif kind != "chain" and (
            _BANS.search(body["name"])
            or {"timeout", "dynamic"} & {*body.get("flags", ())}
            or "timeout" in body
        ):
            kept["elem"] = []
        yield {kind: kept}


def _nft_rules(lines: list[str], omitted: set[tuple[str, str]]) -> Iterator[tuple[str, str]]:
    table, chain = ("", ""), ""
    for line in lines:
        words = line.split()
        if line.startswith("table "):
            table = (words[1], words[2])
        elif line.startswith("\t") and not line.startswith("\t\t"):
            chain = words[1] if words[:1] == ["chain"] else ""
        elif chain and words and table not in omitted:
            policy = re.fullmatch(r"type \w+ hook (\w+) .*policy (\w+);", line.strip())
            rule = f"hook {policy[1]} policy {policy[2]}" if policy else " ".join(words)
            yield f"{' '.join(table)} {chain}", rule


def _set_elements(objects: list[dict[str, Any]]) -> Iterator[tuple[str, str]]:
    for body in (it[kind] for it in objects for kind in ("set", "map") if kind in it):
        elements = body.get("elem", ())
        for element in elements if len(elements) <= MOST_ELEMENTS else ():
            prefix = element.get("prefix") if isinstance(element, dict) else None
            text = f"{prefix['addr']}/{prefix['len']}" if prefix else json.dumps(element).strip('"')
            yield f"{body['family']} {body['table']} set {body['name']}", f"element {text}"


def _iptables_rules(program: str, lines: list[str]) -> Iterator[tuple[str, str]]:
    table = ""
    for line in lines:
        if line.startswith("*"):
            table = line[1:]
        elif line.startswith(":") and line.endswith(" DROP"):
            yield f"{program} {table} {line[1:].split()[0]}", "policy drop"
        elif line.startswith("-A "):
            _, chain, rule = f"{line} ".split(" ", 2)
            yield f"{program} {table} {chain}", rule.strip()


def _filter_table(lines: list[str]) -> Iterator[str]:
    table = ""
    for line in lines:
        table = line if line.startswith("*") else table
        if table == "*filter" and line.startswith((":", "-A ")) and not _BANS.search(line):
            yield line
