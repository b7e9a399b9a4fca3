"""Decide whether the pods on a host, or in its guests, could start again after a reboot.

Databases are recognised by the names of their processes. One that runs on Java or Erlang is missed,
so its data outside a volume is only a warning.
"""

import posixpath
import re
from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass
from functools import cached_property
from typing import NamedTuple

import pytest

from blackstart.checking import BootFactsByHost, boot_facts, expect, value_of
from blackstart.checking.state_gaps import (
    missing_state_error,
    require_guest_states,
    unavailable_part_error,
    with_declared_guests,
)
from blackstart.errors import Unproven
from blackstart.model.results.cause import FindingRootCause
from blackstart.observe.hoststate.agent.behaviour_processes import generalise
from blackstart.observe.hoststate.agent.mounts import is_below
from blackstart.observe.hoststate.kubernetes.model import (
    KubernetesState,
    Pod,
    PodContainer,
    is_platform,
)
from blackstart.observe.hoststate.kubernetes.views import clusters_in, with_guests
from blackstart.observe.hoststate.model import HostState, StateReadErrorKind, error_kind
lazy from blackstart.linux import databases
lazy from blackstart.observe.hoststate.agent.walk import SCRATCH

LISTED_AFTER_S = 120
"""How long a node may take to list an image that it has pulled."""
_KUBELETS = re.compile(r"(k3s|rke2|kubelet|k0s|snap\.microk8s).*\.service")
_NO_DATA = re.compile(r"/(tmp|run|dev|var/(tmp|run|log|cache))/|.*\.(pid|lock|log|out|err|sock)$")


class KubernetesWorkloadRisk(NamedTuple):
    """What would go wrong with an ``item``, such as a workload, and the fix."""

    item: str
    problem: str
    fix: str


@dataclass
class KubernetesNode:
    """A node with its state. ``servers`` are all states that show a whole cluster."""

    state: HostState
    cluster: KubernetesState
    servers: list[KubernetesState]

    @cached_property
    def pods(self) -> list[tuple[str, Pod]]:
        """Its ready pods with their workloads, as a server sees them if one does."""
        seen = {pod.uid: pod for server in self.servers for _, pod in server.pods()}
        return [
            (key, seen.get(pod.uid, pod)) for key, pod in self.cluster.local_pods() if pod.is_ready
        ]

    def containers(self) -> Iterator[tuple[str, str, PodContainer]]:
        """Yield the workload, the key and the record of each container."""
        for workload, pod in self.pods:
            yield from ((workload, key, container) for key, container in pod.containers.items())

    def edit_command(self, workload: str) -> str:
        """Return the command that edits a workload."""
        namespace, _, name = workload.partition("/")
        if name.startswith(("deployment/", "statefulset/", "daemonset/")):
            return self.cluster.command(f"-n {namespace} edit {name}")
        return f"edit the manifest of {_title(workload)}"


def _title(workload: str) -> str:
    namespace, _, name = workload.partition("/")
    return f"{name} in {namespace}"


def expect_no_kubernetes_risks(
    host: str,
    host_boot_facts: BootFactsByHost,
    host_states: Mapping[str, HostState],
    find: Callable[[KubernetesNode], Iterator[KubernetesWorkloadRisk]],
) -> None:
    """Fail the check with the risks on a host's Kubernetes nodes; skip it if the host has none."""
    facts = boot_facts(host_boot_facts, host)
    units = facts.units.value or ()
    has_kubelet = any(unit.active == "active" and _KUBELETS.match(unit.name) for unit in units)
    if host not in host_states:
        raise missing_state_error(host, facts, host_states, blocks=has_kubelet)
    states = with_guests(with_declared_guests(host_states[host], host_states))
    servers = [view for view in clusters_in(*host_states.values()) if view.is_server]
    views = ((state, state.kubernetes.value) for state in states)
    nodes = [KubernetesNode(state, view, servers) for state, view in views if view]
    risks = [*dict.fromkeys(risk for node in nodes for risk in find(node))]
    expect(
        not risks,
        "; ".join(risk.problem for risk in risks),
        evidence=f"ssh {host}: the Kubernetes API",
        fix="; ".join(dict.fromkeys(risk.fix for risk in risks)),
        items=(risk.item for risk in risks),
    )
    errors = (state.unread.get(part) for state in states for part in ("workloads", "kubernetes"))
    if error := next(filter(None, errors), ""):
        raise Unproven(f"the Kubernetes cluster could not be read: {error}")
    if has_kubelet and not nodes and not states[0].programs.known:  # the agent has not run
        raise unavailable_part_error(host, states[0].programs.error)
    for state in (state for state in states if state.kubernetes.value is None):
        if state.workloads.value or error_kind(state.workloads) is StateReadErrorKind.UNAVAILABLE:
            raise unavailable_part_error(host, state.workloads.error or "pods were only counted")
    require_guest_states(host, states[0])
    if nodes:
        return
    if has_kubelet:
        problem = f"a kubelet runs on {host}, but none of the usual kubeconfig files was found"
        raise Unproven(problem, because=FindingRootCause(f"pods of {host}", problem), blocks=False)
    require_guest_states(host, states[0], without_agent=True)
    pytest.skip("no Kubernetes node runs on the host, or in one of its guests")


