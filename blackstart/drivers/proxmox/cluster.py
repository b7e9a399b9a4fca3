"""The ``ClusterReaderProtocol`` for Proxmox VE.

The API filters lists instead of refusing: a token without the privilege gets an empty one. So an
empty list is trusted only if the token may see everything.
"""

import re
from collections.abc import Callable, Iterable, Iterator
from contextlib import suppress
from typing import Any

from blackstart.drivers.proxmox import responses
from blackstart.drivers.proxmox.access import (
    STATUS,
    fetch_cluster_status,
    request_as_fact,
    require_privilege,
)
from blackstart.drivers.proxmox.api import ProxmoxClientProtocol
from blackstart.drivers.proxmox.pvesh import prefetch
from blackstart.drivers.proxmox.responses import (
    Json,
    infer_storage_from_cluster,
    parse_shutdown_policy,
)
from blackstart.errors import DriverError, Rejected, TimedOut, Unreachable
from blackstart.model.hypervisors.proxmox_facts import ClusterVotes
from blackstart.model.snapshots.facts import Observed
from blackstart.model.snapshots.precondition_facts import (
    MIGRATIONS,
    ClusterMemory,
    HaManagedGuest,
    HaManagerState,
    MemoryCapacity,
    NodeStorage,
    RunningProxmoxTask,
)

RESOURCES = "cluster/resources"
OPTIONS = "cluster/options"
REPLICATION = "cluster/replication"
VOTES = "cluster/config/nodes"
DEVICE = "cluster/config/qdevice"
HA = "cluster/ha/status/current"
# PVE::API2::HA::Status: "NODE (STATE, TIME)", where STATE is a mode other than active.
_MAINTENANCE = re.compile(r"\((maintenance mode),")
_TARGET = re.compile(
    r"starting migration of \w+ \d+ to node '([^']+)'|starting new backup job: .* --storage (\S+)"
)
_IDLE = "(idle,"
_SID = {"qemu": "vm", "lxc": "ct"}


