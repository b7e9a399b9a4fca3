"""Longhorn: its nodes are the members, and each has the healthy replicas of some volumes.

Only a control plane node can read the status. Any other node reports itself as unknown, and cannot
tell to which installation it belongs, so all installations of a site form one cluster. Replicas are
never compared by name, because a rebuild may replace them.

An erasure-coded volume has no replicas, so it never blocks a reboot.
"""

import shlex
from collections import defaultdict
from collections.abc import Iterator, Mapping
from typing import Any, NamedTuple

from blackstart.drivers.kubectl import KUBECONFIGS, find_kubectl
from blackstart.drivers.sections import ShellScriptFile, builtin_section, shell_section
from blackstart.model.snapshots.cluster import (
    Cluster,
    ClusterDefect,
    ClusterMember,
    ClusterMemberHealth,
    ClusterVisibilityGap,
)
from blackstart.observe.clusters.kind import ClusterKind, Lines
from blackstart.observe.clusters.rules import join_names
from blackstart.runtime.redaction import mask_and_shorten

NAME = "longhorn"
_LOCAL_NODE = "longhorn_node"
_REQUEST_S = 8
_SH = ShellScriptFile(__file__)
_RUNS = "runs longhorn-manage longhorn-instan"
"""Tests for a manager or an instance manager. Linux keeps 15 characters of a program's name."""
_TRUE = "True"
_KUBELET_LOG = "journalctl -b -n 50 -u 'k3s*' -u 'rke2-*' -u 'k0s*' -u '*kubelet*' -u '*kubelite*'"
_MANAGER_LOG = "sh -c 'tail -n 50 /var/log/pods/*_longhorn-manager-*/longhorn-manager/*.log'"
_NO_SERVER = ClusterVisibilityGap(
    text="its status comes from a control plane node, and none that was read lists this node",
    fix="name a control plane node of Kubernetes too, with a root login",
)


class _LonghornNode(NamedTuple):
    name: str
    ready: str
    reason: str
    accepts_replicas: str


class _LonghornDisk(NamedTuple):
    node: str
    name: str
    uuid: str
    ready: str
    reason: str
    path: str


class _LonghornReplica(NamedTuple):
    """A replica. ``healthy_at`` is empty until its first use, and during a rebuild."""

    name: str
    volume: str
    node: str
    disk: str
    healthy_at: str
    failed_at: str
    state: str

    @property
    def has_failed(self) -> bool:
        return bool(self.failed_at) or self.state == "error"


class _LonghornVolume(NamedTuple):
    name: str
    namespace: str
    replicas: str
    layout: str
    state: str
    robustness: str
    used_bytes: str
    claim: str

    @property
    def key(self) -> str:
        return f"volumes/{self.name}"

    @property
    def title(self) -> str:
        return self.claim or self.name

    @property
    def is_attached(self) -> bool:
        return self.state == "attached"

    def defect(
        self, problem: str, missing_copies: int, *, is_recovering: bool = False
    ) -> ClusterDefect:
        describe = ["kubectl", "describe", "-n", self.namespace, "volumes.longhorn.io", self.name]
        return ClusterDefect(
            key=self.key,
            text=f"Longhorn's volume {self.title} {problem}",
            fix=shlex.join(describe),
            is_recovering=is_recovering,
            reduces_redundancy=True,
            missing_copies=missing_copies,
        )


