"""The GET requests that make up a snapshot of Proxmox VE, each with its path."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping
from functools import partial
from typing import Any

from blackstart.drivers.base import Clock
from blackstart.drivers.proxmox import answers
from blackstart.drivers.proxmox.access import (
    ACL,
    STATUS,
    hidden,
    must_see,
    rights_on,
    whole_cluster,
)
from blackstart.drivers.proxmox.answers import Json
from blackstart.drivers.proxmox.api import Client
from blackstart.drivers.proxmox.cluster import HA, OPTIONS, RESOURCES, high_availability
from blackstart.drivers.proxmox.pvesh import prefetch
from blackstart.errors import Rejected
from blackstart.model.proxmox_facts import GuestRow, Pool, Votes

BACKUP, UNCOVERED = "cluster/backup", "cluster/backup-info/not-backed-up"
VOTES, DEVICE = "cluster/config/nodes", "cluster/config/qdevice"
REPLICATION, DEFINITIONS = "cluster/replication", "storage"
MAPPINGS = {
    "pci": "cluster/mapping/pci",
    "usb": "cluster/mapping/usb",
    "dir": "cluster/mapping/dir",
}

NO_ZFS = "zfsutils-linux not installed"
"""The error of PVE::API2::Disks::ZFS if there is no /sbin/zpool."""

Ask = Callable[[], Any]
Questions = Mapping[str, tuple[str, Ask]]
"""Requests by key: each is an API path, shown as the fact's source, and a callable."""


