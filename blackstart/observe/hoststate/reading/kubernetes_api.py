"""Read a cluster from this computer, with the credentials in the inventory's ``k3s:`` section.

The probe's own code lists the objects. The result is the state of a host named ``KUBERNETES``,
which is compared like any other.
"""

import hashlib
import time
from collections.abc import Collection, Iterator, Mapping
from dataclasses import dataclass, field

from blackstart.drivers.base import CommandRunner
from blackstart.drivers.k3s import K3sClient
from blackstart.errors import DriverError, Rejected, Unreachable
from blackstart.model.outages.subjects import behind_jump_hosts
from blackstart.model.site.inventory import Inventory
from blackstart.model.snapshots.k3s_facts import KUBERNETES
from blackstart.model.values.observed import Observed
from blackstart.observe.hoststate.kubernetes.entry_points import (
    CLUSTER_DNS,
    KubernetesNetwork,
    PodNetworkEndpoint,
    find_entry_points,
    unrequested_routes,
)
from blackstart.observe.hoststate.kubernetes.heartbeats import KubeletHeartbeats, mark_stale_pods
from blackstart.observe.hoststate.kubernetes.model import KubernetesState
from blackstart.observe.hoststate.kubernetes.probe.api import (
    KubernetesApi,
    KubernetesAuthError,
    KubernetesDistribution,
)
from blackstart.observe.hoststate.kubernetes.probe.main import KubernetesClusterReader
from blackstart.observe.hoststate.model import (
    HostState,
    ResourceServedByDaemon,
    ServiceProbeExchange,
    ServiceProbeReply,
    ServiceProbeRequest,
    StateReadError,
)
from blackstart.observe.hoststate.reading.host_reader import HostStateReader
from blackstart.observe.hoststate.reading.kubernetes_node import SOURCE, follow_question
from blackstart.observe.hoststate.reading.kubernetes_requests import ClusterClient, Exchanges
from blackstart.observe.hoststate.subjects.answers import is_comparable

_ANY_DISTRIBUTION = KubernetesDistribution("Kubernetes", "", "", "kubectl")
_COREDNS = "/api/v1/namespaces/kube-system/configmaps/coredns"
_GAPS = dict.fromkeys(
    ("the answers of the cluster's DNS", "ClusterIP Services", "the pod network", "pods' data"),
    "they can be read only with a login on a node",
)


class MissingPermissions(Rejected):
    """The inventory's credentials are valid, but may not list everything that is compared."""


@dataclass
class _InventoryApi(KubernetesApi):
    """Gives the probe the inventory's client in place of a connection on a node."""

    client: K3sClient

    def text(self, path: str, accept: str = "*/*", **query: object) -> str:  # noqa: ARG002
        try:
            return self.client.get(path, query)
        except PermissionError as error:
            raise KubernetesAuthError(str(error)) from None
        except DriverError as error:
            raise OSError(str(error)) from None


