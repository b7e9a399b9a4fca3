"""Read from the Proxmox VE API what is needed to write a first inventory.

Only GET is used. A token that may not see everything is rejected, because an empty list would look
like a cluster without guests.
"""

from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass
from functools import partial
from typing import Any, Literal

from blackstart.drivers.proxmox import responses
from blackstart.drivers.proxmox.access import (
    ACL,
    fetch_hidden_paths,
    fetch_missing_permissions,
    grant_all_command,
    request_as_fact,
)
from blackstart.drivers.proxmox.api import ProxmoxClientProtocol
from blackstart.drivers.proxmox.guests import ProxmoxGuestReader
from blackstart.drivers.proxmox.pvesh import prefetch, workers_for
from blackstart.drivers.proxmox.responses import Json, parse_backup_job, parse_guest_rows
from blackstart.drivers.timeouts import gather
from blackstart.errors import DriverError, Rejected
from blackstart.model.hypervisors.proxmox_facts import ProxmoxGuest
from blackstart.model.hypervisors.proxmox_survey import (
    DiscoveredBackupJob,
    DiscoveredCluster,
    DiscoveredGuest,
    DiscoveredNode,
    DiscoveredStorage,
)
from blackstart.model.snapshots.facts import GuestFacts, unknown_record
from blackstart.model.values.observed import Observed
from blackstart.pace import paced

STATUS = "cluster/status"
RESOURCES = "cluster/resources"
WORKERS = 4
GUESTS_S = paced(90.0)
REST_S = paced(40.0)


@dataclass(frozen=True, slots=True)
class ProxmoxGuestListEntry:
    """A guest as listed in ``cluster/resources``."""

    kind: Literal["qemu", "lxc"]
    vmid: int
    node: str
    name: str


def survey(api: ProxmoxClientProtocol) -> DiscoveredCluster:
    """Read the whole cluster for discovery, within about three minutes.

    Raises ``Rejected``, with the command to fix it, if the token is refused or lacks a privilege.
    Raises ``Unreachable`` or ``TimedOut`` if there is no response.
    """
    prefetch(api, "version", STATUS, "nodes", RESOURCES)
    version = str(responses.require_object(api.get("version"), "version").get("version", "unknown"))
    lacked = fetch_missing_permissions(api, version)
    if lacked:
        words = "; ".join(need.describe for need in lacked)
        fix = grant_all_command(api)
        raise Rejected(f"the API token cannot see the whole cluster: it lacks {words}; run: {fix}")
    status = responses.require_object_list(api.get(STATUS), STATUS)
    members = _parse_nodes(status, responses.require_object_list(api.get("nodes"), "nodes"))
    entries = responses.require_object_list(api.get(RESOURCES), RESOURCES)
    listed, templates = list_guests(entries)
    guests = read_guests(api, listed)
    vmids = {guest.vmid for guest in guests}
    templates += tuple(guest.vmid for guest in listed if guest.vmid not in vmids)
    with responses.reject_malformed(RESOURCES):
        rows = [row for row in parse_guest_rows(entries) if row.vmid in vmids]
    rest = _read_cluster_settings(api, [node.name for node in members if node.online], rows)
    return DiscoveredCluster(
        name=_cluster_name(status, members),
        version=version,
        nodes=members,
        guests=guests,
        templates=tuple(sorted(templates)),
        hidden=request_as_fact(api, f"api GET {ACL}", lambda: fetch_hidden_paths(api)),
        **rest,
    )


def list_guests(resources: Iterable[Json]) -> tuple[list[ProxmoxGuestListEntry], tuple[int, ...]]:
    """Return the guests in ``cluster/resources``, and the vmids of its templates."""
    with responses.reject_malformed(RESOURCES):
        listed = [_parse_listed_guest(entry) for entry in resources if _is_guest(entry)]
    templates = sorted(guest.vmid for guest, template in listed if template)
    return [guest for guest, template in listed if not template], tuple(templates)


