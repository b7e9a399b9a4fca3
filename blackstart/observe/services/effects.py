"""Find what goes down with a service, and whether an undo could bring that back.

A container that is deleted when it stops (``--rm``) cannot be brought back, unless a unit runs it.
A unit may therefore recreate its own Podman container.
"""

from collections.abc import Collection, Iterable, Iterator

from blackstart.model.faults.service_target import service_key
from blackstart.observe.services import names
from blackstart.observe.services.model import HostService, HostServices
from blackstart.observe.services.protected import holds_containers

REMOVED = "removed when it stops"
JOB = "one-off job"


def taken_along(
    services: HostServices, service: HostService, *, worst_case: bool = False
) -> Iterator[HostService]:
    """Yield whatever else runs, and may go down with a service.

    With ``worst_case``, every unit with an engine's client counts as able to stop any Docker
    container, even if its own containers are known.
    """
    waiting = [service.key]
    for key in waiting:  # grows during the loop
        current = services.by_key.get(key)
        if current is None:
            continue
        if key != service.key and (current.is_running or current.state == "paused"):
            yield current
        further = [*current.dependents]
        # A stop includes the service's sockets, and so whatever requires those.
        for trigger in filter(None, map(services.by_key.get, current.triggers)):
            further += trigger.dependents
        is_engine = current.is_running and holds_containers(current)
        if is_engine and (worst_case or not _has_known_containers(services, current)):
            further += (other.key for other in services.by_key.values() if _needs_engine(other))
        waiting += (name for name in dict.fromkeys(further) if name not in waiting)


def stopped_as_unneeded(
    services: HostServices, targets: Collection[HostService], *, is_kill: bool
) -> Iterator[HostService]:
    """Yield what stops through ``StopWhenUnneeded=`` after a stop or kill of the targets.

    A unit that systemd is about to restart still needs its dependencies.
    """
    down = {target.key for target in targets if not (is_kill and target.restarts_after_kill)}
    down |= {other.key for target in targets for other in taken_along(services, target)}

    def stays_active(key: str) -> bool:
        if unit := services.by_key.get(key):
            return unit.is_running and not unit.is_job and key not in down
        return key.endswith((".device", ".slice"))  # the listing omits these types

    while unneeded := [
        service
        for unit in services.by_key.values()
        if unit.is_running and unit.key not in down and not down.isdisjoint(unit.needed_by)
        if not any(map(stays_active, unit.needed_by))
        for service in (unit, *taken_along(services, unit))
    ]:
        yield from unneeded
        down.update(service.key for service in unneeded)


def left_stopped_by(services: HostServices, targets: Collection[HostService]) -> set[HostService]:
    """Return the dependents that a stop of the targets ends, and their start need not bring back.

    That omits the targets' own sockets and timers, and a service that the next request would start.
    """
    keys = [target.key for target in targets]
    for key in keys:  # grows during the loop
        if service := services.by_key.get(key):
            keys += (name for name in service.dependents if name not in keys)
    spared = {key for target in targets for key in (target.key, *target.triggers)}
    stopped = {*keys} - spared

    def starts_on_request(service: HostService) -> bool:
        sockets = (services.by_key.get(key) for key in {*service.triggers} - stopped)
        listens = any(
            unit and unit.is_running and unit.name.endswith(".socket") for unit in sockets
        )
        return listens and not any(taken_along(services, service))

    dependents = filter(None, map(services.by_key.get, stopped))
    return {service for service in dependents if not starts_on_request(service)}


def _has_known_containers(services: HostServices, unit: HostService) -> bool:
    is_runner = any(other.runner == unit.key for other in services.by_key.values())
    return is_runner or "podman" in unit.programs


def _needs_engine(service: HostService) -> bool:
    return service.manager == "docker" or "kubelet" in service.programs


def stopped_wants(services: HostServices, restarted: Iterable[HostService]) -> list[str]:
    """Return the stopped units that systemd would start together with these services."""
    wanted = {name for service in restarted for name in service.wants}
    return [key for key, unit in services.by_key.items() if key in wanted and unit.was_stopped]


def why_not_restorable(services: HostServices, service: HostService) -> str | None:
    """Return why an undo cannot or must not start a service that went down with another."""
    if service.kind == "unit" and service.name.endswith((".target", ".path")):
        return names.SYSTEM
    parents = (services.by_key[service_key(name, service.manager)] for _, name in service.joins)
    loses_parent = any(parent.is_temporary for parent in parents)
    reasons = {
        f"controlled by {service.controller}": bool(service.controller),
        REMOVED: service.is_temporary and not service.runner,
        JOB: service.is_job,
        "paused": service.state == "paused",
        "joined to a container that is replaced": loses_parent and not service.runner,
    }
    return next((reason for reason, applies in reasons.items() if applies), None)
