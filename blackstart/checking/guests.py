"""Helpers for checks of Proxmox VE guests: their configuration, storage and backups."""

from collections.abc import Iterable

from blackstart.checking import value_of
from blackstart.errors import Unproven
from blackstart.model.hypervisors.guest_storage import (
    allow_content_advice,
    find_storage_problem,
    is_storage_inactive,
)
from blackstart.model.hypervisors.guest_volumes import (
    GuestVolume,
    volid_without_template,
    volumes_opened_at_start,
)
from blackstart.model.hypervisors.proxmox_facts import (
    HypervisorFacts,
    ProxmoxFacts,
    ProxmoxGuest,
    ProxmoxStorageConfig,
    ProxmoxStorageState,
    ProxmoxVolume,
)
from blackstart.model.hypervisors.restore_points import restorable_backups
from blackstart.model.repairs.guests import GuestCommands
from blackstart.model.repairs.proxmox_privileges import grant
from blackstart.model.results.cause import FindingRootCause, storage_not_active_cause
from blackstart.model.site.inventory import Inventory
from blackstart.model.values.observed import Observed

_SHOWN_TO_AUDITORS = ("iso", "vztmpl", "import")


def find_proxmox_guest(proxmox: ProxmoxFacts, inventory: Inventory, guest: str) -> ProxmoxGuest:
    """Return the guest's entry in the cluster's resource list. Raises ``Unproven`` if absent."""
    declared = inventory.guests[guest]
    for row in value_of(proxmox.guests):
        if (row.kind, row.vmid) == (declared.kind, declared.vmid):
            return row
    require_visible_to_token(proxmox, f"/vms/{declared.vmid}")
    raise Unproven(
        f"{proxmox.guests.source}: the cluster has no {declared.kind} guest {declared.vmid}"
    )


def require_visible_to_token(proxmox: ProxmoxFacts, path: str) -> None:
    """Raise ``Unproven`` if the API token cannot see this ACL path or something below it.

    Proxmox VE filters lists by privilege, so an item missing from a list may still exist. The
    message includes the command that grants access.
    """
    pooled = path.startswith(("/vms", "/storage"))
    hiding = {
        other: fix
        for other, fix in value_of(proxmox.paths_hidden_from_token).items()
        if f"{other}/".startswith(f"{path}/")
        or f"{path}/".startswith(f"{other}/")
        or (pooled and other.startswith("/pool/"))
    }
    if hiding:
        raise Unproven(
            f"the API token has no permission to see {', '.join(hiding)}: "
            f"{'; '.join(hiding.values())}"
        )


def storage_definitions(
    proxmox: ProxmoxFacts, names: Iterable[str | None]
) -> dict[str, ProxmoxStorageConfig]:
    """Return all storage definitions by name.

    Raises ``Unproven`` if one of ``names`` is missing and may be hidden from the API token.
    """
    found = {store.name: store for store in value_of(proxmox.storages)}
    for name in names:
        if name is not None and name not in found:
            require_visible_to_token(proxmox, f"/storage/{name}")
    return found


def guest_next_start_config(proxmox: ProxmoxFacts, row: ProxmoxGuest) -> dict[str, str]:
    """Return the configuration for the guest's next start. Raises ``Unproven`` if unavailable."""
    if row.path not in proxmox.next_start_configs:
        away = _node_outage_cause(proxmox, row.node)
        raise Unproven(
            f"the configuration of {row.path} on {row.node} could not be read", because=away
        )
    return value_of(proxmox.next_start_configs[row.path].config)


def guest_current_config(proxmox: ProxmoxFacts, row: ProxmoxGuest) -> dict[str, str]:
    """Return the configuration without pending changes, as backups and migrations use it.

    Raises ``Unproven`` if unavailable.
    """
    config = guest_next_start_config(proxmox, row)
    changes = value_of(proxmox.next_start_configs[row.path].pending)
    merged = config | {change.key: change.now for change in changes}
    return {key: value for key, value in merged.items() if value is not None}


def guest_config_source(proxmox: ProxmoxFacts, row: ProxmoxGuest) -> str:
    """Return where the guest's configuration was read from, for use as evidence."""
    return proxmox.next_start_configs[row.path].config.source


