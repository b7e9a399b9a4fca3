"""The probe's entry point. On a server, its requests do not grow with the number of pods."""

from __future__ import annotations

import os
import re
import ssl
from collections.abc import Sequence
from contextlib import closing, suppress

from blackstart.observe.hoststate.kubernetes.probe.api import (
    DISTRIBUTIONS,
    Json,
    Kubeconfig,
    KubernetesApi,
    KubernetesApiConnection,
    KubernetesAuthError,
    KubernetesDistribution,
)
from blackstart.observe.hoststate.kubernetes.probe.manifests import find_edits
from blackstart.observe.hoststate.kubernetes.probe.node import (
    KubernetesNodeProcesses,
    host_names,
    last_log_lines,
    read_processes,
    tunnels,
)
from blackstart.observe.hoststate.kubernetes.probe.pods import (
    condition,
    describe_pod,
    seconds_since,
    workload_of,
)
from blackstart.observe.hoststate.kubernetes.probe.references import (
    PodReferenceReader,
    missing_on_node,
)
from blackstart.observe.hoststate.kubernetes.probe.services import (
    describe_http_route,
    describe_ingress,
    describe_services,
    full_name,
    is_packaged,
)

MOST_REMOTE_LOGS = 3
RECENT_EVENT_S = 900
LISTED_IMAGES = 50
"""The most images that a node's status lists by default."""
_CONTROLLERS = ("Deployment", "StatefulSet", "DaemonSet")
_GATEWAY_API = "/apis/gateway.networking.k8s.io/v1"
_NOISE = re.compile(
    r"^(BackOff:|NodeNotReady:|FailedScheduling:|Failed: Error: \w+$)"
    r"|not registered$|failed to sync \w+ cache"
)
"""Matches the events that repeat another one or a pod's status, or that every boot causes."""
_ERROR = re.compile(r"(?i)err|fail|fatal|panic|cannot|can't|denied|bad |no such|not found|invalid")


def read(request: Json) -> Json:
    """Return the cluster as this node's credentials show it; nothing if the host is not a node."""
    for distribution in DISTRIBUTIONS:
        if paths := [*filter(os.path.exists, (distribution.admin, distribution.kubelet))]:
            break
    else:
        return {}
    errors = []
    for path in paths:
        try:
            with closing(KubernetesApiConnection(Kubeconfig(path), request["timeout_s"])) as api:
                return KubernetesClusterReader(
                    api, distribution, is_server=path == distribution.admin
                ).read(with_risks=request["risks"])
        except PermissionError:
            return {"unavailable": "reading the kubeconfig requires root"}
        except (
            KubernetesAuthError,
            ssl.SSLError,
        ) as error:  # a worker may have unusable admin credentials
            errors.append(str(error))
        except OSError as error:
            return {"failed": str(error)}
    return {"failed": errors[0]}


