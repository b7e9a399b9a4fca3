"""Reduce pods to the fields that a comparison needs, and name the workload of each."""

from __future__ import annotations

import posixpath
import time
from calendar import timegm
from collections.abc import Container, Iterator

from blackstart.observe.hoststate.kubernetes.probe.api import Json
from blackstart.observe.hoststate.kubernetes.probe.node import log_directory

_PROBES = ("readinessProbe", "livenessProbe", "startupProbe")
_NO_DATA = {"emptyDir", "ephemeral", "configMap", "secret", "projected", "downwardAPI", "image"}
"""The kinds of volumes whose files belong to the pod, or to the cluster's configuration."""
_STARTING = ("", "ContainerCreating", "PodInitializing")


def seconds_since(timestamp: str | None) -> int | None:
    """Return the age of one of the API's timestamps."""
    if not timestamp:
        return None
    return int(time.time() - timegm(time.strptime(timestamp[:19], "%Y-%m-%dT%H:%M:%S")))


def condition(item: Json, kind: str) -> Json:
    """Return one of an object's conditions, or an empty one."""
    conditions = item.get("status", {}).get("conditions") or ()
    return next((entry for entry in conditions if entry["type"] == kind), {})


def workload_of(pod: Json) -> tuple[str, str]:
    """Return the kind and the name of what keeps a pod running; a bare pod is its own workload."""
    metadata = pod["metadata"]
    owners = (owner for owner in metadata.get("ownerReferences", ()) if owner.get("controller"))
    owner = next(owners, {"kind": "Pod", "name": metadata["name"]})
    kind, name, labels = owner["kind"].lower(), owner["name"], metadata.get("labels", {})
    for label, parent in (
        ("pod-template-hash", "deployment"),
        ("rollouts-pod-template-hash", "rollout"),
    ):
        if kind == "replicaset" and label in labels:
            return parent, name.removesuffix(f"-{labels[label]}")
    return ("staticpod", metadata["name"]) if kind == "node" else (kind, name)


def lasting_containers(pod: Json) -> list[Json]:
    """Return the containers that keep running: the regular ones, and sidecars."""
    initial = pod["spec"].get("initContainers", ())
    return [*pod["spec"]["containers"], *(own for own in initial if own.get("restartPolicy"))]


def describe_pod(pod: Json, running: Container[str] | None) -> Json:
    """Describe a pod. ``running`` has the ids of its node's containers, if that is this one.

    For a while after a boot, the API server still reports what ran before it.
    """
    metadata, spec, status = pod["metadata"], pod["spec"], pod.get("status", {})
    kind, name = workload_of(pod)
    # The replicas of a StatefulSet have data of their own, and keep their names.
    prefix = f"{metadata['namespace']}/{metadata['name'] if kind == 'statefulset' else name}"
    statuses = {
        entry["name"]: entry
        for field in ("initContainerStatuses", "containerStatuses")
        for entry in status.get(field, ())
    }
    containers = {
        f"{prefix}/{own['name']}": _describe_container(pod, own, statuses.get(own["name"], {}))
        for own in lasting_containers(pod)
    }
    ready = condition(pod, "Ready")
    is_stale = running is not None and any(own["id"] not in running for own in containers.values())
    is_ready = ready.get("status") == "True" and not is_stale
    reason, detail, faulty = _trouble(pod, statuses, is_ready=is_ready)
    return {
        "name": metadata["name"],
        "uid": metadata["uid"],
        "node": spec.get("nodeName", ""),
        "address": status.get("podIP", ""),
        "host_network": spec.get("hostNetwork", False),
        "is_ready": is_ready,
        "has_ended": status.get("phase") in ("Succeeded", "Failed"),
        "ready_s": seconds_since(ready.get("lastTransitionTime")) if is_ready else None,
        "is_probed": any("readinessProbe" in own for own in spec["containers"]),
        "is_restarted": spec.get("restartPolicy", "Always") == "Always",
        "reason": reason,
        "detail": detail,
        "faulty": faulty,
        "containers": containers,
    }


