"""The drills of ``forecast.py``: quick ones, each of which takes something down."""

import pytest

from blackstart import (
    DOCKER_UNITS,
    Drill,
    block_ports_on_nas,
    default_invariants,
    kill_service,
    power_cut,
    reboot,
    reboot_guest,
    restart_service,
    stop_guest,
    stop_nas_file_server,
    stop_service,
)

HELD_S = 5
NAS_HELD_S = 20


@pytest.fixture(autouse=True)
def no_pictures(monkeypatch: pytest.MonkeyPatch) -> None:
    """They take longer than some of these outages; ``blackstart report`` draws them."""
    monkeypatch.setattr("blackstart.reports.drill.files._draw_charts", lambda *_: None)


@pytest.mark.drill(fault="reboot", budget="8m")
def test_reboot(drill: Drill, node: str) -> None:
    with drill.fault(reboot(node)):
        drill.recovers(*default_invariants(drill.inventory))


@pytest.mark.drill(fault="power-cut", budget="8m")
def test_power_cut(drill: Drill, node: str) -> None:
    with drill.fault(power_cut(node)):
        drill.recovers(*default_invariants(drill.inventory))


@pytest.mark.drill(fault="guest-reboot", budget="8m")
def test_guest_reboot(drill: Drill, target_guest: str) -> None:
    with drill.fault(reboot_guest(target_guest)):
        drill.recovers(*default_invariants(drill.inventory))


@pytest.mark.drill(fault="guest-stop", budget="8m")
def test_guest_stop(drill: Drill, target_guest: str) -> None:
    with drill.fault(stop_guest(target_guest)):
        drill.recovers(*default_invariants(drill.inventory))
        drill.hold(HELD_S)


@pytest.mark.drill(fault="service-restart", serving="compose", budget="5m")
def test_docker_restart(drill: Drill, target_guest: str) -> None:
    with drill.fault(restart_service(target_guest, *DOCKER_UNITS)):
        drill.recovers(*default_invariants(drill.inventory))


@pytest.mark.drill(fault="nas-stop", budget="8m")
def test_nas_stop(drill: Drill, node: str) -> None:
    with drill.fault(stop_nas_file_server(node)):
        drill.recovers(*default_invariants(drill.inventory))
        drill.hold(NAS_HELD_S)


@pytest.mark.drill(fault="nas-block", budget="8m")
def test_nas_block(drill: Drill, node: str) -> None:
    with drill.fault(block_ports_on_nas(node)):
        drill.recovers(*default_invariants(drill.inventory))
        drill.hold(NAS_HELD_S)


# --- One host, whose web service requires its database.


@pytest.mark.drill(fault="service-restart", budget="3m")
def test_web_restart(drill: Drill, node: str) -> None:
    with drill.fault(restart_service(node, "web.service")):
        drill.recovers(*default_invariants(drill.inventory))


@pytest.mark.drill(fault="service-kill", budget="3m")
def test_web_kill(drill: Drill, node: str) -> None:
    with drill.fault(kill_service(node, "web.service")):
        drill.recovers(*default_invariants(drill.inventory))


@pytest.mark.drill(fault="service-stop", budget="3m")
def test_web_stop(drill: Drill, node: str) -> None:
    with drill.fault(stop_service(node, "web.service")):
        drill.recovers(*default_invariants(drill.inventory))
        drill.hold(HELD_S)


@pytest.mark.drill(fault="service-restart", budget="3m")
def test_database_restart(drill: Drill, node: str) -> None:
    with drill.fault(restart_service(node, "database.service")):
        drill.recovers(*default_invariants(drill.inventory))


@pytest.mark.drill(fault="service-stop", budget="3m")
def test_database_stop(drill: Drill, node: str) -> None:
    with drill.fault(stop_service(node, "database.service")):
        drill.recovers(*default_invariants(drill.inventory))
        drill.hold(HELD_S)
