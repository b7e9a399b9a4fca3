"""Compares a discovered site with an existing inventory; missing entries become YAML to paste."""

import re
from collections.abc import Callable, Iterator, Mapping
from typing import Any

from blackstart.model.site.hosting import dhcp_hosts, dns_hosts, docker_hosts, maas_hosts
from blackstart.model.site.inventory import Guest, Inventory, Node
from blackstart.model.site.sections import format_fingerprint
from blackstart.model.values.ip_addresses import bracket_ipv6
from blackstart.observe.discover.hosts import DiscoveredHosts, ssh_section
from blackstart.observe.discover.listeners import describe_closed_services, undeclared_ports
from blackstart.observe.discover.naming import dump_yaml, one_line
from blackstart.observe.discover.services import describe_podman_projects, suggest_service

Entries = Mapping[str, Any]


def render_comparison(
    found: Inventory,
    declared: Inventory,
    file: str,
    hosts: DiscoveredHosts | None = None,
    source: str = "",
) -> Iterator[str]:
    """Yield the output of ``discover --compare``: what the inventory lacks, and what differs.

    Entries are matched by name or address, and mounts by host and path. Consents, budgets and other
    settings that only the user knows are not compared. ``hosts`` are those that were read over ssh,
    and ``source`` is the text of the inventory.
    """
    same, hosts = _InventoryNameMapper(found, declared), hosts or DiscoveredHosts()
    lacking = [
        line
        for kind, new in find_missing_entries(found, declared).items()
        for line in _render_section(kind, new)
    ]
    for project, added in find_new_services(found, declared).items():
        lacking.append(f"# compose.{project}.services: {', '.join(added)}")
    lacking += _describe_unmentioned(hosts, found, declared, source)
    services = [*_describe_undeclared_services(found, declared, same)]
    name = one_line(file)
    if lacking:
        yield from (f"# Missing from {name}:", *lacking)
    elif not services:
        yield f"# {name} has everything that was discovered."
    other = [
        line
        for kind in _KINDS
        for line in _describe_undiscovered_entries(kind, found, declared, same)
    ]
    other += describe_closed_services(hosts, declared)
    if other:
        yield "# In the inventory, but not discovered:"
        yield from other
    changed = [*_describe_changed_addresses(found, declared)]
    if changed:
        yield "# These addresses differ; decide which is right:"
        yield from changed
    if services:
        yield "# To drill these services, add them to their host's entry:"
        yield from services
    if replugged := [*_describe_ups_mismatches(found, declared, same)]:
        yield "# The hosts' UPS monitors differ from `power:`; decide which is right:"
        yield from replugged


def find_missing_entries(found: Inventory, declared: Inventory) -> dict[tuple[str, ...], Entries]:
    """Return the discovered entries that the inventory lacks, by section path and name."""
    same = _InventoryNameMapper(found, declared)
    every = {kind: _missing_entries(kind, found, declared, same) for kind in _KINDS}
    return {kind: new for kind, new in every.items() if new}


def find_new_services(found: Inventory, declared: Inventory) -> dict[str, list[str]]:
    """Return the services that each declared Compose project runs, but does not list."""
    projects = _compose_entries(found, _InventoryNameMapper(found, declared))
    running = {key: body["services"] for key, _, body in projects}
    return {
        name: added
        for key, name, body in _compose_entries(declared, str)
        if (added := [item for item in running.get(key, ()) if item not in body["services"]])
    }


class _InventoryNameMapper:
    """Maps a discovered machine's name to the name of the inventory entry with the same address."""

    def __init__(self, found: Inventory, declared: Inventory) -> None:
        self._known: dict[str, str] = {}
        theirs = _nodes_and_guests(declared)
        by_address = {body.address: name for name, body in theirs.items()}
        for name, body in _nodes_and_guests(found).items():
            other = by_address.get(body.address, name)
            if other in theirs:
                self._known[name] = other

    def __call__(self, name: str) -> str:
        return self._known.get(name, name)


def _nodes_and_guests(site: Inventory) -> dict[str, Node | Guest]:
    return {**site.nodes, **site.guests}


