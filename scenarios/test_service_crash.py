"""A service crashes: does it come back by itself, and do its clients recover?"""

from __future__ import annotations

import pytest

from blackstart import DOCKER, Drill, everything_well, kill_service


@pytest.mark.drill(fault="service-kill", serving="compose", budget="6m", optional=True)
def test_docker_is_killed(drill: Drill, willing_guest: str) -> None:
    """systemd restarts Docker after SIGKILL, and every container runs again."""
    with drill.fault(kill_service(willing_guest, *DOCKER)):
        drill.recovers(*everything_well(drill.inventory))
