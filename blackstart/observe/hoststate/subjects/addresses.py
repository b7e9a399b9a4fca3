"""The addresses, routes and policy routing rules."""

import json
import re
from collections.abc import Iterable, Iterator, Mapping
from functools import partial
from ipaddress import ip_interface
from shlex import quote
from typing import Any

from blackstart.drivers.sections import ShellScriptFile, shell_section
from blackstart.linux.networks import TRANSIENT_INTERFACE as TRANSIENT_INTERFACE  # noqa: PLC0414
from blackstart.model.network.routes import RoutingEntry, parse_route, parse_rule
from blackstart.model.results.fixes import Fix
from blackstart.observe.clusters.kinds.bond import INTERFACES
from blackstart.observe.hoststate.changes_builder import HostStateChangesBuilder
from blackstart.observe.hoststate.model import AddressInterfaceInfo
from blackstart.observe.hoststate.subject_base import HostStateTopic, HostStateTopicGroup, Lines
lazy from blackstart.observe.hoststate.clients.routing_fixes import address_fix, route_fix

IPV6_DEFAULT = "default (IPv6)"
SECONDARY = "secondary"
"""The kind of a lost address whose interface is still on that network, and so has its routes."""
_CONFIGURED = (None, "boot", "static")
_BAN = re.compile(r"(blackhole|unreachable|prohibit) [0-9a-f.:]+")
"""Matches a route that rejects a single address, as fail2ban's ``route`` action adds."""
_TAILSCALE_TABLE = "52"
_SH = ShellScriptFile(__file__)


def _parse_plain_links(lines: Lines) -> Iterator[dict[str, Any]]:
    """Convert BusyBox's ``ip -o address`` to iproute2's JSON, with one link for each address."""
    for line in lines:
        _, name, family, address, *words = line.partition("\\")[0].split()
        local, _, length = address.partition("/")
        entry: dict[str, Any] = dict.fromkeys(words, True)
        entry["local"], entry["prefixlen"] = local, length or ip_interface(local).max_prefixlen
        entry["scope"] = words[words.index("scope") + 1]
        entry["temporary"] = family == "inet6" and "secondary" in words  # the same flag
        yield {"ifname": name, "addr_info": [entry]}


def _parse_addresses(lines: Lines) -> dict[str, AddressInterfaceInfo]:
    """Parse the global addresses, without temporary, tentative and expiring ones."""
    text = "\n".join(lines)
    return {
        f"{entry['local']}/{entry['prefixlen']}": AddressInterfaceInfo(
            name=link["ifname"],
            kind=link.get("linkinfo", {}).get("info_kind", ""),
            dynamic=bool(entry.get("dynamic")),
        )
        for link in (_parse_plain_links(lines) if text[:1].isdigit() else json.loads(text))
        for entry in link.get("addr_info", ())
        if entry.get("scope") == "global" and "local" in entry
        if not (entry.get("temporary") or entry.get("tentative") or entry.get("dadfailed"))
        if not (entry.get("deprecated") and entry.get("dynamic"))
    }


