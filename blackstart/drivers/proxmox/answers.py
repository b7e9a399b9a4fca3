"""Answers of the Proxmox VE API as facts (pure functions).

Field names and types are those of the vendor's schema (``apidoc.js`` of 9.1).
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator, Mapping
from contextlib import contextmanager
from typing import Any

from blackstart.drivers.guest_agent import addresses_by_mac
from blackstart.errors import Rejected
from blackstart.model.circumstances import Vitals
from blackstart.model.proxmox_facts import (
    BackupJob,
    GuestRow,
    NodeCertificate,
    NodeMemory,
    NodeService,
    PendingChange,
    Pool,
    QuorumDevice,
    Replication,
    StoreDefinition,
    StoreState,
    ThinPool,
    Volume,
)
from blackstart.model.proxmox_facts import Mapping as DeviceMapping
from blackstart.redaction import mask

_NEVER_KEPT = frozenset(
    {"cipassword", "digest", "description", "args", "env", "entrypoint", "lxc"},
)

Json = Mapping[str, Any]


def records(answer: object, what: str) -> list[Json]:
    """A list of objects. Raises ``Rejected`` when the answer is something else."""
    if not isinstance(answer, list) or not all(isinstance(item, Mapping) for item in answer):
        raise Rejected(f"{what}: expected a list of objects, got {type(answer).__name__}")
    return answer


def record(answer: object, what: str) -> Json:
    """One object. Raises ``Rejected`` when the answer is something else."""
    if not isinstance(answer, Mapping):
        raise Rejected(f"{what}: expected an object, got {type(answer).__name__}")
    return answer


@contextmanager
def understood(what: str) -> Iterator[None]:
    """Turns a missing field or a wrong type in an answer into ``Rejected``.

    An agent's answer is written by root in the guest.
    """
    try:
        yield
    except (LookupError, TypeError, ValueError, AttributeError) as error:
        raise Rejected(f"{what}: the API response could not be parsed: {error!r}") from error


def node_states(resources: Iterable[Json]) -> dict[str, str]:
    """``online``, ``offline`` or ``unknown`` by node, from ``/cluster/resources``."""
    return {
        str(item["node"]): str(item.get("status", "unknown"))
        for item in resources
        if item.get("type") == "node" and "node" in item
    }


def placements(resources: Iterable[Json]) -> dict[tuple[str, int], str]:
    """The node of each guest by kind and vmid, from ``/cluster/resources``."""
    return {
        (str(item["type"]), int(item["vmid"])): str(item["node"])
        for item in resources
        if item.get("type") in ("qemu", "lxc") and "vmid" in item and "node" in item
    }


def vitals(status: Json, what: str) -> Vitals:
    """From ``status/current``; a stopped guest has neither uptime nor memory.

    Raises ``Rejected`` when a running guest shows none.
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
    return Vitals(running=running, uptime_s=uptime_s, memory=memory)


def config_strings(config: Json) -> dict[str, str]:
    """The configuration as text, as in the guest's file.

    Without ``digest``, which is not in the file, and without fields that may contain a secret in
    any form: the cloud-init password, notes, command lines, environments, and everything that
    firmware passes to the guest (``smbios1``) except the machine's UUID. Of a container's own
    entries (``lxc``) only mounts are kept.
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
    """``onboot``; off by default (qm.conf(5), pct.conf(5))."""
    return str(config.get("onboot", 0)) == "1"


def agent_interfaces(answer: object) -> dict[str, tuple[str, ...]]:
    """Addresses by MAC, from QEMU's ``agent/network-get-interfaces``."""
    outer = record(answer, "network-get-interfaces")
    return addresses_by_mac(records(outer.get("result"), "network-get-interfaces"))


def container_interfaces(answer: object) -> dict[str, tuple[str, ...]]:
    """Addresses by MAC, from ``lxc/VMID/interfaces``; a stopped container answers null.

    Raises ``Rejected`` for that: a stopped container has no address to judge.
    """
    if answer is None:
        raise Rejected("the container is stopped")
    return addresses_by_mac(records(answer, "interfaces"))


def quorate(status: Iterable[Json]) -> bool | None:
    """Quorum from ``/cluster/status``; always ``True`` for a node without a cluster.

    ``None`` when there is neither a cluster nor a node in the answer.
    """
    entries = list(status)
    for item in entries:
        if item.get("type") == "cluster":
            return str(item.get("quorate", 0)) == "1" or item.get("quorate") is True
    return True if any(item.get("type") == "node" for item in entries) else None


def standalone(status: Iterable[Json]) -> bool | None:
    """Whether ``/cluster/status`` shows a node and no cluster; ``None`` when it shows neither."""
    kinds = {str(item.get("type")) for item in status}
    return None if not kinds & {"cluster", "node"} else "cluster" not in kinds


