"""Relate the lost answers, data and ports of pods to their workloads.

A container that has moved or was removed on purpose has lost nothing, and what a broken workload
has lost follows from that.

The files, connections and logs of DaemonSets and static pods in system namespaces are not compared.
"""

from dataclasses import dataclass
from functools import cached_property
from pathlib import PurePosixPath

from blackstart.observe.hoststate.changes import StateRegression, join_first_names
from blackstart.observe.hoststate.changes_builder import HostStateChangesBuilder
from blackstart.observe.hoststate.kubernetes.model import KubernetesState, is_platform
from blackstart.observe.hoststate.model import ServiceProbeRequest
from blackstart.observe.hoststate.subjects.answers import FROM_OUTSIDE, is_comparable
from blackstart.observe.hoststate.subjects.workloads import PART, is_retired, may_be_deliberate
lazy from blackstart.observe.hoststate.behaviour.blame import question_of
lazy from blackstart.observe.hoststate.kubernetes.entry_points import DELETED, POD_NETWORK

_UNREACHED = ("timed out", "connection refused", "no route to host", "502", "503", "504")


def attribute_to_workloads(comparison: HostStateChangesBuilder) -> None:
    """Drop or group the problems of pods. Call this after the subjects have been compared."""
    if (old := comparison.before.kubernetes.value) is None:
        return
    attribution = _PodFailureAttributor(comparison, old, comparison.after.kubernetes.value)
    for problems in (comparison.lost, comparison.pending, comparison.warnings):
        problems[:] = [*filter(None, map(attribution.relate, [*problems]))]
    attribution.group_unreached(comparison.lost)
    lost = {problem.owner for problem in comparison.lost if problem.part == PART} - {""}
    comparison.gaps[:] = (
        gap for gap in comparison.gaps if not (gap.owner in lost or attribution.is_gone(gap.owner))
    )


