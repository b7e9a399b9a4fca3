"""Keep an undo from starting a former primary beside a standby that was promoted meanwhile."""

from collections.abc import Sequence

from blackstart.drivers.base import SiteDrivers
from blackstart.errors import Rejected
from blackstart.model.snapshots.cluster import ClusterPrimaryRole, MachineClusterReport
from blackstart.observe.clusters.merge import merge
from blackstart.observe.clusters.promotion import exclusive_roles, reason_not_to_start
from blackstart.observe.clusters.read import read_with_peers
from blackstart.observe.services.model import HostService
from blackstart.observe.services.protected import holds_containers, is_database

_SUPERVISORS = frozenset({"patroni", "pg_autoctl"})
"""Programs that check for another primary before they start their server."""


def read_roles(
    site: SiteDrivers, host: str, services: Sequence[HostService]
) -> dict[str, tuple[ClusterPrimaryRole, ...]]:
    """Return the roles that a standby could take from these services, by the service's key.

    The role of a container is also that of the unit that runs it. Raises ``Rejected`` if the host's
    clusters cannot be read.
    """
    reader = site.cluster_views
    databases = [
        service
        for service in filter(is_database, services)
        # An engine has database files of its own, and its other containers need it to start.
        if not (holds_containers(service) or service.programs & _SUPERVISORS)
    ]
    if reader is None or not databases:
        return {}
    views: dict[str, MachineClusterReport] = {}
    read_with_peers(reader, views, {host}, {service.key for service in databases})
    if host in views and views[host].error:
        raise Rejected(f"{host}: the roles of its databases could not be read: {views[host].error}")
    clusters = merge(reader.inventory, views)
    return {
        key: roles
        for service in databases
        if (roles := tuple(exclusive_roles(clusters, views, host, {service.key})))
        for key in filter(None, (service.key, service.runner))
    }


def find_role_conflict(site: SiteDrivers, roles: Sequence[ClusterPrimaryRole]) -> str | None:
    """Read the other members, and return why the holder of these roles must stay stopped."""
    reader = site.cluster_views
    for role in roles:
        views = reader.read(role.machines, [role.cluster]) if reader else {}
        if reason := reason_not_to_start(role, views):
            return reason
    return None
