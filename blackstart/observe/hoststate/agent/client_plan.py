"""Group the clients of a host, and choose the names and peers that each group is tested with.

The queries to each resolver are rate-limited. With more than about 20 container networks behind one
resolver, some lookups are not sent, and are listed as not compared.
"""

from __future__ import annotations

import json
import os
from collections.abc import Iterable, Sequence
from contextlib import suppress
from functools import cached_property

from blackstart.linux.networks import ENGINE_BRIDGE, is_address, is_in_site, is_loopback
from blackstart.observe.hoststate.agent.behaviour_sockets import read_namespace
from blackstart.observe.hoststate.agent.client_names import (
    DOCKER_RESOLVER,
    NAME,
    ClientDnsResolver,
    HostDnsResolver,
    read_hosts,
    read_settings,
)
from blackstart.observe.hoststate.agent.client_network import NetworkNamespace, SharedDnsQueryLimits
from blackstart.observe.hoststate.agent.client_setup import (
    is_daemon_json_loaded,
    read_docker_settings,
)
from blackstart.observe.hoststate.agent.client_targets import (
    find_host_targets,
    find_outside_name,
    hosts_in_files_of,
    hosts_named_by,
    is_site_name,
    read_neighbours,
)
from blackstart.observe.hoststate.agent.containers import ContainerRecord
from blackstart.observe.hoststate.agent.jobs import Json, describe_error, read_text
from blackstart.observe.hoststate.agent.pods import is_pod
from blackstart.observe.hoststate.agent.processes import ListeningSocket
from blackstart.observe.hoststate.agent.services import RunningServices

HOST = "host"
MAX_NAMES, MAX_FILE_NAMES, MAX_PEERS = 3, 32, 8
_EVERY_INODE = range(1 << 32)


class EquivalentNetworkClients:
    """The clients that have the same networks and settings. One of them is tested for all.

    Attributes:
        is_repeat: Whether an earlier group has the same settings, so that one name is enough.
        peers: The addresses or networks to reach, and ``container KEY`` for a container.
    """

    def __init__(
        self,
        resolver: ClientDnsResolver,
        container: ContainerRecord | None,
        *,
        is_repeat: bool = False,
    ) -> None:
        self.resolver, self.container, self.is_repeat = resolver, container, is_repeat
        self.members: list[str] = []
        self.names: list[str] = []
        self.peers: list[str] = []
        self.lookups: Json = {}
        self.paths: Json = {}