def _cluster_name(status: Iterable[Json], members: tuple[DiscoveredNode, ...]) -> str:
    cluster = next((str(it.get("name")) for it in status if it.get("type") == "cluster"), None)
    if cluster is None and not members:
        raise Rejected(f"{STATUS} lists neither a cluster nor a node")
    return cluster or members[0].name


def _parse_nodes(status: Iterable[Json], listed: Iterable[Json]) -> tuple[DiscoveredNode, ...]:
    pins = {str(it.get("node")): it.get("ssl_fingerprint") for it in listed}
    found = [
        DiscoveredNode(
            name=str(it["name"]),
            address=str(it["ip"]) if it.get("ip") else None,
            online=responses.parse_boolean(it.get("online")),
            local=responses.parse_boolean(it.get("local")),
            fingerprint=str(pins[str(it["name"])]) if pins.get(str(it["name"])) else None,
        )
        for it in status
        if it.get("type") == "node" and "name" in it
    ]
    return tuple(sorted(found, key=lambda node: node.name))


def _is_guest(entry: Json) -> bool:
    return entry.get("type") in ("qemu", "lxc") and {"vmid", "node"} <= set(entry)


def _parse_listed_guest(entry: Json) -> tuple[ProxmoxGuestListEntry, bool]:
    """Parse a guest of ``cluster/resources``, and whether it is a template."""
    kind: Literal["qemu", "lxc"] = "lxc" if entry["type"] == "lxc" else "qemu"
    name = str(entry.get("name") or "")  # guests of an offline node have none
    listed = ProxmoxGuestListEntry(kind, int(entry["vmid"]), str(entry["node"]), name)
    return listed, responses.parse_boolean(entry.get("template"))


def read_guests(
    api: ProxmoxClientProtocol, listed: Iterable[ProxmoxGuestListEntry]
) -> tuple[DiscoveredGuest, ...]:
    """Read the facts of these guests in parallel, omitting templates.

    Until pvestatd first reports after a boot, ``cluster/resources`` has neither names nor template
    flags, so both are also taken from the configuration. An unreadable fact has an error.
    """
    reader = ProxmoxGuestReader(api)
    by_vmid = {guest.vmid: guest for guest in listed}
    calls = {vmid: partial(reader.read, guest) for vmid, guest in sorted(by_vmid.items())}
    facts = gather(calls, workers=workers_for(api, WORKERS), timeout_s=GUESTS_S)
    guests = (_describe_guest(by_vmid[vmid], answer) for vmid, answer in facts.items())
    return tuple(guest for guest in guests if not responses.is_template(guest.facts.config.value))


def _configured_name(guest: ProxmoxGuestListEntry, config: Mapping[str, str] | None) -> str:
    """Return the name that pvestatd will report for a guest."""
    if config is None:
        return ""
    if guest.kind == "lxc":
        return config.get("hostname") or f"CT{guest.vmid}"
    return config.get("name") or f"VM {guest.vmid}"


def _describe_guest(
    listed: ProxmoxGuestListEntry, answer: GuestFacts | DriverError
) -> DiscoveredGuest:
    known = (
        answer if isinstance(answer, GuestFacts) else unknown_record(GuestFacts, "api", str(answer))
    )
    name = listed.name or _configured_name(listed, known.config.value)
    return DiscoveredGuest(
        vmid=listed.vmid, kind=listed.kind, name=name, node=listed.node, facts=known
    )


