"""Recognise outdated statuses, which the API keeps for a while after a node has gone down.

A Node stays Ready for most of a minute without its kubelet. Its pods stay ready until the next
kubelet has inspected them.
"""

from dataclasses import dataclass, field

from blackstart.drivers.time import Deadline, SystemClock, poll_until
from blackstart.observe.hoststate.kubernetes.model import KubernetesState, Pod
from blackstart.observe.hoststate.kubernetes.probe.api import KubernetesApi
from blackstart.pace import paced

RENEWAL_S = paced(15.0)
"""The timeout for a renewal of a node's Lease, which a kubelet makes every ten seconds."""
POLL_S = 1.0
_LEASES = "/apis/coordination.k8s.io/v1/namespaces/kube-node-lease/leases"


@dataclass
class KubeletHeartbeats:
    """Finds the nodes whose kubelets have not reported since the first read after a baseline."""

    api: KubernetesApi
    _baseline: KubernetesState | None = None
    _first: dict[str, str] = field(default_factory=dict)

    def read(self) -> dict[str, str]:
        """Return the latest renewal time of each node's Lease. Raises ``OSError``."""
        leases = self.api.items(_LEASES)
        return {lease["metadata"]["name"]: lease["spec"].get("renewTime", "") for lease in leases}

    def find_silent(self, baseline: KubernetesState) -> list[str]:
        """Return the silent nodes. The first call waits for a renewal. Raises ``OSError``."""
        timeout_s = 0.0
        if baseline is not self._baseline:
            self._first = self.read()
            self._baseline = baseline
            timeout_s = RENEWAL_S
        awaited = [name for name, node in baseline.nodes.items() if node.is_ready]

        def read_silent() -> list[str]:
            unchanged = dict(self.read().items() & self._first.items())
            return [name for name in awaited if name in unchanged]

        deadline = Deadline.after(SystemClock(), timeout_s)
        return poll_until(deadline, read_silent, lambda silent: not silent, poll_s=POLL_S)


def mark_stale_pods(before: KubernetesState, now: KubernetesState) -> KubernetesState:
    """Mark a pod as not ready if its status lists a container from its node's previous boot."""
    rebooted = {
        name
        for name, node in before.nodes.items()
        if name in now.nodes and node.boot_id not in ("", now.nodes[name].boot_id)
    }
    ended = {
        container.id
        for _, pod in before.pods()
        if pod.node in rebooted
        for container in pod.containers.values()
    }

    def corrected(pod: Pod) -> Pod:
        if pod.is_ready and any(container.id in ended for container in pod.containers.values()):
            return pod.model_copy(update={"is_ready": False, "ready_s": None, "reason": "starting"})
        return pod

    workloads = {
        key: workload.model_copy(update={"pods": tuple(map(corrected, workload.pods))})
        for key, workload in now.workloads.items()
    }
    return now.model_copy(update={"workloads": workloads})
