"""The API endpoints of the MAAS stand-in, one module for each subject."""

from __future__ import annotations

from ..routing import MaasApiRouter
from . import general, images, networks, nodes, reservedips


def make_router() -> MaasApiRouter:
    """Build the router with every endpoint of the MAAS stand-in."""
    parts = (general, nodes, networks, reservedips, images)
    return MaasApiRouter([endpoint for part in parts for endpoint in part.ENDPOINTS])
