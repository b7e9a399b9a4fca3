"""``/nodes/NODE/storage``: the storages as this node can use them."""

from __future__ import annotations

from typing import Any

from ..accounts import AuthenticatedToken
from ..errors import Forbidden
from ..routing import PveApiRequest, PveRoute
from ..storage import PveStorageVolume

_PRIVILEGES = ("Datastore.Audit", "Datastore.AllocateSpace")


def _list_storages(call: PveApiRequest) -> list[dict[str, Any]]:
    shown = []
    for section in call.node.storage.declared_on_this_node():
        enabled = not section.get_boolean("disable")
        if not call.identity.has_any_privilege(f"/storage/{section.name}", *_PRIVILEGES):
            continue
        if not enabled and call.values.get("enabled") == "1":
            continue
        usage = call.node.storage.usage(section)
        state: dict[str, Any] = {
            "storage": section.name,
            "type": section.kind,
            "content": ",".join(section.get_list("content")),
            "enabled": int(enabled),
            "shared": int(section.get_boolean("shared")),
            "active": int(usage is not None),
            "total": usage.total if usage else 0,
            "used": usage.used if usage else 0,
            "avail": usage.available if usage else 0,
        }
        shown.append(state | ({"used_fraction": usage.used / usage.total} if usage else {}))
    return shown


def _list_volumes(call: PveApiRequest) -> list[dict[str, Any]]:
    store = call.values["storage"]
    volumes = call.node.storage.volumes(store)
    return [_volume_json(it) for it in volumes if _may_see(call.identity, store, it)]


def _may_see(identity: AuthenticatedToken, store: str, volume: PveStorageVolume) -> bool:
    """Return whether the caller may see a volume (PVE::Storage, check_volume_access)."""
    path, guest = f"/storage/{store}", f"/vms/{volume.vmid}"
    if identity.has_any_privilege(path, "Datastore.Allocate"):
        return True
    if volume.content in ("iso", "vztmpl"):
        return identity.has_any_privilege(path, *_PRIVILEGES)
    if volume.vmid is None:
        return False
    if volume.content == "backup":
        return identity.has_any_privilege(
            path, "Datastore.AllocateSpace"
        ) and identity.has_any_privilege(guest, "VM.Backup")
    return identity.has_any_privilege(path, "Datastore.Audit") and identity.has_any_privilege(
        guest, "VM.Config.Disk"
    )


def _extract_backup_config(call: PveApiRequest) -> str:
    """Return the configuration in a backup."""
    archive = call.values.get("volume", "")
    store = archive.partition(":")[0]
    found = [it for it in call.node.storage.volumes(store) if it.volid == archive]
    if found and not _may_see(call.identity, store, found[0]):
        raise Forbidden(f"/storage/{store}, Datastore.AllocateSpace")
    return call.node.storage.archived_configuration(archive)


def _list_storage_definitions(call: PveApiRequest) -> list[dict[str, Any]]:
    return [
        definition
        for definition in call.node.storage.definitions()
        if call.identity.has_any_privilege(f"/storage/{definition['storage']}", *_PRIVILEGES)
    ]


def _volume_json(volume: PveStorageVolume) -> dict[str, Any]:
    view: dict[str, Any] = {
        "volid": volume.volid,
        "content": volume.content,
        "format": volume.form,
        "size": volume.size,
        "ctime": volume.ctime,
    }
    if volume.vmid is not None:
        view["vmid"] = volume.vmid
    if volume.content in ("images", "rootdir"):
        view |= {"used": volume.used, "parent": None}
    if volume.content == "backup":
        view["subtype"] = volume.volid.split("vzdump-")[1].partition("-")[0]
    return view


ENDPOINTS = (
    PveRoute("GET", "/nodes/{node}/vzdump/extractconfig", _extract_backup_config, ("volume",)),
    PveRoute("GET", "/storage", _list_storage_definitions),
    PveRoute("GET", "/nodes/{node}/storage", _list_storages, ("enabled",)),
    PveRoute(
        "GET",
        "/nodes/{node}/storage/{storage}/content",
        _list_volumes,
        needs=("/storage/{storage}", *_PRIVILEGES),
    ),
)