class _LonghornStatus:
    """The objects of one installation, from rows of the form ``TAG|FIELD|...``."""

    def __init__(self, lines: Lines) -> None:
        self._lines = lines
        self.nodes = [_LonghornNode(*row) for row in self._rows("node", 4)]
        self.disks = [_LonghornDisk(*row) for row in self._rows("disk", 6)]
        volumes = (_LonghornVolume(*row) for row in self._rows("volume", 8))
        self.volumes = [volume for volume in volumes if volume.state != "deleting"]
        self._replicas: dict[str, list[_LonghornReplica]] = defaultdict(list)
        for replica in (_LonghornReplica(*row) for row in self._rows("replica", 7)):
            if replica.node:  # otherwise Longhorn has found no place for it
                self._replicas[replica.volume].append(replica)
        self._modes = dict(self._rows("mode", 2))
        self._progress = dict(self._rows("rebuild", 2))
        kubelets = self._rows("kubelet", 3)
        self._addresses = {name: addresses.split() for name, _, addresses in kubelets}
        self._ready_kubelets = {name for name, ready, _ in kubelets if ready == _TRUE}
        self._ready_managers = {name for name, ready in self._rows("manager", 2) if ready == _TRUE}
        self._ready_nodes = {node.name for node in self.nodes if self._problem(node) is None}
        self._unready_disks = {disk.uuid for disk in self.disks if disk.ready != _TRUE}

    def _rows(self, tag: str, fields: int) -> list[list[str]]:
        own = (line for line in self._lines if line.startswith(f"{tag}|"))
        return [line.replace("<no value>", "").split("|", fields)[1:] for line in own]

    def _problem(self, node: _LonghornNode) -> tuple[str, str] | None:
        """Return what is wrong with a node, and the fix.

        Kubernetes is believed first, since Longhorn's own status is stale while no manager runs.
        """
        if node.name not in self._ready_kubelets:
            return "is not ready in Kubernetes", _KUBELET_LOG
        if node.name not in self._ready_managers:
            return "has no ready longhorn-manager pod", _MANAGER_LOG
        if node.ready != _TRUE:
            return f"is not ready ({node.reason or 'no reason given'})", _MANAGER_LOG
        return None

    def members(self) -> Iterator[ClusterMember]:
        copies: dict[str, dict[str, str]] = defaultdict(dict)
        for volume in self.volumes:
            for replica in self._healthy_replicas(volume):
                copies[replica.node][volume.key] = volume.title
        for node in self.nodes:
            problem, fix = self._problem(node) or ("", _MANAGER_LOG)
            yield ClusterMember(
                name=node.name,
                addresses=tuple(self._addresses.get(node.name, ())),
                health=ClusterMemberHealth.UNHEALTHY if problem else ClusterMemberHealth.HEALTHY,
                problem=problem,
                fix=fix,
                copies=copies[node.name],
            )

    def defects(self) -> Iterator[ClusterDefect]:
        for disk in self.disks:
            if disk.ready != _TRUE and disk.node in self._ready_nodes:
                yield ClusterDefect(
                    key=f"disks/{disk.node}/{disk.name}",
                    text=f"Longhorn's disk {disk.path or disk.name} on {disk.node} is not ready "
                    f"({disk.reason or 'no reason given'})",
                    fix="lsblk -f",
                    machine=disk.node,
                )
        yield from filter(None, map(self._volume_defect, self.volumes))

    def _is_reachable(self, replica: _LonghornReplica) -> bool:
        return replica.node in self._ready_nodes and replica.disk not in self._unready_disks

    def _healthy_replicas(self, volume: _LonghornVolume) -> list[_LonghornReplica]:
        """Return the replicas with all the data. Those of a detached volume are stopped."""
        replicas = self._replicas[volume.name]
        intact = [replica for replica in replicas if replica.healthy_at and not replica.has_failed]
        # An engine knows first, and may still use a replica on a node that is not ready.
        if volume.is_attached and any(replica.name in self._modes for replica in replicas):
            return [replica for replica in intact if self._modes.get(replica.name) == "RW"]
        return [*filter(self._is_reachable, intact)]

    def _wanted_replicas(self, volume: _LonghornVolume) -> int:
        """Return how many replicas a volume can have: the default of 3 fits no smaller cluster."""
        replicas = self._replicas[volume.name]
        nodes = {node.name for node in self.nodes if node.accepts_replicas}
        nodes.update(replica.node for replica in replicas)
        return min(int(volume.replicas), max(len(nodes), len(replicas), 1))

    def _volume_defect(self, volume: _LonghornVolume) -> ClusterDefect | None:
        replicas, healthy = self._replicas[volume.name], self._healthy_replicas(volume)
        if volume.robustness == "faulted":
            return volume.defect("is faulted", int(volume.replicas) + 1)
        if volume.layout == "sharded":  # erasure coding, which has no replicas
            return volume.defect("is degraded", 1) if volume.robustness == "degraded" else None
        was_used = any(replica.healthy_at or replica.failed_at for replica in replicas)
        if not was_used and volume.used_bytes in ("", "0"):
            return None
        others = [replica for replica in replicas if replica not in healthy]
        rebuilding = [
            replica.node
            for replica in others
            if healthy and volume.is_attached and self._is_reachable(replica)
            if not (replica.healthy_at or replica.has_failed)
        ]
        wanted = self._wanted_replicas(volume)
        # A surplus replica is rebuilt when a volume moves, which matters if it has just one.
        if len(healthy) >= wanted and not (rebuilding and len(healthy) == 1):
            return None
        if rebuilding:
            progress = self._progress.get(volume.name)
            cause = f"is rebuilding one on {join_names(rebuilding)}"
            cause += f" ({progress}%)" if progress else ""
        elif others:
            cause = f"cannot use the one on {join_names(replica.node for replica in others)}"
        else:
            cause = "is rebuilding none"
        if healthy and not volume.is_attached:
            cause += " (attach the volume to rebuild it)"
        problem = f"has {len(healthy)} of {wanted} healthy replicas and {cause}"
        return volume.defect(problem, wanted - len(healthy), is_recovering=bool(rebuilding))


def _cluster(members: tuple[ClusterMember, ...], **fields: Any) -> Cluster:
    return Cluster(
        kind=NAME,
        id=NAME,
        title="Longhorn",
        noun="Longhorn node",
        members=members,
        counts_copies=True,
        **fields,
    )


def _parse(sections: Mapping[str, Lines]) -> Iterator[Cluster]:
    # The local member merges with its listed node. If none matches, it stays unknown.
    local = (
        (ClusterMember(is_local=True, health=ClusterMemberHealth.UNKNOWN),)
        if sections[_LOCAL_NODE]
        else ()
    )
    # A server that runs no part of Longhorn and cannot be queried may well have no Longhorn.
    unread = {"lists_all_members": False, "is_dormant": not local}
    tag, _, reason = "".join(sections[NAME][-1:]).partition("|")
    if tag == "error":
        yield _cluster(
            local, error=f"kubectl get: {mask_and_shorten(reason, 200) or 'failed'}", **unread
        )
    elif tag == "unavailable":
        gap = ClusterVisibilityGap(
            text=reason, fix="log in as root to a control plane node that has kubectl"
        )
        yield _cluster(local, blindspots=(gap,), **unread)
    elif (status := _LonghornStatus(sections[NAME])).nodes:
        yield _cluster((*status.members(), *local), defects=tuple(status.defects()))
    elif local:
        yield _cluster(local, blindspots=(_NO_SERVER,), **unread)


KIND = ClusterKind(
    NAME,
    "Longhorn",
    # A control plane node may run no part of Longhorn, and still be the only source of its status.
    detect=" || ".join([_RUNS, *(f"[ -e {path} ]" for path in KUBECONFIGS)]),
    sections=(
        builtin_section(_LOCAL_NODE, _SH("node", RUNS=_RUNS)),
        shell_section(NAME, 4 * _REQUEST_S, find_kubectl(_REQUEST_S) + _SH("status")),
    ),
    parse=_parse,
)
