"""Any service restarts, stops or crashes: does it return, and do its clients recover?

Each unit or container that ``units:`` allows in the consent gets a drill (docs/how-to/services.md).
"""

import pytest

from blackstart import Drill, ServiceTarget, default_invariants, kill_unit, restart_unit, stop_unit


@pytest.mark.drill(fault="service-restart", budget="5m")
def test_unit_restart(drill: Drill, target_unit_or_container: ServiceTarget) -> None:
    """A service and its clients on every host work again after it was restarted."""
    with drill.fault(restart_unit(target_unit_or_container)):
        drill.recovers(*default_invariants(drill.inventory))


@pytest.mark.drill(fault="service-stop", budget="5m", duration="60s")
def test_unit_stop(drill: Drill, target_unit_or_container: ServiceTarget) -> None:
    """A service and its clients on every host work again after it was down for a while."""
    with drill.fault(stop_unit(target_unit_or_container)):
        drill.recovers(*default_invariants(drill.inventory))


@pytest.mark.drill(fault="service-kill", budget="6m")
def test_unit_kill(drill: Drill, target_unit_or_container: ServiceTarget) -> None:
    """A service returns by itself after a crash, and its clients on every host recover."""
    with drill.fault(kill_unit(target_unit_or_container)):
        drill.recovers(*default_invariants(drill.inventory))
