"""Pure functions that parse responses of the Proxmox VE API into facts.

Field names and types follow the vendor's schema (``apidoc.js`` of 9.1).
"""

import re
from collections.abc import Iterable, Iterator, Mapping
from contextlib import contextmanager
from typing import Any

from blackstart.drivers.guest_agent import addresses_by_mac
from blackstart.errors import Rejected
from blackstart.model.hosts.raid_status import POOL_HEALTHS
from blackstart.model.hypervisors.proxmox_facts import (
    BackupJob,
    LvmThinPool,
    NodeCertificate,
    NodeMemory,
    PendingGuestConfigChange,
    ProxmoxGuest,
    ProxmoxNodeService,
    ProxmoxResourceMapping,
    ProxmoxStorageConfig,
    ProxmoxStorageState,
    ProxmoxVolume,
    QuorumDevice,
    ReplicationJob,
    ZfsPool,
)
from blackstart.model.snapshots.precondition_facts import GuestRuntimeStatus
from blackstart.model.values.vocabulary import require_known
from blackstart.runtime.redaction import mask

_NEVER_KEPT = frozenset(
    {"cipassword", "digest", "description", "args", "env", "entrypoint", "lxc"},
)

Json = Mapping[str, Any]


def require_object_list(answer: object, what: str) -> list[Json]:
    """Return a response that must be a list of objects, or raise ``Rejected``."""
    if not isinstance(answer, list) or not all(isinstance(item, Mapping) for item in answer):
        raise Rejected(f"{what}: expected a list of objects, got {type(answer).__name__}")
    return answer


def require_object(answer: object, what: str) -> Json:
    """Return a response that must be a single object, or raise ``Rejected``."""
    if not isinstance(answer, Mapping):
        raise Rejected(f"{what}: expected an object, got {type(answer).__name__}")
    return answer


@contextmanager
def reject_malformed(what: str) -> Iterator[None]:
    """Turn errors from a missing field or a wrong type in a response into ``Rejected``.

    Responses cannot be trusted: root in a guest controls what its agent returns.
    """
    try:
        yield
    except (LookupError, TypeError, ValueError, AttributeError) as error:
        raise Rejected(f"{what}: the API response could not be parsed: {error!r}") from error


def parse_node_states(resources: Iterable[Json]) -> dict[str, str]:
    """Map each node in ``/cluster/resources`` to ``online``, ``offline`` or ``unknown``."""
    return {
        str(item["node"]): str(item.get("status", "unknown"))
        for item in resources
        if item.get("type") == "node" and "node" in item
    }


def parse_guest_nodes(resources: Iterable[Json]) -> dict[tuple[str, int], str]:
    """Map the kind and vmid of each guest in ``/cluster/resources`` to its node."""
    return {
        (str(item["type"]), int(item["vmid"])): str(item["node"])
        for item in resources
        if item.get("type") in ("qemu", "lxc") and "vmid" in item and "node" in item
    }


def parse_vitals(status: Json, what: str) -> GuestRuntimeStatus:
    """Parse a guest's uptime and memory from ``status/current``; both are 0 if it is stopped.

    Raises ``Rejected`` if they are missing for a running guest.
    """
    running = status.get("status") == "running"
    try:
        uptime_s, memory = float(status["uptime"]), int(status["mem"])
    except (KeyError, TypeError, ValueError) as error:
        if running:
            raise Rejected(
                f"{what}: the API reports a running guest without `uptime` or `mem`"
            ) from error
        uptime_s, memory = 0.0, 0
    return GuestRuntimeStatus(running=running, uptime_s=uptime_s, memory=memory)


def redacted_config_strings(config: Json) -> dict[str, str]:
    """Convert a guest's configuration to strings, as in its file, and remove possible secrets.

    Removed are ``digest`` (which is not in the file), the cloud-init password, notes, command
    lines, environments, and everything in ``smbios1`` except the machine's UUID. Of a container's
    raw ``lxc`` entries, only mounts are kept.
    """
    kept = {
        key: mask(str(value)) for key, value in sorted(config.items()) if key not in _NEVER_KEPT
    }
    mounts = [[*pair] for pair in config.get("lxc") or () if pair[0] == "lxc.mount.entry"]
    if mounts:
        kept["lxc"] = mask(str(mounts))
    if "smbios1" in kept:
        kept["smbios1"] = ",".join(re.findall(r"uuid=[^,]*", kept["smbios1"]))
    return kept


