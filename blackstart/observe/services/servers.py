"""Find the unit, container or pod that answers DNS or DHCP requests at an address.

The search does not notice if an eBPF program forwards a request elsewhere. A DHCP server that uses
a raw socket is found only if it also listens on UDP port 67.
"""

from collections.abc import Collection, Iterable, Iterator, Mapping
from dataclasses import dataclass, field, replace
from functools import cache, partial
from ipaddress import ip_address

from blackstart.drivers.base import CommandRunner
from blackstart.errors import Rejected
from blackstart.model.faults.service_target import ServerProtocol, ServiceTarget, service_label
from blackstart.observe.services import names
from blackstart.observe.services.pods import PodContainer, read_pod_container
lazy from blackstart.linux import cgroups
lazy from blackstart.model.firewall.nat import possible_destinations
lazy from blackstart.model.firewall.rules import Address, FirewallPacket
lazy from blackstart.observe.services.collect import read_services
lazy from blackstart.observe.services.sockets import (
    HOST_NAMESPACE,
    InterfaceAddress,
    UdpListener,
    read_listeners,
    read_network,
    receivers,
)

PORTS: Mapping[ServerProtocol, int] = {"dns": 53, "dhcp": 67}
_CLIENT_PORT = 50000
_MAX_HOPS = 5
_RELAYS = (
    r"dockerd|conmon|rootless(port|kit)|slirp4netns|pas(ta|st)|kube-proxy|incusd|lxd|qemu|kvm"
    r"|dhcrelay|dhcp-helper"
)
"""Programs that hold a port for a server that runs elsewhere."""


@dataclass(frozen=True, slots=True)
class NetworkServer:
    """A running server.

    Attributes:
        pids: The processes that hold its socket.
        serves_dhcp: Whether it holds DHCP's port, as many DNS servers do.
    """

    service: ServiceTarget
    pod: PodContainer | None = None
    pids: frozenset[str] = field(default=frozenset(), compare=False)
    serves_dhcp: bool = field(default=False, compare=False)

    def __str__(self) -> str:
        pod = f" (pod {self.pod.pod})" if self.pod else ""
        return f"{service_label(self.service.key)}{pod} on {self.service.host}"


