"""A service restarts: do its clients recover?

Each drill is for targets that provide the service (``serving``); it is skipped when the inventory
declares none. ``test_maas_restart.py`` covers the services of MAAS.
"""

import pytest

from blackstart import (
    COROSYNC_UNITS,
    DOCKER_UNITS,
    LIBVIRT_UNITS,
    Drill,
    default_invariants,
    restart_service,
)


@pytest.mark.drill(
    fault="service-restart", serving="docker", budget="5m", testinfra="suites/docker_daemon.py"
)
def test_docker_restart(drill: Drill, target_host: str) -> None:
    """After Docker restarts, its API responds and every container runs again."""
    with drill.fault(restart_service(target_host, *DOCKER_UNITS)):
        drill.recovers(*default_invariants(drill.inventory))


@pytest.mark.drill(fault="service-restart", serving="corosync", budget="3m")
def test_corosync_restart(drill: Drill, node: str) -> None:
    """The cluster is quorate again after corosync was restarted on one node."""
    with drill.fault(restart_service(node, *COROSYNC_UNITS)):
        drill.recovers(*default_invariants(drill.inventory))


@pytest.mark.drill(fault="service-restart", serving="libvirt", budget="3m")
def test_libvirt_restart(drill: Drill, node: str) -> None:
    """Guests are healthy after libvirt restarts; a restart that would stop them is refused."""
    with drill.fault(restart_service(node, *LIBVIRT_UNITS)):
        drill.recovers(*default_invariants(drill.inventory))
