"""The workloads and nodes of a Kubernetes cluster. A pod may return on any node."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from blackstart.drivers.kubectl import find_kubectl
from blackstart.drivers.sections import ShellScriptFile, shell_section
from blackstart.model.results.fixes import Fix
from blackstart.model.values.printable import printable
from blackstart.observe.hoststate.changes import StateRegression
from blackstart.observe.hoststate.changes_builder import HostStateChangesBuilder
from blackstart.observe.hoststate.kubernetes.model import (
    KubernetesNodeState,
    KubernetesState,
    KubernetesWorkload,
    Pod,
)
from blackstart.observe.hoststate.subject_base import (
    HostScriptOutput,
    HostStateTopic,
    HostStateTopicFlag,
    HostStateTopicGroup,
    Lines,
    status_command,
)
from blackstart.runtime.redaction import mask_log_line, quote_log
lazy from blackstart.model.repairs.workloads import uncordon_node
lazy from blackstart.observe.hoststate.subjects.restarts import (
    ServiceRestartCount,
    observed_s,
    uptime_s,
)

PART = "workloads"
NODE, RESTARTED = "node", "restarted"
"""The kinds of the problems that are about a node, and about a pod that is ready again."""
LONGEST_QUOTE = 240
_IS_NODE = "kubelet"
_COLUMNS = (
    "custom-columns=KIND:.kind,NS:.metadata.namespace,NAME:.metadata.name,A:.status.readyReplicas,"
    "B:.status.numberReady,C:.spec.replicas,D:.status.desiredNumberScheduled"
)
_SH = ShellScriptFile(__file__)
_SCRIPT = "\n".join(
    (_SH("detection", NODE=_IS_NODE), find_kubectl() + _SH("workloads", COLUMNS=_COLUMNS))
)
_NO_DETAILS = KubernetesState(node="")
Counts = Mapping[str, tuple[int, int]]


def needs_probe(output: HostScriptOutput) -> bool:
    """Return whether a host's script has left its cluster to ``observe.hoststate.kubernetes``."""
    return PART in output.sections and output.sections[PART].lines == (_IS_NODE,)


def _parse_workloads(lines: Lines) -> dict[str, tuple[int, int]]:
    """Return the numbers of ready and of wanted pods, by ``NAMESPACE/KIND/NAME``."""
    found = {}
    for kind, namespace, name, *columns in (row.split() for row in lines if " " in row):
        numbers = [int(column) if column.isdecimal() else 0 for column in columns]
        found[f"{namespace}/{kind.lower()}/{name}"] = (sum(numbers[:2]), sum(numbers[2:]))
    return found


def may_be_deliberate(comparison: HostStateChangesBuilder) -> bool:
    """Return whether the owner may have deleted what is gone: the cluster has kept its data."""
    old, new = comparison.before.kubernetes.value, comparison.after.kubernetes.value
    return bool(comparison.rules.allows_stops and old and new and old.id == new.id)


def is_retired(comparison: HostStateChangesBuilder, key: str) -> bool:
    """Return whether a workload was deleted or scaled to zero, by its owner or an autoscaler."""
    old, new = comparison.before.kubernetes.value, comparison.after.kubernetes.value
    if old is None or new is None or not new.is_server:
        return False
    was, now = old.workloads[key], new.workloads.get(key)
    if now is not None:
        is_idle = now.wanted == 0 and "/daemonset/" not in key
        return is_idle and (now.is_autoscaled or may_be_deliberate(comparison))
    # A drain or an eviction also deletes a pod, and its Service is then left without one.
    is_evicted = was.wanted is None and was.is_served
    return may_be_deliberate(comparison) and not (was.is_packaged or is_evicted)


def _compare_workloads(comparison: HostStateChangesBuilder, old: Counts, new: Counts) -> None:
    before, after = comparison.before.kubernetes.value, comparison.after.kubernetes.value
    if before is not None and (after is None or before.is_server > after.is_server):
        text = f"the Kubernetes workloads could not be read {comparison.rules.labels[1]}"
        reason = "the administrator's kubeconfig does not work" if after else "no kubelet runs"
        comparison.unread.append(StateRegression(part=PART, text=f"{text}: {reason}"))
        return
    clusters = _KubernetesDetails(comparison, before or _NO_DETAILS, after or _NO_DETAILS)
    for name, node in clusters.old.nodes.items():
        clusters.compare_node(name, node)
    for key, (was, _) in old.items():
        if was:
            clusters.compare_workload(key, was, new.get(key))
    if before is None and after is not None and old:
        comparison.add_gap("", "the answers and data of pods", "the earlier state has only counts")
    elif before is not None and not before.is_server:
        reason = "an agent sees only its own pods"
        comparison.add_gap(before.unit, "the Ingresses, and the pods of other nodes", reason)


