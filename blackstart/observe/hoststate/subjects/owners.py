"""Decide whether the unit or container behind an answer or a database has to run."""

from blackstart.observe.hoststate.model import HostState
from blackstart.observe.hoststate.subjects.units import should_stay_active


def may_be_stopped(state: HostState, owner: str) -> bool:
    """Return whether an owner is a session, a job or started on demand, rather than a service."""
    if owner.startswith("container "):
        key = owner.removeprefix("container ")
        docker, details = (
            (state.containers.value or {}).get(key),
            (state.engines.value or {}).get(key),
        )
        # A unit that runs `docker run --rm` keeps its container in the foreground too.
        is_command = docker is not None and docker.temporary and not (details and details.published)
        return is_command or bool(details and (details.one_off or details.on_demand))
    units = state.units.value
    if units is None or owner not in units.units:
        return owner.endswith(".scope")
    # docker.socket triggers a service that is enabled too.
    is_triggered = owner in units.triggers and units.units[owner].file != "enabled"
    return is_triggered or not should_stay_active(owner, units.units)