@dataclass
class _PodFailureAttributor:
    comparison: HostStateChangesBuilder
    old: KubernetesState
    new: KubernetesState | None

    @cached_property
    def _workloads(self) -> dict[str, str]:
        """Map each earlier container, as an owner, to its workload."""
        pods = self.old.pods()
        return {f"container {key}": name for name, pod in pods for key in pod.containers}

    @cached_property
    def _here(self) -> set[str]:
        pods = self.new.local_pods() if self.new else ()
        return {f"container {key}" for _, pod in pods for key in pod.containers}

    @cached_property
    def _passed_through(self) -> set[str]:
        """Return the proxies and the other nodes through which the earlier requests passed."""
        return {own.question.via for own in (self.comparison.before.answers.value or {}).values()}

    @cached_property
    def _holders(self) -> dict[str, str]:
        """Map each port of the host on which a pod listened to that pod's container."""
        behaviour = self.comparison.before.behaviour.value
        services = behaviour.services if behaviour else {}
        owners = (
            f"container {key}"
            for _, pod in self.old.local_pods()
            for key in (pod.containers if pod.host_network else ())
        )
        return {port: own for own in owners if own in services for port in services[own].listeners}

    def is_gone(self, owner: str) -> bool:
        """Return whether a container's workload was deleted, or scaled to zero, on purpose."""
        return owner in self._workloads and is_retired(self.comparison, self._workloads[owner])

    def relate(self, problem: StateRegression) -> StateRegression | None:
        """Return a problem with the causes that would explain it; ``None`` if it is none."""
        if problem.part == "ports" and (holder := self._holders.get(problem.subject)):
            fix = self.comparison.log_command(holder)
            problem = problem.model_copy(update={"owner": holder, "fix": fix})
        question = question_of(problem, self.comparison.before)
        if question is not None and question.is_entry_point:
            return self._relate_entry_point(problem, question)
        if problem.part == PART or problem.owner not in self._workloads:
            return problem
        workload = self._workloads[problem.owner]
        # A proxy's connections and errors are about its backends, and each route is requested.
        is_of_backend = (
            problem.kind in ("connections", "errors") and workload in self._passed_through
        )
        is_internal = problem.part in ("behaviour", "directories") and is_platform(workload)
        if problem.owner not in self._here or is_of_backend or is_internal:
            return None
        return _with_needs(problem, f"{PART}/{workload}")

    def _relate_entry_point(
        self, problem: StateRegression, question: ServiceProbeRequest
    ) -> StateRegression | None:
        is_deleted = problem.after == DELETED
        if self.is_gone(problem.owner) or (is_deleted and may_be_deliberate(self.comparison)):
            return None
        needs = [f"{PART}/{question.via}"]
        if question.endpoint.startswith(POD_NETWORK):
            return _with_needs(self._describe_partition(problem, question), *needs)
        if workload := self._workloads.get(problem.owner):
            needs += (f"{PART}/{workload}", f"answers of {problem.owner}")
        else:
            problem = problem.model_copy(update={"fix": self.old.command("get endpointslices -A")})
        if question.upstreams:
            needs += (f"answers/{POD_NETWORK}{node} connect" for node in self._nodes_of(workload))
        if self.new is None:
            needs.append(self.old.unit)
        if is_deleted:
            problem = problem.model_copy(update={"final": True})
        elif question.outside and self._answers_on_node(question):
            text = f"{problem.text}, although it answers on {self.old.node} itself"
            fix = "iptables -S FORWARD; ip address  # check what forwards and announces the address"
            problem = problem.model_copy(update={"text": text, "fix": fix})
        elif not question.outside:
            problem = self._with_reverted_edit(problem, question.via, workload or "")
        return _with_needs(problem, *needs)

    def _with_reverted_edit(self, problem: StateRegression, *workloads: str) -> StateRegression:
        """Name an edit that k3s reverts in the manifest of a workload that served a request."""
        names = {workload.rpartition("/")[2] for workload in workloads}
        for edit in self.old.edits:
            if PurePosixPath(edit.manifest).stem in names:
                text = f"{problem.text}; k3s reverts your edit of {edit.item} at each start"
                return problem.model_copy(update={"text": text, "fix": edit.remedy})
        return problem

    def _answers_on_node(self, question: ServiceProbeRequest) -> bool:
        answers = self.comparison.after.answers.value or {}
        inside, outside = (answers.get(question.id.removesuffix(end)) for end in (FROM_OUTSIDE, ""))
        return bool(inside and outside and outside.answer.error and is_comparable(inside.answer))

    def _nodes_of(self, workload: str | None) -> list[str]:
        """Return the nodes that a request for a workload may have been sent to."""
        known = self.new.workloads.get(workload or "") if self.new else None
        if known is not None:
            return [pod.node for pod in known.ready_pods]
        return [via[5:] for via in self._passed_through if via.startswith("node/")]

    def _describe_partition(
        self, problem: StateRegression, question: ServiceProbeRequest
    ) -> StateRegression:
        cluster, other = self.new or self.old, question.via.removeprefix("node/")
        names = {
            key.rpartition("/")[2] for key, pod in cluster.local_pods() if not pod.host_network
        }
        tunnel = "".join(f" ({name})" for name in cluster.tunnels[:1])
        text = (
            f"the pod network{tunnel} does not lead from {cluster.node} to {other}: a connection "
            f"to a ready pod there failed ({problem.after})"
        )
        if not cluster.is_server and names:
            text += f", so {join_first_names(sorted(names), 3)} cannot be reached from there"
        fix = "".join(f"ip -d link show {name}; " for name in cluster.tunnels[:1]) + "ip route"
        return problem.model_copy(update={"text": text, "fix": fix})

    def group_unreached(self, problems: list[StateRegression]) -> None:
        """Report it as one problem if requests reach none of several pods that work."""
        before = self.comparison.before
        questions = {problem.key: question_of(problem, before) for problem in problems}
        entries = {
            key for key, question in questions.items() if question and question.is_entry_point
        }
        # A pod that fails a direct request, or a proxy that is down, has a problem of its own.
        others = [own for own in (*problems, *self.comparison.pending) if own.key not in entries]
        broken = {name for own in others for name in (own.key, own.owner)}
        broken |= {key for key in entries if key.startswith(f"answers/{POD_NETWORK}")}
        unreached = [
            index
            for index, problem in enumerate(problems)
            if problem.key in entries and problem.after.startswith(_UNREACHED)
            if broken.isdisjoint((problem.key, problem.owner, *problem.needs))
        ]
        owners = {problems[index].owner for index in unreached} & self._workloads.keys()
        if len(owners) < 2 or self.new is None:
            return
        names = sorted({self._workloads[owner].rpartition("/")[2] for owner in owners})
        first, *rest = unreached
        text = (
            f"the pods of {join_first_names(names, 4)} are ready, but requests are not forwarded "
            f"to them; {problems[first].text}"
        )
        fix = "iptables -S FORWARD  # check the rules of the network plugin and of kube-proxy"
        problems[first] = problems[first].model_copy(update={"text": text, "fix": fix, "needs": ()})
        for index in rest:
            problems[index] = _with_needs(problems[index], problems[first].key)


def _with_needs(problem: StateRegression, *needs: str) -> StateRegression:
    return problem.model_copy(update={"needs": (*needs, *problem.needs)})