@dataclass
class _KubernetesDetails:
    """The details behind the counts. A state that has none is ``_NO_DETAILS``."""

    comparison: HostStateChangesBuilder
    old: KubernetesState
    new: KubernetesState

    def compare_node(self, name: str, was: KubernetesNodeState) -> None:
        """Record that a node has been renamed, is not ready, or is cordoned."""
        now, start = self.new.nodes.get(name), f"the Kubernetes node {name}"
        fields: dict[str, Any] = {"kind": NODE, "external": name != self.old.node}
        if successor := self._successor(name, was):
            text = f"{start} was renamed to {successor}, and its pods and volumes keep the old name"
            fix = Fix.advice(f"restore the hostname {name}, or set node-name to it").on(successor)
            fields |= {"after": "renamed", "final": True}
        elif now is None and may_be_deliberate(self.comparison) and name != self.old.node:
            self.comparison.add_change(PART, f"{start} was deleted", f"node/{name}", kind=NODE)
            return
        elif was.is_ready and (now is None or not now.is_ready):
            text = f"{start} is NotReady{_quote(now.detail)}" if now else f"{start} is missing"
            fix = self.new.command(f"describe node {name}" if now else "get nodes")
            fix = status_command(self.old.unit) if name == self.old.node else fix
            fields["after"] = "NotReady"
        elif now is not None and now.is_cordoned and not was.is_cordoned:
            text = f"{start} is cordoned, so it accepts no pods"
            fix = self.new.on_server(uncordon_node(self.new.kubectl, name))
            fields["after"] = "cordoned"
        else:
            return
        self.comparison.add_missing(PART, text, fix, f"node/{name}", before="Ready", **fields)

    def _successor(self, name: str, was: KubernetesNodeState) -> str:
        """Return the new name under which a node's machine has registered, if it has one."""
        if name == self.old.node:
            return self.new.node if self.new.node != name else ""
        added = (item for item in self.new.nodes.items() if item[0] not in self.old.nodes)
        return next((other for other, node in added if {*node.addresses} & {*was.addresses}), "")

    def compare_workload(self, key: str, was: int, counts: tuple[int, int] | None) -> None:
        """Compare a workload that had ``was`` ready pods; ``counts`` are its ready and wanted."""
        comparison, (ready, wanted) = self.comparison, counts or (0, was)
        now = self.new.workloads.get(key, KubernetesWorkload())
        text = f"{_title(key)} had {was} ready pod{'s' if was > 1 else ''}, and now has {ready}"
        states = {"before": f"{was} ready", "after": f"{ready} ready" if counts else "absent"}
        # A DaemonSet cannot be scaled: it wants fewer pods when a node is not ready.
        is_per_node = "/daemonset/" in key
        is_complete = counts is not None and ready >= wanted and not is_per_node
        if ready >= was or (is_complete and now.is_autoscaled):
            self._check_restarts(key, now)
            self._note_move(key, now)
        elif counts is None and key in self.old.workloads and is_retired(comparison, key):
            comparison.add_change(PART, f"{_title(key)} was deleted", key, **states)
        elif not self.new.is_server and (is_complete or counts is None) and self._may_move(key):
            text = f"{text} on {self.old.node}; no server was read, so it may run on another node"
            fix = "check on a server node that its pods are ready"
            comparison.add_warning(PART, text, key, fix=fix, needs=self._nodes_of(key), **states)
        elif is_complete:
            fix = "if that is not intended, set its replicas in the manifest"
            comparison.add_warning(PART, f"{text}: it was scaled down", key, fix=fix, **states)
        else:
            self._add_loss(key, text, states, lacks_nodes=is_per_node and wanted < was)
            return
        if not ready:  # it is not lost, but was not seen to come back either
            comparison.counts["workload"] -= 1

    def _may_move(self, key: str) -> bool:
        return key.split("/")[1] not in ("daemonset", "pod", "staticpod")

    def _nodes_of(self, key: str) -> tuple[str, ...]:
        """Return the keys of the problems of the nodes on which a workload ran."""
        pods = self.old.workloads.get(key, KubernetesWorkload()).pods
        return tuple(dict.fromkeys(f"{PART}/node/{pod.node}" for pod in pods))

    def _add_loss(
        self, key: str, text: str, states: Mapping[str, str], *, lacks_nodes: bool
    ) -> None:
        namespace, _, name = key.partition("/")
        was, now = (cluster.workloads.get(key) for cluster in (self.old, self.new))
        broken = [pod for pod in now.pods if not pod.is_ready] if now else []
        pod = min(broken, key=lambda pod: pod.has_ended, default=None)
        fix, is_final = self.new.command(f"describe -n {namespace} {name}"), False
        if pod is not None:
            text += f": {_describe_pod(pod)}"
            fix = self.new.command(f"describe -n {namespace} pod/{pod.name}")
            is_final = pod.has_ended and name.startswith("pod/")
        elif now is not None and now.detail:
            text += _quote(now.detail)
        elif lacks_nodes:
            text += ": fewer nodes are ready or eligible for it"
            fix = self.new.command("get nodes")
        elif now is None and was is not None:
            text += self._explain_absence(was)
            fix = self.new.command(f"get all -n {namespace}")
        if name.startswith("pod/"):
            text += "; it has no controller that would create it again"
        pods = was.pods if was else ()
        self.comparison.add_missing(
            PART,
            text,
            fix,
            key,
            owner=f"container {pods[0].main_key}" if pods else "",
            needs=(*self._nodes_of(key), *filter(None, [self.old.unit]), *self._paths_of(pods)),
            external=len(self.old.nodes) != 1 or not self.old.is_server,
            final=is_final,
            **states,
        )

    def _paths_of(self, pods: Sequence[Pod]) -> list[str]:
        """Return the host's paths of these pods' volumes, which a lost mount would take away."""
        owners = {f"container {key}" for pod in pods for key in pod.containers}
        directories = (self.comparison.before.directories.value or {}).values()
        return [f"path {own.source}" for own in directories if own.owner in owners and own.source]

    def _explain_absence(self, was: KubernetesWorkload) -> str:
        if self.old.id != self.new.id:
            return ": the cluster has started with a new, empty datastore"
        return (
            ": it was removed, perhaps by the distribution" if was.is_packaged else ": it is gone"
        )

    def _check_restarts(self, key: str, now: KubernetesWorkload) -> None:
        """Hold a workload's ready pods to the rules for a container's restarts."""
        comparison = self.comparison
        earlier = {pod.uid: pod for pod in self.old.workloads.get(key, KubernetesWorkload()).pods}
        uptime = uptime_s(comparison.before)
        if any(
            ServiceRestartCount(pod.restarts, pod.age_s, uptime).is_habit
            for pod in earlier.values()
        ):
            return
        ages = [pod.age_s for pod in now.ready_pods if pod.age_s is not None]
        if ages:
            comparison.ages[f"{PART}/{key}"] = max(*ages, 0)
        for pod in now.ready_pods if earlier else ():
            # A boot of the pod's node counts as one restart.
            known = earlier[pod.uid].restarts + 1 if pod.uid in earlier else 0
            span_s = observed_s(comparison, pod.age_s)
            restarts = ServiceRestartCount(pod.restarts - known, pod.age_s, span_s)
            start = f"{_title(key)}: the pod {pod.name} on {pod.node}"
            reason = _quote(pod.detail or pod.log)
            fix = self.new.command(f"describe -n {key.partition('/')[0]} pod/{pod.name}")
            fields: dict[str, Any] = {"kind": RESTARTED, "owner": f"container {pod.main_key}"}
            if restarts.is_loop or f"{PART}/{key}" in comparison.after.restarting:
                text = f"{start} restarts in a loop ({restarts.count} times){reason}"
                fields |= {"looping": True, "after": "restarts in a loop"}
                comparison.add_loss(PART, text, fix, key, **fields)
            elif restarts.doubtful_s:
                text = f"{start} has just been restarted by the kubelet{reason}"
                comparison.add_pending(
                    PART, text, key, fix=fix, due_s=restarts.doubtful_s, **fields
                )

    def _note_move(self, key: str, now: KubernetesWorkload) -> None:
        was = self.old.workloads.get(key, KubernetesWorkload())
        old, new = ({pod.node for pod in own.ready_pods} for own in (was, now))
        if self.old.node in old - new and new:
            self.comparison.moves.append(f"{_title(key)} moved to {', '.join(sorted(new))}")
            if any(own.volumes for pod in was.pods for own in pod.containers.values()):
                owner = f"container {was.pods[0].main_key}"
                self.comparison.add_gap(owner, "its data", "it has moved to another node")


