"""States of a host around an outage of its services."""

from blackstart.observe.hoststate.model import ContainerState, SystemdState, SystemdUnit
from tests.support.states.host_states import page, state

FAULT_AT, BOOTED_S, READ_S = 5000.0, 10, 2


def host(now_s, started_s=12, status=200, *, boot="new", container=None, **unit):
    """Return the state of a host with nginx at a time after the fault."""
    fields = {"active": "active", "sub": "running", "file": "enabled", "age_s": now_s - started_s}
    units = SystemdState(
        state="running",
        started=boot,
        age_s=now_s - (BOOTED_S if boot == "new" else -9000),
        units={"nginx.service": SystemdUnit(**fields | unit)},
    )
    web = {"name": "web", "image": "web", "image_id": "1", "status": "running"}
    containers = {"web": ContainerState(**web | container)} if container else {}
    return state(units=units, containers=containers, **page(status))


BEFORE = host(0, -500, boot="old")
