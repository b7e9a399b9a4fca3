"""Read a host's networks, tunnels and containers, and decide what needs the internet."""

import json
import re
import shlex
from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from functools import cached_property
from ipaddress import ip_address, ip_network
from typing import Any

from blackstart.drills.faults.internet.steps import CONTAINER_PREFIXES
from blackstart.drivers.base import CommandRunner
from blackstart.drivers.sections import ShellScriptFile
from blackstart.errors import Rejected
from blackstart.linux.mounts import NETWORK_TYPES, unescape
from blackstart.linux.networks import is_address
from blackstart.linux.resolvers import LIST_SERVERS
from blackstart.model.faults.internet_cut import ALWAYS_LOCAL, InternetCut
from blackstart.model.faults.undo import ENGINE_RUNS
from blackstart.pace import paced

TIMEOUT_S = paced(60.0)
_MOUNT_TYPES = "|".join(sorted(name for name in NETWORK_TYPES if "ceph" not in name))
"""The source of a CephFS mount names no server; the guard ``redundancy`` knows Ceph's members."""
SCRIPTS = ShellScriptFile(__file__)
SURVEY = SCRIPTS(
    "survey", ENGINE_RUNS=ENGINE_RUNS, NETWORK_TYPES=_MOUNT_TYPES, LIST_RESOLVERS=LIST_SERVERS
)
ROUTE_TO = "ip -j route get {}"
RESOLVE = "getent ahosts {}"
_TUNNEL_KINDS = ("wireguard", "tun", "ovpn", "ovpn-dco", "xfrm", "vti", "vti6", "gre", "sit", "ppp")
_CONTAINER_LINK = re.compile(r"docker|br-[0-9a-f]{12}$|podman|cni|cali|lxc\w{12}|kube-bridge")
_MOUNT = re.compile(r"/proc/(\d+)/mountinfo:(?:\S+ ){4}(\S+) .*? - \S+ (\S+) (\S*)")
_SERVER = re.compile(r"(?:\w*:?//)?(?:[^@/]*@)?(?:\[(.+?)\]|([^:/]*))")
Json = Mapping[str, Any]


def _address_of(endpoint: str) -> str:
    """Return the address in ``ADDRESS:PORT``, as ss(8) and wg(8) print it."""
    return endpoint.rpartition(":")[0].partition("%")[0].strip("[]")


