"""Translate ``nft -j list ruleset`` into rules that can be evaluated (libnftables-json(5))."""

import json
from collections import defaultdict
from collections.abc import Iterator, Mapping
from functools import partial
from ipaddress import IPv4Address, IPv6Address, ip_address, ip_network
from typing import Any

from blackstart.model.firewall.rules import (
    Action,
    Condition,
    FirewallChain,
    FirewallPacket,
    FirewallRule,
    Ruleset,
    Table,
    all_of,
    any_of,
    negated,
)

Sets = Mapping[str, list[Any] | None]
"""The elements of a table's named sets and maps; ``None`` where they are not listed."""

TERSE = "terse "
"""The prefix of a ruleset that was too large to list with the elements of its sets."""
_ABSENT = sentinel("_ABSENT")
_UNKNOWN = sentinel("_UNKNOWN")
"""Sentinels for a field that this kind of packet lacks, and for one that is not modelled."""
_VERDICTS: Mapping[str, Action] = {
    "accept": "accept",
    "drop": "drop",
    "reject": "drop",
    "return": "return",
    "jump": "jump",
    "goto": "goto",
}
_WITHOUT_EFFECT = frozenset({"counter", "log", "continue", "mangle", "notrack", "flow", "set"})
_TRANSPORTS = ("tcp", "udp", "icmp", "icmpv6", "igmp", "sctp", "dccp", "udplite", "esp", "ah")
_PROTOCOLS = {"tcp": 6, "udp": 17}
_ORDERINGS = {"<": int.__lt__, ">": int.__gt__, "<=": int.__le__, ">=": int.__ge__}


def _payload_field(protocol: str, name: str, packet: FirewallPacket) -> object:
    if protocol in ("ip", "ip6"):
        if (protocol == "ip") != (packet.source.version == 4):
            return _ABSENT
        fields: dict[str, object] = {"saddr": packet.source, "daddr": packet.destination}
        fields |= dict.fromkeys(("protocol", "nexthdr"), packet.protocol)
    elif protocol in ("th", packet.protocol):
        fields = {"sport": packet.source_port, "dport": packet.port}
    else:
        return _ABSENT if protocol in _TRANSPORTS else _UNKNOWN
    return fields.get(name, _UNKNOWN)


def _evaluate_expression(expression: Any, packet: FirewallPacket) -> object:  # noqa: PLR0911
    match expression:
        case {"payload": {"protocol": protocol, "field": name}}:
            return _payload_field(protocol, name, packet)
        case {"meta": {"key": key}}:
            return {
                **dict.fromkeys(("iif", "iifname"), packet.incoming),
                **dict.fromkeys(("oif", "oifname"), packet.outgoing),
                "l4proto": packet.protocol,
                "nfproto": f"ipv{packet.source.version}",
                "protocol": "ip" if packet.source.version == 4 else "ip6",
                "pkttype": "host",
            }.get(key, _UNKNOWN)
        case {"ct": {"key": "state"}}:
            return packet.state
        case {"ct": {"key": "status"}} if (packet.hook, packet.state) == ("input", "new"):
            return ""  # a direct connection begins without flags such as dnat
        case {"fib": {"result": "type", "flags": ["daddr", *_]}} if packet.is_for_host is not None:
            return "local" if packet.is_for_host else "unicast"
        case {"concat": parts}:
            values = tuple(_evaluate_expression(part, packet) for part in parts)
            return _ABSENT if _ABSENT in values else values
    return _UNKNOWN


def _equals_literal(value: object, literal: object) -> bool | None:
    if isinstance(value, IPv4Address | IPv6Address):
        return value == ip_address(str(literal))
    if isinstance(value, str) and isinstance(literal, str):
        return value.startswith(literal[:-1]) if literal.endswith("*") else value == literal
    if isinstance(value, str):
        return _PROTOCOLS[value] == literal if value in _PROTOCOLS else None
    return value == literal if isinstance(literal, int) else None


def _pattern_contains(pattern: Any, value: Any, sets: Sets) -> bool | None:  # noqa: PLR0911
    if value is _UNKNOWN:
        return None
    match pattern:
        case str() if pattern.startswith("@"):
            elements = sets.get(pattern[1:])
            return None if elements is None else _pattern_contains(elements, value, sets)
        case {"set": inner} | {"elem": {"val": inner}}:
            return _pattern_contains(inner, value, sets)
        case list():
            return any_of(_pattern_contains(item, value, sets) for item in pattern)
        case {"concat": parts} if isinstance(value, tuple):
            return all_of(_pattern_contains(*pair, sets) for pair in zip(parts, value, strict=True))
        case {"prefix": {"addr": address, "len": length}}:
            return value in ip_network(f"{address}/{length}", strict=False)
        case {"range": [int(low), int(high)]}:
            return low <= value <= high if isinstance(value, int) else None
        case {"range": [low, high]}:
            return bool(ip_address(low) <= value <= ip_address(high))
        case dict():
            return None
    return _equals_literal(value, pattern)