class ServerLocator:
    """Follows a request through port forwarding to its server. Methods raise ``DriverError``.

    ``machines`` has the address of each declared machine, and ``logins`` those with an ssh login.
    ``guests`` maps each guest to the reason why it cannot be read, which is empty if it can.
    """

    def __init__(
        self,
        runner: CommandRunner,
        machines: Mapping[str, str],
        logins: Collection[str],
        guests: Mapping[str, str] | None = None,
    ) -> None:
        self._runner = runner
        self._machines = {name: ip_address(address) for name, address in machines.items()}
        self._logins = logins
        self._guests = guests or {}
        self._network = cache(partial(read_network, runner))
        self._listeners = cache(partial(read_listeners, runner))
        self._services = cache(partial(read_services, runner))

    def find(self, host: str, addresses: Iterable[str], port: int) -> NetworkServer:
        """Return the one server that answers at these addresses, which are declared for a host.

        A server on the host itself precedes one that answers another of its addresses, such as a
        virtual one. Without addresses, the host's own is tried, and then all of its listeners.
        """
        servers = {
            _only_server(self._servers_at(host, ip_address(address), port), address, port)
            for address in addresses
        }
        local = {server for server in servers if server.service.host == host}
        servers = local or servers or self._servers_at(host, self._machines[host], port)
        if not servers:
            listeners = [
                listener
                for listener in self._listeners(host, HOST_NAMESPACE)
                if listener.port == port and listener.program != "systemd-resolve"
            ]
            servers = set(self._identify(host, HOST_NAMESPACE, listeners, 0))
        return _only_server(servers, host, port)

    def _servers_at(self, host: str, address: Address, port: int) -> set[NetworkServer]:
        return set(self._arrive(self._machine_at(address, host) or host, address, port, 0))

    def _machine_at(self, address: Address, preferred: str) -> str | None:
        owners = [name for name, declared in self._machines.items() if declared == address]
        return preferred if preferred in owners else next(iter(owners), None)

    def _interface(self, host: str, address: Address) -> InterfaceAddress | None:
        """Return the interface of a host, or of one of its containers, that has an address."""
        holders = [entry for entry in self._network(host).addresses if entry.address.ip == address]
        if len({entry.namespace for entry in holders}) > 1 and not address.is_loopback:
            raise Rejected(f"several network namespaces of {host} have the address {address}")
        return next(iter(holders), None)

    def _arrive(self, host: str, address: Address, port: int, hops: int) -> Iterator[NetworkServer]:
        """Yield the servers that may get a request that reaches a host from its network."""
        if refusal := self._guests.get(host):
            raise Rejected(refusal)
        if host not in self._logins and host not in self._guests:
            raise Rejected(f"requests go to {host}, which has no ssh login")
        interface = self._interface(host, address)
        if interface is not None and interface.namespace != HOST_NAMESPACE:
            yield from self._deliver(host, address, port, hops)  # macvlan bypasses the host's rules
            return
        if interface is not None and interface.device == "kube-ipvs0":
            raise Rejected(f"{host} forwards requests with IPVS, which cannot be followed")
        entry = interface or self._interface(host, self._machines[host])
        packet = FirewallPacket(
            hook="prerouting",
            protocol="udp",
            # The network's own address stands for any client in it.
            source=interface.address.network.network_address if interface else address,
            destination=address,
            source_port=_CLIENT_PORT,
            port=port,
            incoming=entry.device if entry else "",
            is_for_host=interface is not None or address == self._machines[host],
        )
        try:
            destinations = possible_destinations(self._network(host).rules, packet)
        except ValueError as error:
            raise Rejected(f"a request reaches {host}, but {error}") from None
        if len(destinations) > 1 and not packet.is_for_host:
            destinations.discard((address, port))  # a load balancer's random choice is exhaustive
        for destination in destinations:
            yield from self._deliver(host, *destination, hops)

    def _deliver(
        self, host: str, address: Address, port: int, hops: int
    ) -> Iterator[NetworkServer]:
        """Yield the servers that may get a request after a host's rules have been applied."""
        if hops > _MAX_HOPS:
            raise Rejected(f"requests to {address} are forwarded in a loop")
        machine = self._machine_at(address, host)
        interface = self._interface(host, address)
        if machine not in (None, host) or (machine is None and interface is None):
            other = machine or self._find_holder(address, host)
            yield from self._arrive(other, address, port, hops + 1)
            return
        # A host that is reached through NAT lacks its declared address.
        namespace, device = (
            (interface.namespace, interface.device) if interface else (HOST_NAMESPACE, "")
        )
        listeners = receivers(self._listeners(host, namespace), address, port, device)
        yield from self._identify(host, namespace, listeners, hops)

    def _find_holder(self, address: Address, sender: str) -> str:
        """Return the host that has an undeclared address, such as a virtual one or a pod's."""
        holders = [host for host in self._logins if self._interface(host, address)]
        if len(holders) != 1:
            raise Rejected(
                f"requests go to {address}, which is neither on {sender} nor on exactly one other "
                "declared machine with an ssh login"
            )
        return holders[0]

    def _identify(
        self, host: str, namespace: str, listeners: Collection[UdpListener], hops: int
    ) -> Iterator[NetworkServer]:
        """Yield the servers to which the processes of a socket belong."""
        # With socket activation, systemd holds the socket too.
        processes = [
            listener
            for listener in listeners
            if listener.pid != "1" and not names.matches(_RELAYS, [listener.program])
        ]
        if listeners and not processes:
            programs = ", ".join(sorted({listener.program for listener in listeners}))
            raise Rejected(
                f"on {host}, only {programs} holds the port, on behalf of another process"
            )
        pids = frozenset(listener.pid for listener in processes)
        ports = {other.port for other in self._listeners(host, namespace) if other.pid in pids}
        for listener in processes:
            if listener.proxies_to is not None:
                yield from self._deliver(host, *listener.proxies_to, hops + 1)
            else:
                server = self._owner_of(host, listener)
                yield replace(server, pids=pids, serves_dhcp=PORTS["dhcp"] in ports)

    def _owner_of(self, host: str, listener: UdpListener) -> NetworkServer:
        if listener.manager == cgroups.POD:
            pod = read_pod_container(self._runner, host, listener.cgroup)
            return NetworkServer(ServiceTarget(host, pod.qualified_name, "pod"), pod)
        process = f"{listener.program} (PID {listener.pid} on {host})"
        if listener.manager == cgroups.GUEST:
            raise Rejected(f"{process} runs in a guest; declare that guest as the server's `host:`")
        services = self._services(host)
        owner = next(
            (service for service in services.running if listener.pid in service.pids), None
        )
        if owner is None or listener.manager == cgroups.USER:
            raise Rejected(f"{process} belongs to no system service, and to no container of root")
        if owner.controller:
            raise Rejected(f"{process} is controlled by {owner.controller}")
        return NetworkServer(services.by_key[owner.runner or owner.key].target_on(host))


def _only_server(servers: Collection[NetworkServer], place: str, port: int) -> NetworkServer:
    if not servers:
        raise Rejected(f"nothing listens on UDP port {port} of {place}")
    if len(servers) > 1:
        raise Rejected(f"several servers may answer: {', '.join(sorted(map(str, servers)))}")
    return next(iter(servers))