def starts_on_boot(config: Json) -> bool:
    """Return whether ``onboot`` is set; it is off by default (qm.conf(5), pct.conf(5))."""
    return str(config.get("onboot", 0)) == "1"


def parse_agent_interfaces(answer: object) -> dict[str, tuple[str, ...]]:
    """Parse IP addresses by MAC address from QEMU's ``agent/network-get-interfaces``."""
    outer = require_object(answer, "network-get-interfaces")
    return addresses_by_mac(require_object_list(outer.get("result"), "network-get-interfaces"))


def parse_container_interfaces(answer: object) -> dict[str, tuple[str, ...]]:
    """Parse IP addresses by MAC address from ``lxc/VMID/interfaces``.

    Raises ``Rejected`` for null, which is the response for a stopped container.
    """
    if answer is None:
        raise Rejected("the container is stopped")
    return addresses_by_mac(require_object_list(answer, "interfaces"))


def parse_quorate(status: Iterable[Json]) -> bool | None:
    """Parse from ``/cluster/status`` whether there is quorum; a standalone node always has it.

    Returns ``None`` if the response has neither a cluster nor a node.
    """
    entries = list(status)
    for item in entries:
        if item.get("type") == "cluster":
            return str(item.get("quorate", 0)) == "1" or item.get("quorate") is True
    return True if any(item.get("type") == "node" for item in entries) else None


def parse_standalone(status: Iterable[Json]) -> bool | None:
    """Return whether ``/cluster/status`` has a node but no cluster; ``None`` if it has neither."""
    kinds = {str(item.get("type")) for item in status}
    return None if not kinds & {"cluster", "node"} else "cluster" not in kinds


def online_nodes(status: Iterable[Json]) -> tuple[str, ...]:
    """Return the names of the online nodes in ``/cluster/status``."""
    return tuple(
        sorted(
            str(item["name"])
            for item in status
            if item.get("type") == "node" and "name" in item and parse_boolean(item.get("online"))
        )
    )


def is_task_success(exitstatus: str) -> bool:
    """Return whether a task's exit status means success: ``OK`` or ``WARNINGS: N``."""
    return exitstatus == "OK" or exitstatus.startswith("WARNINGS:")


def parse_boolean(value: object) -> bool:
    """Parse a Proxmox boolean: 1, ``"1"``, true, ``yes`` and ``on`` are true, all else false."""
    return value is True or str(value).lower() in ("1", "yes", "on", "true")


def parse_integer(value: object) -> int | None:
    """Parse an integer that may be given as text or as a float; return ``None`` if invalid."""
    try:
        return None if value is None or isinstance(value, bool) else int(float(str(value)))
    except ValueError, OverflowError:
        return None


# --- Storage and its content
#
# Lists are joined by commas in any order, numbers and booleans are sometimes text, and every key
# except the name of the storage may be missing.

_HOST = re.compile(r"\[([^]]*)\](?::[0-9]+)?|([^:]*):[0-9]+")
_SHARED_KINDS = frozenset(
    {"nfs", "cifs", "cephfs", "pbs", "rbd", "iscsi", "iscsidirect", "zfs", "esxi"}
)
"""Storage types whose plugins set ``shared`` themselves (PVE::Storage::Plugin)."""
_WHOLE_DEVICES = frozenset({"lvm", "iscsi", "iscsidirect"})
_OFF = ("", "0", "no", "off", "false")


def split_list(value: object) -> tuple[str, ...]:
    """Split a list such as ``images,rootdir`` or ``a b; c`` into sorted words.

    ``none`` is kept as a word: it means that a storage allows no content, whereas an empty value
    means unknown.
    """
    return tuple(sorted({*re.split(r"[,;\s]+", str(value or ""))} - {""}))


def parse_storage_definition(entry: Json) -> ProxmoxStorageConfig:
    """Parse one entry of ``/storage``, which is a section of ``storage.cfg``."""
    kind = str(entry.get("type", ""))
    path = str(entry["path"]) if "path" in entry else None
    hosts = [entry.get("server"), entry.get("server2"), entry.get("portal"), entry.get("monhost")]
    servers = [_strip_port(word) for text in hosts for word in split_list(text)]
    return ProxmoxStorageConfig(
        name=str(entry["storage"]),
        kind=kind,
        content=split_list(entry.get("content")),
        nodes=split_list(entry.get("nodes")),
        disabled=parse_boolean(entry.get("disable")),
        shared=parse_boolean(entry.get("shared")) or kind in _SHARED_KINDS,
        path=path,
        servers=tuple(servers),
        mountpoint=_resolve_mountpoint(str(entry.get("is_mountpoint", "")), path),
        key=bool(entry.get("encryption-key")),
        grows=parse_boolean(entry.get("sparse"))
        if kind in ("zfspool", "zfs")
        else kind not in _WHOLE_DEVICES,
    )