class KubernetesClusterReader:
    """Reads the whole cluster as an administrator, or one node's pods as its kubelet.

    Unless it runs ``on_node``, it reads nothing but the API, and its ``node`` is empty.
    """

    def __init__(
        self,
        api: KubernetesApi,
        distribution: KubernetesDistribution,
        *,
        is_server: bool,
        on_node: bool = True,
    ) -> None:
        self.api, self.distribution, self.is_server = api, distribution, is_server
        self.processes = read_processes() if on_node else KubernetesNodeProcesses(set(), [])
        self.node = _own_node_name(distribution) if on_node else ""
        self.nodes = self._read_nodes()
        scope = {} if self.is_server else {"fieldSelector": f"spec.nodeName={self.node}"}
        listed = self.api.items("/api/v1/pods", **scope)
        self.pods = [pod for pod in listed if "deletionTimestamp" not in pod["metadata"]]
        self.services = self.api.items("/api/v1/services")
        self.controllers = {
            kind: self._server_items(f"/apis/apps/v1/{kind.lower()}s") for kind in _CONTROLLERS
        }

    def _server_items(self, path: str, **query: object) -> list[Json]:
        return self.api.items(path, **query) if self.is_server else []

    def _read_nodes(self) -> dict[str, Json]:
        nodes = self._server_items("/api/v1/nodes") or [self.api.get(f"/api/v1/nodes/{self.node}")]
        return {node["metadata"]["name"]: node for node in nodes if node}

    def read(self, *, with_risks: bool) -> Json:
        """Return the report. Raises ``OSError``."""
        local = None if os.geteuid() else self.processes.containers
        pods = {
            pod["metadata"]["uid"]: describe_pod(pod, local if self._is_local(pod) else None)
            for pod in self.pods
        }
        self._add_details(pods)
        services = describe_services(self.services, self.pods)
        own = [service for service in self.services if full_name(service) == "default/kubernetes"]
        cluster = {
            "id": own[0]["metadata"]["uid"] if own else "",
            "kubectl": self.distribution.kubectl,
            "unit": self.processes.unit,
            "is_server": self.is_server,
            "node": self.node,
            "host_names": host_names() if self.node and not self._is_name_fixed() else [],
            "tunnels": tunnels() if self.node else [],
            "nodes": {name: _describe_node(node) for name, node in self.nodes.items()},
        }
        if with_risks:
            cluster["edits"] = self._add_risks(pods)
        else:
            self._explain_unstarted(pods)
        cluster["workloads"] = self._describe_workloads(pods, services)
        network = {"services": services, "routes": self._routes(), "peers": self._dns_pods()}
        return {"cluster": cluster, "network": network}

    def _is_name_fixed(self) -> bool:
        """Return whether a setting names the node. k3s shows its flags only in an annotation."""
        annotations = self.nodes.get(self.node, {}).get("metadata", {}).get("annotations", {})
        arguments = "".join(annotations.get(f"{name}.io/node-args", "") for name in ("k3s", "rke2"))
        flags = ("-node-name", "-with-node-id", "hostname-override")
        return self.processes.is_name_fixed or any(flag in arguments for flag in flags)

    def _is_local(self, pod: Json) -> bool:
        return bool(pod["spec"].get("nodeName") == self.node)

    def _describe_workloads(self, pods: Json, services: Json) -> Json:
        autoscaled = {
            (scaler["metadata"]["namespace"], target["kind"], target["name"])
            for scaler in self._server_items("/apis/autoscaling/v1/horizontalpodautoscalers")
            for target in [scaler["spec"]["scaleTargetRef"]]
        }
        workloads: Json = {}
        for kind, items in self.controllers.items():
            for item in items:
                namespace, name = full_name(item).split("/")
                per_node = item.get("status", {}).get("desiredNumberScheduled", 0)
                workloads[f"{namespace}/{kind.lower()}/{name}"] = {
                    "wanted": item["spec"].get("replicas", per_node),
                    "is_autoscaled": (namespace, kind, name) in autoscaled,
                    "is_packaged": is_packaged(item),
                    "detail": condition(item, "ReplicaFailure").get("message", ""),
                    "pods": [],
                }
        served = {uid for service in services.values() for uid in service["pods"]}
        for pod in sorted(self.pods, key=lambda pod: pod["metadata"]["creationTimestamp"]):
            kind, name = workload_of(pod)
            key, uid = f"{pod['metadata']['namespace']}/{kind}/{name}", pod["metadata"]["uid"]
            if self.is_server and kind in map(str.lower, _CONTROLLERS) and key not in workloads:
                continue  # its controller was deleted, and it will follow
            workload = workloads.setdefault(key, {"pods": []})
            workload["pods"].append(pods[uid])
            ports = (port for own in pods[uid]["containers"].values() for port in own["ports"])
            is_server = uid in served or any(ports)
            is_session = any(own.get("tty") for own in pod["spec"]["containers"])
            is_command = not is_server and (is_session or not pods[uid]["is_restarted"])
            workload["is_job"] = kind == "job" or (is_command and "wanted" not in workload)
            workload["is_served"] = workload.get("is_served") or uid in served
        return workloads

    def _add_details(self, pods: Json) -> None:
        """Give each pod that is not ready, or has just restarted, its event and last log line."""
        troubled = [
            pod
            for pod in self.pods
            if workload_of(pod)[0] != "job" and _is_troubled(pods[pod["metadata"]["uid"]])
        ]
        events = self._latest_warnings() if troubled else {}
        remote_logs = 0
        for pod in troubled:
            described = pods[pod["metadata"]["uid"]]
            lines: Sequence[str] = ()
            if described["faulty"] and self._is_local(pod):
                directory = os.path.dirname(next(iter(described["containers"].values()))["logs"])
                lines = last_log_lines(f"{directory}/{described['faulty']}")
            elif described["reason"] == "CrashLoopBackOff" and remote_logs < MOST_REMOTE_LOGS:
                remote_logs += 1
                lines = self._remote_log(pod, described["faulty"])
            errors = [*filter(_ERROR.search, lines[-5:])]
            # A container that never started has only the log of an earlier, healthy run.
            log = "" if described["detail"] else "".join((errors or lines)[-1:])
            described["log"] = log
            event = events.get(described["uid"], "")
            if described["reason"] == "not ready" or not event.startswith("Readiness probe"):
                described["detail"] = described["detail"] or event

    def _latest_warnings(self) -> dict[str, str]:
        """Return the latest warning about each object, by uid."""
        messages = {}
        try:
            events = self._server_items("/api/v1/events", fieldSelector="type=Warning")
        except KubernetesAuthError:  # they only explain a loss
            return {}
        for event in sorted(events, key=_event_time):
            is_recent = (seconds_since(_event_time(event)) or 0) < RECENT_EVENT_S
            if is_recent and not _NOISE.search(f"{event.get('reason')}: {event.get('message')}"):
                messages[event["involvedObject"].get("uid", "")] = event.get("message", "")
        return messages

    def _remote_log(self, pod: Json, container: str) -> list[str]:
        namespace, name = full_name(pod).split("/")
        path = f"/api/v1/namespaces/{namespace}/pods/{name}/log"
        try:
            return self.api.text(path, container=container, tailLines=5).strip().splitlines()
        except OSError:
            return []

    def _routes(self) -> list[Json]:
        ingresses = self._server_items("/apis/networking.k8s.io/v1/ingresses")
        routes = [route for ingress in ingresses for route in describe_ingress(ingress)]
        if http_routes := self._server_items(f"{_GATEWAY_API}/httproutes"):
            gateways = {full_name(own): own for own in self.api.items(f"{_GATEWAY_API}/gateways")}
            routes += (route for own in http_routes for route in describe_http_route(own, gateways))
        return routes

    def _dns_pods(self) -> dict[str, str]:
        """Return the address of a ready pod of the cluster's DNS on each node, for an agent."""
        names = [full_name(own) for own in self.services if _is_cluster_dns(own)]
        if self.is_server or not names:
            return {}
        try:
            found = self.api.get("/api/v1/namespaces/{}/endpoints/{}".format(*names[0].split("/")))
        except KubernetesAuthError:
            return {}
        addresses = (own for part in found.get("subsets", ()) for own in part.get("addresses", ()))
        return {address.get("nodeName", ""): address["ip"] for address in addresses}

    def _explain_unstarted(self, pods: Json) -> None:
        """Give each unready pod the objects that it lacks, on an agent, which reads no events."""
        if self.is_server:
            return
        unready = [pod for pod in self.pods if not pods[pod["metadata"]["uid"]]["is_ready"]]
        objects = PodReferenceReader(self.api, unready, is_server=False)
        for pod in unready:
            pods[pod["metadata"]["uid"]]["missing"] = [*objects.missing_for(pod)]

    def _add_risks(self, pods: Json) -> list[Json]:
        """Give each pod what it lacks for another start, and return the edits that k3s undoes."""
        objects = PodReferenceReader(self.api, self.pods, is_server=self.is_server)
        for pod in (pod for pod in self.pods if pod["spec"].get("nodeName") in self.nodes):
            node, described = self.nodes[pod["spec"]["nodeName"]], pods[pod["metadata"]["uid"]]
            volumes = [*objects.volumes_of(pod)]
            described["missing"] = [
                *objects.missing_for(pod),
                *missing_on_node(pod, node, volumes if self._is_local(pod) else None),
            ]
            for container in described["containers"].values():
                container["is_image_missing"] = _lacks_image(node, container["image"])
        if not self.is_server or not self.processes.kubelets:
            return []
        maps = [*objects.by_kind["ConfigMap"].values()]
        editable = {**self.controllers, "ConfigMap": maps, "Service": self.services}
        return [*find_edits(editable, self.processes.started_at)]