class ProxmoxClusterReader:
    """The cluster's quorum, membership, tasks and storage, as seen by the node that answers."""

    def __init__(self, api: ProxmoxClientProtocol) -> None:
        self._api = api

    def quorate(self) -> Observed[bool]:
        """Return whether the part of the cluster that answers has quorum."""
        return self._from_cluster_status(responses.parse_quorate)

    def online(self) -> Observed[tuple[str, ...]]:
        """Return the names of the online nodes; an empty list counts as unknown."""
        return self._from_cluster_status(lambda status: responses.online_nodes(status) or None)

    def is_standalone(self) -> Observed[bool]:
        """Return whether this is a single node without a cluster."""
        return self._from_cluster_status(responses.parse_standalone)

    def running_tasks(self) -> Observed[tuple[RunningProxmoxTask, ...]]:
        """Return the unfinished tasks of all nodes; unknown while a node is offline."""

        def fetch_tasks() -> tuple[RunningProxmoxTask, ...]:
            for node in self._require_all_nodes_online():
                require_privilege(self._api, f"/nodes/{node}", "Sys.Audit")
            return tuple(running_tasks(self._get_list("cluster/tasks")))

        return request_as_fact(self._api, "api GET cluster/tasks", fetch_tasks)

    def tasks_of_online_nodes(self) -> Observed[tuple[RunningProxmoxTask, ...]]:
        """Return the unfinished tasks of the nodes that are up, with their targets.

        The list may keep the last tasks of an offline node, which are left out.
        """

        def fetch_tasks() -> tuple[RunningProxmoxTask, ...]:
            require_privilege(self._api, "/nodes", "Sys.Audit")
            entries = [entry for entry in self._get_list("cluster/tasks") if "endtime" not in entry]
            online = responses.online_nodes(fetch_cluster_status(self._api)) if entries else ()
            return tuple(
                task.model_copy(update={"target": self._fetch_target(task, entry.get("upid"))})
                for entry, task in zip(entries, running_tasks(entries), strict=True)
                if task.node in online
            )

        return request_as_fact(self._api, "api GET cluster/tasks", fetch_tasks)

    def _fetch_target(self, task: RunningProxmoxTask, upid: str | None) -> str:
        """Read a task's target from the start of its log, which is the only place that has it."""
        if upid and (task.kind in MIGRATIONS or task.kind == "vzdump"):
            with suppress(DriverError):
                for line in self._get_list(f"nodes/{task.node}/tasks/{upid}/log"):
                    if match := _TARGET.search(str(line.get("t"))):
                        return match[1] or match[2]
        return ""

    def stores(self) -> Observed[tuple[NodeStorage, ...]]:
        """Return the enabled storage of every node; unknown while a node is offline."""

        def fetch_storage() -> tuple[NodeStorage, ...]:
            require_privilege(self._api, "/storage", "Datastore.Audit")
            return tuple(
                store
                for node in self._require_all_nodes_online()
                for store in self._fetch_storage(node)
            )

        return request_as_fact(self._api, "api GET nodes/NODE/storage", fetch_storage)

    def high_availability(self) -> Observed[HaManagerState]:
        """Return the guests that high availability manages; the API never filters this list."""

        def fetch_ha_status() -> HaManagerState:
            found = parse_ha_status(self._get_list(HA))
            if not found.managed:
                return found
            update: dict[str, Any] = {"replicas": None}
            prefetch(self._api, OPTIONS, REPLICATION)
            with suppress(DriverError):
                options = responses.require_object(self._api.get(OPTIONS), OPTIONS)
                update["shutdown_policy"] = parse_shutdown_policy(options)
            with suppress(DriverError):
                update["replicas"] = parse_replicas(self._get_list(REPLICATION))
            return found.model_copy(update=update)

        return request_as_fact(self._api, f"api GET {HA}", fetch_ha_status)

    def votes(self) -> Observed[ClusterVotes]:
        """Return the votes of each node, and the quorum device."""
        return request_as_fact(self._api, f"api GET {VOTES}", lambda: fetch_votes(self._api))

    def memory(self) -> Observed[ClusterMemory]:
        """Return the memory of the online nodes, and of the guests that the token may see."""
        return request_as_fact(
            self._api,
            f"api GET {RESOURCES}",
            lambda: parse_cluster_memory(self._get_list(RESOURCES)),
        )

    def _fetch_storage(self, node: str) -> list[NodeStorage]:
        """List a node's storage; if the node times out, infer the dead one from cluster data."""
        path = f"nodes/{node}/storage"
        try:
            return parse_node_storage(
                node, responses.require_object_list(self._api.get(path, enabled=1), path)
            )
        except TimedOut, Unreachable:
            told = infer_storage_from_cluster(self._get_list(RESOURCES, type="storage"), node)
            if all(store.active is not False for store in told):
                raise
            return [NodeStorage(node=node, name=it.name, active=bool(it.active)) for it in told]

    def _get_list(self, path: str, **fields: Any) -> list[Json]:
        return responses.require_object_list(self._api.get(path, **fields), path)

    def _require_all_nodes_online(self) -> tuple[str, ...]:
        """Return the names of all nodes. Raises ``Rejected`` if one is offline."""
        status = fetch_cluster_status(self._api)
        online = responses.online_nodes(status)
        away = {str(it.get("name")) for it in status if it.get("type") == "node"} - set(online)
        if away:
            raise Rejected(f"{STATUS} reports {', '.join(sorted(away))} as offline")
        if not online:
            raise Rejected(f"{STATUS} lists no nodes")
        return online

    def _from_cluster_status[T](self, read: Callable[[list[Json]], T | None]) -> Observed[T]:
        def fetch_and_parse() -> T:
            value = read(fetch_cluster_status(self._api))
            if value is None:
                raise Rejected("the API response lists no nodes")
            return value

        return request_as_fact(self._api, f"api GET {STATUS}", fetch_and_parse)


