"""The GET requests that make up a snapshot of Proxmox VE, each with its path."""

from collections.abc import Callable, Iterable, Mapping
from functools import partial
from typing import Any

from blackstart.drivers.base import Clock
from blackstart.drivers.proxmox import responses
from blackstart.drivers.proxmox.access import (
    ACL,
    STATUS,
    fetch_cluster_status,
    fetch_hidden_paths,
    fetch_privileges,
    require_privilege,
)
from blackstart.drivers.proxmox.api import ProxmoxClientProtocol
from blackstart.drivers.proxmox.cluster import (
    HA,
    OPTIONS,
    REPLICATION,
    RESOURCES,
    VOTES,
    fetch_votes,
    parse_ha_status,
)
from blackstart.drivers.proxmox.responses import Json
from blackstart.errors import Rejected
from blackstart.model.hypervisors.proxmox_facts import ProxmoxGuest, ZfsPool

BACKUP, UNCOVERED = "cluster/backup", "cluster/backup-info/not-backed-up"
DEFINITIONS = "storage"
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


class ProxmoxRequestFactory:
    """A factory of deferred API requests, grouped by subject. Building them sends nothing."""

    def __init__(self, api: ProxmoxClientProtocol, clock: Clock) -> None:
        self._api = api
        self._clock = clock

    def cluster_requests(self) -> Questions:
        """Build the requests for cluster-wide facts, keyed by the fields of ``ProxmoxFacts``."""
        return {
            "online": (STATUS, lambda: _parse_online_states(fetch_cluster_status(self._api))),
            "guests": (
                RESOURCES,
                lambda: responses.parse_guest_rows(self._get_unfiltered_guest_list(RESOURCES)),
            ),
            "storages": (
                DEFINITIONS,
                lambda: tuple(
                    map(responses.parse_storage_definition, self._fetch_storage_definitions())
                ),
            ),
            "votes": (VOTES, lambda: fetch_votes(self._api)),
            "high_availability": (HA, lambda: parse_ha_status(self._get_list(HA))),
            "ha_shutdown_policy": (
                OPTIONS,
                lambda: responses.parse_shutdown_policy(self._get_object(OPTIONS)),
            ),
            "backup_jobs": (
                BACKUP,
                lambda: tuple(map(responses.parse_backup_job, self._get_list(BACKUP))),
            ),
            "vmids_without_backup_job": (
                UNCOVERED,
                lambda: _parse_vmids(self._get_list(UNCOVERED)),
            ),
            "paths_hidden_from_token": (ACL, lambda: fetch_hidden_paths(self._api)),
            "disabled_replication": (
                REPLICATION,
                lambda: _disabled_job_ids(self._get_unfiltered_guest_list(REPLICATION)),
            ),
        }

    def node_requests(self, node: str) -> Questions:
        """Build the requests for one node's facts, keyed by the fields of ``HypervisorFacts``."""
        root = f"nodes/{node}"
        reads: dict[str, tuple[str, Callable[[list[Json]], Any]]] = {
            "storages": ("storage", lambda found: tuple(map(responses.parse_storage_state, found))),
            "certificates": ("certificates/info", responses.parse_certificates),
            "services": ("services", responses.parse_services),
            "thin_pools": ("disks/lvmthin", responses.parse_thin_pools),
            "replication": (
                "replication",
                lambda found: tuple(map(responses.parse_replication_job, found)),
            ),
        }
        asked: dict[str, tuple[str, Ask]] = {
            name: (f"{root}/{path}", self._deferred_list_request(f"{root}/{path}", read))
            for name, (path, read) in reads.items()
        }
        asked["zfs_pools"] = (
            f"{root}/disks/zfs",
            lambda: self._fetch_zfs_pools(f"{root}/disks/zfs"),
        )
        asked["memory"] = (
            f"{root}/status",
            lambda: responses.parse_node_memory(self._get_object(f"{root}/status")),
        )
        asked["clock_ahead_s"] = (f"{root}/time", lambda: self._clock_ahead_s(f"{root}/time"))
        return asked

    def all_storage_request(self) -> tuple[str, Ask]:
        """Build the request for the cluster's cached storage states; fast even if a node hangs."""
        return f"{RESOURCES}?type=storage", lambda: self._get_list(RESOURCES, type="storage")

    def storage_content_request(self, node: str, store: str) -> tuple[str, Ask]:
        """Build the request for the volumes on a storage that the token may see."""
        path = f"nodes/{node}/storage/{store}/content"
        return path, self._deferred_list_request(
            path, lambda found: tuple(map(responses.parse_volume, found))
        )

    def guest_requests(self, guest: ProxmoxGuest) -> Questions:
        """Build the requests for a guest's configuration and its pending changes."""
        root = f"nodes/{guest.node}/{guest.path}"
        return {
            f"config {guest.path}": (
                f"{root}/config",
                lambda: responses.redacted_config_strings(self._get_object(f"{root}/config")),
            ),
            f"pending {guest.path}": (
                f"{root}/pending",
                self._deferred_list_request(f"{root}/pending", responses.parse_pending_changes),
            ),
        }

    def start_error_request(self, guest: ProxmoxGuest) -> tuple[str, Ask]:
        """Build the request for the error of a guest's last start."""
        path = f"nodes/{guest.node}/tasks"
        kind = "qmstart" if guest.kind == "qemu" else "vzstart"
        return f"{path}?vmid={guest.vmid}&typefilter={kind}", lambda: responses.parse_start_error(
            self._get_list(path, vmid=guest.vmid, typefilter=kind, limit=1)
        )

    def privilege_requests(self, paths: Iterable[str]) -> Questions:
        """Build the requests for the token's privileges on each of these paths."""
        return {
            f"rights {path}": (
                f"access/permissions?path={path}",
                partial(fetch_privileges, self._api, path),
            )
            for path in paths
        }

    def mappings_request(self, node: str, kinds: Iterable[str]) -> tuple[str, Ask]:
        """Build the request for the device mappings of these kinds on a node."""
        wanted = sorted(kinds)
        paths = ", ".join(MAPPINGS[kind] for kind in wanted)
        return f"{paths}?check-node={node}", lambda: {
            kind: tuple(
                map(responses.parse_device_mapping, self._fetch_mappings(MAPPINGS[kind], node))
            )
            for kind in wanted
        }

    def host_names_request(self, node: str) -> tuple[str, Ask]:
        """Build the request for the names in a node's ``/etc/hosts``."""
        path = f"nodes/{node}/hosts"
        return path, lambda: responses.parse_etc_hosts_names(self._get_object(path))

    def machine_types_request(self, node: str) -> tuple[str, Ask]:
        """Build the request for the machine types that a node's QEMU supports."""
        path = f"nodes/{node}/capabilities/qemu/machines"
        return path, self._deferred_list_request(path, responses.parse_machine_types)

    def _get_list(self, path: str, **fields: Any) -> list[Json]:
        return responses.require_object_list(self._api.get(path, **fields), path)

    def _get_object(self, path: str) -> Json:
        return responses.require_object(self._api.get(path), path)

    def _deferred_list_request(self, path: str, read: Callable[[list[Json]], Any]) -> Ask:
        return lambda: read(self._get_list(path))

    def _get_unfiltered_guest_list(self, path: str) -> list[Json]:
        require_privilege(self._api, "/vms", "VM.Audit")
        return self._get_list(path)

    def _fetch_storage_definitions(self) -> list[Json]:
        require_privilege(self._api, "/storage", "Datastore.Audit")
        return self._get_list(DEFINITIONS)

    def _fetch_mappings(self, path: str, node: str) -> list[Json]:
        require_privilege(self._api, "/mapping", "Mapping.Audit")
        return self._get_list(path, **{"check-node": node})

    def _fetch_zfs_pools(self, path: str) -> tuple[ZfsPool, ...]:
        """Fetch the ZFS pools; there are none without the ZFS tools, which import them."""
        try:
            return tuple(map(responses.parse_zfs_pool, self._get_list(path)))
        except Rejected as error:
            if NO_ZFS in str(error):
                return ()
            raise

    def _clock_ahead_s(self, path: str) -> float:
        """Return how many seconds the node's clock is ahead of this machine's."""
        before = self._clock.wall()
        there = responses.parse_integer(self._get_object(path).get("time"))
        if there is None:
            raise Rejected(f"{path}: the API response has no `time` field")
        after = self._clock.wall()
        # The node truncated its time to a whole second, at some moment between the two.
        if before - 1 <= there <= after:
            return 0.0
        return there - (before - 1) if there < before - 1 else there - after


def _parse_online_states(status: list[Json]) -> dict[str, bool]:
    found = {
        str(entry["name"]): responses.parse_boolean(entry.get("online"))
        for entry in status
        if entry.get("type") == "node" and "name" in entry
    }
    if not found:
        raise Rejected(f"{STATUS} lists no nodes")
    return found


def _parse_vmids(entries: list[Json]) -> tuple[int, ...]:
    return tuple(int(entry["vmid"]) for entry in entries)


def _disabled_job_ids(entries: list[Json]) -> tuple[str, ...]:
    return tuple(
        str(entry["id"]) for entry in entries if responses.parse_boolean(entry.get("disable"))
    )