def _strip_port(text: str) -> str:
    """Strip the port from a server address; an IPv6 address with a port is in brackets."""
    found = _HOST.fullmatch(text)
    return text if found is None else found[1] or found[2]


def _resolve_mountpoint(value: str, path: str | None) -> str | None:
    """Resolve ``is_mountpoint``: a path, or ``yes`` for the storage's own path (DirPlugin)."""
    if value.startswith("/"):
        return value
    return None if value.lower() in _OFF else path


def parse_storage_state(entry: Json) -> ProxmoxStorageState:
    """Parse the state and usage of one entry of ``/nodes/NODE/storage``."""
    enabled = parse_boolean(entry.get("enabled", 1))
    return ProxmoxStorageState(
        name=str(entry["storage"]),
        kind=str(entry.get("type", "")),
        content=split_list(entry.get("content")),
        enabled=enabled,
        active=None if enabled and "active" not in entry else parse_boolean(entry.get("active")),
        total=parse_integer(entry.get("total")) or 0,
        used=parse_integer(entry.get("used")) or 0,
        available=parse_integer(entry.get("avail")) or 0,
    )


def infer_storage_from_cluster(
    entries: Iterable[Json], node: str
) -> tuple[ProxmoxStorageState, ...]:
    """Infer which of a node's storages are active from ``/cluster/resources``.

    This is the fallback for a node that times out: one dead storage server delays its response by
    10 s per storage. The cluster keeps a report of each active storage for five minutes, so a
    storage without a report is inactive. If all have reports, any network storage may have died
    since, and its state is unknown.

    Returns an empty tuple if nothing can be inferred, as when the node has reported no storage.
    """
    here = [it for it in entries if it.get("type") == "storage" and it.get("node") == node]
    heard = [it for it in here if it.get("status") == "available"]
    remote = [it for it in here if parse_boolean(it.get("shared"))]
    if not heard or (len(heard) == len(here) and not remote):
        return ()
    doubted = remote if len(heard) == len(here) else []
    return tuple(_storage_from_resource(it, None if it in doubted else it in heard) for it in here)


def _storage_from_resource(entry: Json, active: bool | None) -> ProxmoxStorageState:
    total, used = parse_integer(entry.get("maxdisk")) or 0, parse_integer(entry.get("disk")) or 0
    return ProxmoxStorageState(
        name=str(entry["storage"]),
        kind=str(entry.get("plugintype", "")),
        content=split_list(entry.get("content")),
        enabled=True,  # disabled storage is not in the list
        active=active,
        total=total,
        used=used,
        available=max(total - used, 0),
    )


def parse_volume(entry: Json) -> ProxmoxVolume:
    """Parse one volume of ``/nodes/NODE/storage/STORE/content``."""
    vmid, made = parse_integer(entry.get("vmid")), parse_integer(entry.get("ctime"))
    checked = entry.get("verification")
    return ProxmoxVolume(
        volid=str(entry["volid"]),
        content=str(entry.get("content", "")),
        vmid=vmid,
        made_at=None if made is None else float(made),
        verified=str(checked.get("state")) if isinstance(checked, dict) else None,
        size=parse_integer(entry.get("size")),
    )


def parse_zfs_pool(entry: Json) -> ZfsPool:
    """Parse one ZFS pool of ``/nodes/NODE/disks/zfs``."""
    health = require_known(str(entry["health"]), POOL_HEALTHS, "pool health")
    return ZfsPool(name=str(entry["name"]), health=health)


def parse_thin_pools(entries: Iterable[Json]) -> tuple[LvmThinPool, ...]:
    """Parse the LVM thin pools of ``/nodes/NODE/disks/lvmthin``. Raises ``Rejected``."""
    return tuple(
        LvmThinPool(
            name=f"{entry.get('vg', '?')}/{entry['lv']}",
            used=_used_fraction(entry.get("used"), entry.get("lv_size")),
            metadata_used=_used_fraction(entry.get("metadata_used"), entry.get("metadata_size")),
        )
        for entry in entries
    )


