"""A cluster of API objects, which the real probe, reader and agent turn into host states."""

import json
import time
from dataclasses import dataclass, field
from unittest.mock import patch

from blackstart.observe.hoststate.changes_builder import StateComparisonOptions
from blackstart.observe.hoststate.diagnosing.assessment import assess
from blackstart.observe.hoststate.kubernetes.probe import api, main, node
from blackstart.observe.hoststate.model import (
    AddressInterfaceInfo,
    OsVersion,
    ServiceProbeReply,
    SystemdState,
)
from blackstart.observe.hoststate.reading.host_reader import _questions_to_repeat
from blackstart.observe.hoststate.reading.kubernetes_node import describe_node
from tests.support.hosts.fake_processes import HOST, read_host
from tests.support.states.host_states import state

ADDRESSES = {"home": HOST, "agent": "192.0.2.11"}
PROBE = {"httpGet": {"path": "/health", "port": 8080}}


def ago(seconds):
    return time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(time.time() - seconds))


@dataclass
class Cluster:
    """The objects by resource, such as ``pods``. ``stale`` pods have no process any more."""

    objects: dict = field(default_factory=dict)
    stale: set = field(default_factory=set)
    requests: list = field(default_factory=list)
    sent: list = field(default_factory=list)
    boot: int = 0

    def __post_init__(self):
        self.add("services", "kubernetes", {"ports": []})
        self.add_node("home")

    def add(self, resource, name, spec=None, namespace="default", **fields):
        metadata = {"name": name, "namespace": namespace, "uid": f"{resource}-{name}"}
        metadata |= {"creationTimestamp": ago(9000), **fields.pop("metadata", {})}
        item = {"metadata": metadata, "spec": spec or {}, **fields}
        self.objects.setdefault(resource, {})[name] = item
        return item

    def remove(self, name, *resources):
        for resource in resources or self.objects:
            for key in [key for key in self.objects[resource] if key.split("-")[0] == name]:
                del self.objects[resource][key]

    def add_node(self, name, *, ready="True", address="", **spec):
        status = {
            "conditions": [
                {"type": "Ready", "status": ready, "message": "Kubelet stopped posting"}
            ],
            "addresses": [{"type": "InternalIP", "address": address or ADDRESSES[name]}],
        }
        return self.add("nodes", name, spec, status=status)

    def add_pod(self, app, number=1, *, on="home", owner="ReplicaSet", container=None, **spec):
        name, namespace = f"{app}-{number}", spec.pop("namespace", "default")
        metadata = {"labels": {"app": app, "pod-template-hash": "7f"}}
        if owner:
            parent = f"{app}-7f" if owner == "ReplicaSet" else app
            metadata["ownerReferences"] = [{"kind": owner, "name": parent, "controller": True}]
        container = {"name": app, "image": f"{app}:1", "readinessProbe": PROBE, **(container or {})}
        spec = {"nodeName": on, "containers": [container], **spec}
        self.add("pods", name, spec, namespace, metadata=metadata)
        return self.run(name)

    def run(self, name, *, age_s=5000, restarts=0, waiting="", message="", phase="Running"):
        pod = self.objects["pods"][name]
        now = {"running": {"startedAt": ago(age_s)}}
        if waiting:
            now = {"waiting": {"reason": waiting, "message": message}}
        status = {"name": pod["spec"]["containers"][0]["name"], "restartCount": restarts}
        status |= {"state": now, "containerID": f"containerd://{name}", "ready": not waiting}
        ready = {"type": "Ready", "status": str(not waiting), "lastTransitionTime": ago(age_s - 4)}
        pod["status"] = {"phase": phase, "conditions": [ready], "containerStatuses": [status]}
        pod["status"]["podIP"] = f"10.42.0.{[*self.objects['pods']].index(name) + 2}"
        return pod

    def add_service(self, app, *, address="", port=None, namespace="default", **spec):
        spec = {"selector": {"app": app}, "clusterIP": "10.43.0.9", **spec}
        spec["ports"] = [{"port": 8080, **(port or {})}]
        status = {"loadBalancer": {"ingress": [{"ip": address}] if address else []}}
        return self.add("services", app, spec, namespace, status=status)

    def add_ingress(self, app, path="/", **fields):
        backend = {"service": {"name": app, "port": {"number": 8080}}}
        rule = {"host": f"{app}.lan", "http": {"paths": [{"path": path, "backend": backend}]}}
        return self.add("ingresses", app, {"rules": [rule]}, **fields)

    def deploy(self, app, *, replicas=1, namespace="default", **fields):
        self.add("deployments", app, {"replicas": replicas}, namespace)
        return self.add_pod(app, namespace=namespace, **fields)

    def publish(self, app, **fields):
        """Add a Deployment with a Service and an Ingress, and the proxy if it is missing."""
        if "traefik" not in self.objects.get("deployments", ()):
            self.deploy("traefik", container={"ports": [{"containerPort": 8000, "hostPort": 80}]})
        self.add_service(app)
        self.add_ingress(app)
        return self.deploy(app, **fields)

    def respond(self, path, accept="", **query):
        self.requests.append((path, accept, query))
        *_, parent, resource = path.split("/")
        if parent in ("nodes", "endpoints", "configmaps", "persistentvolumeclaims"):
            return json.dumps(self.objects.get(parent, {}).get(resource, {}))
        if parent == "serviceaccounts":
            raise api.KubernetesAuthError("a kubelet can only create tokens")
        if resource == "log":
            return "starting\nFATAL: no such table\n"
        items = [*self.objects.get(resource, {}).values()]
        if own := query.get("fieldSelector", "").partition("spec.nodeName=")[2]:
            items = [item for item in items if item["spec"]["nodeName"] == own]
        rows = [{"cells": [item["metadata"]["name"]]} for item in items]
        return json.dumps(
            {"metadata": {}, **({"rows": rows} if "Table" in accept else {"items": items})}
        )

    def report(self, on="home", *, risks=False, is_server=None, names=None):
        """Return what the probe prints on a node."""
        distribution = api.DISTRIBUTIONS[0]
        is_server = on != "agent" if is_server is None else is_server
        processes = node.KubernetesNodeProcesses({*self.objects.get("pods", ())} - self.stale, [])
        with (
            patch.multiple(
                api.KubernetesApiConnection,
                __init__=lambda *_: None,
                text=staticmethod(self.respond),
            ),
            patch.multiple(api.Kubeconfig, __init__=lambda *_: None, node_name=on),
            patch.multiple(
                main,
                read_processes=lambda: processes,
                host_names=lambda: names or [on, on],
                tunnels=lambda: ["flannel.1"],
            ),
            patch.object(main.os, "geteuid", int),
        ):
            reader = main.KubernetesClusterReader(
                api.KubernetesApiConnection(), distribution, is_server=is_server
            )
            return json.loads(json.dumps(reader.read(with_risks=risks)))

    def read(self, baseline=None, *, on="home", failing=None, **options):
        """Return a node's state. ``failing`` maps a part of a question's id to its answer."""
        address = f"{ADDRESSES.get(on, HOST)}/24"
        host = state(
            system=OsVersion(kernel="6.1", boot_id=str(self.boot)),
            units=SystemdState(state="running", age_s=200 if self.boot else 9000, units={}),
            addresses={address: AddressInterfaceInfo(name="eth0")},
            routes={"default": "eth0"},
        )
        report = self.report(on, risks=baseline is None, **options)
        reading = describe_node(report, host, _questions_to_repeat(baseline))
        asked, self.sent = read_host(**reading.request)
        answers = asked.answers.value | reading.unsent
        for part, answer in (failing or {}).items():
            for key in (key for key in answers if part in key):
                answers[key] = answers[key].model_copy(
                    update={"answer": ServiceProbeReply(**answer)}
                )
        parts = {**reading.parts, "answers": state(answers=answers).answers, "gaps": asked.gaps}
        return host.model_copy(update=parts)

    def reboot(self):
        """Restart every pod, as the kubelet does after a boot."""
        self.boot += 1
        for name in self.objects["pods"]:
            self.run(name, age_s=150, restarts=1)

    def judge(self, before, *, allows_stops=True, **options):
        after = self.read(before, **options)
        return assess("home", before, after, StateComparisonOptions(allows_stops=allows_stops))