def _compare_addresses(
    comparison: HostStateChangesBuilder,
    old: Mapping[str, AddressInterfaceInfo],
    new: Mapping[str, AddressInterfaceInfo],
) -> None:
    def is_lasting(address: str, interface: AddressInterfaceInfo) -> bool:
        floats = address.partition("/")[0] in comparison.rules.floating
        return not (floats or TRANSIENT_INTERFACE.match(interface.name))

    present = {address.partition("/")[0] for address in new}
    configured = {interface.name for interface in new.values()}
    leased = [address for address, interface in new.items() if interface.dynamic]
    added = {it: at for it, at in new.items() if it not in old and is_lasting(it, at)}
    for address, interface in old.items():
        advertised = interface.dynamic and ":" in address
        if not is_lasting(address, interface) or (advertised and comparison.rules.isolated):
            continue
        subject = f"{interface.name}/{address}"
        if address in new:
            continue
        candidates = (it for it, at in added.items() if _succeeds(address, it, interface, at))
        successor = min(candidates, key=partial(_distance, address), default="")
        if address.partition("/")[0] in present:
            text = f"address {address} on {interface.name} has another prefix length"
            fix = "check the prefix length in the network configuration or the DHCP server"
            comparison.add_warning("addresses", text, subject, fix=fix, before=address)
        elif successor and _is_assigned_by_provider(address, successor, leased):
            what = "a new prefix was delegated" if advertised else "the provider assigned another"
            text = f"address {address} on {interface.name} is now {successor}: {what}"
            fix = "update any DNS record or firewall rule that has the old address"
            comparison.add_warning(
                "addresses", text, subject, fix=fix, before=address, after=successor
            )
        else:
            text = f"address {address} on {interface.name} is missing"
            text += f", and it has {successor} instead" * bool(successor)
            if comparison.rebooted and interface.name in configured and not interface.dynamic:
                text += ": no configuration adds it at boot"
            if interface.dynamic:
                fix = Fix.advice(
                    "", f"ip address show dev {quote(interface.name)}", needs_root=False
                )
            else:
                fix = address_fix(comparison.after, interface.name, address)
            comparison.add_missing(
                "addresses",
                text,
                fix,
                subject,
                before=address,
                after=successor,
                kind=SECONDARY if _is_secondary(address, interface, new) else "",
                explains=tuple(_ports_bound_to(comparison, address)),
                needs=(f"interface {interface.name}",) * (interface.name not in configured),
            )
        added.pop(successor, None)
    for address, interface in added.items():
        text = f"address {address} on {interface.name} is new"
        fix = "if that is not intended, remove it from the network configuration"
        subject = f"{interface.name}/{address}"
        comparison.add_unless_maintained("addresses", text, subject, fix=fix, after=address)


def _is_secondary(
    address: str, interface: AddressInterfaceInfo, present: Mapping[str, AddressInterfaceInfo]
) -> bool:
    networks = {ip_interface(other).network for other in present if present[other] == interface}
    return ip_interface(address).network in networks


def _ports_bound_to(comparison: HostStateChangesBuilder, address: str) -> Iterator[str]:
    """Yield the keys of the ports that are still open, but cannot be on a missing address."""
    old, new = comparison.before.ports.value, comparison.after.ports.value
    for key in old.listeners.keys() & new.listeners if old and new else ():
        if old and address.partition("/")[0] in old.listeners[key].addresses:
            yield f"ports/{key}"


def _succeeds(old: str, new: str, was: AddressInterfaceInfo, now: AddressInterfaceInfo) -> bool:
    first, second = ip_interface(old), ip_interface(new)
    local = [it.version == 6 and it.packed[0] & 0xFE == 0xFC for it in (first, second)]
    return was == now and was.dynamic and first.version == second.version and local[0] == local[1]


def _distance(old: str, new: str) -> tuple[bool, bool]:
    """Rank a successor: prefer the same network, and then the same prefix length."""
    first, second = ip_interface(old).network, ip_interface(new).network
    return first != second, first.prefixlen != second.prefixlen


def _is_assigned_by_provider(old: str, new: str, leased: Iterable[str]) -> bool:
    """Return whether an address changed because of the provider, given all that are leased now."""
    first, second = ip_interface(old), ip_interface(new)
    if first.version == 6:
        # A SLAAC address (/64) does not replace one from DHCPv6 (/128).
        same_kind = first.network.prefixlen == second.network.prefixlen
        return same_kind and all(ip_interface(it).packed[:8] != first.packed[:8] for it in leased)
    return first.ip.is_global or first.packed[0] == 100


def _parse_routes(lines: Lines) -> dict[str, str]:
    """Return the interface of each configured route. A policy rule has none."""
    return {key: entries[-1].interface for key, entries in parse_routing_entries(lines).items()}