def online_nodes(status: Iterable[Json]) -> tuple[str, ...]:
    """Names of the nodes that are online, from ``/cluster/status``."""
    return tuple(
        sorted(
            str(item["name"])
            for item in status
            if item.get("type") == "node" and "name" in item and flag(item.get("online"))
        )
    )


def succeeded(exitstatus: str) -> bool:
    """Whether a task's exit status is a success: ``OK`` or ``WARNINGS: N``."""
    return exitstatus == "OK" or exitstatus.startswith("WARNINGS:")


def flag(value: object) -> bool:
    """A boolean of the vendor's: 1, ``"1"``, true, ``yes`` or ``on``; off when missing."""
    return value is True or str(value).lower() in ("1", "yes", "on", "true")


def number(value: object) -> int | None:
    """A whole number, sometimes given as text or as a float; ``None`` for anything else."""
    try:
        return None if value is None or isinstance(value, bool) else int(float(str(value)))
    except (ValueError, OverflowError):
        return None


# --- Answers of the Proxmox VE API about stores and their content, as records.
#
# Lists are joined by commas in any order, numbers and switches are sometimes text, and every key
# except a store's name may be missing.

_HOST = re.compile(r"\[([^]]*)\](?::[0-9]+)?|([^:]*):[0-9]+")
_SHARED_KINDS = frozenset(
    {"nfs", "cifs", "cephfs", "pbs", "rbd", "iscsi", "iscsidirect", "zfs", "esxi"}
)
"""Their plugins set ``shared`` themselves (PVE::Storage::Plugin); it is not in the file."""
_WHOLE_DEVICES = frozenset({"lvm", "iscsi", "iscsidirect"})
_OFF = ("", "0", "no", "off", "false")


def words(value: object) -> tuple[str, ...]:
    """``images,rootdir`` or ``a b; c``, sorted.

    ``none`` is a word like any other: a store with it allows nothing; an empty value is unknown.
    """
    return tuple(sorted({*re.split(r"[,;\s]+", str(value or ""))} - {""}))


def definition(entry: Json) -> StoreDefinition:
    """One entry of ``/storage``, which is a section of ``storage.cfg``."""
    kind = str(entry.get("type", ""))
    path = str(entry["path"]) if "path" in entry else None
    hosts = [entry.get("server"), entry.get("server2"), entry.get("portal"), entry.get("monhost")]
    servers = [_host(word) for text in hosts for word in words(text)]
    return StoreDefinition(
        name=str(entry["storage"]),
        kind=kind,
        content=words(entry.get("content")),
        nodes=words(entry.get("nodes")),
        disabled=flag(entry.get("disable")),
        shared=flag(entry.get("shared")) or kind in _SHARED_KINDS,
        path=path,
        servers=tuple(servers),
        mountpoint=_mountpoint(str(entry.get("is_mountpoint", "")), path),
        key=bool(entry.get("encryption-key")),
        grows=flag(entry.get("sparse"))
        if kind in ("zfspool", "zfs")
        else kind not in _WHOLE_DEVICES,
    )


def _host(text: str) -> str:
    """A server without its port; an IPv6 address with a port is in brackets."""
    found = _HOST.fullmatch(text)
    return text if found is None else found[1] or found[2]


def _mountpoint(value: str, path: str | None) -> str | None:
    """Its own path, or the store's for ``yes`` (PVE::Storage::DirPlugin)."""
    if value.startswith("/"):
        return value
    return None if value.lower() in _OFF else path


def store_state(entry: Json) -> StoreState:
    """One entry of ``/nodes/NODE/storage``."""
    return StoreState(
        name=str(entry["storage"]),
        kind=str(entry.get("type", "")),
        content=words(entry.get("content")),
        enabled=flag(entry.get("enabled", 1)),
        active=flag(entry.get("active")),
        total=number(entry.get("total")) or 0,
        used=number(entry.get("used")) or 0,
        available=number(entry.get("avail")) or 0,
    )


def last_told(entries: Iterable[Json], node: str) -> tuple[StoreState, ...]:
    """A node's stores in ``/cluster/resources``, for when the node itself gives no answer.

    One dead server holds up its answer for 10 s a store. The cluster hears of each store that is
    active and forgets it after five minutes. So a store that it does not know of is the dead one;
    where it knows of all, any store of the network may have died since. Empty when it tells
    nothing: a node that is silent about every store is not without any.
    """
    here = [it for it in entries if it.get("type") == "storage" and it.get("node") == node]
    heard = [it for it in here if it.get("status") == "available"]
    remote = [it for it in here if flag(it.get("shared"))]
    if not heard or (len(heard) == len(here) and not remote):
        return ()
    doubted = remote if len(heard) == len(here) else []
    return tuple(_told(it, None if it in doubted else it in heard) for it in here)


