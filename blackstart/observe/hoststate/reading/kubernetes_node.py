"""Run the probe on a node, and turn its report into work for the agent."""

from dataclasses import dataclass, field
from ipaddress import ip_address, ip_interface
from typing import Any

from blackstart.drivers.base import CommandRunner
from blackstart.model.values.observed import Observed
from blackstart.observe.hoststate.agent.json_types import (
    EntryPoint,
    OptionalTopics,
    PodContainer,
    Question,
)
from blackstart.observe.hoststate.kubernetes.model import ENGINE, KubernetesState
from blackstart.observe.hoststate.model import (
    HostState,
    ServiceProbeExchange,
    ServiceProbeReply,
    ServiceProbeRequest,
    StateReadError,
)
from blackstart.observe.hoststate.reading.agent_runner import RemoteAgentRunner
from blackstart.pace import paced, timeout_factor
lazy from blackstart.observe.hoststate.kubernetes.entry_points import (
    DELETED,
    POD_NETWORK,
    KubernetesNetwork,
    PodNetworkEndpoint,
    find_entry_points,
    unrequested_routes,
)

PROBE = "blackstart.observe.hoststate.kubernetes.probe"
API_S = paced(20.0)
SOURCE = "the Kubernetes API"
Json = dict[str, Any]


@dataclass(frozen=True)
class KubernetesReadResult:
    """One read of a host's cluster; the default is that of a host which is not a node.

    Attributes:
        parts: What to add to the host's state.
        request: What to add to the agent's request.
        unsent: The earlier questions that have no address any more, each with that as its error.
    """

    parts: Json = field(default_factory=dict)
    request: OptionalTopics = field(default_factory=OptionalTopics)
    unsent: dict[str, ServiceProbeExchange] = field(default_factory=dict)


@dataclass
class KubernetesReader:
    """Reads the cluster of one host."""

    _probe: RemoteAgentRunner = field(default_factory=lambda: RemoteAgentRunner(PROBE))

    def read(
        self,
        runner: CommandRunner,
        host: str,
        state: HostState,
        earlier: list[ServiceProbeRequest] | None,
    ) -> KubernetesReadResult:
        """Read the cluster. ``earlier`` are the baseline's questions, if this read has one."""
        report = self._probe.run(
            runner, host, {"timeout_s": API_S * timeout_factor(host), "risks": earlier is None}
        )
        if not report:
            return KubernetesReadResult()
        if isinstance(report, dict) and "cluster" in report:
            return describe_node(report, state, earlier)
        if isinstance(report, dict):
            report = StateReadError.from_report(report)
        # Clients need no API server, so the published addresses still get their requests.
        entries = [_repeat(question) for question in earlier or () if question.is_published]
        return KubernetesReadResult(
            {"workloads": report.as_part(SOURCE)}, {"entry_points": entries}
        )


def describe_node(
    report: Json, state: HostState, earlier: list[ServiceProbeRequest] | None
) -> KubernetesReadResult:
    """Build the reading from the probe's report."""
    cluster = KubernetesState(**report["cluster"])
    network = KubernetesNetwork(**report["network"])
    entries = find_entry_points(cluster, network)
    unsent: dict[str, ServiceProbeExchange] = {}
    if earlier is None:
        requests = [
            _first_request(entry, state)
            for entry in entries.values()
            if entry.is_wanted and entry.addresses
        ]
    else:
        requests = []
        for question in (question for question in earlier if question.is_entry_point):
            followed = follow_question(question, entries.get(question.endpoint), cluster)
            if isinstance(followed, ServiceProbeReply):
                unsent[question.id] = ServiceProbeExchange(question=question, answer=followed)
            else:
                update = {"exposed_on": _lan_of(followed.address, state)}
                requests.append(_repeat(followed.model_copy(update=update)))
    parts = {
        "kubernetes": Observed[KubernetesState](source=SOURCE, value=cluster),
        "workloads": Observed(source=SOURCE, value=cluster.counts),
    }
    request: OptionalTopics = {"pods": _containers(cluster, network), "entry_points": requests}
    if earlier is None:
        request["unrequested_routes"] = unrequested_routes(network, entries)
    return KubernetesReadResult(parts, request, unsent)


def _first_request(entry: PodNetworkEndpoint, state: HostState) -> EntryPoint:
    shared: Question = {
        "is_entry_point": True,
        "is_published": entry.is_published,
        "via": entry.via,
        "exposed_on": _lan_of(entry.addresses[0], state),
    }
    return {
        "endpoint": entry.name,
        "owner": entry.owner,
        "address": entry.addresses[0],
        "port": entry.port,
        "target": entry.target,
        "shared": shared,
        "questions": [{"upstreams": entry.upstreams, **own} for own in entry.questions],
        "upstreams": entry.upstreams,
    }


def _repeat(question: ServiceProbeRequest) -> EntryPoint:
    return {
        "endpoint": question.endpoint,
        "owner": question.owner,
        "address": question.address,
        "port": question.port,
        "target": "",
        "shared": {},
        "questions": [question.as_question()],
    }


def follow_question(
    question: ServiceProbeRequest, entry: PodNetworkEndpoint | None, cluster: KubernetesState
) -> ServiceProbeRequest | ServiceProbeReply:
    """Return an earlier question with its present address, or the answer if it has none."""
    if entry is None:
        no_target = ServiceProbeReply(skipped="that node has no ready pod with a known port")
        return (
            no_target
            if question.endpoint.startswith(POD_NETWORK)
            else ServiceProbeReply(error=DELETED)
        )
    if question.is_published and entry.port != question.port:
        return ServiceProbeReply(error=f"its port has changed to {entry.port}")
    of_nodes = {address for node in cluster.nodes.values() for address in node.addresses}
    if question.address in entry.addresses or (
        question.address in of_nodes and not entry.addresses
    ):
        return question.model_copy(update={"port": entry.port})
    if not entry.addresses:
        return ServiceProbeReply(error="it has no address")
    if question.is_published and of_nodes.isdisjoint((question.address, entry.addresses[0])):
        return ServiceProbeReply(error=f"its address has changed to {entry.addresses[0]}")
    return question.model_copy(update={"address": entry.addresses[0], "port": entry.port})


def _lan_of(address: str, state: HostState) -> str:
    """Return the network of the host's uplink that has an address, or nothing."""
    interfaces = map(ip_interface, state.addresses.value or ())
    networks = (own.network for own in interfaces if str(own.ip) in state.uplink_addresses)
    return next((str(network) for network in networks if ip_address(address) in network), "")


def _containers(cluster: KubernetesState, network: KubernetesNetwork) -> dict[str, PodContainer]:
    """Describe this node's containers for the agent. The oldest replica stands for the others."""
    aliases: dict[str, list[str]] = {}
    for service in network.services.values():
        for uid in service.pods if service.cluster_address else ():
            aliases.setdefault(uid, []).append(service.cluster_address)
    containers: dict[str, PodContainer] = {}
    pods = sorted((pod for _, pod in cluster.local_pods()), key=lambda pod: not pod.is_ready)
    for pod in pods:
        own = [] if pod.host_network else [*filter(None, [pod.address])]
        for key, container in pod.containers.items():
            first = PodContainer(
                id=container.id,
                engine=ENGINE,
                name=key,
                image=container.image,
                addresses={},
                volumes=container.volumes,
                disposable=container.disposable,
                logs=container.logs,
            )
            addresses = containers.setdefault(key, first)["addresses"]
            addresses |= dict.fromkeys((*own, *aliases.get(pod.uid, ())), "")
    return containers