@dataclass(frozen=True)
class HostNetwork:
    """The output of ``SURVEY`` on one host, as lines by their kind."""

    runner: CommandRunner
    host: str
    lines: Mapping[str, Sequence[str]]

    @classmethod
    def read(cls, runner: CommandRunner, host: str, *, is_local: bool = False) -> HostNetwork:
        """Query a host; a local one has no ssh session. Raises ``DriverError``."""
        result = runner.run(host, SURVEY, timeout_s=TIMEOUT_S)
        lines = defaultdict(list)
        for line in result.stdout.splitlines():
            kind, _, text = line.partition(" ")
            lines[kind].append(text)
        if is_local:
            lines["login"] = ["127.0.0.1"]
        network = cls(runner, host, lines)
        try:
            if network.links and network.routes and is_address(network.login):
                return network
        except ValueError:
            pass
        reason = result.stderr.strip() or "it needs iproute2, and an sshd that sets SSH_CONNECTION"
        raise Rejected(f"{host}: its network could not be read: {reason}")

    @cached_property
    def links(self) -> list[Json]:
        """The interfaces, as ip-link(8) reports them."""
        return [link for text in self.lines["links"] for link in json.loads(text) if link]

    @cached_property
    def routes(self) -> list[Json]:
        """The routes of all tables, as ip-route(8) reports them."""
        return [route for text in self.lines["routes"] for route in json.loads(text)]

    @property
    def login(self) -> str:
        """The address from which blackstart has logged in."""
        return "".join(self.lines["login"]).partition("%")[0]

    @property
    def hostname(self) -> str:
        """The first label of the name that sudo looks up."""
        label = re.match(r"[\w-]{1,63}", "".join(self.lines["hostname"]), re.ASCII)
        return label[0] if label else "localhost"

    def _on_link(self, tunnels: Sequence[str]) -> tuple[str, ...]:
        """Return the networks that need no router, and those of an overlay network for pods."""
        return tuple(
            str(ip_network(route["dst"], strict=False))
            for route in self.routes
            if route.get("type", "unicast") == "unicast" and route["dst"] != "default"
            if route.get("dev") not in (None, *tunnels)
            if not {"gateway", "via"} & route.keys() or "onlink" in route.get("flags", ())
        )

    @cached_property
    def cut(self) -> InternetCut:
        """The networks of the site, and the tunnels, except WireGuard within the site."""
        tunnels = [link["ifname"] for link in self.links if is_tunnel(link)]
        site = InternetCut(networks=(*ALWAYS_LOCAL, *self._on_link(tunnels)))
        is_local: dict[str, bool] = {}
        for interface, _, endpoint in map(str.split, self.lines["wireguard"]):
            if is_address(address := _address_of(endpoint)):
                is_local[interface] = is_local.get(interface, True) and site.allows(address)
        tunnels = [name for name in tunnels if not is_local.get(name)]
        networks = (*ALWAYS_LOCAL, *self._on_link(tunnels), *self._own_resolvers())
        return InternetCut(networks=tuple(dict.fromkeys(networks)), tunnels=tuple(tunnels))

    def _is_routed_into(self, address: str, interfaces: Sequence[str]) -> bool:
        """Return whether a route other than a default one leads through these interfaces."""
        routes = (route for route in self.routes if route.get("dev") in interfaces)
        networks = (
            ip_network(route["dst"], strict=False) for route in filter(_is_specific, routes)
        )
        return any(ip_address(address) in network for network in networks)

    def _own_resolvers(self) -> Iterator[str]:
        """Yield the resolvers that a program on the host provides behind a TUN device."""
        devices = [link["ifname"] for link in self.links if kind_of(link) == "tun"]
        for address in (line.partition("%")[0] for line in self.lines["resolver"]):
            is_private = is_address(address) and not ip_address(address).is_global
            if is_private and self._is_routed_into(address, devices):
                yield str(ip_network(address))

    def addresses_to_spare(self, declared: Iterable[str]) -> list[str]:
        """Return the login's address and the declared ones, if the cut must spare them singly.

        An address behind a tunnel is left out, because the cut ends that tunnel.
        """
        direct = (
            address for address in declared if not self._is_routed_into(address, self.cut.tunnels)
        )
        return [address for address in (*direct, self.login) if not self.cut.allows(address)]

    def routed_networks(self, cut: InternetCut) -> list[str]:
        """Return the networks that have a route of their own through a router, and are cut."""
        networks = (
            ip_network(route["dst"], strict=False)
            for route in filter(_is_specific, self.routes)
            if {"gateway", "via", "nexthops"} & route.keys() and route.get("dev") not in cut.tunnels
        )
        return [str(network) for network in networks if not cut.allows(str(network[-1]))]

    def _docker_networks(self) -> Iterator[tuple[str, list[str]]]:
        """Yield the containers of each network with its bridge; ``""`` if they bypass the rules."""
        shared = {link.get("master") for link in self.links if kind_of(link) != "veth"}
        for driver, bridge, *containers in map(str.split, self.lines["network"]):
            if driver in ("macvlan", "ipvlan") or (bridge in shared and not _is_of_engine(bridge)):
                yield "", containers
            elif driver == "bridge" and bridge != "-":
                yield bridge, containers

    @property
    def bridges(self) -> set[str]:
        """The bridges that Docker's networks name."""
        return {bridge for bridge, _ in self._docker_networks() if bridge}

    @property
    def uncut_containers(self) -> tuple[str, ...]:
        """The containers that are attached directly to the LAN."""
        names = (name for bridge, names in self._docker_networks() for name in names if not bridge)
        return tuple(dict.fromkeys(names))

    @property
    def spared(self) -> set[str]:
        """The interfaces that are only named like those of containers, such as ``br-lan``."""
        names = (link["ifname"] for link in self.links)
        similar = (name for name in names if name.startswith(CONTAINER_PREFIXES))
        return {name for name in similar if not _is_of_engine(name)} - self.bridges

    def is_container_link(self, interface: str) -> bool:
        """Return whether an interface leads to the host's containers."""
        return _is_of_engine(interface) or interface in self.bridges

    def public_peers(self, cut: InternetCut) -> list[str]:
        """Describe the connections that the cut will interrupt."""
        peers: dict[str, str] = {}
        for container, _, _, _, _, peer, *users in map(str.split, self.lines["connection"]):
            if is_address(address := _address_of(peer)) and not cut.allows(address):
                program = "".join(re.findall(r'"(.*?)"', " ".join(users))[:1])
                peers.setdefault(peer, program if container == "-" else f"container {container}")
        return [f"{peer} ({owner})" if owner else peer for peer, owner in peers.items()]

    def remote_mounts(self) -> dict[str, list[str]]:
        """Describe the writers of each mount whose server is not known to be in the site."""
        mounts: dict[str, list[str]] = {}
        is_remote: dict[str, bool] = {}
        for pid, point, source, options in (
            match.groups() for line in self.lines["mount"] if (match := _MOUNT.match(line))
        ):
            server = _server_of(source, options)
            if server not in is_remote:
                path = find_internet_path(self.runner, self.host, self.cut, server)
                is_remote[server] = path != ""
            if is_remote[server]:
                start = f"/proc/{pid}/fd {unescape(point)}/"
                files = (line for line in self.lines["writer"] if line.startswith(start))
                mounts.setdefault(unescape(point), []).extend(
                    f"process {pid} has {line.partition(' ')[2]} open for writing on {source}"
                    for line in files
                )
        return mounts