def node_facts(proxmox: ProxmoxFacts, node: str) -> HypervisorFacts:
    """Return the facts of a node. Raises ``Unproven`` if the cluster has no such node."""
    value_of(proxmox.online)
    if node not in proxmox.hypervisors:
        raise Unproven(f"{proxmox.online.source}: the cluster has no node {node}")
    return proxmox.hypervisors[node]


def _node_outage_cause(proxmox: ProxmoxFacts, node: str) -> FindingRootCause | None:
    """Return the reason why a node could not be inspected, if there is one."""
    there = proxmox.hypervisors.get(node)
    return there.storages.because if there is not None else None


def is_ha_managed(proxmox: ProxmoxFacts, row: ProxmoxGuest) -> bool:
    """Return whether high availability, rather than its node, starts the guest."""
    return row.sid in {item.sid for item in value_of(proxmox.high_availability).managed}


def volumes_needed_to_start(proxmox: ProxmoxFacts, row: ProxmoxGuest) -> tuple[GuestVolume, ...]:
    """Return the storage volumes that the guest needs to start, including saved memory state."""
    return tuple(
        it
        for it in volumes_opened_at_start(guest_next_start_config(proxmox, row))
        if not it.is_path
    )


def storage_problem(proxmox: ProxmoxFacts, row: ProxmoxGuest, item: GuestVolume) -> str | None:
    """Return why the guest's node cannot use the storage of this volume, or ``None`` if it can."""
    definitions = storage_definitions(proxmox, (item.store,))
    seen = node_facts(proxmox, row.node).storages
    problem = find_storage_problem(item, row.node, definitions.values(), value_of(seen))
    if problem is not None and problem.kind == "inactive":
        require_storage_state_known(seen, item.store)
    return problem


def require_storage_state_known(
    states: Observed[tuple[ProxmoxStorageState, ...]], name: str | None = None
) -> None:
    """Raise ``Unproven`` if it is unknown whether the named storage (default: any) is active."""
    silent = [it.name for it in value_of(states) if it.active is None and name in (None, it.name)]
    if silent:
        raise Unproven(
            f"cannot tell whether storage {', '.join(silent)} is usable: {states.source}"
        )


def inactive_storage_cause(proxmox: ProxmoxFacts, row: ProxmoxGuest) -> FindingRootCause | None:
    """Return the root cause if one inactive storage is all that blocks the guest's volumes."""
    definitions, states = (
        value_of(proxmox.storages),
        value_of(node_facts(proxmox, row.node).storages),
    )
    unhealthy = {
        item.store: is_storage_inactive(item, row.node, definitions, states)
        for item in volumes_needed_to_start(proxmox, row)
        if storage_problem(proxmox, row, item) is not None
    }
    (name, *others) = unhealthy or [None]
    return (
        storage_not_active_cause(name)
        if name is not None and not others and unhealthy[name]
        else None
    )


def missing_volumes(
    proxmox: ProxmoxFacts, row: ProxmoxGuest, items: Iterable[GuestVolume]
) -> list[GuestVolume]:
    """Return the volumes that are missing from their storage, ignoring storage that is unusable.

    Raises ``Unproven`` if a content list could not be read, or may hide them from the API token.
    """
    missing = []
    for item in items:
        if item.is_made_by_start(row.vmid) or storage_problem(proxmox, row, item) is not None:
            continue
        place = f"{row.node}/{item.store}"
        if place not in proxmox.volumes_by_storage:
            away = _node_outage_cause(proxmox, row.node)
            raise Unproven(f"storage {item.store} on {row.node} could not be read", because=away)
        listed = {
            volid_without_template(volume.volid)
            for volume in value_of(proxmox.volumes_by_storage[place])
        }
        if volid_without_template(item.volid) not in listed:
            _require_volume_visible(proxmox, row, item)
            missing.append(item)
    return missing


