"""``boot-resources/``: boot images, and their import."""

from __future__ import annotations

from typing import Any

from .. import API_ROOT
from ..errors import TEXT, not_found_error
from ..images import ImageImportRunner
from ..routing import MaasApiRequest, MaasApiResponse, MaasRoute
from ..store import Record, by_id


def _list_boot_resources(call: MaasApiRequest) -> Any:
    return [_resource_json(each) for each in call.maas.store.snapshot()["boot_resources"]]


def _resource_json(resource: Record) -> dict[str, Any]:
    return {
        "id": resource["id"],
        "type": "Synced",
        "name": resource["name"],
        "architecture": resource["architecture"],
        "resource_uri": f"{API_ROOT}boot-resources/{resource['id']}/",
        "last_deployed": None,
        "platform": "generic",
        "subarches": resource["subarches"],
        "supported_platforms": "generic",
    }


def _get_boot_resource(call: MaasApiRequest) -> Any:
    resource = by_id(call.maas.store.snapshot(), "boot_resources", call.id)
    if resource is None:
        raise not_found_error("BootResource")
    sets = {
        version: _resource_set_json(call.maas.images, resource, version)
        for version in sorted(resource["sets"])
    }
    return {**_resource_json(resource), "sets": sets}


def _resource_set_json(images: ImageImportRunner, resource: Record, version: str) -> dict[str, Any]:
    held = resource["sets"][version]
    return {
        "version": version,
        "label": held["label"],
        "size": sum(file["size"] for file in held["files"].values()),
        "complete": images.is_set_complete(resource, version),
        "files": {name: _file_json(images, name, file) for name, file in held["files"].items()},
    }


def _file_json(images: ImageImportRunner, name: str, file: Record) -> dict[str, Any]:
    return {
        "filename": name,
        "filetype": file["filetype"],
        "sha256": file["sha256"],
        "filename_on_disk": file["sha256"][:7],
        "size": file["size"],
        "complete": images.has_complete_file(file),
    }


def _is_importing(call: MaasApiRequest) -> Any:
    return call.maas.images.running


def _start_import(call: MaasApiRequest) -> Any:
    call.maas.images.start()
    return MaasApiResponse("Import of boot resources started", kind=TEXT)


def _stop_import(call: MaasApiRequest) -> Any:
    call.maas.images.stop()
    return MaasApiResponse("Import of boot resources is being stopped", kind=TEXT)


ENDPOINTS = (
    MaasRoute("GET", "boot-resources/", _list_boot_resources),
    MaasRoute("GET", "boot-resources/{id}/", _get_boot_resource),
    MaasRoute("GET", "boot-resources/", _is_importing, "is_importing"),
    MaasRoute("POST", "boot-resources/", _start_import, "import", admin=True),
    MaasRoute("POST", "boot-resources/", _stop_import, "stop_import", admin=True),
)
