"""Require evidence about the clients of a NAS drill that have no declared mount."""

from collections.abc import Iterator, Mapping

from blackstart.drills.engine.measurements.base import Measurement
from blackstart.drills.faults.nas_clients import is_confirmed_at_server
from blackstart.errors import Refusal
from blackstart.model.outages.share_clients import share_clients
from blackstart.model.site.inventory import Inventory
from blackstart.observe.hoststate.model import HostState
lazy from blackstart.observe.hoststate.kubernetes.views import clusters_in

NO_EVIDENCE = (
    "nas-clients: the drill could not show whether {clients} recovers, because a ping does not "
    "depend on a share; declare a login, a service with `host:` that uses the share, or "
    "`k3s.kubeconfig`"
)
NO_PODS = (
    "nas-clients: the drill could not show whether the pods on {client} recover, because it sees "
    "no ready pod with a volume there; start one, and install Python 3.9 on {client} or declare "
    "`k3s.kubeconfig`"
)


class ShareClientCoverage(Measurement):
    """Names what stands for each client's recovery, and refuses the drill if nothing does."""

    def after_baselines(self) -> None:
        """Raise ``Refusal`` unless the drill can judge at least one client."""
        inventory = self.site.inventory
        for plan in self.drill.plans:
            if not (plan.pod_servers or is_confirmed_at_server(inventory, plan)):
                continue
            clients = share_clients(plan.blast_radius)
            if self.site.simulated:
                self.log.notice(f"the simulation assumes these NAS clients: {', '.join(clients)}")
                continue
            baselines = self.drill.hosts.baselines
            if plan.pod_servers and not _runs_pods_with_volumes(inventory, plan.target, baselines):
                raise Refusal([NO_PODS.format(client=plan.target)])
            evidence = {
                client: ", ".join(describe_evidence(inventory, client, baselines))
                for client in clients
            }
            if not any(evidence.values()):
                raise Refusal([NO_EVIDENCE.format(clients=" or ".join(clients))])
            for client, text in evidence.items():
                self.log.notice(f"the NAS client {client} is judged by {text or 'its ping alone'}")


def describe_evidence(
    inventory: Inventory, client: str, baselines: Mapping[str, HostState]
) -> Iterator[str]:
    """Yield each kind of evidence that would show that a client has not recovered."""
    if client in baselines:
        yield "its state"
    if _runs_pods_with_volumes(inventory, client, baselines):
        yield "its pods"
    if any(guest.running for guest in inventory.guests_of(client).values()):
        yield "its guests"
    if any(service.host == client for service in inventory.services.values()):
        yield "its declared services"


def _runs_pods_with_volumes(
    inventory: Inventory, client: str, baselines: Mapping[str, HostState]
) -> bool:
    """Return whether a compared pod on a client has a volume that is not a local directory."""
    address = str((inventory.nodes.get(client) or inventory.guests[client]).address)
    for cluster in clusters_in(*baselines.values()):
        nodes = {name for name, node in cluster.nodes.items() if address in node.addresses}
        if client in baselines and cluster is baselines[client].kubernetes.value:
            nodes.add(cluster.node)  # its kubelet may use another address than the inventory
        pods = (pod for _, pod in cluster.pods() if pod.node in nodes and pod.is_ready)
        containers = (container for pod in pods for container in pod.containers.values())
        if any("" in container.volumes.values() for container in containers):
            return True
    return False