def _title(key: str) -> str:
    namespace, _, name = key.partition("/")
    return f"the Kubernetes {name} in {namespace}"


def _describe_pod(pod: Pod) -> str:
    place = f"on {pod.node}" if pod.node else "has no node, and"
    if pod.missing:
        return f"the pod {pod.name} {place} cannot start without {' and '.join(pod.missing)}"
    state = f"is {pod.reason}" if pod.reason.islower() else f"has the status {pod.reason}"
    log = f"; its log ends with{_quote(pod.log)}" if pod.log else ""
    return f"the pod {pod.name} {place} {state}{_quote(pod.detail)}{log}"


def _quote(text: str) -> str:
    """Return a message of the cluster to follow a clause; nothing if it is empty."""
    line = mask_log_line(printable(" ".join(text.split())))
    if len(line) > LONGEST_QUOTE:
        line = f"{line[: LONGEST_QUOTE // 2]} … {line[-LONGEST_QUOTE // 2 :]}"
    return f": {quote_log(line)}" if line else ""


WORKLOADS = HostStateTopic(
    PART,
    "Kubernetes workloads",
    _compare_workloads,
    lambda output: _parse_workloads(output.lines(PART)),
    (shell_section(PART, 60, _SCRIPT, source="kubectl get"),),
    counts=("workload", lambda found: sum(ready > 0 for ready, _ in found.values())),
    category=HostStateTopicGroup.CONTAINERS,
    traits=HostStateTopicFlag.SECONDARY,
)