@dataclass(kw_only=True)
class ClusterStateReader(HostStateReader):
    """Reads a cluster's workloads, entry points and DNS. It sends only GET requests to the API."""

    api: KubernetesApi
    client: ClusterClient
    server_addresses: Collection[str]
    heartbeats: KubeletHeartbeats = field(init=False)

    def __post_init__(self) -> None:
        self.heartbeats = KubeletHeartbeats(self.api)

    def _read(
        self,
        baseline: HostState | None,
        earlier: HostState | None,  # noqa: ARG002
        held: Mapping[str, ServiceProbeExchange],
    ) -> HostState:
        try:
            return self._read_cluster(baseline, held)
        except (OSError, ValueError, LookupError) as error:
            is_malformed = not isinstance(error, OSError)
            reason = "the API's response is malformed" if is_malformed else str(error)
            if baseline is None and isinstance(error, KubernetesAuthError):
                remedy = "apply the role in docs/how-to/kubernetes.md"
                raise MissingPermissions(f"{reason}; {remedy}") from None
            if baseline is None:
                raise Unreachable(reason) from None
        # Clients need no API server, so the published addresses still get their requests.
        return HostState(
            workloads=StateReadError(reason).as_part(SOURCE),
            answers=Observed(source=SOURCE, value=self._repeat(_answered(baseline), held)),
            taken_at=int(time.time()),
        )

    def _read_cluster(
        self, baseline: HostState | None, held: Mapping[str, ServiceProbeExchange]
    ) -> HostState:
        before = baseline.kubernetes.value if baseline else None
        silent_nodes = self.heartbeats.find_silent(before) if before else ()
        taken_at = int(time.time())
        probe = KubernetesClusterReader(self.api, _ANY_DISTRIBUTION, is_server=True, on_node=False)
        report = probe.read(with_risks=False)
        cluster = KubernetesState(**report["cluster"])
        network = KubernetesNetwork(**report["network"])
        if before is not None:
            cluster = mark_stale_pods(before, cluster)
        entries = find_entry_points(cluster, network)
        dns = dict(self._describe_dns(cluster, network, entries.get(CLUSTER_DNS)))
        failures = {
            f"the pods on the node {name}": "its kubelet has not reported since the fault"
            for name in silent_nodes
            if name in cluster.nodes and cluster.nodes[name].is_ready
        }
        if baseline is None:
            self.heartbeats.read()  # a missing permission must show before the fault
            answers = self.client.survey(entries.values(), self._request_s)
        else:
            answers = self._follow(baseline, cluster, entries, held)
            failures |= {
                exchange.question.endpoint: exchange.answer.skipped
                for exchange in answers.values()
                if exchange.answer.skipped
            }
        return HostState(
            kubernetes=Observed(source=SOURCE, value=cluster),
            workloads=Observed(source=SOURCE, value=cluster.counts),
            answers=Observed(source=SOURCE, value=answers),
            daemons=Observed(source=SOURCE, value=dns),
            gaps=_GAPS | unrequested_routes(network, entries),
            failures=failures,
            taken_at=taken_at,
        )

    def _describe_dns(
        self, cluster: KubernetesState, network: KubernetesNetwork, dns: PodNetworkEndpoint | None
    ) -> Iterator[tuple[str, ResourceServedByDaemon]]:
        """Yield what the API shows of the cluster's DNS, whose address only pods can reach."""
        if dns is None:
            return
        resource = ResourceServedByDaemon(owner=dns.owner)
        ready = {pod.uid for _, pod in cluster.pods() if pod.is_ready}
        for service in network.services.values():
            if service.cluster_address in dns.addresses and ready.intersection(service.pods):
                yield f"a ready pod behind {CLUSTER_DNS} at {service.cluster_address}", resource
        if corefile := self.api.get(_COREDNS).get("data", {}).get("Corefile"):
            digest = hashlib.sha256(" ".join(corefile.split()).encode()).hexdigest()[:8]
            yield f"the earlier Corefile of the ConfigMap coredns (digest {digest})", resource

    def _follow(
        self,
        baseline: HostState,
        cluster: KubernetesState,
        entries: Mapping[str, PodNetworkEndpoint],
        held: Mapping[str, ServiceProbeExchange],
    ) -> Exchanges:
        """Repeat the baseline's questions at the present addresses of their entry points."""
        questions = []
        unsent = {}
        for question in _answered(baseline):
            followed = follow_question(question, entries.get(question.endpoint), cluster)
            if isinstance(followed, ServiceProbeReply):
                unsent[question.id] = ServiceProbeExchange(question=question, answer=followed)
            else:
                questions.append(followed)
        return self._repeat(questions, held) | unsent

    def _repeat(
        self, questions: list[ServiceProbeRequest], held: Mapping[str, ServiceProbeExchange]
    ) -> Exchanges:
        exchanges = self.client.repeat(questions, held, self._request_s)
        self._refused = {key: entry for key, entry in exchanges.items() if entry.answer.refused}
        return exchanges


def _answered(baseline: HostState) -> list[ServiceProbeRequest]:
    exchanges = (baseline.answers.value or {}).values()
    return [exchange.question for exchange in exchanges if is_comparable(exchange.answer)]


def cluster_reader(
    inventory: Inventory, runner: CommandRunner, client: K3sClient
) -> ClusterStateReader:
    """Return the reader of the cluster that the inventory declares."""
    machines = (inventory.guests | inventory.nodes).values()
    addresses = {str(machine.address) for machine in machines} - behind_jump_hosts(inventory).keys()
    servers = {address for address, _ in client.servers.values()}
    return ClusterStateReader(
        runner,
        KUBERNETES,
        api=_InventoryApi(client),
        client=ClusterClient(addresses | servers, inventory.compare),
        server_addresses=servers,
    )