def fetch_votes(api: ProxmoxClientProtocol) -> ClusterVotes:
    """Fetch the configured votes and links of each node, and the state of the quorum device."""
    prefetch(api, DEVICE, VOTES)
    device = responses.parse_quorum_device(responses.require_object(api.get(DEVICE), DEVICE))
    nodes = responses.require_object_list(api.get(VOTES), VOTES)
    return ClusterVotes(
        nodes=responses.parse_votes(nodes),
        device=device,
        links=responses.parse_corosync_links(nodes),
    )


@responses.reject_malformed(REPLICATION)
def parse_replicas(jobs: Iterable[Json]) -> dict[int, str]:
    """Parse ``cluster/replication`` into a target node for each replicated guest."""
    return {int(job["guest"]): str(job["target"]) for job in jobs}


def running_tasks(entries: Iterable[Json]) -> Iterator[RunningProxmoxTask]:
    """Yield the entries of ``cluster/tasks`` that have no end time."""
    for entry in entries:
        if "endtime" not in entry:
            yield RunningProxmoxTask(
                kind=str(entry.get("type", "unknown")),
                node=str(entry.get("node", "")),
                subject=str(entry.get("id") or ""),
                user=str(entry.get("user", "")),
            )


def parse_node_storage(node: str, entries: Iterable[Json]) -> list[NodeStorage]:
    """Parse one node's storage. Raises ``Rejected`` for an empty list: every node has some."""
    found = [
        NodeStorage(
            node=node,
            name=str(entry.get("storage")),
            active=responses.parse_boolean(entry.get("active")),
        )
        for entry in entries
    ]
    if not found:
        raise Rejected(f"{node}: the API lists no storage for this node")
    return found


def parse_ha_status(entries: Iterable[Json]) -> HaManagerState:
    """Parse ``cluster/ha/status/current``. Raises ``Rejected`` without a quorum entry."""
    by_type: dict[str, list[Json]] = {}
    for entry in entries:
        by_type.setdefault(str(entry.get("type")), []).append(entry)
    if "quorum" not in by_type:
        raise Rejected(f"{HA}: the API response has no entry of type quorum")
    managed = tuple(
        HaManagedGuest(
            sid=str(entry.get("sid")),
            node=str(entry.get("node")),
            state=str(entry.get("state", "unknown")),
            requested=str(entry.get("request_state") or "started"),
        )
        for entry in by_type.get("service", [])
        if entry.get("request_state") != "ignored" and entry.get("state") != "ignored"
    )
    return HaManagerState(
        managed=managed,
        maintenance=tuple(
            str(entry.get("node"))
            for entry in by_type.get("lrm", [])
            if _MAINTENANCE.search(str(entry.get("status", "")))
        ),
        idle=tuple(
            str(entry.get("node"))
            for entry in by_type.get("lrm", [])
            if _IDLE in str(entry.get("status", ""))
        ),
        master=next((str(entry.get("node")) for entry in by_type.get("master", [])), ""),
        disarmed=any(
            entry.get("armed-state") == "disarmed" for entry in by_type.get("fencing", [])
        ),
    )


@responses.reject_malformed(RESOURCES)
def parse_cluster_memory(entries: Iterable[Json]) -> ClusterMemory:
    """Parse the memory of nodes and guests from ``cluster/resources``.

    A node without figures is left out, so no guest is assumed to fit there.
    """
    nodes: dict[str, MemoryCapacity] = {}
    guests: dict[str, int] = {}
    for entry in entries:
        kind = str(entry.get("type"))
        if kind == "node" and entry.get("status") == "online" and {"maxmem", "mem"} <= set(entry):
            capacity = MemoryCapacity(total=int(entry["maxmem"]), used=int(entry["mem"]))
            nodes[str(entry["node"])] = capacity
        elif kind in _SID and "maxmem" in entry:
            guests[f"{_SID[kind]}:{entry['vmid']}"] = int(entry["maxmem"])
    if not nodes:
        raise Rejected(f"{RESOURCES}: no node reports its memory (this needs Sys.Audit on /nodes)")
    return ClusterMemory(nodes=nodes, guests=guests)
