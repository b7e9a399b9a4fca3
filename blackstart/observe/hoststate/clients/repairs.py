"""Build commands that restore a network setting now, and in the manager that applies it at boot.

A function returns nothing, or advice in prose, if it does not know the manager.
"""

from __future__ import annotations

import json
import posixpath
import re
from collections.abc import Mapping, Sequence
from ipaddress import ip_interface, ip_network
from shlex import join, quote

from blackstart.linux.networks import ENGINE_BRIDGE, is_loopback
from blackstart.model.results.fixes import (
    COMMENT,
    add_address_stanza_command,
    add_drop_in_command,
    append_lines_command,
    chain,
    until_next_boot,
)
from blackstart.observe.hoststate.agent.client_plan import HOST
from blackstart.observe.hoststate.agent.client_setup import DAEMON_JSON
from blackstart.observe.hoststate.agent.clients import INTERNET
from blackstart.observe.hoststate.clients.model import HostInterface, KernelRoute
from blackstart.observe.hoststate.clients.pair import ConnectivityBeforeAfter
from blackstart.observe.hoststate.comparison import HostStateChangesBuilder
from blackstart.observe.hoststate.model import HostState

LIST_RULES = "nft list ruleset; iptables-save"
_PLAIN_NAME = re.compile(r"\w[\w.-]*")
_ROUTE = re.compile(r"(default|[\da-f.:/]+)(?: via ([\da-f.:]+))?(?: in table (\w+))?")
_SOURCE_RULE = re.compile(r"rule \(IPv4\) src ([\d.]+)(?: srclen (\d+))? table (\w+)")
_UPDATE_JSON = (
    "import json, pathlib, sys; file = pathlib.Path(sys.argv[1]); file.touch(); "
    'settings = json.loads(file.read_text().strip() or "{}") | json.loads(sys.argv[2]); '
    "file.write_text(json.dumps(settings, indent=2))"
)


def _drop_in(directory: str, *lines: str) -> str:
    return chain(
        f"mkdir -p {quote(directory)}", append_lines_command(f"{directory}/90-local.conf", *lines)
    )


def _link(state: HostState, name: str) -> HostInterface:
    return (
        state.clients.value.links.get(name, HostInterface())
        if state.clients.value and _PLAIN_NAME.fullmatch(name)
        else HostInterface()
    )


def _edit_stanza(name: str, link: HostInterface, *, add: str = "", remove: str = "") -> str:
    """Return a command that adds a line to an ifupdown stanza, and removes an option from it."""
    header = rf"/^\s*iface\s\+{name}\s\+inet\s/"
    scripts = [rf"{header},/^\s*iface\s/{{/^\s*{remove}\s/d}}"] if remove else []
    if add:
        scripts.append(rf"{header}a\    {add}")
    return f"sed -i {' '.join(f'-e {quote(script)}' for script in scripts)} {quote(link.profile)}"


def _persist(
    name: str, link: HostInterface, command: str, networkd: Sequence[str], nmcli: Sequence[str]
) -> str:
    """Return an ip(8) ``command``, after saving the same setting for the interface's manager."""
    if link.manager == "ifupdown":
        save = _edit_stanza(name, link, add=f"post-up {command} || true")
    elif link.manager == "networkd":  # a drop-in also applies to a file that netplan generates
        save = _drop_in(f"/etc/systemd/network/{posixpath.basename(link.profile)}.d", *networkd)
    elif link.manager == "NetworkManager" and nmcli:
        save = join(["nmcli", "connection", "modify", link.profile, *nmcli])
    else:
        return ""
    return f"{save} && {command}"


def restore_mtu(name: str, link: HostInterface, mtu: int) -> str:
    """Return the fix for an interface's MTU."""
    if not _PLAIN_NAME.fullmatch(name):
        return ""
    command = f"ip link set dev {name} mtu {mtu}"
    if link.method in ("static", "manual"):  # ifupdown ignores the option with DHCP
        return f"{_edit_stanza(name, link, add=f'mtu {mtu}', remove='mtu')} && {command}"
    networkd = ("[Link]", f"MTUBytes={mtu}", "[DHCPv4]", "UseMTU=no")
    kind = {"wl": "wifi", "wg": "wireguard"}.get(name[:2], "ethernet")
    return _persist(name, link, command, networkd, (f"{kind}.mtu", str(mtu)))