class ProxmoxQuestions:
    """A factory of deferred API requests, grouped by subject. Building them sends nothing."""

    def __init__(self, api: Client, clock: Clock) -> None:
        self._api = api
        self._clock = clock

    def of_cluster(self) -> Questions:
        """Build the requests for cluster-wide facts, keyed by the fields of ``ProxmoxFacts``."""
        return {
            "online": (STATUS, lambda: _online(whole_cluster(self._api))),
            "guests": (RESOURCES, lambda: answers.guest_rows(self._of_all_guests(RESOURCES))),
            "stores": (DEFINITIONS, lambda: tuple(map(answers.definition, self._definitions()))),
            "votes": (VOTES, self._votes),
            "high_availability": (HA, lambda: high_availability(self._list(HA))),
            "shutdown_policy": (OPTIONS, lambda: answers.shutdown_policy(self._object(OPTIONS))),
            "jobs": (BACKUP, lambda: tuple(map(answers.backup_job, self._list(BACKUP)))),
            "uncovered": (UNCOVERED, lambda: _vmids(self._list(UNCOVERED))),
            "hidden": (ACL, lambda: hidden(self._api)),
            "disabled_replication": (
                REPLICATION,
                lambda: _disabled(self._of_all_guests(REPLICATION)),
            ),
        }

    def of_node(self, node: str) -> Questions:
        """Build the requests for one node's facts, keyed by the fields of ``HypervisorFacts``."""
        root = f"nodes/{node}"
        reads: dict[str, tuple[str, Callable[[list[Json]], Any]]] = {
            "stores": ("storage", lambda found: tuple(map(answers.store_state, found))),
            "certificates": ("certificates/info", answers.certificates),
            "services": ("services", answers.services),
            "thin_pools": ("disks/lvmthin", answers.thin_pools),
            "replication": ("replication", lambda found: tuple(map(answers.replication, found))),
        }
        asked: dict[str, tuple[str, Ask]] = {
            name: (f"{root}/{path}", self._reading(f"{root}/{path}", read))
            for name, (path, read) in reads.items()
        }
        asked["pools"] = (f"{root}/disks/zfs", lambda: self._pools(f"{root}/disks/zfs"))
        asked["memory"] = (f"{root}/status", lambda: answers.memory(self._object(f"{root}/status")))
        asked["clock_ahead_s"] = (f"{root}/time", lambda: self._clock_ahead_s(f"{root}/time"))
        return asked

    def of_all_stores(self) -> tuple[str, Ask]:
        """Build the request for the cluster's cached storage states; fast even if a node hangs."""
        return f"{RESOURCES}?type=storage", lambda: self._list(RESOURCES, type="storage")

    def of_store(self, node: str, store: str) -> tuple[str, Ask]:
        """Build the request for the volumes on a storage that the token may see."""
        path = f"nodes/{node}/storage/{store}/content"
        return path, self._reading(path, lambda found: tuple(map(answers.volume, found)))

    def of_guest(self, guest: GuestRow) -> Questions:
        """Build the requests for a guest's configuration and its pending changes."""
        root = f"nodes/{guest.node}/{guest.path}"
        return {
            f"config {guest.path}": (
                f"{root}/config",
                lambda: answers.config_strings(self._object(f"{root}/config")),
            ),
            f"pending {guest.path}": (
                f"{root}/pending",
                self._reading(f"{root}/pending", answers.pending),
            ),
        }

    def of_rights(self, paths: Iterable[str]) -> Questions:
        """Build the requests for the token's privileges on each of these paths."""
        return {
            f"rights {path}": (
                f"access/permissions?path={path}",
                partial(rights_on, self._api, path),
            )
            for path in paths
        }

    def of_mappings(self, node: str, kinds: Iterable[str]) -> tuple[str, Ask]:
        """Build the request for the device mappings of these kinds on a node."""
        wanted = sorted(kinds)
        paths = ", ".join(MAPPINGS[kind] for kind in wanted)
        return f"{paths}?check-node={node}", lambda: {
            kind: tuple(map(answers.mapping, self._mapped(MAPPINGS[kind], node))) for kind in wanted
        }

    def of_host_names(self, node: str) -> tuple[str, Ask]:
        """Build the request for the names in a node's ``/etc/hosts``."""
        path = f"nodes/{node}/hosts"
        return path, lambda: answers.host_names(self._object(path))

    def of_machines(self, node: str) -> tuple[str, Ask]:
        """Build the request for the machine types that a node's QEMU supports."""
        path = f"nodes/{node}/capabilities/qemu/machines"
        return path, self._reading(path, answers.machines)

    def _list(self, path: str, **fields: Any) -> list[Json]:
        return answers.records(self._api.get(path, **fields), path)

    def _object(self, path: str) -> Json:
        return answers.record(self._api.get(path), path)

    def _reading(self, path: str, read: Callable[[list[Json]], Any]) -> Ask:
        return lambda: read(self._list(path))

    def _of_all_guests(self, path: str) -> list[Json]:
        must_see(self._api, "/vms", "VM.Audit")
        return self._list(path)

    def _definitions(self) -> list[Json]:
        must_see(self._api, "/storage", "Datastore.Audit")
        return self._list(DEFINITIONS)

    def _mapped(self, path: str, node: str) -> list[Json]:
        must_see(self._api, "/mapping", "Mapping.Audit")
        return self._list(path, **{"check-node": node})

    def _pools(self, path: str) -> tuple[Pool, ...]:
        """Fetch the ZFS pools; there are none without the ZFS tools, which import them."""
        try:
            return tuple(map(answers.pool, self._list(path)))
        except Rejected as error:
            if NO_ZFS in str(error):
                return ()
            raise

    def _votes(self) -> Votes:
        prefetch(self._api, DEVICE, VOTES)
        device = answers.quorum_device(self._object(DEVICE))
        nodes = self._list(VOTES)
        return Votes(nodes=answers.votes(nodes), device=device, links=answers.links(nodes))

    def _clock_ahead_s(self, path: str) -> float:
        """Return how many seconds the node's clock is ahead of this machine's."""
        before = self._clock.wall()
        there = answers.number(self._object(path).get("time"))
        if there is None:
            raise Rejected(f"{path}: the API response has no `time` field")
        after = self._clock.wall()
        # The node truncated its time to a whole second, at some moment between the two.
        if before - 1 <= there <= after:
            return 0.0
        return there - (before - 1) if there < before - 1 else there - after


def _online(status: list[Json]) -> dict[str, bool]:
    found = {
        str(entry["name"]): answers.flag(entry.get("online"))
        for entry in status
        if entry.get("type") == "node" and "name" in entry
    }
    if not found:
        raise Rejected(f"{STATUS} lists no nodes")
    return found


def _vmids(entries: list[Json]) -> tuple[int, ...]:
    return tuple(int(entry["vmid"]) for entry in entries)


def _disabled(entries: list[Json]) -> tuple[str, ...]:
    return tuple(str(entry["id"]) for entry in entries if answers.flag(entry.get("disable")))