def _used_fraction(part: object, whole: object) -> float:
    used, size = parse_integer(part), parse_integer(whole)
    if used is None or not size:
        raise Rejected("the node lists a thin pool without its size or usage")
    return used / size


# --- Nodes, guests and jobs

_LINK = re.compile(r"ring[0-7]_addr")
_NODE = re.compile(r"\bnode=([^, ]+)")
_NEVER_SHOWN = frozenset({"cipassword", "sshkeys"})


def parse_guest_rows(entries: Iterable[Json]) -> tuple[ProxmoxGuest, ...]:
    """Parse the guests and templates in ``/cluster/resources``, sorted by vmid."""
    found = (
        ProxmoxGuest(
            kind=str(entry["type"]),
            vmid=int(entry["vmid"]),
            node=str(entry["node"]),
            running=entry.get("status") == "running",
            template=parse_boolean(entry.get("template")),
            pool=str(entry["pool"]) if entry.get("pool") else None,
            used=parse_integer(entry.get("mem")),
        )
        for entry in entries
        if entry.get("type") in ("qemu", "lxc") and {"vmid", "node"} <= set(entry)
    )
    return tuple(sorted(found, key=lambda row: row.vmid))


def is_template(config: Mapping[str, str] | None) -> bool:
    """Return whether a guest's configuration is that of a template."""
    return config is not None and parse_boolean(config.get("template"))


def parse_start_error(tasks: Iterable[Json]) -> str:
    """Return the error of the newest of these finished tasks; empty if it succeeded."""
    newest = max(tasks, key=lambda task: int(task["starttime"]), default={})
    status = str(newest.get("status", "OK"))
    # A redundant start fails too, but does not explain why the guest is off.
    return "" if is_task_success(status) or status.endswith("already running") else status


def parse_pending_changes(entries: Iterable[Json]) -> tuple[PendingGuestConfigChange, ...]:
    """Parse the pending changes in ``/nodes/NODE/qemu/VMID/pending``, hiding passwords."""
    return tuple(sorted(_iter_pending_changes(entries), key=lambda change: change.key))


def _iter_pending_changes(entries: Iterable[Json]) -> Iterator[PendingGuestConfigChange]:
    for entry in entries:
        key = str(entry.get("key"))
        # 2 is a forced deletion (PVE::QemuConfig, vmconfig_delete_pending_option).
        if "pending" not in entry and not parse_integer(entry.get("delete")):
            continue
        hidden = key in _NEVER_SHOWN
        now, then = entry.get("value"), entry.get("pending")
        yield PendingGuestConfigChange(
            key=key,
            now=None if now is None else "(not shown)" if hidden else str(now),
            then=None if then is None else "(not shown)" if hidden else str(then),
        )


def parse_node_memory(status: Json) -> NodeMemory:
    """Parse a node's memory from ``/nodes/NODE/status``. Raises ``Rejected`` if it is missing."""
    figures = status.get("memory")
    total = parse_integer(figures.get("total")) if isinstance(figures, dict) else None
    if not isinstance(figures, dict) or total is None:
        raise Rejected("the node does not report its memory size")
    merged = status.get("ksm")
    shared = parse_integer(merged.get("shared")) if isinstance(merged, dict) else None
    return NodeMemory(total=total, used=parse_integer(figures.get("used")) or 0, merged=shared or 0)


def parse_certificates(entries: Iterable[Json]) -> tuple[NodeCertificate, ...]:
    """Parse ``/nodes/NODE/certificates/info``. Raises ``Rejected`` for an empty list."""
    found = []
    for entry in entries:
        end = parse_integer(entry.get("notafter"))
        name = str(entry.get("filename", "?"))
        found.append(NodeCertificate(file=name, expires_at=None if end is None else float(end)))
    if not found:
        raise Rejected("the node lists no certificates")
    return tuple(found)


def parse_services(entries: Iterable[Json]) -> tuple[ProxmoxNodeService, ...]:
    """Parse ``/nodes/NODE/services``. Raises ``Rejected`` for an empty list."""
    found = tuple(
        ProxmoxNodeService(
            name=str(entry.get("service") or entry.get("name")),
            enabled=str(entry.get("unit-state", "unknown")),
            active=str(entry.get("active-state", "unknown")),
        )
        for entry in entries
    )
    if not found:
        raise Rejected("the node lists no services")
    return found