def _read_cluster_settings(
    api: ProxmoxClientProtocol, online: list[str], rows: list[ProxmoxGuest]
) -> Mapping[str, Any]:
    """Read storage, backup jobs, high availability and the DNS domain; each may fail alone."""
    jobs, uncovered = "cluster/backup", "cluster/backup-info/not-backed-up"
    managed, domain = "cluster/ha/resources", f"nodes/{online[0]}/dns" if online else ""
    calls: dict[str, tuple[str, Callable[[Any], Any]]] = {
        "stores": (
            "storage",
            lambda answer: _parse_storage(responses.require_object_list(answer, "storage")),
        ),
        "backup_jobs": (
            jobs,
            lambda answer: _parse_backup_jobs(responses.require_object_list(answer, jobs), rows),
        ),
        "uncovered": (
            uncovered,
            lambda answer: _parse_vmids(responses.require_object_list(answer, uncovered)),
        ),
        "managed": (
            managed,
            lambda answer: _parse_ha_resources(responses.require_object_list(answer, managed)),
        ),
    }
    if domain:
        calls["domain"] = (
            domain,
            lambda answer: _parse_search_domain(responses.require_object(answer, domain)),
        )
    found = gather(
        {key: partial(_get_as_fact, api, path, read) for key, (path, read) in calls.items()},
        workers=workers_for(api, WORKERS),
        timeout_s=REST_S,
    )
    facts = {
        key: Observed[Any](source=f"api GET {calls[key][0]}", error=str(answer))
        if isinstance(answer, DriverError)
        else answer
        for key, answer in found.items()
    }
    nobody = Observed[str](source="api GET nodes/NODE/dns", error="no node is online")
    return {"domain": nobody, **facts}


def _get_as_fact[T](api: ProxmoxClientProtocol, path: str, read: Callable[[Any], T]) -> Observed[T]:
    source = f"api GET {path}"
    try:
        answer = api.get(path)
        with responses.reject_malformed(path):
            return Observed(source=source, value=read(answer))
    except DriverError as error:
        return Observed(source=source, error=str(error))


def _parse_search_domain(answer: Json) -> str:
    domain = str(answer.get("search") or "").split()[:1]
    if not domain:
        raise Rejected("the node has no DNS search domain")
    return domain[0]


def _parse_storage(entries: Iterable[Json]) -> tuple[DiscoveredStorage, ...]:
    found = [
        DiscoveredStorage(
            name=str(entry.get("storage")),
            kind=str(entry.get("type")),
            place=_storage_location(entry),
            nodes=tuple(sorted(filter(None, str(entry.get("nodes") or "").split(",")))),
            enabled=str(entry.get("disable") or 0) == "0",
        )
        for entry in entries
    ]
    return tuple(sorted(found, key=lambda store: store.name))


def _storage_location(entry: Json) -> str:
    """Describe where a storage keeps its data: a path, a share, a pool or a volume group."""
    server = next((str(entry[key]) for key in ("server", "portal", "monhost") if key in entry), "")
    keys = ("export", "share", "datastore", "target", "pool", "thinpool", "vgname", "path")
    inside = next((str(entry[key]) for key in keys if key in entry), "")
    return f"{server}:{inside}" if server else inside


def _parse_backup_jobs(
    entries: Iterable[Json], rows: Iterable[ProxmoxGuest]
) -> tuple[DiscoveredBackupJob, ...]:
    return tuple(
        DiscoveredBackupJob(
            name=str(entry.get("id")),
            covers=_describe_job_selection(entry),
            schedule=str(entry.get("schedule") or "no schedule"),
            store=str(entry.get("storage") or "the default storage"),
            enabled=job.enabled,
            guests=tuple(row.vmid for row in rows if job.covers(row)),
        )
        for entry in entries
        for job in [parse_backup_job(entry)]
    )


def _describe_job_selection(entry: Json) -> str:
    if str(entry.get("all") or 0) == "1":
        without = entry.get("exclude")
        return f"all guests except {without}" if without else "all guests"
    if entry.get("pool"):
        return f"pool {entry['pool']}"
    return f"guests {entry.get('vmid') or 'none'}"


def _parse_vmids(entries: Iterable[Json]) -> tuple[int, ...]:
    return tuple(sorted(int(entry["vmid"]) for entry in entries if "vmid" in entry))


def _parse_ha_resources(entries: Iterable[Json]) -> dict[str, str]:
    return {str(it.get("sid")): str(it.get("state") or "started") for it in entries}
