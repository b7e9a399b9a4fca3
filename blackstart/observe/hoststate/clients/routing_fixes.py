"""Decide whether NetworkManager can restore a lost address, route or MTU, and advise otherwise."""

from collections.abc import Mapping, Sequence
from ipaddress import ip_interface, ip_network
from shlex import quote

from blackstart.model.network.routes import RoutingEntry
from blackstart.model.repairs import network
from blackstart.model.repairs.kind import NOT_TEMPORARY
from blackstart.model.results.fixes import Fix, chain
from blackstart.observe.hoststate.clients.model import HostInterface
from blackstart.observe.hoststate.model import HostState


def _link(state: HostState, name: str) -> HostInterface:
    links = state.clients.value.links if state.clients.value else {}
    return links.get(name, HostInterface())


def _dedicated_profile(state: HostState, name: str) -> str:
    """Return the UUID of a NetworkManager profile that applies only to this wired interface."""
    link = _link(state, name)
    return link.profile if link.profile_type in ("ethernet", "bridge", "bond", "vlan") else ""


def _addresses_on(state: HostState, name: str) -> list[str]:
    return [text for text, link in (state.addresses.value or {}).items() if link.name == name]


def configuration_of(state: HostState, name: str) -> str:
    """Describe where a setting of one interface belongs."""
    link = _link(state, name)
    if link.manager == "ifupdown":
        return f"the stanza of {name} in {link.profile}"
    if link.manager == "NetworkManager":
        return f"a NetworkManager profile that applies only to {name}"
    if "netplan-" in link.profile:
        return f"an entry in /etc/netplan that matches only {name}"
    if link.manager == "networkd":
        return f"a .network file that matches only {name} (it now uses {link.profile})"
    return f"the configuration of {name}" if name else "the network configuration"


def mtu_fix(state: HostState, mtus: Mapping[str, int]) -> Fix:
    """Return one fix for the former MTUs of all interfaces, which may depend on each other."""
    links = {name: _link(state, name) for name in mtus}
    if all(link.profile_type == "ethernet" for link in links.values()):
        fixes = (network.restore_mtu(links[name].profile, name, mtus[name]) for name in mtus)
        return chain(*fixes).as_advice(NOT_TEMPORARY)
    steps = (f"the MTU {mtu} in {configuration_of(state, name)}" for name, mtu in mtus.items())
    return Fix.advice(f"set {', and '.join(steps)}", "ip link", needs_root=False)


def address_fix(state: HostState, name: str, address: str) -> Fix:
    """Return the fix for a static address that is missing from ``state``."""
    link = _link(state, name)
    rivals = (
        text
        for text, other in (state.addresses.value or {}).items()
        if other.name != name or (other.dynamic and "." in text)
    )
    # A new network would add a route, and a new IPv6 address becomes the source of connections.
    networks = {ip_interface(text).network for text in _addresses_on(state, name) if "." in text}
    is_secondary = ip_interface(address).network in networks
    is_safe = is_secondary and not network.competes_with(address, rivals)
    note = f"add {address} to {configuration_of(state, name)}"
    if not _addresses_on(state, name):
        note = "" if link.is_automatic else f"{link.profile} lacks the line 'auto {name}'"
    elif is_safe and (uuid := _dedicated_profile(state, name)):
        return network.restore_address(uuid, name, address).as_advice(NOT_TEMPORARY)
    elif link.manager == "ifupdown":
        note = f"give {address} a stanza in {link.profile}; that of an alias, such as {name}:1, "
        note += "needs its own auto line"
    return Fix.advice(note, f"ip address show dev {quote(name)}", needs_root=False)


def route_fix(before: HostState, after: HostState, key: str) -> Fix:
    """Return the fix for one of the state's ``routes``, with the lost entries that it needs."""
    entries = before.routing_entries.get(key, ())
    related = [
        other
        for other_key, others in before.routing_entries.items()
        if other_key not in (after.routes.value or {})
        for other in others
        if any(_needs(entry, other) for entry in entries)
    ]
    related.sort(key=lambda entry: -ip_network(entry.network, False).prefixlen)
    fixes = [_restore_entry(after, entry) for entry in related]
    if fixes and all(fixes):
        return chain(*fixes).as_advice(NOT_TEMPORARY)
    what = " and ".join(entry.describe() for entry in entries)
    what = what or "it, with its former address family and metric or priority,"
    note = f"add {what} to {configuration_of(after, (before.routes.value or {}).get(key, ''))}"
    if len(related) > len(entries):
        note += ", together with the other missing routes and rules"
    listing = "ip rule" if key.startswith("rule ") else "ip route show table all"
    return Fix.advice(note, listing, needs_root=False)


def _needs(entry: RoutingEntry, other: RoutingEntry) -> bool:
    """Return whether ``entry`` might divert the traffic of ``other`` if it were restored alone."""
    if entry.version != other.version:
        return False
    is_policy = other.is_rule or bool(other.table)
    if entry.is_rule or entry.table:
        return is_policy
    return is_policy or _contains(entry.network, other.network)


def _contains(outer: str, inner: str) -> bool:
    first, second = (ip_network(text, strict=False) for text in (outer, inner))
    return second.network_address in first and second.prefixlen >= first.prefixlen


def _restore_entry(state: HostState, entry: RoutingEntry) -> str:
    """Return the fix for a plain route of the main table, or nothing.

    Another table may have had routes that a state omits, such as copies of the kernel's routes.
    """
    if entry.options or entry.table or entry.is_rule:
        return ""
    is_local = any(_contains(text, entry.network) for text in state.addresses.value or ())
    is_usable = _has_next_hop(entry, _addresses_on(state, entry.interface))
    if is_local or not is_usable or _displaces_route(state, entry):
        return ""
    uuid = _dedicated_profile(state, entry.interface)
    return uuid and network.restore_route(uuid, entry)


def _has_next_hop(route: RoutingEntry, addresses: Sequence[str]) -> bool:
    if route.gateway and not route.gateway.startswith("fe80:"):
        return any(_contains(address, route.gateway) for address in addresses)
    return any(ip_interface(address).version == route.version for address in addresses)


def _displaces_route(state: HostState, route: RoutingEntry) -> bool:
    return any(
        (other.network, other.table) == (route.network, route.table)
        and other.metric >= route.metric
        for others in state.routing_entries.values()
        for other in others
        if not other.is_rule
    )