def parse_routing_entries(lines: Lines) -> dict[str, tuple[RoutingEntry, ...]]:
    """Return the configured routes and policy rules, by the names under which they are compared."""
    routes4, routes6, rules4, rules6 = (json.loads(line or "[]") for line in lines)
    entries: dict[str, tuple[RoutingEntry, ...]] = {}
    for key, entry in (
        *_routes(4, routes4),
        *_routes(6, routes6),
        *_rules(4, rules4),
        *_rules(6, rules6),
    ):
        entries[key] = (*entries.get(key, ()), entry)
    return entries


def _rules(version: int, rules: list[dict[str, Any]]) -> Iterator[tuple[str, RoutingEntry]]:
    for rule in rules:
        if 0 < rule["priority"] < 32766:
            # A rule without a priority gets the next free one, which depends on the start order.
            words = (f"{key} {value}".removesuffix(" None") for key, value in rule.items())
            text = " ".join(word for word in words if not word.startswith(("priority", "protocol")))
            yield f"rule (IPv{version}) {text}", parse_rule(version, rule)


def _routes(version: int, routes: list[dict[str, Any]]) -> Iterator[tuple[str, RoutingEntry]]:
    for route in (it | hop for it in routes for hop in it.get("nexthops", [{}])):
        gateway, table, kind = (route.get(key, "") for key in ("gateway", "table", "type"))
        if kind in ("local", "broadcast", "multicast", "anycast") or table == _TAILSCALE_TABLE:
            continue
        name = f"{kind} {route['dst']}".strip() + f" via {gateway}" * bool(gateway)
        name += f" in table {table}" * bool(table)
        is_default = route["dst"] == "default" and bool(gateway)
        # A DHCP client adds routes to its servers, and a router may change its link-local address.
        if route.get("protocol") in _CONFIGURED or (is_default and "." in gateway):
            yield name, parse_route(version, route)
        elif is_default:
            yield IPV6_DEFAULT, parse_route(version, route)


def _compare_routes(
    comparison: HostStateChangesBuilder, old: Mapping[str, str], new: Mapping[str, str]
) -> None:
    leased = {it.name for it in (comparison.after.addresses.value or {}).values() if it.dynamic}
    defaults = {name for route, name in new.items() if route.startswith("default via")}
    for route, name in old.items():
        advertised = route == IPV6_DEFAULT and comparison.rules.isolated
        if route in new or advertised or TRANSIENT_INTERFACE.match(name):
            continue
        is_rule = route.startswith("rule ")
        what = f"the policy {route}" if is_rule else f"route {route}" + f" on {name}" * bool(name)
        subject = f"{name}/{route}".lstrip("/")
        if route.startswith("default via") and name in leased & defaults:
            fix = "if the router is the same, check for a second DHCP server"
            comparison.add_warning(
                "routes", f"{what} has another gateway", subject, fix=fix, before=route
            )
        elif _BAN.fullmatch(route):
            fix = "unless it was a temporary ban, add it to the network configuration"
            comparison.add_warning("routes", f"{what} is missing", subject, fix=fix, before=route)
        else:
            is_leased = route.startswith("default") and name in leased and " table " not in route
            fix = "ip route show table all"
            if not (is_leased or route == IPV6_DEFAULT):
                fix = route_fix(comparison.before, comparison.after, route)
            needs = (f"interface {name}",)
            comparison.add_missing(
                "routes", f"{what} is missing", fix, subject, before=route, needs=needs
            )


ADDRESSES = HostStateTopic(
    "addresses",
    "addresses",
    _compare_addresses,
    lambda output: _parse_addresses(output.lines("addresses")),
    (INTERFACES,),
    counts=(
        "address",
        lambda found: sum(not TRANSIENT_INTERFACE.match(it.name) for it in found.values()),
    ),
    category=HostStateTopicGroup.ADDRESSES,
)
ROUTES = HostStateTopic(
    "routes",
    "routes",
    _compare_routes,
    lambda output: _parse_routes(output.lines("routes")),
    (shell_section("routes", 30, _SH("routes"), source="ip route, ip rule"),),
    counts=("route", len),
    category=HostStateTopicGroup.ADDRESSES,
)
