"""Say where a client's lost resolver, name or network belongs. None of this advice is a command."""

import re
from collections.abc import Sequence

from blackstart.linux.networks import is_loopback
from blackstart.model.results.fixes import Fix
from blackstart.observe.hoststate.agent.client_plan import HOST
from blackstart.observe.hoststate.agent.client_setup import DAEMON_JSON
from blackstart.observe.hoststate.changes_builder import HostStateChangesBuilder
from blackstart.observe.hoststate.clients.pair import ConnectivityBeforeAfter
from blackstart.observe.hoststate.model import HostState

LIST_RULES = "nft list ruleset; iptables-save"
_RESOLVER_SETTINGS = {
    "resolvconf": "/etc/resolvconf/resolv.conf.d/head",
    "openresolv": "/etc/resolvconf.conf",
    "systemd-resolved": "/etc/systemd/resolved.conf",
    "dhcpcd": "/etc/dhcpcd.conf",
    "dhclient": "the DHCP server, or with 'supersede' in /etc/dhcp/dhclient.conf, which dhclient "
    "reads only when it starts",
    "NetworkManager": "the NetworkManager profile of the uplink",
}
"""Where each program that writes resolv.conf takes its settings from."""


def restore_resolvers(pair: ConnectivityBeforeAfter) -> str:
    """Return the advice for a client's former name servers, if they still answer."""
    settings = pair.old.settings
    former = settings.upstreams or settings.servers
    servers = [server for server in former if pair.new.is_answered_by(server)]
    if not servers:
        return ""
    what = f"the name server {', '.join(servers)}"
    if settings.search:
        what += f" and the search domain {', '.join(settings.search)}"
    if pair.owner:
        is_custom = pair.new.has_own_servers or pair.old.has_own_servers
        if is_custom or any(map(is_loopback, servers)) or not _uses_daemon_json(pair):
            return Fix.advice(f"set {what} in the definition of {pair.owner}, and recreate it")
        return Fix.advice(f"set {what} in {DAEMON_JSON}, which Docker reads when it starts")
    place = _RESOLVER_SETTINGS.get(pair.later.resolv_conf_manager, "whatever writes that file")
    if pair.later.dangling_resolv_conf:
        place = "a regular file that replaces this link"
    note = f"set {what} in {place}"
    if _may_have_servers_from_dhcp(pair):
        note = (
            "this host is a DHCP client, so correct the name servers that the DHCP server offers; "
            f"only if it should ignore them, {note}"
        )
    heirs = (key for key in pair.later.clients if has_inherited_change(pair, key))
    if stale := [*units_that_lack_resolv_conf(pair), *heirs]:
        note += f", then restart {', '.join(stale)}"
    return Fix.advice(note, "ls -l /etc/resolv.conf", needs_root=False)


def _may_have_servers_from_dhcp(pair: ConnectivityBeforeAfter) -> bool:
    """Return whether a host has a leased IPv4 address, and other name servers than before."""
    old, new = (
        client.settings.upstreams or client.settings.servers for client in (pair.old, pair.new)
    )
    addresses = pair.comparison.after.addresses.value or {}
    is_leased = any(nic.dynamic and ":" not in address for address, nic in addresses.items())
    return is_leased and old != new and not all(map(is_loopback, new))


def _uses_daemon_json(pair: ConnectivityBeforeAfter) -> bool:
    containers = pair.comparison.after.engines.value or {}
    container = containers.get(pair.owner.removeprefix("container "))
    return pair.later.uses_daemon_json and container is not None and container.engine == "docker"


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


def restore_hosts(pair: ConnectivityBeforeAfter, entries: Sequence[str]) -> str:
    """Return the advice for missing lines of /etc/hosts."""
    if pair.owner:
        hosts = ", ".join(":".join(entry.split()[::-1]) for entry in entries)
        return Fix.advice(f"add {hosts} to extra_hosts of {pair.owner}, and recreate it")
    source = pair.later.hosts_template or "whatever writes that file at boot"
    return Fix.advice(f"add {', '.join(map(repr, entries))} to /etc/hosts, and to {source}")


def restore_container_mtu(pair: ConnectivityBeforeAfter, mtu: int) -> str:
    """Return the advice for the MTU of a container's network."""
    if pair.new.networks == ("bridge",) and _uses_daemon_json(pair):
        return f"set the MTU {mtu} in {DAEMON_JSON}, which Docker reads when it starts"
    return f"recreate the network {', '.join(pair.new.networks)} with the MTU {mtu}"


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
    """Return the advice for a server that has started before its networks were up.

    There is none if its files were edited, because its new settings may exclude those networks.
    """
    units, stem = comparison.after.units.value, re.split(r"[-@.]", unit)[0]
    if not (comparison.rebooted and networks and units and unit in units.units) or stem == "docker":
        return ""
    names = dict.fromkeys(name for name, _ in networks)
    if _was_edited(comparison.before, unit, stem) or "lo" in names:
        return ""
    return Fix.advice(
        f"restart {unit}, and make it wait at boot until {', '.join(names)} has its address"
    )
