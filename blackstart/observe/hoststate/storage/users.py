"""Find the services and containers that use a mount."""

from collections.abc import Collection, Iterator

from blackstart.model.hosts.units import mount_unit
from blackstart.observe.hoststate.agent.behaviour_processes import generalise
from blackstart.observe.hoststate.agent.mounts import is_below
from blackstart.observe.hoststate.model import HostState


def mount_point_of(path: str, state: HostState) -> str:
    """Return the mount point that holds a path of the host."""
    holding = (point for point in state.mounts.value or () if is_below(path, point))
    return max(holding, key=len, default="")


def users_of(points: Collection[str], state: HostState) -> list[str]:
    """Return the units and containers that use one of these mounts."""
    owners = {owner for owner, point in _uses(state) if point in points}
    mount_units = {mount_unit(point) for point in points}
    for name, unit in (state.units.value.units if state.units.value else {}).items():
        if name.endswith(".service") and unit.sub == "running" and mount_units & {*unit.requires}:
            owners.add(name)
    return sorted(owners)


def _uses(state: HostState) -> Iterator[tuple[str, str]]:
    """Yield each owner with the mount points of its directories and open files."""
    for directory in (state.directories.value or {}).values():
        path = directory.source if directory.owner.startswith("container ") else directory.path
        if path and not directory.unused:
            yield directory.owner, mount_point_of(path, state)
    # The paths of open files are stored without their numbers.
    patterns = [(generalise(point), point) for point in state.mounts.value or ()]
    for owner, service in (state.behaviour.value.services if state.behaviour.value else {}).items():
        for path in () if owner.startswith("container ") else service.files:
            holding = [(pattern, point) for pattern, point in patterns if is_below(path, pattern)]
            longest = max((pattern for pattern, _ in holding), key=len, default="")
            points = [point for pattern, point in holding if pattern == longest]
            if len(points) == 1:
                yield owner, points[0]
