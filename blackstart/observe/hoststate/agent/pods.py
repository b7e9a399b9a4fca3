"""Add the pods of a Kubernetes node to the host's containers, and its entry points to the requests.

``observe.hoststate.kubernetes`` has read both from the API server.
"""

from __future__ import annotations

import posixpath
import re
from collections.abc import Mapping, Sequence

from blackstart.observe.hoststate.agent.containers import ContainerRecord
from blackstart.observe.hoststate.agent.json_types import (
    EntryPoint,
    PodContainer,
    Question,
    ServiceConfiguration,
)
from blackstart.observe.hoststate.agent.mounts import is_below, mount_at, mounts_of
from blackstart.observe.hoststate.agent.processes import HostProcess

MOST_PER_ENTRY_POINT = 3
_COMPONENTS = re.compile(r"k3s.*|k0s|rke2|kube(let|lite|-\w.*)|cri-dockerd|k8s-dqlite|kine")


def is_pod(container: ContainerRecord) -> bool:
    """Return whether a container belongs to a pod."""
    return container["engine"] == "kubernetes"


def is_of_kubernetes(process: HostProcess) -> bool:
    """Return whether the state of a cluster and its entry points show that a process works."""
    return process.in_pod or _COMPONENTS.fullmatch(process.name) is not None


def pod_containers(
    described: Mapping[str, PodContainer], processes: Sequence[HostProcess]
) -> dict[str, ContainerRecord]:
    """Return those of the pods' containers that run, in the form of Docker's."""
    first = {process.container: process.pid for process in reversed(processes) if process.in_pod}
    containers: dict[str, ContainerRecord] = {}
    for key, container in described.items():
        if pid := first.get(container["id"]):
            volumes = container["volumes"].items()
            sources = {path: source or _source_of(path, pid) for path, source in volumes}
            containers[key] = {
                **container,
                "pid": pid,
                "volumes": sources,
                "user": "",
                "restart": "",
                "health": "",
                "one_off": False,
                "on_demand": False,
                "published": {},
                "prefix_lengths": {},
                "is_internal": False,
                "networks": [],
                "aliases": [],
                "dns": [],
                "peers": [],
                "routes": [],
                "devices": [],
                "fixed_addresses": [],
                "contested_addresses": (),
                "image_id": "",
                "starts_as_root": True,
                "created": "",
                "anonymous_volumes": [],
            }
    return containers


def _source_of(path: str, pid: int) -> str:
    """Return the host's own path of a volume; nothing if only the kubelet has mounted it."""
    inner = mount_at(path, mounts_of(pid))
    if inner is None or inner.path != path:
        return ""
    for mount in mounts_of("self"):
        is_of_kubelet = "/pods/" in mount.path or "/plugins/" in mount.path
        if mount.device == inner.device and is_below(inner.root, mount.root) and not is_of_kubelet:
            below = posixpath.relpath(inner.root, mount.root)
            return posixpath.normpath(posixpath.join(mount.path, below))
    return ""


def entry_questions(
    entry: EntryPoint, configured: Mapping[str, ServiceConfiguration]
) -> list[Question]:
    """Return an entry point's requests. Those for the identified process behind it come first."""
    listeners = configured.get(entry["owner"], {}).get("questions", {})
    own = listeners.get(f"{entry['owner']} {entry['target']}") or listeners.get(entry["target"], [])
    usable = [
        question
        | {"upstreams": [*question.get("upstreams", ()), *entry["upstreams"]], "lan": False}
        for question in own
        if question.get("name") != "." and not question.get("fields")
    ]
    questions = usable[:MOST_PER_ENTRY_POINT] or entry["questions"]
    return [question | entry["shared"] for question in questions]
