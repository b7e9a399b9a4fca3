"""The table of hypervisors.

A hypervisor is a folder of ``blackstart.drivers``. Its ``model.py`` belongs to the model (it
imports only the model, and does no I/O) and is registered here; its ``driver.py`` is registered in
``blackstart.drivers.hypervisors``. The list is closed: a journal can name only these tools.
"""

from __future__ import annotations

from collections.abc import Mapping

from blackstart.model.hypervisor import (
    Api,
    DomainId,
    GuestId,
    GuestTool,
    Hypervisor,
    Kind,
    Tool,
    Vmid,
    domain_id,
)
from blackstart.model.incus_guests import INCUS
from blackstart.model.libvirt_guests import LIBVIRT, LIBVIRT_LXC, LXC
from blackstart.model.proxmox_guests import PROXMOX

__all__ = [
    "Api",
    "DomainId",
    "GuestId",
    "GuestTool",
    "Hypervisor",
    "Kind",
    "Tool",
    "Vmid",
    "domain_id",
]

HYPERVISORS: Mapping[Api, Hypervisor] = {row.api: row for row in (PROXMOX, LIBVIRT, INCUS)}
ROWS: tuple[Hypervisor, ...] = (*HYPERVISORS.values(), LIBVIRT_LXC)
WITHOUT_API: Api = "proxmox"
"""The hypervisor of a node without ``api:``, whose guests have a vmid."""
TOOLS: dict[Tool, GuestTool] = {tool.name: tool for row in ROWS for tool in row.tools}


def hypervisor(api: str | None, libvirt_uri: str | None = None) -> Hypervisor:
    """The row of a node with this ``api:`` (and ``libvirt_uri:``), or with none."""
    if api == "libvirt" and libvirt_uri == LXC.uri:
        return LIBVIRT_LXC
    rows = (row for name, row in HYPERVISORS.items() if name == api)
    return next(rows, HYPERVISORS[WITHOUT_API])
