"""Read a Kubernetes cluster through its API before a fault, if no login has shown it."""

from collections.abc import Mapping

from blackstart.drills.invariants.came_back import HostStatesAroundFault
from blackstart.drivers.base import SiteDrivers
from blackstart.errors import DriverError
from blackstart.observe.hoststate.model import HostState
lazy from blackstart.observe.hoststate.kubernetes.views import has_workloads, is_read_on_server
lazy from blackstart.observe.hoststate.reading.kubernetes_api import MissingPermissions


def read_cluster_baseline(
    site: SiteDrivers, hosts: Mapping[str, HostState]
) -> HostStatesAroundFault | None:
    """Return the cluster's record, or ``None`` if the baselines of the ``hosts`` cover it.

    Twins have none, because their Ingresses have the addresses of the real machines.
    """
    reader = site.kubernetes_reader
    if reader is None or site.twin or is_read_on_server(reader.server_addresses, hosts):
        return None
    try:
        return HostStatesAroundFault(reader.read_baseline())
    except MissingPermissions as error:
        gap = HostStatesAroundFault(None, error=str(error), is_optional=True)
        return None if has_workloads(hosts) else gap
    except DriverError as error:
        return HostStatesAroundFault(None, error=str(error))
