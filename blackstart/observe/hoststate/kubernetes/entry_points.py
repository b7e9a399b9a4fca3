"""Find the addresses at which clients reach a cluster's pods, and choose a request for each.

A port gets a request only if its protocol is declared, or if the agent identifies the process
behind it. No host name is ever resolved.
"""

import re
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from functools import cached_property
from typing import NamedTuple

from blackstart.model.values.observed import Record
from blackstart.observe.hoststate.agent.actions import mark_action
from blackstart.observe.hoststate.agent.json_types import Question
from blackstart.observe.hoststate.kubernetes.model import ContainerPort, KubernetesState, Pod

POD_NETWORK = "the pod network to "
"""Begins the name of the entry point that tests the way to another node."""
DELETED = "it does not exist any more"
"""The error of a request to an entry point whose object is gone."""
CLUSTER_DNS = "the cluster's DNS"
_ELSEWHERE = "a pod on another node"
_CONTROLLERS = re.compile(r"traefik|ingress|contour|envoy|kong|caddy|haproxy|apisix|istio")
_DNS_IMAGES = re.compile(r"pi-?hole|adguard|dns|unbound|bind9?\b|blocky|knot")
_SCHEMES = {"http": "http", "web": "http", "https": "https", "websecure": "https"}
_PLAIN_PATH = re.compile(r"/[\w./-]*")
_CLUSTER_NAME = Question(protocol="dns", name="kubernetes.default.svc.cluster.local", path="A")
_ROOT = Question(protocol="dns", name=".", path="NS", upstreams=["its upstream resolver"])


class KubernetesServicePort(Record):
    """A Service's port. ``target`` is the number or the name of its pods' port."""

    name: str = ""
    number: int
    transport: str = "tcp"
    target: str
    node_port: int = 0
    application: str = ""


class KubernetesService(Record):
    """A Service with its load balancer's ``addresses``, and the uids of its ``pods``.

    One that ``is_external`` leads to something other than pods.
    """

    cluster_address: str = ""
    addresses: tuple[str, ...] = ()
    is_node_local: bool = False
    is_external: bool = False
    pods: tuple[str, ...] = ()
    ports: tuple[KubernetesServicePort, ...] = ()


class IngressRoute(Record):
    """A host and path of an Ingress or an HTTPRoute, with the addresses in its status."""

    kind: str = "Ingress"
    host: str
    path: str = "/"
    port: int = 80
    tls: bool = False
    addresses: tuple[str, ...] = ()
    service: str
    service_port: str
    on_demand: bool = False

    @property
    def title(self) -> str:
        """The name of its entry point."""
        return f"the {self.kind} {self.host or '*'}"


class KubernetesNetwork(Record):
    """The Services by ``NAMESPACE/NAME``. An agent has ``peers``: a DNS pod's address by node."""

    services: dict[str, KubernetesService] = {}
    routes: tuple[IngressRoute, ...] = ()
    peers: dict[str, str] = {}


@dataclass(frozen=True)
class PodNetworkEndpoint:
    """A way to reach a pod.

    Attributes:
        name: Identifies it across reads, and names it in a sentence.
        addresses: Those at which it answers now, the preferred one first.
        owner: The container behind it, if one is known.
        target: That container's port, such as ``8080/tcp``.
        questions: The requests for its declared protocol.
        via: The workload or node through which requests pass, as a subject of ``workloads``.
        is_published: Whether clients outside the cluster rely on its address and port.
        is_wanted: Whether a baseline requests it. It does not if another entry point covers it.
    """

    name: str
    addresses: Sequence[str]
    port: int
    owner: str
    target: str = ""
    questions: Sequence[Question] = field(default_factory=tuple)
    upstreams: Sequence[str] = ()
    via: str = ""
    is_published: bool = True
    is_wanted: bool = True