def _told(entry: Json, active: bool | None) -> StoreState:
    total, used = number(entry.get("maxdisk")) or 0, number(entry.get("disk")) or 0
    return StoreState(
        name=str(entry["storage"]),
        kind=str(entry.get("plugintype", "")),
        content=words(entry.get("content")),
        enabled=True,  # others are not in the list
        active=active,
        total=total,
        used=used,
        available=max(total - used, 0),
    )


def volume(entry: Json) -> Volume:
    """One entry of ``/nodes/NODE/storage/STORE/content``."""
    vmid, made = number(entry.get("vmid")), number(entry.get("ctime"))
    checked = entry.get("verification")
    return Volume(
        volid=str(entry["volid"]),
        content=str(entry.get("content", "")),
        vmid=vmid,
        made_at=None if made is None else float(made),
        verified=str(checked.get("state")) if isinstance(checked, dict) else None,
        size=number(entry.get("size")),
    )


def pool(entry: Json) -> Pool:
    """One entry of ``/nodes/NODE/disks/zfs``."""
    return Pool(name=str(entry["name"]), health=str(entry.get("health", "unknown")))


def thin_pools(entries: Iterable[Json]) -> tuple[ThinPool, ...]:
    """``/nodes/NODE/disks/lvmthin``; a pool without a size counts as full.

    What cannot be distinguished from a full one must not pass.
    """
    return tuple(
        ThinPool(
            name=f"{entry.get('vg', '?')}/{entry['lv']}",
            used=_share(entry.get("used"), entry.get("lv_size")),
            metadata_used=_share(entry.get("metadata_used"), entry.get("metadata_size")),
        )
        for entry in entries
    )


def _share(part: object, whole: object) -> float:
    used, size = number(part), number(whole)
    return 1.0 if used is None or not size else used / size


# --- Answers of the Proxmox VE API about nodes, guests and jobs, as records for checks.

_LINK = re.compile(r"ring[0-7]_addr")
_NODE = re.compile(r"\bnode=([^, ]+)")
_NEVER_SHOWN = frozenset({"cipassword", "sshkeys"})


def guest_rows(entries: Iterable[Json]) -> tuple[GuestRow, ...]:
    """Guests of ``/cluster/resources``, templates too, sorted by number."""
    found = (
        GuestRow(
            kind=str(entry["type"]),
            vmid=int(entry["vmid"]),
            node=str(entry["node"]),
            running=entry.get("status") == "running",
            template=flag(entry.get("template")),
            pool=str(entry["pool"]) if entry.get("pool") else None,
            used=number(entry.get("mem")),
        )
        for entry in entries
        if entry.get("type") in ("qemu", "lxc") and {"vmid", "node"} <= set(entry)
    )
    return tuple(sorted(found, key=lambda row: row.vmid))


def pending(entries: Iterable[Json]) -> tuple[PendingChange, ...]:
    """``/nodes/NODE/qemu/VMID/pending``: only pending changes; a password is not shown."""
    return tuple(sorted(_pending(entries), key=lambda change: change.key))


def _pending(entries: Iterable[Json]) -> Iterator[PendingChange]:
    for entry in entries:
        key = str(entry.get("key"))
        # 2 is a forced deletion (PVE::QemuConfig, vmconfig_delete_pending_option).
        if "pending" not in entry and not number(entry.get("delete")):
            continue
        hidden = key in _NEVER_SHOWN
        now, then = entry.get("value"), entry.get("pending")
        yield PendingChange(
            key=key,
            now=None if now is None else "(not shown)" if hidden else str(now),
            then=None if then is None else "(not shown)" if hidden else str(then),
        )


def memory(status: Json) -> NodeMemory:
    """``/nodes/NODE/status``. Raises ``Rejected`` without its memory."""
    figures = status.get("memory")
    total = number(figures.get("total")) if isinstance(figures, dict) else None
    if not isinstance(figures, dict) or total is None:
        raise Rejected("the node does not report its memory size")
    merged = status.get("ksm")
    shared = number(merged.get("shared")) if isinstance(merged, dict) else None
    return NodeMemory(total=total, used=number(figures.get("used")) or 0, merged=shared or 0)


def certificates(entries: Iterable[Json]) -> tuple[NodeCertificate, ...]:
    """``/nodes/NODE/certificates/info``. Raises ``Rejected`` for an empty list."""
    found = []
    for entry in entries:
        end = number(entry.get("notafter"))
        name = str(entry.get("filename", "?"))
        found.append(NodeCertificate(file=name, expires_at=None if end is None else float(end)))
    if not found:
        raise Rejected("the node lists no certificates")
    return tuple(found)