def _own_node_name(distribution: KubernetesDistribution) -> str:
    with suppress(OSError):
        return Kubeconfig(distribution.kubelet).node_name or host_names()[0]
    return host_names()[0]


def _is_cluster_dns(service: Json) -> bool:
    return bool(service["metadata"]["namespace"] == "kube-system") and any(
        port["port"] == 53 for port in service["spec"].get("ports", ())
    )


def _is_troubled(pod: Json) -> bool:
    young = (own for own in pod["containers"].values() if (own["age_s"] or 0) < RECENT_EVENT_S)
    return not pod["is_ready"] or any(own["restarts"] > 1 for own in young)


def _event_time(event: Json) -> str:
    return str(event.get("lastTimestamp") or event["metadata"]["creationTimestamp"])


def _describe_node(node: Json) -> Json:
    ready, addresses = condition(node, "Ready"), node.get("status", {}).get("addresses", ())
    return {
        "is_ready": ready.get("status") == "True",
        "boot_id": node.get("status", {}).get("nodeInfo", {}).get("bootID", ""),
        "is_cordoned": node["spec"].get("unschedulable", False),
        "addresses": [entry["address"] for entry in addresses if entry["type"] == "InternalIP"],
        "detail": "" if ready.get("status") == "True" else ready.get("message", ""),
    }


def _lacks_image(node: Json, image: str) -> bool:
    """Return whether a node's list of images is complete, and does not have this one."""
    images = node.get("status", {}).get("images", ())
    name, _, digest = image.partition("@")
    wanted = digest or "/" + (name if ":" in name.rpartition("/")[2] else f"{name}:latest")
    wanted = re.sub(r"^/(index\.)?docker\.io/(library/)?", "/", wanted)
    names = (f"/{own}" for entry in images for own in entry.get("names") or ())
    return 0 < len(images) < LISTED_IMAGES and not any(own.endswith(wanted) for own in names)