class _ServiceBackendPod(NamedTuple):
    workload: str
    pod: Pod
    container: str
    target: str

    @property
    def port(self) -> ContainerPort:
        return self.pod.containers[self.container].ports.get(self.target, ContainerPort())

    @property
    def image(self) -> str:
        return self.pod.containers[self.container].image


def find_entry_points(
    cluster: KubernetesState, network: KubernetesNetwork
) -> dict[str, PodNetworkEndpoint]:
    """Return the entry points by name."""
    finder = _PodEndpointFinder(cluster, network)
    routes = [*finder.routes()]
    # A proxy's own page says nothing that its routes do not.
    doors = {(address, entry.port) for entry in routes for address in entry.addresses}
    others = (
        replace(entry, is_wanted=False)
        if any((address, entry.port) in doors for address in entry.addresses)
        else entry
        for entry in (*finder.services(), *finder.host_ports())
    )
    return {entry.name: entry for entry in (*routes, *others, *finder.other_nodes())}


def unrequested_routes(
    network: KubernetesNetwork, entries: Mapping[str, PodNetworkEndpoint]
) -> dict[str, str]:
    """Return the reason for each host of a route that gets no request, by the name of its gap."""
    reasons = {}
    for route in network.routes:
        entry, gap = entries.get(route.title), f"the Service {route.service}: {route.title}"
        if entry is None:
            reasons[gap] = "its host or path is a pattern"
        elif not entry.addresses:
            reasons[gap] = "its address is not known"
        elif not entry.is_wanted:
            reasons[gap] = "it runs only on demand" if route.on_demand else "it had no ready pod"
    return reasons


