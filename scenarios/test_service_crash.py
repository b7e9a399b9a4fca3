"""A service crashes: does it come back by itself, and do its clients recover?"""

import pytest

from blackstart import DOCKER_UNITS, Drill, default_invariants, kill_service


@pytest.mark.drill(fault="service-kill", serving="docker", budget="6m", optional=True)
def test_docker_is_killed(drill: Drill, target_host: str) -> None:
    """systemd restarts Docker after its daemon is killed, and every container runs again."""
    with drill.fault(kill_service(target_host, *DOCKER_UNITS)):
        drill.recovers(*default_invariants(drill.inventory))