def _node_entries(
    site: Inventory, same: Callable[[str], str]
) -> Iterator[tuple[object, str, Entries]]:
    for name, node in site.nodes.items():
        pinned = {"fingerprint": format_fingerprint(node.fingerprint)} if node.fingerprint else {}
        yield same(name), name, {**_dump_fields(node, "address", "role", "api", "runs"), **pinned}


def _guest_entries(
    site: Inventory, same: Callable[[str], str]
) -> Iterator[tuple[object, str, Entries]]:
    kept = ("vmid", "domain", "kind", "node", "address", "mac", "running", "agent")
    for name, guest in site.guests.items():
        yield same(name), name, {**_dump_fields(guest, *kept), "node": same(guest.node)}


def _mount_entries(
    site: Inventory, same: Callable[[str], str]
) -> Iterator[tuple[object, str, Entries]]:
    for name, mount in site.mounts.items():
        body = _dump_fields(mount, "host", "path", "server", "export")
        body |= {"protocol": mount.protocol} if mount.protocol == "smb" else {}
        body |= {"host": same(mount.host), "server": same(mount.server)}
        yield (body["host"], mount.path), name, body


def _dns_server_entries(
    site: Inventory, same: Callable[[str], str]
) -> Iterator[tuple[object, str, Entries]]:
    for name, server in (site.dns.servers if site.dns else {}).items():
        body = _dump_fields(server, "address")
        body |= {"host": same(server.host)} if server.host else {}
        yield server.address, name, body


def _dns_name_entries(
    site: Inventory, _: Callable[[str], str]
) -> Iterator[tuple[object, str, Entries]]:
    for name, body in (site.dns.names if site.dns else {}).items():
        yield name, name, _dump_fields(body, "addresses")


def _dhcp_entries(
    site: Inventory, same: Callable[[str], str]
) -> Iterator[tuple[object, str, Entries]]:
    for name, server in site.dhcp.items():
        body = _dump_fields(server, "address", "interface") | {"budget": f"{server.budget:.0f}s"}
        yield server.address, name, body | ({"host": same(server.host)} if server.host else {})


def _compose_entries(
    site: Inventory, same: Callable[[str], str]
) -> Iterator[tuple[object, str, Entries]]:
    for name, project in site.compose.items():
        body = {"host": same(project.host), **_dump_fields(project, "directory", "services")}
        yield (body["host"], project.directory.rstrip("/")), name, body


def _ups_entries(
    site: Inventory, same: Callable[[str], str]
) -> Iterator[tuple[object, str, Entries]]:
    by_address = {str(body.address): name for name, body in _nodes_and_guests(site).items()}
    for label, supply in site.supplies.items():
        host = same(by_address.get(supply.host, supply.host))
        body = {"host": host, "name": supply.name, "feeds": [*map(same, supply.feeds)]}
        body |= {"secondaries": [*map(same, supply.secondaries)]} if supply.secondaries else {}
        yield (host, supply.name), label, body


_Of = Callable[[Inventory, Callable[[str], str]], Iterator[tuple[object, str, Entries]]]
_KINDS: Mapping[tuple[str, ...], _Of] = {
    ("nodes",): _node_entries,
    ("guests",): _guest_entries,
    ("mounts",): _mount_entries,
    ("dns", "servers"): _dns_server_entries,
    ("dns", "names"): _dns_name_entries,
    ("dhcp",): _dhcp_entries,
    ("compose",): _compose_entries,
    ("power", "supplies"): _ups_entries,
}


def _missing_entries(
    kind: tuple[str, ...], found: Inventory, declared: Inventory, same: _InventoryNameMapper
) -> Entries:
    known = {key for key, _, _ in _KINDS[kind](declared, str)}
    new = {name: body for key, name, body in _KINDS[kind](found, same) if key not in known}
    if kind == ("nodes",):
        new = {name: {**body, **_ssh_override(found, declared, name)} for name, body in new.items()}
    if kind == ("compose",):  # a project is read over ssh, and its label may be taken
        return {
            f"{body['host']}-{name}" if name in declared.compose else name: body
            for name, body in new.items()
            if declared.ssh_of(body["host"]) is not None
        }
    return new