def _describe_container(pod: Json, container: Json, status: Json) -> Json:
    metadata = pod["metadata"]
    # A static pod's directory is named after its manifest's hash.
    uid = metadata.get("annotations", {}).get("kubernetes.io/config.hash", metadata["uid"])
    mounts = dict(_mounts(pod, container))
    return {
        "id": status.get("containerID", "").rpartition("/")[2],
        "image": container["image"],
        "image_id": status.get("imageID", "").rpartition(":")[2][:12],
        "pull_policy": container.get("imagePullPolicy", ""),
        "restarts": status.get("restartCount", 0),
        "age_s": seconds_since(status.get("state", {}).get("running", {}).get("startedAt")),
        "logs": log_directory(metadata["namespace"], metadata["name"], uid, container["name"]),
        "volumes": {path: source for path, source in mounts.items() if source is not None},
        "disposable": [path for path, source in mounts.items() if source is None],
        "ports": _ports(container, host_network=pod["spec"].get("hostNetwork", False)),
    }


def _mounts(pod: Json, container: Json) -> Iterator[tuple[str, str | None]]:
    """Yield each mount point with its path on the node, if declared; ``None`` if it has no data."""
    volumes = {volume["name"]: volume for volume in pod["spec"].get("volumes", ())}
    for mount in container.get("volumeMounts", ()):
        volume, target = volumes.get(mount["name"], {}), posixpath.normpath(mount["mountPath"])
        if not _NO_DATA.isdisjoint(volume):
            yield target, None
        elif "hostPath" in volume and "subPathExpr" not in mount:
            source = posixpath.join(volume["hostPath"]["path"], mount.get("subPath", ""))
            yield target, posixpath.normpath(source)
        else:
            yield target, ""


def _ports(container: Json, *, host_network: bool) -> Json:
    """Describe a container's declared ports, and those to which the kubelet sends HTTP requests."""
    ports: Json = {}
    for port in container.get("ports", ()):
        ports[f"{port['containerPort']}/{port.get('protocol', 'TCP').lower()}"] = {
            "name": port.get("name", ""),
            "host_port": port["containerPort"] if host_network else port.get("hostPort", 0),
            "host_address": port.get("hostIP", ""),
        }
    for request in filter(None, (container.get(probe, {}).get("httpGet") for probe in _PROBES)):
        named = (key for key, port in ports.items() if port.get("name") == request["port"])
        port = ports.setdefault(next(named, f"{request['port']}/tcp"), {})
        port["scheme"] = request.get("scheme", "HTTP").lower()
    return ports


def _trouble(pod: Json, statuses: Json, *, is_ready: bool) -> tuple[str, str, str]:
    """Return why a pod is not ready, the message about it, and the container at fault."""
    status = pod.get("status", {})
    if is_ready:
        restarted: Json = max(
            statuses.values(), key=lambda entry: entry["restartCount"], default={}
        )
        return "", "", restarted.get("name", "")
    scheduled = condition(pod, "PodScheduled")
    if scheduled.get("status") == "False":
        return scheduled.get("reason", "Pending"), scheduled.get("message", ""), ""
    if status.get("reason"):
        return status["reason"], status.get("message", ""), ""
    for name, entry in statuses.items():
        ((state, fields),) = (entry.get("state") or {"waiting": {}}).items()
        reason = fields.get("reason", "")
        is_done = reason == "Completed" and name not in _names(lasting_containers(pod))
        if state != "running" and reason not in _STARTING and not is_done:
            return reason, "" if reason == "CrashLoopBackOff" else fields.get("message", ""), name
    running = [name for name, entry in statuses.items() if "running" in entry.get("state", ())]
    unready = [name for name in running if not statuses[name].get("ready")]
    return ("not ready", "", unready[0]) if unready else ("starting", "", "")


def _names(containers: list[Json]) -> list[str]:
    return [container["name"] for container in containers]