def kind_of(link: Json) -> str:
    """Return the type of a virtual interface, such as ``veth``; nothing for a physical one."""
    return str(link.get("linkinfo", {}).get("info_kind", ""))


def is_tunnel(link: Json) -> bool:
    """Return whether an interface sends its packets inside those of another one."""
    return kind_of(link) in _TUNNEL_KINDS or link["link_type"] == "ppp"


def _is_specific(route: Json) -> bool:
    """Return whether a route is neither a default route nor a /1, which VPNs use instead."""
    return route["dst"] != "default" and not route["dst"].endswith("/1")


def _is_of_engine(interface: str) -> bool:
    return _CONTAINER_LINK.match(interface) is not None


def _server_of(source: str, options: str) -> str:
    """Return the address or name of a mount's server. For rclone, it is the name of a remote."""
    if address := re.search(r"\baddr=([^,]+)", options):
        return address[1]
    match = _SERVER.match(source)
    return (match[1] or match[2]) if match else ""


def route_to(runner: CommandRunner, host: str, address: str) -> Json:
    """Return the route that a host takes to an address, if any. Raises ``DriverError``."""
    result = runner.run(host, ROUTE_TO.format(ip_address(address)), timeout_s=TIMEOUT_S)
    return next(iter(json.loads(result.stdout)), {}) if result.ok else {}


def find_internet_path(runner: CommandRunner, host: str, cut: InternetCut, peer: str) -> str | None:
    """Say how a host reaches an address or name over the internet, or return ``""`` if it does not.

    Returns ``None`` for a name that does not resolve. Raises ``DriverError``.
    """
    if not is_address(peer):
        command = RESOLVE.format(shlex.quote(peer.lstrip("-")))
        peer = runner.run(host, command, timeout_s=TIMEOUT_S).stdout.partition(" ")[0]
        if not is_address(peer):
            return None
    interface = route_to(runner, host, peer.partition("%")[0]).get("dev") if cut.tunnels else None
    if interface in cut.tunnels:
        return f"through the tunnel {interface}"
    return "" if cut.allows(peer) else f"at the public address {peer}"