def _require_volume_visible(proxmox: ProxmoxFacts, row: ProxmoxGuest, item: GuestVolume) -> None:
    declared = storage_definitions(proxmox, (item.store,))[item.store or ""]
    if declared.content and item.content not in declared.content:
        raise Unproven(
            f"storage {declared.name} does not list {item.content} because that content type is "
            "not enabled on it",
            fix=allow_content_advice(declared.name, declared.content, item.content),
        )
    if item.content in _SHOWN_TO_AUDITORS:
        return
    store, vm = f"/storage/{item.store}", f"/vms/{row.vmid}"
    if "Datastore.Allocate" in token_privileges(proxmox, store):
        return
    if item.content == "snippets":
        needed = grant_privileges_command(proxmox, store)
    elif "Datastore.Audit" in token_privileges(
        proxmox, store
    ) and "VM.Config.Disk" in token_privileges(proxmox, vm):
        return
    else:
        needed = grant_privileges_command(proxmox, vm)
    raise Unproven(
        f"the API token could not see {item.volid} even if it existed: to grant access, "
        f"run {needed}"
    )


def proxmox_guest_commands(guest: ProxmoxGuest) -> GuestCommands:
    """Return the builder of the fixes for a Proxmox VE guest."""
    return GuestCommands("proxmox", guest.vmid, is_vm=guest.kind == "qemu")


def grant_privileges_command(proxmox: ProxmoxFacts, path: str) -> str:
    """Return the command that grants the API token its missing privileges on a path."""
    hidden = proxmox.paths_hidden_from_token.value or {}
    return hidden.get(path) or proxmox.grant_command or grant(proxmox.token_id, path)


def token_privileges(proxmox: ProxmoxFacts, path: str) -> tuple[str, ...]:
    """Return the API token's privileges on a path. Raises ``Unproven`` if they are unavailable."""
    if path not in proxmox.token_privileges:
        raise Unproven(f"the API token's privileges on {path} could not be read")
    return value_of(proxmox.token_privileges[path])


def guest_backups(
    proxmox: ProxmoxFacts,
    row: ProxmoxGuest,
    *,
    only: set[str] | None = None,
    since: float | None = None,
) -> tuple[list[ProxmoxVolume], tuple[str, ...]]:
    """Return the guest's backups, newest first, and the sources that were read.

    ``only`` limits the search to these storages.

    Raises ``Unproven`` if no backup is listed, but some storage is unreadable or hidden from the
    API token. If ``since`` (a Unix time) is given, the same applies when no listed backup is both
    restorable and at least that recent.
    """
    holding = {
        store.name
        for store in value_of(proxmox.storages)
        if "backup" in store.content and not store.disabled and (only is None or store.name in only)
    }
    lists = {
        place: seen
        for place, seen in proxmox.volumes_by_storage.items()
        if place.partition("/")[2] in holding
    }
    volumes = {
        volume.volid: volume
        for seen in lists.values()
        for volume in seen.value or ()
        if volume.content == "backup" and volume.vmid == row.vmid and volume.made_at is not None
    }
    found = sorted(volumes.values(), key=_backup_time, reverse=True)
    sources = tuple(sorted({seen.source for seen in lists.values()}))
    enough = (
        found
        if since is None
        else [it for it in restorable_backups(found) if _backup_time(it) >= since]
    )
    if enough:
        return found, sources
    for seen in lists.values():
        value_of(seen)
    unseen = holding - {place.partition("/")[2] for place in lists}
    if unseen:
        value_of(node_facts(proxmox, row.node).storages)  # an unread storage may well be active
        raise Unproven(
            f"backup storage {', '.join(sorted(unseen))} could not be read: it is not active on "
            "any node",
            because=storage_not_active_cause(min(unseen)),
        )
    if not found:
        for store in sorted(holding):
            _require_backups_visible(proxmox, row, store)
    require_visible_to_token(proxmox, "/storage")
    return found, sources or (proxmox.storages.source,)


def _backup_time(volume: ProxmoxVolume) -> float:
    return volume.made_at or 0.0


def _require_backups_visible(proxmox: ProxmoxFacts, row: ProxmoxGuest, store: str) -> None:
    path, vm = f"/storage/{store}", f"/vms/{row.vmid}"
    may = token_privileges(proxmox, path)
    if "Datastore.Allocate" in may:
        return
    if "Datastore.AllocateSpace" not in may:
        needed = grant_privileges_command(proxmox, path)
    elif "VM.Backup" not in token_privileges(proxmox, vm):
        needed = grant_privileges_command(proxmox, vm)
    else:
        return
    raise Unproven(
        f"the API token has no permission to see backups of {row.path} in {store}: {needed}"
    )