def restore_address(state: HostState, name: str, address: str) -> str:
    """Return the fix for a static address that is missing from ``state``."""
    link = _link(state, name)
    if all(own.name != name for own in (state.addresses.value or {}).values()):
        return (
            ""
            if link.is_automatic
            else f"{append_lines_command(link.profile, f'auto {name}')} && ifup {name}"
        )
    nmcli = (f"+ipv{6 if ':' in address else 4}.addresses", address)
    command = f"ip address replace {address} dev {name}"
    if link.manager == "ifupdown" and not link.is_ifupdown2:
        return chain(add_address_stanza_command(link.profile, name, address), command)
    return _persist(name, link, command, ("[Address]", f"Address={address}"), nmcli)


def restore_route(state: HostState, name: str, route: str) -> str:
    """Return the fix for a route or a rule by source, as the state's ``routes`` name them."""
    if rule := _SOURCE_RULE.fullmatch(route):
        source, table = f"{rule[1]}/{rule[2] or 32}", rule[3]
        addresses = (state.addresses.value or {}).items()
        network = ip_network(source, strict=False)
        name = next((own.name for text, own in addresses if ip_interface(text).ip in network), "")
        command = f"ip rule add from {source} table {table}"
        networkd = ["[RoutingPolicyRule]", f"From={source}", f"Table={table}"]
        nmcli = ("+ipv4.routing-rules", f"priority 32765 from {source} table {table}")
    elif match := _ROUTE.fullmatch(route):
        destination, gateway, table = match.groups("")
        version, everything = (6, "::/0") if ":" in route else (4, "0.0.0.0/0")
        destination = destination.replace("default", everything)
        command = f"ip route replace {route.replace(' in table', ' table')} dev {name}"
        settings = {"Destination": destination, "Gateway": gateway, "Table": table}
        networkd = ["[Route]", *(f"{key}={value}" for key, value in settings.items() if value)]
        words = filter(None, (destination, gateway, table and f"table={table}"))
        nmcli = (f"+ipv{version}.routes", " ".join(words))
    else:
        return ""
    link = _link(state, name)
    is_usable = link.manager == "ifupdown" or not table or table.isdecimal()  # only ip(8) has names
    return _persist(name, link, command, networkd, nmcli) if is_usable else ""


def remove_default_route(state: HostState, path: KernelRoute) -> str:
    """Return the fix for a second gateway that has taken over the default route."""
    link, command = _link(state, path.interface), f"ip route del default {path.next_hop}"
    if link.has_gateway:
        return f"{_edit_stanza(path.interface, link, remove='gateway')} && {command}"
    is_leased = any(
        own.dynamic
        for text, own in (state.addresses.value or {}).items()
        if text.startswith(f"{path.source}/")
    )
    if not (is_leased or link.manager == "NetworkManager"):
        return ""
    return _persist(
        path.interface, link, command, ("[DHCPv4]", "UseGateway=no"), ("ipv4.never-default", "yes")
    )


def restore_resolvers(pair: ConnectivityBeforeAfter) -> str:
    """Return the fix that gives a client its former name servers and search domains."""
    settings = pair.old.settings
    former = settings.upstreams or settings.servers
    servers = [server for server in former if pair.new.is_answered_by(server)]
    if not servers:
        return ""
    if not pair.owner:
        fix = _set_host_resolvers(pair, servers, " ".join(settings.search))
        heirs = (key for key in pair.later.clients if has_inherited_change(pair, key))
        return fix and chain(
            fix, *(pair.comparison.container_command(key, "restart") for key in heirs)
        )
    if pair.new.has_own_servers or pair.old.has_own_servers or any(map(is_loopback, servers)):
        return (
            f"set `dns: [{', '.join(servers)}]` in the definition of {pair.owner}, and recreate it"
        )
    search = {"dns-search": settings.search} if settings.search else {}
    return _configure_docker(pair, {"dns": servers, **search})


