"""The registry of supported hypervisors and their command-line tools.

Each hypervisor has a description here in the model, without I/O, and a folder in
``blackstart.drivers`` whose ``driver.py`` is registered in ``blackstart.drivers.hypervisors``. The
list is closed: a journal can name only these tools.
"""

from collections.abc import Mapping

from blackstart.model.hypervisors.hypervisor import (
    Api,
    DomainId,
    GuestCliTool,
    GuestId,
    HypervisorKind,
    Kind,
    Tool,
    Vmid,
    safe_domain_name_or_uuid,
)
from blackstart.model.hypervisors.incus_guests import INCUS
from blackstart.model.hypervisors.libvirt_guests import (
    LIBVIRT,
    LIBVIRT_LXC,
    LXC,
    QEMU,
    connection_for,
    libvirt_hypervisor,
)
from blackstart.model.hypervisors.proxmox_guests import PROXMOX

__all__ = [
    "Api",
    "DomainId",
    "GuestCliTool",
    "GuestId",
    "HypervisorKind",
    "Kind",
    "Tool",
    "Vmid",
    "safe_domain_name_or_uuid",
]

HYPERVISORS: Mapping[Api, HypervisorKind] = {row.api: row for row in (PROXMOX, LIBVIRT, INCUS)}
ROWS: tuple[HypervisorKind, ...] = (*HYPERVISORS.values(), LIBVIRT_LXC)
WITHOUT_API: Api = "proxmox"
"""The hypervisor assumed for a node without ``api:``; its guests have a vmid."""
API_ADVICE = (
    f"set the node's `api:` to one of {', '.join(HYPERVISORS)}; for another hypervisor, such as "
    "XCP-ng or ESXi, declare each guest below `nodes:` with `role: host`"
)
TOOLS: dict[Tool, GuestCliTool] = {tool.name: tool for row in ROWS for tool in row.tools}


def find_tool(name: Tool) -> GuestCliTool:
    """Return the tool that a journal names. Raises ``KeyError`` for an unknown name."""
    program, _, socket = name.partition(":")
    if socket:
        connection = {"virsh": QEMU, "virsh-lxc": LXC}[program]
        return libvirt_hypervisor(connection.at_socket(socket)).tools[0]
    return TOOLS[name]


def hypervisor(api: str | None, libvirt_uri: str | None = None) -> HypervisorKind:
    """Return the hypervisor for a node's ``api:`` and ``libvirt_uri:``; Proxmox VE by default."""
    if api == "libvirt":
        return libvirt_hypervisor(connection_for(libvirt_uri))
    rows = (row for name, row in HYPERVISORS.items() if name == api)
    return next(rows, HYPERVISORS[WITHOUT_API])
