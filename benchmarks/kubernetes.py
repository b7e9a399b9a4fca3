"""Measure how the read of a Kubernetes cluster grows with its pods, beside ``kubectl get``.

It needs ``kubectl``, ``kube-apiserver`` and ``etcd`` on ``PATH``. There is no kubelet, so the time
is that of the probe, the choice of requests and the comparison, without the containers' own reads.
"""

import json
import ssl
import sys
import tempfile
import time
from contextlib import closing
from http.client import HTTPSConnection
from pathlib import Path
from statistics import median
from typing import Any

import results

sys.path.insert(0, str(Path(__file__).parents[1]))

from blackstart.observe.hoststate.comparing.compare import compare
from blackstart.observe.hoststate.kubernetes.probe import api, main
from blackstart.observe.hoststate.model import HostState
from blackstart.observe.hoststate.reading.kubernetes_node import describe_node
from tests.support.vendors.k3s_apiserver import ADMIN_TOKEN, ControlPlane, control_plane

SIZES, REPLICAS = (50, 500), 2
ROUNDS = 1 if results.SHORT else 9
KINDS = "nodes,pods,services,deployments,statefulsets,daemonsets,ingresses"


class CountingApi(api.KubernetesApiConnection):
    """A client that counts its requests."""

    requests = 0

    def text(self, path: str, accept: str = "*/*", **query: object) -> str:
        """Send a request."""
        self.requests += 1
        return super().text(path, accept, **query)


def add_applications(plane: ControlPlane, numbers: range) -> None:
    """Create a Deployment, ready pods, a Service, an Ingress and a Secret for each number."""
    context = ssl.create_default_context(cafile=plane.authority.ca)
    headers = {"Authorization": f"Bearer {ADMIN_TOKEN}", "Content-Type": "application/json"}
    with closing(HTTPSConnection("127.0.0.1", plane.port, timeout=60, context=context)) as server:

        def send(method: str, path: str, document: dict[str, Any]) -> dict[str, Any]:
            server.request(method, path, json.dumps(document), headers)
            response = server.getresponse()
            reply: dict[str, Any] = json.load(response)
            assert response.status < 300, reply
            return reply

        def create(group: str, resource: str, name: str, **fields: Any) -> dict[str, Any]:
            metadata = {"name": name, **fields.pop("metadata", {})}
            path = f"/{group}/namespaces/default/{resource}"
            return send("POST", path, {"metadata": metadata, **fields})

        for name in (f"app{number}" for number in numbers):
            labels = {"app": name, "pod-template-hash": "a"}
            container = {"name": name, "image": "app:1", "envFrom": [{"secretRef": {"name": name}}]}
            template = {"metadata": {"labels": labels}, "spec": {"containers": [container]}}
            spec = {"replicas": REPLICAS, "selector": {"matchLabels": labels}, "template": template}
            create("apis/apps/v1", "deployments", name, spec=spec)
            create("api/v1", "secrets", name, stringData={"password": name})
            create("api/v1", "services", name, spec={"selector": labels, "ports": [{"port": 80}]})
            backend = {"service": {"name": name, "port": {"number": 80}}}
            paths = [{"path": "/", "pathType": "Prefix", "backend": backend}]
            rules = [{"host": f"{name}.lan", "http": {"paths": paths}}]
            create("apis/networking.k8s.io/v1", "ingresses", name, spec={"rules": rules})
            owner = {"apiVersion": "apps/v1", "kind": "ReplicaSet", "name": f"{name}-a", "uid": "1"}
            metadata = {"labels": labels, "ownerReferences": [owner | {"controller": True}]}
            for pod_name in (f"{name}-{replica}" for replica in range(REPLICAS)):
                spec = {"nodeName": "other", "containers": [container]}
                pod = create("api/v1", "pods", pod_name, metadata=metadata, spec=spec)
                pod["status"]["conditions"] = [{"type": "Ready", "status": "True"}]
                send("PUT", f"/api/v1/namespaces/default/pods/{pod_name}/status", pod)


def read_and_compare(plane: ControlPlane, pods: int) -> int:
    """Read the cluster as a baseline does, compare it with itself, and return the requests."""
    with closing(CountingApi(api.Kubeconfig(str(plane.directory / "admin.yaml")), 60)) as client:
        report = main.KubernetesClusterReader(client, api.DISTRIBUTIONS[0], is_server=True).read(
            with_risks=True
        )
    state = HostState(**describe_node(report, HostState(), None).parts)
    assert compare(state, state).compared["workload"] == pods // REPLICAS
    return client.requests


def measure() -> None:
    """Measure both sizes, and store the result."""
    figures: dict[str, list[float]] = {}
    requests, present = {}, 0
    with tempfile.TemporaryDirectory() as directory, control_plane(Path(directory)) as plane:
        plane.kubectl("create", "serviceaccount", "default")
        for pods in SIZES:
            add_applications(plane, range(present, pods // REPLICAS))
            present = pods // REPLICAS
            for _ in range(ROUNDS):
                began = time.perf_counter()
                requests[str(pods)] = read_and_compare(plane, pods)
                between = time.perf_counter()
                plane.kubectl("get", KINDS, "--all-namespaces", "--output=json")
                figures.setdefault(f"{pods} pods, s", []).append(between - began)
                figures.setdefault(f"kubectl, {pods} pods, s", []).append(
                    time.perf_counter() - between
                )
    medians = {name: round(median(seconds), 3) for name, seconds in figures.items()}
    results.keep(
        "kubernetes", {"medians": medians, "requests": requests, "rounds": ROUNDS}, figures
    )


if __name__ == "__main__":
    measure()
