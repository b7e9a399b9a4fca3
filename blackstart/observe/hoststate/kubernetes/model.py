"""The records of a Kubernetes cluster, as one of its nodes sees it.

Messages and log lines are for a finding to quote, and are never stored.
"""

from collections.abc import Iterator

from pydantic import Field

from blackstart.model.results.fixes import Fix
from blackstart.model.values.observed import Record
lazy from blackstart.model.repairs.workloads import kubectl_needs_root, restart_workload

ENGINE = "kubernetes"
"""The engine of a pod's container in a host's state."""


def is_platform(workload: str) -> bool:
    """Return whether a workload is part of the cluster itself, such as its network plugin.

    Like a container engine, it acts for others, so its files and connections are not its own.
    """
    namespace, kind, _ = workload.split("/")
    is_system = namespace.endswith("-system") or namespace in ("kube-flannel", "tigera-operator")
    return is_system and kind not in ("deployment", "statefulset")


class ContainerPort(Record):
    """A container's port. ``scheme`` is that of the kubelet's HTTP probe, if it sends one."""

    name: str = ""
    host_port: int = 0
    host_address: str = ""
    scheme: str = ""


class PodContainer(Record):
    """A container of a pod.

    Attributes:
        logs: The directory of its logs on its node.
        volumes: The mount points that hold data, each with its declared path on the node.
        disposable: The other mount points, such as an ``emptyDir`` or a ConfigMap.
        is_image_missing: Whether its node lists its images, and this one is not among them.
    """

    id: str = ""
    image: str
    image_id: str = ""
    pull_policy: str = ""
    restarts: int = 0
    age_s: int | None = None
    logs: str = ""
    volumes: dict[str, str] = {}
    disposable: tuple[str, ...] = ()
    ports: dict[str, ContainerPort] = {}
    is_image_missing: bool = False


class Pod(Record):
    """A pod, with its containers by their stable keys, ``NAMESPACE/OWNER/CONTAINER``.

    Attributes:
        has_ended: Whether it has reached a phase from which the kubelet never starts it again.
        ready_s: For how long it has been ready.
        is_probed: Whether it has a readiness probe, without which it is ready as soon as it runs.
        is_restarted: Whether its restart policy is ``Always``.
        reason: Why it is not ready, such as ``ImagePullBackOff``; ``faulty`` names the container.
        missing: What it needs for another start, and what does not exist any more.
    """

    name: str
    uid: str = ""
    node: str = ""
    address: str = ""
    host_network: bool = False
    is_ready: bool = False
    has_ended: bool = False
    ready_s: int | None = None
    is_probed: bool = False
    is_restarted: bool = True
    reason: str = ""
    faulty: str = ""
    detail: str = Field(default="", exclude=True, repr=False)
    log: str = Field(default="", exclude=True, repr=False)
    missing: tuple[str, ...] = ()
    containers: dict[str, PodContainer]

    @property
    def main_key(self) -> str:
        """The key of its first container, which stands for the pod in recovery times."""
        return next(iter(self.containers))

    @property
    def age_s(self) -> int | None:
        """For how long all its containers have been running."""
        ages = [own.age_s for own in self.containers.values() if own.age_s is not None]
        return min(ages) if len(ages) == len(self.containers) else None

    @property
    def restarts(self) -> int:
        """The restarts of the container that has had the most."""
        return max(container.restarts for container in self.containers.values())


class KubernetesWorkload(Record):
    """A controller with its pods, the oldest first, or a pod that has no controller.

    Attributes:
        wanted: Its number of replicas, if its controller was read.
        is_job: Whether it is meant to end.
        is_served: Whether a Service selects its pods.
        is_packaged: Whether the distribution creates and removes it.
    """

    wanted: int | None = None
    pods: tuple[Pod, ...] = ()
    is_job: bool = False
    is_served: bool = False
    is_autoscaled: bool = False
    is_packaged: bool = False
    detail: str = Field(default="", exclude=True, repr=False)

    @property
    def ready_pods(self) -> list[Pod]:
        """Its pods that are ready."""
        return [pod for pod in self.pods if pod.is_ready]