def _render_section(kind: tuple[str, ...], new: Entries) -> Iterator[str]:
    """Yield the YAML lines of a section's heading and its new entries."""
    for depth, word in enumerate(kind):
        yield f"{'  ' * depth}{word}:"
    yield from (dump_yaml({name: body}, 2 * len(kind)) for name, body in new.items())


def _ssh_override(found: Inventory, declared: Inventory, name: str) -> Entries:
    """Return a discovered node's ``ssh:`` entry, unless it equals the inventory's default."""
    access = found.nodes[name].ssh or found.ssh
    if access == declared.ssh:
        return {}
    return {"ssh": access if access == "none" else ssh_section(access)}


def _describe_undiscovered_entries(
    kind: tuple[str, ...], found: Inventory, declared: Inventory, same: _InventoryNameMapper
) -> Iterator[str]:
    if kind == ("dhcp",):  # discovery finds only that of MAAS, and only with --maas
        return
    seen = {key for key, _, _ in _KINDS[kind](found, same)}
    for key, name, _ in _KINDS[kind](declared, str):
        if key not in seen:
            plain_ups = kind[0] == "power" and not declared.supplies[name].feeds
            yield "#   ups" if plain_ups else f"#   {'.'.join(kind)}.{name}"


def _describe_unmentioned(
    hosts: DiscoveredHosts, found: Inventory, declared: Inventory, source: str
) -> Iterator[str]:
    """Yield the ports and Podman projects that the inventory lacks, even as a comment."""
    same, machines = _InventoryNameMapper(found, declared), _nodes_and_guests(found)
    suggestions: list[str] = []
    for own_name, machine in machines.items():
        name = same(own_name)
        host = next((item for item in hosts.found if str(machine.address) in item.addresses), None)
        if host is None:
            continue
        yield from (line for line in describe_podman_projects(name, host) if line not in source)
        for port in undeclared_ports(name, host, declared):
            if not re.search(rf"{re.escape(bracket_ipv6(host.address))}:{port}\b", source):
                suggestions += suggest_service(name, host, port)
    if suggestions:
        yield "# These ports accept connections. Paste them, and uncomment those that matter:"
        yield from ("# services:", *suggestions)


def _describe_undeclared_services(
    found: Inventory, declared: Inventory, same: _InventoryNameMapper
) -> Iterator[str]:
    known = {"docker": docker_hosts, "dns": dns_hosts, "dhcp": dhcp_hosts, "maas": maas_hosts}
    for name, host in _nodes_and_guests(found).items():
        missing = [it for it in host.runs if same(name) not in known[it](declared)]
        if missing and same(name) in _nodes_and_guests(declared):
            yield f"#   {same(name)}: runs: [{', '.join(host.runs)}]"


def _describe_changed_addresses(found: Inventory, declared: Inventory) -> Iterator[str]:
    theirs = _nodes_and_guests(declared)
    for name, body in _nodes_and_guests(found).items():
        if name in theirs and theirs[name].address != body.address:
            yield f"#   {name}: {body.address} was found, {theirs[name].address} is declared"


def _describe_ups_mismatches(
    found: Inventory, declared: Inventory, same: _InventoryNameMapper
) -> Iterator[str]:
    """Yield a comment for each machine whose UPS monitor disagrees with the declared ``power:``."""
    actual = {key: body for key, _, body in _ups_entries(found, same)}
    read = {same(name) for name in _nodes_and_guests(found) if found.ssh_of(name) is not None}
    for key, label, body in _ups_entries(declared, str):
        if key not in actual or not body["feeds"]:
            continue
        obeying, listed = actual[key].get("secondaries", []), body.get("secondaries", [])
        for name in obeying:
            if name not in listed:
                yield f"#   {label}: {name} is a secondary of this UPS, but is not in `secondaries`"
            if name in declared.nodes and name not in body["feeds"]:
                yield f"#   {label}: {name} shuts down for this UPS, but is not in `feeds`"
        for name in listed:
            if name in read and name not in obeying:
                yield f"#   {label}: {name} is in `secondaries`, but is not set up as one"


def _dump_fields(part: Any, *keys: str) -> dict[str, Any]:
    """Return the given fields of a section as plain YAML data, omitting defaults."""
    written = part.model_dump(mode="json", include={*keys}, exclude_defaults=True)
    return {key: written[key] for key in keys if key in written}
