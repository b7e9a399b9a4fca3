"""The functions that restart, stop or kill the unit or container of a ``ServiceTarget``.

Unlike ``restart_service`` and its siblings, they are refused by a consent without ``units:``.
"""

import re

from blackstart.drills.faults.base import Fault
from blackstart.drills.faults.container_steps import (
    CONTAINER_NAME,
    KillContainerStep,
    RestartContainerStep,
    StopContainerStep,
)
from blackstart.drills.faults.service_container import (
    ContainerKillFault,
    ContainerRestartFault,
    ContainerStopFault,
)
from blackstart.drills.faults.service_kill import check_time_allowed
from blackstart.drills.faults.service_unit import UnitKillFault, UnitRestartFault, UnitStopFault
from blackstart.drills.faults.unit_steps import KillUnitStep, RestartUnitChainStep
from blackstart.errors import scenario_error
from blackstart.model.faults.service_target import ServiceTarget
lazy from blackstart.drills.faults.units import full_unit_names

RETURN_S = 60.0


def restart_unit(service: ServiceTarget) -> Fault:
    """Restart a unit or container. It must return, and so must the units that stop with it."""
    if _is_container(service):
        return ContainerRestartFault(service.host, service.name, RETURN_S)
    return UnitRestartFault(service.host, full_unit_names((service.name,)))


def stop_unit(service: ServiceTarget) -> Fault:
    """Stop a unit or container, and keep it down until the drill starts it again."""
    if _is_container(service):
        return ContainerStopFault(service.host, service.name)
    return UnitStopFault(service.host, full_unit_names((service.name,)))


def kill_unit(service: ServiceTarget, *, within_s: float = RETURN_S) -> Fault:
    """Kill the main process of a unit or container; it must return by itself in ``within_s``."""
    check_time_allowed(within_s)
    if _is_container(service):
        return ContainerKillFault(service.host, service.name, within_s)
    return UnitKillFault(service.host, full_unit_names((service.name,)), within_s)


def _is_container(service: object) -> bool:
    """Return whether a target is a container. Raises ``ScenarioError`` for an invalid target."""
    if not isinstance(service, ServiceTarget) or service.kind not in ("unit", "container"):
        raise scenario_error(
            f"{service!r} is not a service; pass the fixture target_unit_or_container"
        )
    if service.kind == "container" and not re.fullmatch(CONTAINER_NAME, service.name):
        raise scenario_error(f"{service.name!r} is not the name of a container; see docker ps")
    return service.kind == "container"


CHANGES = (
    RestartUnitChainStep(unit="example.service"),
    KillUnitStep(unit="example.service"),
    *(
        step(container="example")
        for step in (RestartContainerStep, StopContainerStep, KillContainerStep)
    ),
)