def has_inherited_change(pair: ConnectivityBeforeAfter, key: str) -> bool:
    """Return whether a container had the host's name servers, and has started with others."""
    old, new = pair.earlier.clients.get(key), pair.later.clients[key]
    if old is None or key == HOST or new.has_own_servers or old.settings == new.settings:
        return False
    return bool({*old.settings.all_servers} & {*pair.earlier.host.settings.all_servers})


def units_that_lack_resolv_conf(pair: ConnectivityBeforeAfter) -> list[str]:
    """Return the failed DNS servers of a host whose resolv.conf is missing, except its writer."""
    if pair.owner or not pair.later.dangling_resolv_conf:
        return []
    servers = {binding.owner for binding in pair.earlier.bindings.get("53/udp", ())}
    servers.discard(f"{pair.earlier.resolv_conf_manager}.service")
    failed = (problem.subject for problem in pair.problems if problem.after == "failed")
    return sorted(servers.intersection(failed))


def _set_host_resolvers(pair: ConnectivityBeforeAfter, servers: Sequence[str], search: str) -> str:
    listed, lines = " ".join(servers), [f"nameserver {server}" for server in servers]
    searched = [f"search {search}"] if search else []
    write = f"printf '%s\\n' {join([*lines, *searched])} >/etc/resolv.conf"
    if pair.later.dangling_resolv_conf:
        restarts = (
            f"systemctl restart {quote(unit)}" for unit in units_that_lack_resolv_conf(pair)
        )
        return chain("rm /etc/resolv.conf", write, *restarts)
    resolvconf = [append_lines_command("/etc/resolvconf/resolv.conf.d/head", *lines)]
    resolvconf += [
        append_lines_command("/etc/resolvconf/resolv.conf.d/base", line) for line in searched
    ]
    ipv4 = [server for server in servers if "." in server]
    dhclient = [f"supersede domain-name-servers {', '.join(ipv4)};"]
    if search:
        dhclient.append(f"supersede domain-search {', '.join(map(json.dumps, search.split()))};")
    resolved = ["[Resolve]", "DNS=", f"DNS={listed}", *([f"Domains={search}"] if search else [])]
    openresolv = (f'name_servers="{listed}"', f'search_domains="{search}"')
    steps = {
        "resolvconf": [*resolvconf, "resolvconf -u"],
        "openresolv": [append_lines_command("/etc/resolvconf.conf", *openresolv), "resolvconf -u"],
        "systemd-resolved": [
            _drop_in("/etc/systemd/resolved.conf.d", *resolved),
            "systemctl restart systemd-resolved.service",
        ],
        "dhcpcd": [
            append_lines_command("/etc/resolv.conf.head", *lines),
            *(append_lines_command("/etc/resolv.conf.tail", line) for line in searched),
            write,
        ],
    }
    uplink = pair.new.paths[INTERNET].interface if INTERNET in pair.new.paths else ""
    link = _link(pair.comparison.after, uplink)
    if ipv4:
        steps["dhclient"] = [append_lines_command("/etc/dhcp/dhclient.conf", *dhclient), write]
    if ipv4 and link.manager == "NetworkManager":
        options = [
            "ipv4.dns",
            ",".join(ipv4),
            "ipv4.dns-search",
            search,
            "ipv4.ignore-auto-dns",
            "yes",
        ]
        steps["NetworkManager"] = [
            join(["nmcli", "connection", "modify", link.profile, *options]),
            f"nmcli device reapply {uplink}",
        ]
    return " && ".join(steps.get(pair.later.resolv_conf_manager, ()))


def restore_sources(sources: str) -> str:
    """Return the advice for the ``hosts`` line of nsswitch.conf, whose writer is not known."""
    return until_next_boot(
        join(["sed", "-i", f"s/^hosts:.*/hosts: {sources}/", "/etc/nsswitch.conf"])
    )