def services(entries: Iterable[Json]) -> tuple[NodeService, ...]:
    """``/nodes/NODE/services``. Raises ``Rejected`` for an empty list."""
    found = tuple(
        NodeService(
            name=str(entry.get("service") or entry.get("name")),
            enabled=str(entry.get("unit-state", "unknown")),
            active=str(entry.get("active-state", "unknown")),
        )
        for entry in entries
    )
    if not found:
        raise Rejected("the node lists no services")
    return found


def replication(entry: Json) -> Replication:
    """One entry of ``/nodes/NODE/replication``."""
    return Replication(
        id=str(entry["id"]),
        last_sync=float(entry.get("last_sync") or 0),
        failures=number(entry.get("fail_count")) or 0,
        error=str(entry.get("error") or ""),
        next_sync=float(entry.get("next_sync") or 0),
    )


def mapping(entry: Json) -> DeviceMapping:
    """One entry of ``/cluster/mapping/KIND?check-node=NODE``, with its problems there."""
    checks = entry.get("checks") or entry.get("errors") or entry.get("error") or ()
    if isinstance(checks, str | dict):
        checks = [checks]
    places = _NODE.findall(" ".join(map(str, entry.get("map") or ())))
    return DeviceMapping(
        id=str(entry["id"]),
        problems=tuple(_problem(item) for item in checks),
        nodes=tuple(sorted({*places})),
    )


def _problem(item: Any) -> str:
    return str(item.get("message", item)) if isinstance(item, dict) else str(item)


def machines(entries: Iterable[Json]) -> tuple[str, ...]:
    """``/nodes/NODE/capabilities/qemu/machines``. Raises ``Rejected`` for an empty list."""
    found = tuple(str(entry["id"]) for entry in entries)
    if not found:
        raise Rejected("the node lists no QEMU machine types")
    return found


def votes(entries: Iterable[Json]) -> dict[str, int]:
    """``/cluster/config/nodes``: votes by node, 1 by default."""
    found = {}
    for entry in entries:
        count = number(entry.get("quorum_votes"))
        found[str(entry.get("name") or entry["node"])] = 1 if count is None else count
    return found


def links(entries: Iterable[Json]) -> dict[str, tuple[str, ...]]:
    """``ring0_addr`` to ``ring7_addr`` of ``/cluster/config/nodes`` (corosync.conf(5))."""
    return {
        str(entry.get("name") or entry["node"]): tuple(
            str(entry[key]) for key in sorted(entry) if _LINK.fullmatch(key)
        )
        for entry in entries
    }


def quorum_device(answer: Json) -> QuorumDevice | None:
    """``/cluster/config/qdevice``; an empty object means no device."""
    if not answer:
        return None
    host, _, port = str(answer.get("QNetd host", "")).rpartition(":")
    return QuorumDevice(
        state=str(answer.get("State", "unknown")),
        algorithm=str(answer.get("Algorithm", "")),
        host=(host or port).strip("[]"),
    )


def shutdown_policy(options: Json) -> str:
    """``ha: shutdown_policy`` of ``/cluster/options``, given as text or as an object."""
    ha = options.get("ha")
    if isinstance(ha, dict):
        return str(ha.get("shutdown_policy") or "conditional")
    parts = (part.partition("=") for part in str(ha or "").split(","))
    named = {key.strip(): value.strip() for key, _, value in parts}
    return named.get("shutdown_policy") or "conditional"


def backup_job(entry: Json) -> BackupJob:
    """One entry of ``/cluster/backup``; a job is enabled by default."""
    return BackupJob(
        id=str(entry["id"]),
        enabled=flag(entry.get("enabled", 1)),
        everything=flag(entry.get("all")),
        vmids=_vmids(entry.get("vmid")),
        excluded=_vmids(entry.get("exclude")),
        pool=str(entry.get("pool") or ""),
        node=str(entry.get("node") or ""),
        store=str(entry.get("storage") or ""),
        repeats_missed=flag(entry.get("repeat-missed")),
    )


def _vmids(value: object) -> tuple[int, ...]:
    return tuple(int(word) for word in words(value) if word.isdigit())


def host_names(answer: Json) -> tuple[str, ...]:
    """Names in ``/etc/hosts``, from ``/nodes/NODE/hosts`` (hosts(5))."""
    lines = (line.partition("#")[0].split() for line in str(answer.get("data", "")).splitlines())
    return tuple(sorted({name.lower() for line in lines for name in line[1:]}))