def find_unstartable_pods(node: KubernetesNode) -> Iterator[KubernetesWorkloadRisk]:
    """Yield the pods that are certain not to run after a reboot."""
    for workload, pod in node.pods:
        start = f"{_title(workload)} would not start again"
        if pod.missing:
            problem = f"{start} without {' and '.join(pod.missing)}, which it requires"
            yield KubernetesWorkloadRisk(
                workload, problem, f"restore that, or {node.edit_command(workload)}"
            )
        if "/pod/" in workload and not pod.is_restarted:
            problem = f"{start}: it has no controller, and its restart policy is not Always"
            yield KubernetesWorkloadRisk(
                workload, problem, f"replace the pod {pod.name} with a Deployment"
            )
    for workload, _, container in node.containers():
        if container.pull_policy == "Never" and _lacks_image(container):
            problem = f"{_title(workload)} may not pull {container.image}, and its node lacks that"
            yield KubernetesWorkloadRisk(
                workload, problem, f"import the image {container.image} again"
            )


def _lacks_image(container: PodContainer) -> bool:
    return container.is_image_missing and (container.age_s or 0) > LISTED_AFTER_S


def find_containers_needing_registry(node: KubernetesNode) -> Iterator[KubernetesWorkloadRisk]:
    """Yield the containers that start only if their registry answers."""
    for workload, _, container in node.containers():
        start = f"{_title(workload)} must pull image {container.image} to start"
        if container.pull_policy == "Always":
            fix = f"set imagePullPolicy: IfNotPresent; {node.edit_command(workload)}"
            yield KubernetesWorkloadRisk(workload, f"{start} (imagePullPolicy: Always)", fix)
        elif container.pull_policy != "Never" and _lacks_image(container):
            fix = f"pull or import {container.image} on {node.cluster.node}"
            yield KubernetesWorkloadRisk(workload, f"{start}, because its node lacks it", fix)


def find_bare_pods(node: KubernetesNode) -> Iterator[KubernetesWorkloadRisk]:
    """Yield the pods that the kubelet restarts, but that nothing replaces."""
    for workload, pod in node.pods:
        if "/pod/" in workload and pod.is_restarted:
            problem = f"{_title(workload)} has no controller, so a drain or an eviction ends it"
            yield KubernetesWorkloadRisk(
                workload, problem, f"replace the pod {pod.name} with a Deployment"
            )


def find_data_outside_volumes(
    node: KubernetesNode, *, of_databases: bool
) -> Iterator[KubernetesWorkloadRisk]:
    """Yield the directories outside any volume in which a container writes files."""
    for workload, key, container in node.containers():
        owner, mounted = f"container {key}", [*container.volumes, *container.disposable]
        unsaved = [
            (path, is_open)
            for path, is_open in _written_files(node.state, owner)
            if not any(is_below(path, top) or is_below(path, generalise(top)) for top in mounted)
            if not (_NO_DATA.match(path) or SCRATCH.search(path))
        ]
        is_database = _runs_database(node.state, owner) and any(is_open for _, is_open in unsaved)
        if unsaved and is_database == of_databases and not is_platform(workload):
            directory = posixpath.dirname(min((path for path, _ in unsaved), key=len))
            yield KubernetesWorkloadRisk(
                workload,
                f"{_title(workload)} keeps {'its database' if is_database else 'files'} in "
                f"{directory}, which is on no volume, so a reboot discards that",
                f"copy the data out of the pod first, and then mount a volume at {directory}",
            )


def _runs_database(state: HostState, owner: str) -> bool:
    """Return whether an owner runs a database server that is not known to be a cache."""
    if queried := [
        server for server in value_of(state.databases).values() if server.owner == owner
    ]:
        return not all(server.cache for server in queried)
    service = value_of(state.behaviour).services.get(owner)
    return service is not None and any(map(databases.is_database, service.processes))


def _written_files(state: HostState, owner: str) -> Iterator[tuple[str, bool]]:
    """Yield the files that an owner writes, each with whether it holds it open."""
    service = value_of(state.behaviour).services.get(owner)
    for path, file in service.files.items() if service else ():
        if file.kind == "file" and file.mode != "read" and not file.is_fleeting:
            yield path, True
    for server in value_of(state.databases).values():
        has_data = any(own.filled or own.keys for own in server.databases.values())
        if server.owner == owner and has_data and not server.cache:
            yield posixpath.join(server.path, "*"), server.engine != "Redis"


def find_edits_that_k3s_reverts(node: KubernetesNode) -> Iterator[KubernetesWorkloadRisk]:
    """Yield the edits that k3s undoes at its next start."""
    for edit in node.cluster.edits:
        if edit.manifest in edit.item:
            problem = f"k3s overwrites {edit.item} at its next start"
        else:
            problem = f"k3s reverts the edit of {edit.item} at its next start, from {edit.manifest}"
        yield KubernetesWorkloadRisk(edit.manifest, problem, edit.remedy)


def find_node_name_change(node: KubernetesNode) -> Iterator[KubernetesWorkloadRisk]:
    """Yield the node if its kubelet would register under another name."""
    name, names = node.cluster.node, node.cluster.host_names
    system = node.state.system.value
    # A container's manager, and not its /etc/hostname, may name it at each start.
    is_managed = system is not None and system.container and name in names
    if names and names[-1] != name and not is_managed:
        yield KubernetesWorkloadRisk(
            name,
            f"the hostname is {names[-1]}, so the Kubernetes node {name} would return under that "
            "name, without its pods and local volumes",
            f"set the hostname in /etc/hostname, or the kubelet's node name, to {name}",
        )
