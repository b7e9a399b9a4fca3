"""The API endpoints of the Proxmox VE stand-in, one module for each subject."""

from __future__ import annotations

from ..routing import PveApiRouter
from . import access, backups, cluster, guests, nodes, storage, tasks


def make_router() -> PveApiRouter:
    """Build the router with every endpoint of the Proxmox VE stand-in."""
    parts = (access, backups, cluster, guests, nodes, storage, tasks)
    return PveApiRouter([endpoint for part in parts for endpoint in part.ENDPOINTS])