class ConnectivityTestPlanner:
    """Chooses what to test. With an ``earlier`` report, it repeats what worked then."""

    def __init__(self, services: RunningServices) -> None:
        self.services, self.request = services, services.request["clients"]
        self.earlier: Json = self.request["earlier"] or {}
        self.may_send = services.request["requests"]
        self.may_query = self.may_send and 53 not in services.request["exclude_ports"]
        # A later read has more time, so that it can repeat all that a baseline had time for.
        total_s = services.timeout_s * (1.75 if self.earlier else 1.1)
        own, refused = services.request["addresses"], self.request["refused"]
        self.limits = SharedDnsQueryLimits(0.375 * services.timeout_s, total_s, own, refused)
        self.limits.refused_before = self.earlier.get("refused", {})
        self.host, self.settings = NetworkNamespace(os.getppid(), self.limits), read_settings()
        self.docker = read_docker_settings(services)
        outside: tuple[str, int] = (
            (self.earlier["outside_name"], self.earlier["outside_port"])
            if self.earlier
            else find_outside_name(self.services, self.settings["search"])
        )
        self.outside_name, self.outside_port = outside
        self.containers = {
            f"container {key}": container
            for key, container in sorted(services.containers.items())
            if not (is_pod(container) or container["one_off"] or container["on_demand"])
        }
        self.aliases = {alias for own in self.containers.values() for alias in own["aliases"]}
        self.clients: Json = {}

    def plan(self, remote: Sequence[str]) -> list[EquivalentNetworkClients]:
        """Return the groups, beginning with the host. ``remote`` are its present peers."""
        groups = self._group_clients()
        self._shorten_timeouts(groups)
        if self.earlier:
            self._repeat_targets(groups)
        else:
            self._choose_targets(groups, remote)
        return groups

    def _shorten_timeouts(self, groups: Sequence[EquivalentNetworkClients]) -> None:
        """Wait only briefly in a namespace whose clients had no DNS, and so cannot lose it."""
        without_dns = {*self.request["without_dns"]}
        with_dns = {group.resolver.namespace for group in groups if {*group.members} - without_dns}
        if with_dns:  # the host repeats their failed queries, to find the cause
            with_dns.add(self.host)
        for namespace in {group.resolver.namespace for group in groups} - with_dns:
            namespace.query_timeout_s /= 8

    def _group_clients(self) -> list[EquivalentNetworkClients]:
        groups = {
            HOST: EquivalentNetworkClients(
                HostDnsResolver(self.host, self.settings, read_hosts()), None
            )
        }
        groups[HOST].members.append(HOST)
        namespaces = {"": self.host}
        for member, container in self.containers.items():
            directory = f"/proc/{container['pid']}"
            try:
                inode = os.readlink(f"{directory}/ns/net")
            except OSError as error:
                self.clients[member] = {"error": describe_error(error)}
                continue
            network = ""
            if inode != os.readlink(f"/proc/{self.host.pid}/ns/net"):
                routes = read_text(f"{directory}/net/route")
                network = f"{container['user']} {container['networks'] or inode} {routes}"
            settings = self._settings_of(container)
            if DOCKER_RESOLVER in settings["servers"]:  # each container has its own instance
                network += str(settings["upstreams"])
            hosts = read_hosts(f"{directory}/root", [*container["addresses"]])
            key = json.dumps([network, settings, hosts])
            if key not in groups:
                namespace = namespaces.setdefault(
                    network, NetworkNamespace(container["pid"], self.limits)
                )
                is_repeat = any(group.resolver.settings == settings for group in groups.values())
                groups[key] = EquivalentNetworkClients(
                    ClientDnsResolver(namespace, settings, hosts), container, is_repeat=is_repeat
                )
            groups[key].members.append(member)
        return [*groups.values()]

    def _settings_of(self, container: ContainerRecord) -> Json:
        """Read a container's settings, and add the upstreams of its engine's resolver."""
        settings = read_settings(f"/proc/{container['pid']}/root")
        is_docker = container["engine"] == "docker"
        stubs = {DOCKER_RESOLVER} if is_docker else {*container["addresses"].values()}
        if stubs & {*settings["servers"]} and not settings["upstreams"]:
            of_daemon = self._servers_of_docker if is_docker else None
            settings["upstreams"] = container["dns"] or of_daemon or self.settings["servers"]
        if any(map(is_loopback, settings["upstreams"])):
            settings["upstreams"] = [*settings["upstreams"], *self.settings["upstreams"]]
        return settings

    @property
    def servers_in_daemon_json(self) -> list[str]:
        """Return the name servers that daemon.json gives to containers."""
        return [*filter(is_address, (self.docker or {}).get("dns") or ())]

    @cached_property
    def _servers_of_docker(self) -> list[str]:
        """Return the daemon's name servers. After an edit, only its default network shows them."""
        if is_daemon_json_loaded(self.services):
            return self.servers_in_daemon_json
        for container in self.containers.values():
            if container["networks"] == ["bridge"] and not container["dns"]:
                return [*read_settings(f"/proc/{container['pid']}/root")["servers"]]
        return []

    def _earlier_clients(self, group: EquivalentNetworkClients) -> list[Json]:
        return [*filter(None, map(self.earlier.get("clients", {}).get, group.members))]

    def _repeat_targets(self, groups: Sequence[EquivalentNetworkClients]) -> None:
        for group in groups:
            for client in self._earlier_clients(group):
                group.names += [name for name, was in client["lookups"].items() if was["addresses"]]
                group.peers += client["paths"]

    def _choose_targets(
        self, groups: Sequence[EquivalentNetworkClients], remote: Sequence[str]
    ) -> None:
        host, *others = groups
        names, addresses = find_host_targets(self.services, self.settings["search"])
        names = [name for name in dict.fromkeys(names) if name not in host.resolver.hosts]
        host.names = names[:MAX_NAMES]
        neighbours = {
            name: address for address, name in sorted(read_neighbours().items(), reverse=True)
        }
        in_file = (own[0] for own in host.resolver.hosts.values())
        host.peers = self._site_peers([*addresses, *remote, *neighbours.values(), *in_file])
        host.peers += self.request["routes"]
        for group in others:
            processes = (self.services.owners.get(member, ())[:3] for member in group.members)
            used = hosts_named_by(process for own in processes for process in own)
            used += [
                host
                for member in group.members
                for host in hosts_in_files_of(self.services, member)
            ]
            search = group.resolver.settings["search"]
            own = [name for name in dict.fromkeys(used) if is_site_name(name, search)]
            group.names = [*own, *([] if group.is_repeat else names[:1])][:MAX_NAMES]
            container = self.containers[group.members[0]]
            connected = read_connections(container["pid"])[0]
            group.peers = self._site_peers([*filter(is_address, used), *connected])
            self._add_siblings(group, container)
        for group in groups:
            # A name without its search domain needs no further query.
            split = [name.partition(".") for name in group.names]
            search = group.resolver.settings["search"]
            group.names += [label for label, _, domain in split if domain in search]
            group.names += [*group.resolver.hosts][:MAX_FILE_NAMES]

    def _add_siblings(self, group: EquivalentNetworkClients, container: ContainerRecord) -> None:
        """Add another container on each of a group's named networks."""
        for network in sorted({*container["networks"]} - {"bridge", "podman", "host", "none"}):
            for member, other in self.containers.items():
                is_neighbour = network in other["networks"] and other["user"] == container["user"]
                if is_neighbour and other is not container:
                    group.peers.append(member)
                    group.names += [*filter(NAME.fullmatch, other["aliases"])][:1]
                    break

    def _site_peers(self, addresses: Iterable[str]) -> list[str]:
        """Keep a few other machines of the site. Containers and pods change their addresses."""
        inner = {
            address for own in self.services.containers.values() for address in own["addresses"]
        }
        peers: list[str] = []
        for address in dict.fromkeys(addresses):
            if len(peers) < MAX_PEERS and address not in inner and self._is_in_site(address):
                interface = self.host.route(address).get("interface", "lo")
                if interface != "lo" and not ENGINE_BRIDGE.match(interface):
                    peers.append(address)
        return peers

    def _is_in_site(self, address: str) -> bool:
        return is_routable(address) and is_in_site(address, self.request["networks"])


def is_routable(address: str) -> bool:
    """Return whether an address needs a route, unlike a loopback or link-local one."""
    return not (is_loopback(address) or address.startswith("fe80:") or "%" in address)


def read_connections(pid: int) -> tuple[list[str], dict[int, ListeningSocket]]:
    """Return the other ends of a namespace's TCP connections, outgoing first, and its listeners."""
    with suppress(OSError):
        connections, _, listeners = read_namespace(pid, _EVERY_INODE)
        ends = sorted(connections.values(), key=lambda end: (end.remote[1], end.remote[0]))
        return [end.remote[0] for end in ends], listeners
    return [], {}