def _evaluate_match(
    left: Any, operator: str, right: Any, sets: Sets, packet: FirewallPacket
) -> bool | None:
    value = _evaluate_expression(left, packet)
    if value is _ABSENT:
        return False
    if operator in _ORDERINGS:
        comparable = isinstance(value, int) and isinstance(right, int)
        return _ORDERINGS[operator](value, right) if comparable else None  # type: ignore[arg-type]
    try:
        found = _pattern_contains(right, value, sets)
    except ValueError, TypeError, AttributeError:
        return None
    return negated(found) if operator == "!=" else found if operator in ("==", "in") else None


def _constant_condition(result: bool | None) -> Condition:
    return lambda _: result


def _translate_statements(
    statements: list[Any], sets: Sets, before: tuple[Condition, ...] = ()
) -> Iterator[FirewallRule]:
    """Yield the rule of a list of statements; a verdict map yields one for each element."""
    conditions = list(before)
    for statement in statements:
        (kind, body), *_ = statement.items()
        if kind == "match":
            conditions.append(
                partial(_evaluate_match, body["left"], body["op"], body["right"], sets)
            )
        elif kind == "limit":
            # A single connection stays below any rate.
            conditions.append(
                _constant_condition(not body.get("inv") if isinstance(body, dict) else None)
            )
        elif kind in _VERDICTS:
            target = body["target"] if kind in ("jump", "goto") else ""
            yield FirewallRule(tuple(conditions), _VERDICTS[kind], target)
        elif kind in ("dnat", "redirect") and (target := _nat_target(body or {})):
            yield FirewallRule(tuple(conditions), "dnat", target)
        elif kind == "vmap" and (elements := _map_elements(body["data"], sets)) is not None:
            for key, verdict in elements:
                selected = partial(_evaluate_match, body["key"], "==", key, sets)
                yield from _translate_statements([verdict], sets, (*conditions, selected))
        elif kind == "xt" and isinstance(body, dict) and body.get("type") == "match":
            conditions += [] if body["name"] == "comment" else [_constant_condition(None)]
        elif kind not in _WITHOUT_EFFECT:
            yield FirewallRule(tuple(conditions), "unknown")
            conditions.append(_constant_condition(None))


def _nat_target(statement: Mapping[str, Any]) -> str | None:
    """Return the target of a translation, or ``None`` if it is a map or a range."""
    address = statement.get("addr", "")
    port = statement.get("port", "")
    return f"{address} {port}" if isinstance(address, str) and isinstance(port, str | int) else None


def _map_elements(data: Any, sets: Sets) -> list[Any] | None:
    return sets.get(data[1:]) if isinstance(data, str) else list(data["set"])


def read_nft(text: str, *, skip_iptables: bool = False) -> Ruleset:
    """Parse a ruleset. Raises ``ValueError`` or ``KeyError``.

    ``skip_iptables`` omits the rules with extensions of iptables, which nft lists incompletely.
    """
    tables: dict[tuple[str, str], Table] = defaultdict(dict)
    sets: dict[tuple[str, str], dict[str, list[Any] | None]] = defaultdict(dict)
    unlisted: list[Any] | None = None if text.startswith(TERSE) else []
    listing = json.loads(text.removeprefix(TERSE))["nftables"]
    objects = [next(iter(item.items())) for item in listing]
    for kind, body in objects:
        if kind == "chain":
            hooks = {body.get("type"): body.get("hook", "")}
            tables[body["family"], body["table"]][body["name"]] = FirewallChain(
                hook=hooks.get("filter", ""),
                policy="drop" if body.get("policy") == "drop" else "accept",
                nat_hook=hooks.get("nat", ""),
            )
        elif kind in ("set", "map"):
            sets[body["family"], body["table"]][body["name"]] = body.get("elem", unlisted)
    for kind, body in objects:
        if kind == "rule" and not (skip_iptables and any("xt" in part for part in body["expr"])):
            key = body["family"], body["table"]
            tables[key][body["chain"]].rules += _translate_statements(body["expr"], sets[key])
    return dict(tables)