def restore_hosts(pair: ConnectivityBeforeAfter, entries: Sequence[str]) -> str:
    """Return the fix for missing lines of /etc/hosts."""
    if pair.owner:
        hosts = ", ".join(":".join(entry.split()[::-1]) for entry in entries)
        return f"set `extra_hosts: [{hosts}]` in the definition of {pair.owner}, and recreate it"
    command, template = append_lines_command("/etc/hosts", *entries), pair.later.hosts_template
    return (
        f"{append_lines_command(template, *entries)} && {command}"
        if template
        else until_next_boot(command)
    )


def restore_container_mtu(pair: ConnectivityBeforeAfter, mtu: int) -> str:
    """Return the fix for the MTU of a container's network."""
    fix = _configure_docker(pair, {"mtu": mtu}) if pair.new.networks == ("bridge",) else ""
    return fix or f"recreate the network {', '.join(pair.new.networks)} with the MTU {mtu}"


def _configure_docker(pair: ConnectivityBeforeAfter, settings: Mapping[str, object]) -> str:
    """Return a command that changes daemon.json, and starts again all containers that run now."""
    containers = pair.comparison.after.engines.value or {}
    names = {
        f"container {key}": own.name for key, own in containers.items() if own.engine == "docker"
    }
    if not (pair.later.uses_daemon_json and pair.owner in names):
        return ""
    if any(
        own.engine == "docker" and (own.one_off or own.restart == "no")
        for own in containers.values()
    ):
        return f"add {json.dumps(settings)} to {DAEMON_JSON}, and restart Docker later"
    edit = join(["python3", "-c", _UPDATE_JSON, DAEMON_JSON, json.dumps(settings)])
    restart = f"systemctl restart docker.service && docker restart {join(names.values())}"
    return f"mkdir -p /etc/docker && {edit} && {restart}{COMMENT}this restarts all containers"


def detached_networks(pair: ConnectivityBeforeAfter, key: str) -> list[str]:
    """Return the networks that a running container has left."""
    old, new = pair.earlier.clients.get(key), pair.later.clients.get(key)
    return [name for name in old.networks if name not in new.networks] if old and new else []


def reattach(pair: ConnectivityBeforeAfter, key: str) -> str:
    """Return the advice for a container that was recreated without one of its networks."""
    networks = ", ".join(detached_networks(pair, key))
    return networks and f"add the network {networks} to the definition of {key}, and recreate it"


def _was_edited(state: HostState, unit: str, stem: str) -> bool:
    was = state.units.value.units.get(unit) if state.units.value else None
    started_at = state.taken_at + 1 - (was.age_s or 0) if was else 0
    return any(
        stem in path and at > started_at for path, at in (state.edit_times.value or {}).items()
    )


def wait_for_networks(
    comparison: HostStateChangesBuilder, unit: str, networks: Sequence[tuple[str, str]]
) -> str:
    """Return the fix for a server that has started before its networks were up.

    There is none if its files were edited, because its new settings may exclude those networks.
    """
    units, stem = comparison.after.units.value, re.split(r"[-@.]", unit)[0]
    if not (comparison.rebooted and networks and units and unit in units.units) or stem == "docker":
        return ""
    if _was_edited(comparison.before, unit, stem) or not all(
        _PLAIN_NAME.fullmatch(name) and name != "lo" for name, _ in networks
    ):
        return ""
    lines = ["[Service]"]
    for name, network in networks:
        test = f"ip route show dev {name} | grep -qv linkdown"
        if network == "IPv6" or ENGINE_BRIDGE.match(name):
            version = 6 if network == "IPv6" else 4
            test = f"ip -{version} address show dev {name} scope global -tentative | grep -q inet"
        lines.append(f'ExecStartPre=-+timeout 60 sh -c "until {test}; do sleep 1; done"')
    return chain(
        add_drop_in_command(unit, "wait-for-network", *lines), f"systemctl restart {quote(unit)}"
    )
