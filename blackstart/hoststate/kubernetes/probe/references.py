"""Find what pods refer to and what does not exist any more, so that they cannot start again."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from blackstart.hoststate.kubernetes.probe.api import Api, Json
from blackstart.hoststate.kubernetes.probe.node import is_missing
from blackstart.hoststate.kubernetes.probe.services import full_name

Reference = tuple[str, str, str]
"""The kind and name of an object, and the key in it that is needed, if any."""
_KINDS = {"configMap": "ConfigMap", "secret": "Secret"}
_MUST_EXIST = ("Directory", "File", "Socket", "CharDevice", "BlockDevice")


class Objects:
    """The objects to which pods can refer. Of Secrets it reads only the names."""

    def __init__(self, api: Api, pods: Sequence[Json]) -> None:
        paths = {
            "ConfigMap": "configmaps",
            "PersistentVolumeClaim": "persistentvolumeclaims",
            "ServiceAccount": "serviceaccounts",
        }
        self.by_kind = {
            kind: {full_name(item): item for item in api.items(f"/api/v1/{path}")}
            for kind, path in paths.items()
        }
        volumes = api.items("/api/v1/persistentvolumes")
        self.volumes = {volume["metadata"]["name"]: volume["spec"] for volume in volumes}
        # A table has no column for the namespace, and an annotation may hold a Secret's values.
        namespaces = {
            pod["metadata"]["namespace"]
            for pod in pods
            if any(kind == "Secret" for kind, _, _ in references_of(pod))
        }
        self.by_kind["Secret"] = {
            f"{namespace}/{name}": {"metadata": {}}
            for namespace in sorted(namespaces)
            for name in api.names(f"/api/v1/namespaces/{namespace}/secrets")
        }

    def missing_for(self, pod: Json) -> Iterator[str]:
        """Yield each object or key that a pod requires and the cluster lacks."""
        for kind, name, key in dict.fromkeys(references_of(pod)):
            item = self.by_kind[kind].get(f"{pod['metadata']['namespace']}/{name}")
            if item is None:
                yield f"the {kind} {name}"
            elif kind == "PersistentVolumeClaim" and "deletionTimestamp" in item["metadata"]:
                yield f"the {kind} {name} (it is being deleted)"
            elif kind == "ConfigMap" and key not in ("", *_keys_of(item)):
                yield f"the key {key} of the {kind} {name}"

    def volumes_of(self, pod: Json) -> Iterator[Json]:
        """Yield the PersistentVolumes that are bound to a pod's claims."""
        claims, namespace = self.by_kind["PersistentVolumeClaim"], pod["metadata"]["namespace"]
        for kind, name, _ in references_of(pod):
            if kind == "PersistentVolumeClaim" and (claim := claims.get(f"{namespace}/{name}")):
                yield self.volumes.get(claim["spec"].get("volumeName", ""), {})


def _keys_of(config_map: Json) -> list[str]:
    return [*config_map.get("data", ()), *config_map.get("binaryData", ())]


def _mounted_volumes(spec: Json) -> list[Json]:
    """Return the volumes that a container uses. The kubelet does not set up the others."""
    names = {
        mount["name"]
        for container in (*spec.get("initContainers", ()), *spec["containers"])
        for mount in (*container.get("volumeMounts", ()), *container.get("volumeDevices", ()))
    }
    return [volume for volume in spec.get("volumes", ()) if volume["name"] in names]


def references_of(pod: Json) -> Iterator[Reference]:
    """Yield the objects without which the kubelet does not start a pod."""
    spec = pod["spec"]
    mounted = _mounted_volumes(spec)
    for volume in spec.get("volumes", ()):
        # The scheduler needs a claim even if nothing mounts it.
        if claim := volume.get("persistentVolumeClaim"):
            yield "PersistentVolumeClaim", claim["claimName"], ""
        if volume not in mounted:
            continue
        for source in (volume, *volume.get("projected", {}).get("sources", ())):
            yield from _required(source, "")
            if "serviceAccountToken" in source:
                yield "ServiceAccount", spec.get("serviceAccountName", "default"), ""
    for container in (*spec.get("initContainers", ()), *spec["containers"]):
        for source in container.get("envFrom", ()):
            yield from _required(source, "Ref")
        for variable in container.get("env", ()):
            yield from _required(variable.get("valueFrom", {}), "KeyRef")


def _required(source: Json, suffix: str) -> Iterator[Reference]:
    for field, kind in _KINDS.items():
        reference = source.get(field + suffix)
        if reference and not reference.get("optional"):
            name = reference.get("name") or reference["secretName"]
            for item in reference.get("items") or [reference]:
                yield kind, name, item.get("key", "")


def missing_on_node(pod: Json, node: Json, volumes: Sequence[Json] | None) -> Iterator[str]:
    """Yield the labels that a pod requires of its node and that are gone.

    If the node is this one, ``volumes`` are the pod's PersistentVolumes, and paths are checked too.
    """
    labels = node["metadata"].get("labels", {})
    for key, value in pod["spec"].get("nodeSelector", {}).items():
        if labels.get(key) != value:
            yield f"the node's label {key}={value}"
    for volume in () if volumes is None else (*_mounted_volumes(pod["spec"]), *volumes):
        source = volume.get("local") or volume.get("hostPath", {})
        is_required = "local" in volume or source.get("type") in _MUST_EXIST
        if is_required and is_missing(source["path"]):
            yield f"the node's path {source['path']}"
