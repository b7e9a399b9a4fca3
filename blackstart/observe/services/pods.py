"""Identify the container of a Kubernetes pod with crictl, on its node."""

import json
import re
import shlex
from typing import Any, NamedTuple

from blackstart.drivers.base import CommandRunner
from blackstart.errors import Rejected
from blackstart.pace import paced

CRICTL = 'env PATH="$PATH:/usr/local/bin" crictl --timeout 30s'
POD_UID = "io.kubernetes.pod.uid"
CONTAINER_NAME = "io.kubernetes.container.name"
_READ_S = paced(45.0)
_GRACE_PERIOD = "io.kubernetes.pod.terminationGracePeriod"
_CONTROLLER_LABELS = frozenset({"pod-template-hash", "controller-revision-hash"})
"""The labels of Deployments, DaemonSets and StatefulSets, whose restart policy must be Always."""


class PodContainer(NamedTuple):
    """A running container of a pod. ``grace_s`` is the time that it may take to stop."""

    id: str
    name: str
    namespace: str
    pod: str
    pod_uid: str
    grace_s: int
    is_always_restarted: bool

    @property
    def qualified_name(self) -> str:
        """The name that the container keeps when its pod is replaced."""
        return f"{self.name}.{self.namespace}"


def read_pod_container(runner: CommandRunner, host: str, cgroup: str) -> PodContainer:
    """Return the container to which a cgroup belongs. Raises ``DriverError``."""

    def query(*arguments: str) -> Any:
        result = runner.run(host, f"{CRICTL} {shlex.join(arguments)} -o json", timeout_s=_READ_S)
        if not result.ok:
            error = result.describe_failure()
            raise Rejected(f"it runs in a pod on {host}, where `crictl ps` must work: {error}")
        return json.loads(result.stdout)

    try:
        container_id = re.findall(r"[0-9a-f]{64}", cgroup)[-1]
        (container,) = query("ps", "--id", container_id)["containers"]
        (pod,) = query("pods", "--id", container["podSandboxId"])["items"]
        labels = container["labels"]
        return PodContainer(
            id=container_id,
            name=labels[CONTAINER_NAME],
            namespace=labels["io.kubernetes.pod.namespace"],
            pod=labels["io.kubernetes.pod.name"],
            pod_uid=labels[POD_UID],
            grace_s=int(container["annotations"].get(_GRACE_PERIOD, 30)),
            is_always_restarted=not _CONTROLLER_LABELS.isdisjoint(pod["labels"]),
        )
    except LookupError, TypeError, ValueError:
        raise Rejected(f"it runs in a pod on {host} that crictl does not list") from None