def parse_replication_job(entry: Json) -> ReplicationJob:
    """Parse one replication job of ``/nodes/NODE/replication``."""
    return ReplicationJob(
        id=str(entry["id"]),
        last_sync=float(entry.get("last_sync") or 0),
        failures=parse_integer(entry.get("fail_count")) or 0,
        error=str(entry.get("error") or ""),
        next_sync=float(entry.get("next_sync") or 0),
        target=str(entry.get("target") or ""),
    )


def parse_device_mapping(entry: Json) -> ProxmoxResourceMapping:
    """Parse a device mapping and its problems from ``/cluster/mapping/KIND?check-node=NODE``."""
    checks = entry.get("checks") or entry.get("errors") or entry.get("error") or ()
    if isinstance(checks, str | dict):
        checks = [checks]
    places = _NODE.findall(" ".join(map(str, entry.get("map") or ())))
    return ProxmoxResourceMapping(
        id=str(entry["id"]),
        problems=tuple(_problem_text(item) for item in checks),
        nodes=tuple(sorted({*places})),
    )


def _problem_text(item: Any) -> str:
    return str(item.get("message", item)) if isinstance(item, dict) else str(item)


def parse_machine_types(entries: Iterable[Json]) -> tuple[str, ...]:
    """Parse the supported QEMU machine types. Raises ``Rejected`` for an empty list."""
    found = tuple(str(entry["id"]) for entry in entries)
    if not found:
        raise Rejected("the node lists no QEMU machine types")
    return found


def parse_votes(entries: Iterable[Json]) -> dict[str, int]:
    """Parse each node's quorum votes from ``/cluster/config/nodes``; the default is 1."""
    found = {}
    for entry in entries:
        count = parse_integer(entry.get("quorum_votes"))
        found[str(entry.get("name") or entry["node"])] = 1 if count is None else count
    return found


def parse_corosync_links(entries: Iterable[Json]) -> dict[str, tuple[str, ...]]:
    """Parse each node's corosync addresses, ``ring0_addr`` to ``ring7_addr``."""
    return {
        str(entry.get("name") or entry["node"]): tuple(
            str(entry[key]) for key in sorted(entry) if _LINK.fullmatch(key)
        )
        for entry in entries
    }


def parse_quorum_device(answer: Json) -> QuorumDevice | None:
    """Parse ``/cluster/config/qdevice``; an empty object means that there is no device."""
    if not answer:
        return None
    host, _, port = str(answer.get("QNetd host", "")).rpartition(":")
    return QuorumDevice(
        state=str(answer["State"]),
        algorithm=str(answer.get("Algorithm", "")),
        host=(host or port).strip("[]"),
    )


def parse_shutdown_policy(options: Json) -> str:
    """Parse ``ha: shutdown_policy`` of ``/cluster/options``, given as text or as an object."""
    ha = options.get("ha")
    if isinstance(ha, dict):
        return str(ha.get("shutdown_policy") or "conditional")
    parts = (part.partition("=") for part in str(ha or "").split(","))
    named = {key.strip(): value.strip() for key, _, value in parts}
    return named.get("shutdown_policy") or "conditional"


def parse_backup_job(entry: Json) -> BackupJob:
    """Parse one job of ``/cluster/backup``; a job is enabled by default."""
    return BackupJob(
        id=str(entry["id"]),
        enabled=parse_boolean(entry.get("enabled", 1)),
        everything=parse_boolean(entry.get("all")),
        vmids=_parse_vmids(entry.get("vmid")),
        excluded=_parse_vmids(entry.get("exclude")),
        pool=str(entry.get("pool") or ""),
        node=str(entry.get("node") or ""),
        store=str(entry.get("storage") or ""),
        repeats_missed=parse_boolean(entry.get("repeat-missed")),
    )


def _parse_vmids(value: object) -> tuple[int, ...]:
    return tuple(int(word) for word in split_list(value) if word.isdigit())


def parse_etc_hosts_names(answer: Json) -> tuple[str, ...]:
    """Parse the names in a node's ``/etc/hosts`` from ``/nodes/NODE/hosts``."""
    lines = (line.partition("#")[0].split() for line in str(answer.get("data", "")).splitlines())
    return tuple(sorted({name.lower() for line in lines for name in line[1:]}))
