"""Build the requests that show whether a site's APIs have started."""

from collections.abc import Callable, Collection
from functools import partial

from blackstart.drivers.base import K3sClientProtocol
from blackstart.drivers.hypervisor import ClusterDrivers, DriverDependencies
from blackstart.drivers.hypervisors import OVER_SSH
from blackstart.errors import Rejected, Unreachable
from blackstart.model.hypervisors.guest_ids import nodes_with_api
from blackstart.model.hypervisors.guest_tools import Api
from blackstart.model.results.cause import PROXMOX_API
lazy from blackstart.drivers.maas.driver import MaasDriver


def build_api_tests(
    wires: DriverDependencies,
    cluster: ClusterDrivers | None,
    maas: MaasDriver | None,
    k3s: K3sClientProtocol | None,
    hosts: Collection[str],
) -> dict[str, Callable[[], object]]:
    """Return a request for each API of the site, and for libvirt and Incus on these hosts."""
    tests: dict[str, Callable[[], object]] = {
        f"the {api} API of {node}": partial(_test_over_ssh, wires, api, node)
        for api in OVER_SSH
        for node in nodes_with_api(wires.inventory, api)
        if node in hosts
    }
    if cluster is not None:
        tests[PROXMOX_API] = cluster.locate_guests
    if maas is not None:
        tests["the MAAS API"] = maas.controllers
    if k3s is not None:
        tests["the Kubernetes API"] = k3s.nodes
    return tests


def _test_over_ssh(wires: DriverDependencies, api: Api, node: str) -> None:
    """Query a hypervisor. Its tool reports a daemon that has not started like any other error."""
    try:
        OVER_SSH[api].check_connection(wires.runner, wires.inventory, node)
    except Rejected as error:
        raise Unreachable(str(error)) from error