@dataclass
class _PodEndpointFinder:
    cluster: KubernetesState
    network: KubernetesNetwork

    @cached_property
    def _pods(self) -> dict[str, tuple[str, Pod]]:
        return {pod.uid: (key, pod) for key, pod in self.cluster.pods() if not pod.has_ended}

    @cached_property
    def _routed(self) -> set[tuple[str, str]]:
        return {(route.service, route.service_port) for route in self.network.routes}

    def _addresses_of(self, *nodes: str) -> list[str]:
        known = self.cluster.nodes
        return [address for node in nodes if node in known for address in known[node].addresses[:1]]

    def _own_first(self, addresses: Sequence[str]) -> list[str]:
        own = self._addresses_of(self.cluster.node)
        return sorted(addresses, key=lambda address: (":" in address, address not in own))

    def _backends(
        self, service: KubernetesService, port: KubernetesServicePort
    ) -> list[_ServiceBackendPod]:
        """Return the containers behind a Service's port; ready ones on this node come first."""
        backends = []
        for workload, pod in (self._pods[uid] for uid in service.pods if uid in self._pods):
            declared = (
                (key, target)
                for key, container in pod.containers.items()
                for target, own in container.ports.items()
                if port.target in (own.name, target.removesuffix(f"/{port.transport}"))
            )
            found = next(declared, (pod.main_key, f"{port.target}/{port.transport}"))
            backends.append(_ServiceBackendPod(workload, pod, *found))
        node = self.cluster.node
        return sorted(backends, key=lambda own: (not own.pod.is_ready, own.pod.node != node))

    def _entry(
        self, name: str, addresses: Sequence[str], port: int, backends: Sequence[_ServiceBackendPod]
    ) -> PodNetworkEndpoint:
        is_local = bool(backends) and all(own.pod.node == self.cluster.node for own in backends)
        return PodNetworkEndpoint(
            name,
            self._own_first(addresses),
            port,
            owner=f"container {backends[0].container}" if backends else self.cluster.unit,
            target=backends[0].target if backends else "",
            upstreams=() if is_local else (_ELSEWHERE,),
            # A request could start a workload that is scaled to zero.
            is_wanted=bool(backends) and backends[0].pod.is_ready,
        )

    def routes(self) -> Iterator[PodNetworkEndpoint]:
        """Yield an entry point for each host, with its start page or else its shortest path."""
        chosen: dict[tuple[str, str], IngressRoute] = {}
        for route in sorted(self.network.routes, key=lambda route: len(route.path)):
            if _PLAIN_PATH.fullmatch(route.path) and "*" not in route.host:
                chosen.setdefault((route.kind, route.host), route)
        for route in chosen.values():
            service = self.network.services.get(route.service, KubernetesService())
            ports = (
                own for own in service.ports if route.service_port in (own.name, str(own.number))
            )
            backends = [backend for port in ports for backend in self._backends(service, port)]
            addresses, port, via = self._door(route)
            entry = self._entry(route.title, addresses, port, backends)
            yield replace(
                entry,
                owner=entry.owner if backends else f"the Service {route.service}",
                target="",
                questions=[_http(route.host, route.path, tls=route.tls)],
                upstreams=[*entry.upstreams, *mark_action(route.path, ["pod"])],
                via=via,
                is_wanted=(entry.is_wanted or service.is_external) and not route.on_demand,
            )

    def _door(self, route: IngressRoute) -> tuple[Sequence[str], int, str]:
        """Return the addresses and port of the proxy that serves a route, and its workload."""
        doors = self._doors.get(route.port, [])
        if route.addresses:
            known = (own for own in doors if not {*own[0]}.isdisjoint(route.addresses))
            return next(known, (route.addresses, route.port, ""))
        # Of several proxies, nothing shows which one serves a route that has no status.
        return doors[0] if len({via for _, _, via in doors}) == 1 else ((), route.port, "")

    @cached_property
    def _doors(self) -> dict[int, list[tuple[Sequence[str], int, str]]]:
        """Return the ways to reach each proxy, by the port that routes name."""
        doors: dict[int, list[tuple[Sequence[str], int, str]]] = {}
        for service in self.network.services.values():
            for port in (port for port in service.ports if service.addresses or port.node_port):
                for backend in self._backends(service, port)[:1]:
                    if _CONTROLLERS.search(backend.image):
                        addresses = service.addresses or self._addresses_of(backend.pod.node)
                        number = port.number if service.addresses else port.node_port
                        door = addresses, number, backend.workload
                        doors.setdefault(port.number, []).append(door)
        for backends in self._on_host_ports.values():
            if _CONTROLLERS.search(backends[0].image):
                addresses = self._addresses_of(*(own.pod.node for own in backends))
                number = backends[0].port.host_port
                doors.setdefault(number, []).append((addresses, number, backends[0].workload))
        return doors

    def services(self) -> Iterator[PodNetworkEndpoint]:
        """Yield the entry points of each Service. Only its outermost one is wanted."""
        for name, service in self.network.services.items():
            for port in service.ports:
                yield from self._of_service_port(name, service, port)

    def _of_service_port(
        self, name: str, service: KubernetesService, port: KubernetesServicePort
    ) -> Iterator[PodNetworkEndpoint]:
        backends = self._backends(service, port)
        title = f"{name} {port.number}/{port.transport}"
        is_routed = any((name, own) in self._routed for own in (port.name, str(port.number)))
        questions = _declared_questions(backends, port.transport, port.application or port.name)
        questions = questions or ([_http()] if is_routed else [])
        inner = self._entry(
            f"the Service {title}",
            [*filter(None, [service.cluster_address])],
            port.number,
            backends,
        )
        if name.startswith("kube-system/") and (port.number, port.transport) == (53, "udp"):
            yield replace(
                inner,
                name=CLUSTER_DNS,
                owner=inner.owner if backends else CLUSTER_DNS,
                target="",
                questions=[_CLUSTER_NAME, _ROOT],
                is_published=False,
                is_wanted=bool(inner.addresses),
            )
        elif not name.startswith("kube-system/"):
            is_covered = is_routed or bool(port.node_port or service.addresses)
            is_wanted = inner.is_wanted and bool(inner.addresses) and not is_covered
            yield replace(inner, questions=questions, is_published=False, is_wanted=is_wanted)
        outer = replace(inner, questions=questions, addresses=self._own_first(service.addresses))
        yield replace(
            outer,
            name=f"the LoadBalancer {title}",
            is_wanted=outer.is_wanted and bool(service.addresses),
        )
        if port.node_port:
            holders = (own.pod.node for own in backends if own.pod.is_ready)
            is_any_node = self.cluster.node and not service.is_node_local
            nodes = [self.cluster.node] if is_any_node else [*holders]
            yield replace(
                outer,
                name=f"the NodePort of {title}",
                addresses=self._own_first(self._addresses_of(*nodes)),
                port=port.node_port,
                is_wanted=outer.is_wanted and not service.addresses,
            )

    @cached_property
    def _on_host_ports(self) -> dict[str, list[_ServiceBackendPod]]:
        """Return the containers that hold a port of their nodes, by the entry point's name."""
        holders: dict[str, list[_ServiceBackendPod]] = {}
        for workload, pod in self._pods.values():
            for key, container in pod.containers.items():
                for target, port in container.ports.items():
                    # The pods of k3s's load balancer only pass requests on to a Service.
                    if port.host_port and "/daemonset/svclb-" not in workload:
                        name = f"the hostPort {port.host_port}/{target.partition('/')[2]} of {key}"
                        holders.setdefault(name, []).append(
                            _ServiceBackendPod(workload, pod, key, target)
                        )
        return holders

    def host_ports(self) -> Iterator[PodNetworkEndpoint]:
        """Yield each hostPort. The agent finds the listeners of a pod on the host's network."""
        for name, holders in self._on_host_ports.items():
            backends = sorted(holders, key=lambda own: not own.pod.is_ready)
            port, transport = backends[0].port, backends[0].target.partition("/")[2]
            if not backends[0].pod.host_network and port.host_address in ("", "0.0.0.0"):  # noqa: S104
                addresses = self._addresses_of(*(own.pod.node for own in backends))
                entry = self._entry(name, addresses, port.host_port, backends)
                yield replace(entry, questions=_declared_questions(backends, transport, ""))

    def other_nodes(self) -> Iterator[PodNetworkEndpoint]:
        """Yield a port of one ready pod on each other node, to which a connection is harmless."""
        ports = {node: (address, 53) for node, address in self.network.peers.items()}
        for _, pod in self._pods.values():
            if pod.is_ready and not pod.host_network:
                probed = (
                    int(target.partition("/")[0])
                    for container in pod.containers.values()
                    for target, port in container.ports.items()
                    if port.scheme and target[0].isdecimal()
                )
                for number in probed:
                    ports.setdefault(pod.node, (pod.address, number))
        for node, (address, number) in ports.items():
            if node != self.cluster.node:
                yield PodNetworkEndpoint(
                    POD_NETWORK + node,
                    [address],
                    number,
                    self.cluster.unit,
                    questions=[{"protocol": "connect"}],
                    upstreams=[_ELSEWHERE],
                    via=f"node/{node}",
                    is_published=False,
                )


def _http(name: str = "", path: str = "/", *, tls: bool = False) -> Question:
    return {"protocol": "http", "name": name, "path": path, "tls": tls}


def _declared_questions(
    backends: Sequence[_ServiceBackendPod], transport: str, name: str
) -> list[Question]:
    """Return the request for a port whose protocol a probe, an image or a port's name declares."""
    if not backends:
        return []
    backend = backends[0]
    names = [text.partition("-")[0] for text in (name, backend.port.name)]
    if transport == "udp":
        is_dns = "dns" in names or (
            backend.target == "53/udp" and _DNS_IMAGES.search(backend.image)
        )
        return [{"protocol": "dns", "name": "localhost", "path": "A"}] if is_dns else []
    scheme = backend.port.scheme or next((_SCHEMES[own] for own in names if own in _SCHEMES), "")
    return [_http(tls=scheme == "https")] if scheme else []
