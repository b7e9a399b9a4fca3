"""Find what pods refer to and what does not exist any more, so that they cannot start again."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from blackstart.observe.hoststate.kubernetes.probe.api import (
    Json,
    KubernetesApi,
    KubernetesAuthError,
)
from blackstart.observe.hoststate.kubernetes.probe.node import is_missing
from blackstart.observe.hoststate.kubernetes.probe.services import full_name

Reference = tuple[str, str, str]
"""The kind and name of an object, and the key in it that is needed, if any."""
_KINDS = {"configMap": "ConfigMap", "secret": "Secret"}
_RESOURCES = {
    "ConfigMap": "configmaps",
    "PersistentVolumeClaim": "persistentvolumeclaims",
    "ServiceAccount": "serviceaccounts",
}
_MUST_EXIST = ("Directory", "File", "Socket", "CharDevice", "BlockDevice")


class PodReferenceReader:
    """The objects to which some pods refer. Of Secrets it reads only the names.

    An administrator lists each kind. A kubelet may only request its own pods' objects by name.
    """

    def __init__(self, api: KubernetesApi, pods: Sequence[Json], *, is_server: bool) -> None:
        self.by_kind: dict[str, dict[str, Json]] = {kind: {} for kind in (*_RESOURCES, "Secret")}
        self.volumes: dict[str, Json] = {}
        self._forbidden_kinds: set[str] = set()
        references = {
            (kind, pod["metadata"]["namespace"], name)
            for pod in pods
            for kind, name, _ in references_of(pod)
        }
        if is_server:
            self._list_all(api, {space for kind, space, _ in references if kind == "Secret"})
            return
        for kind, namespace, name in sorted(references):
            if kind not in self._forbidden_kinds:
                self._get_one(api, kind, namespace, name)

    def _list_all(self, api: KubernetesApi, secret_namespaces: set[str]) -> None:
        for kind, resource in _RESOURCES.items():
            items = api.items(f"/api/v1/{resource}")
            self.by_kind[kind] = {full_name(item): item for item in items}
        volumes = api.items("/api/v1/persistentvolumes")
        self.volumes = {volume["metadata"]["name"]: volume["spec"] for volume in volumes}
        for namespace in sorted(secret_namespaces):
            self._list_secrets(api, namespace)

    def _get_one(self, api: KubernetesApi, kind: str, namespace: str, name: str) -> None:
        try:
            if kind == "Secret":
                self._list_secrets(api, namespace, fieldSelector=f"metadata.name={name}")
            elif item := api.get(f"/api/v1/namespaces/{namespace}/{_RESOURCES[kind]}/{name}"):
                self.by_kind[kind][full_name(item)] = item
        except KubernetesAuthError:
            self._forbidden_kinds.add(kind)

    def _list_secrets(self, api: KubernetesApi, namespace: str, **query: object) -> None:
        # A table has no column for the namespace, and an annotation may hold a Secret's values.
        for name in api.names(f"/api/v1/namespaces/{namespace}/secrets", **query):
            self.by_kind["Secret"][f"{namespace}/{name}"] = {"metadata": {}}

    def missing_for(self, pod: Json) -> Iterator[str]:
        """Yield each object or key that a pod requires and the cluster lacks."""
        for kind, name, key in dict.fromkeys(references_of(pod)):
            if kind in self._forbidden_kinds:
                continue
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