class KubernetesNodeState(Record):
    """A node of the cluster."""

    is_ready: bool
    is_cordoned: bool = False
    addresses: tuple[str, ...] = ()
    boot_id: str = Field(default="", exclude=True, repr=False)
    detail: str = Field(default="", exclude=True, repr=False)


class K3sManifestDrift(Record):
    """An ``item`` that differs from the ``manifest`` which k3s applies at its next start."""

    item: str
    manifest: str

    @property
    def remedy(self) -> str:
        """Where to make the change so that k3s keeps it."""
        if self.manifest in self.item:
            return "move the change to a HelmChartConfig or a manifest of your own"
        if self.manifest.endswith("/coredns.yaml"):
            return "move the change to a ConfigMap named coredns-custom in kube-system"
        return f"move the change to a manifest of your own, or to {self.manifest} if it is yours"


class KubernetesState(Record):
    """A cluster. A server sees all of it, and an agent only its own ``node`` and that node's pods.

    A cluster that is read from this computer has no ``node``, and all its pods count as local.

    Attributes:
        id: Changes if the cluster's datastore is replaced.
        kubectl: The command with which root runs kubectl on a server.
        unit: The systemd service of the kubelet.
        host_names: The host's present and its next name, unless a setting names the node.
        tunnels: The interfaces of the pod network that lead to other nodes.
        workloads: By ``NAMESPACE/KIND/NAME``.
    """

    id: str = ""
    kubectl: str = "kubectl"
    unit: str = ""
    is_server: bool = True
    node: str
    host_names: tuple[str, ...] = ()
    tunnels: tuple[str, ...] = ()
    nodes: dict[str, KubernetesNodeState] = {}
    workloads: dict[str, KubernetesWorkload] = {}
    edits: tuple[K3sManifestDrift, ...] = ()

    @property
    def counts(self) -> dict[str, tuple[int, int]]:
        """The numbers of ready and of wanted pods of each workload that is not a job."""
        return {
            key: (len(own.ready_pods), len(own.pods) if own.wanted is None else own.wanted)
            for key, own in self.workloads.items()
            if not own.is_job
        }

    def pods(self) -> Iterator[tuple[str, Pod]]:
        """Yield each pod that is not a job's, with the key of its workload."""
        for key, workload in self.workloads.items():
            if not workload.is_job:
                yield from ((key, pod) for pod in workload.pods)

    def local_pods(self) -> Iterator[tuple[str, Pod]]:
        """Yield those of ``pods`` that are on this node, and have not ended."""
        running = ((key, pod) for key, pod in self.pods() if not pod.has_ended)
        return ((key, pod) for key, pod in running if self.node in ("", pod.node))

    def on_server(self, fix: Fix) -> Fix:
        """Return a kubectl command with where to run it. An agent has no credentials for it."""
        return fix if self.is_server else fix.on("a server")

    def command(self, arguments: str) -> Fix:
        """Return a kubectl command that only reads."""
        needs_root = kubectl_needs_root(self.kubectl)
        return self.on_server(Fix.advice("", f"{self.kubectl} {arguments}", needs_root=needs_root))

    def log_command(self, key: str) -> Fix:
        """Return the command that shows the log of a container; nothing if no pod has it."""
        pods = (pod for _, pod in self.pods() if key in pod.containers)
        pod = min(pods, key=lambda pod: (pod.has_ended, pod.node != self.node), default=None)
        if pod is None:
            return Fix.advice("")
        if not self.is_server:
            return Fix.advice("", f"tail -n 50 {pod.containers[key].logs}/*.log")
        namespace, _, container = key.split("/")
        return self.command(f"-n {namespace} logs --tail 50 {pod.name} -c {container}")

    def restart_command(self, key: str) -> Fix:
        """Return the command that restarts the pods of a container's workload."""
        workload = next((name for name, pod in self.pods() if key in pod.containers), "")
        namespace, _, name = workload.partition("/")
        if not name.startswith(("deployment/", "statefulset/", "daemonset/")):
            return self.log_command(key)  # deleting its pod might be for good
        return self.on_server(restart_workload(self.kubectl, namespace, name))
