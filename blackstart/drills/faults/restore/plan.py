"""Extend a fault's plan and undo to everything that goes down with its target.

When a stop ends, the drill also starts each dependent service that a socket would start on the next
request.
"""

from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import replace

from pydantic import ValidationError

from blackstart.drills.faults.base import (
    AFFECTED,
    NOTICES,
    SHARE_PROTOCOLS,
    FaultPlan,
    FaultReversibility,
    manual_command,
)
from blackstart.drills.faults.container_steps import RestoreContainerStep, StartContainerStep
from blackstart.drills.faults.oom_restart import RestartKilledServicesStep
from blackstart.drills.faults.oom_victims import RunningWorkloads, StartKilledServicesStep
from blackstart.drills.faults.restore.steps import RestoreServiceStep
from blackstart.drills.faults.restore.stopped import plan_suspensions
from blackstart.drills.faults.service_reference import ServiceReference
from blackstart.drills.faults.unit_steps import StartMainProcessStep
from blackstart.drivers.base import SiteDrivers
from blackstart.errors import Rejected
from blackstart.model.faults.service_target import service_key
from blackstart.model.faults.steps import UndoStep
from blackstart.model.faults.undo import ENGINE_UNITS, StartUnitStep
from blackstart.observe.services.model import HostService, HostServices, key_of
lazy from blackstart.drills.faults.daemon_steps import StartDaemonStep
lazy from blackstart.drills.faults.restore.roles import find_role_conflict, read_roles
lazy from blackstart.observe.services.collect import services_of
lazy from blackstart.observe.services.effects import (
    left_stopped_by,
    stopped_wants,
    taken_along,
    why_not_restorable,
)

_FILE_SERVER_PROGRAMS = {"ganesha.nfsd": "nfs", "smbd": "smb", "smbd[master]": "smb"}


def with_side_effects(
    site: SiteDrivers, plan: FaultPlan, stopped_units: Collection[str] = ()
) -> FaultPlan:
    """Add to a plan what goes down with the services that its undo starts.

    ``stopped_units`` are the units that the real event would stop and start. Their dependents are
    side effects too. Raises ``DriverError`` if the host's services cannot be read.
    """
    if not site.lists_services:
        return plan
    services = services_of(site, plan.target)
    planned = {_find(services, key): step for step in plan.undo if (key := _started_key(step))}
    along = {other for service in planned for other in taken_along(services, service)}
    others = [item for item in services.by_key.values() if item in along and item not in planned]
    requirements = _find_requirements(services, [*planned, *others])
    obstacles = {
        service: reason
        for service, required in requirements.items()
        if (required or service not in planned)
        and (reason := why_not_restorable(services, service))
    }
    restored = [service for service in requirements if service not in obstacles]
    roles = read_roles(site, services.host, restored)
    dependents = left_stopped_by(services, [_find(services, unit) for unit in stopped_units])
    steps = [
        RestoreServiceStep(
            step=planned.get(service) or _start_step(services, service),
            service=_reference(service),
            requires=tuple(_reference(item) for item in requirements[service] if item in restored),
            roles=roles.get(service.key, ()),
            controller=service.controller,
            is_side_effect=service not in planned or service in dependents,
        )
        for service in restored
    ]
    if plan.reversibility is FaultReversibility.REVERSIBLE:
        _require_readable_standbys(site, plan.target, steps)
    restarts_engine = any(service.key in ENGINE_UNITS.split() for service in requirements)
    suspensions = plan_suspensions(site, plan.target) if restarts_engine else []
    undo = (*(step for step in plan.undo if step not in planned.values()), *steps, *suspensions)
    labels = (_reference(service).label for service in requirements)
    notices = [*plan.notices, *_describe_limits(steps, obstacles)]
    if stopped := ", ".join(step.name for step in suspensions):
        notices.append(
            f"a restart of Docker could start these stopped containers: {stopped}; the drill "
            "suspends their restart policies until its undo"
        )
    if wanted := ", ".join(stopped_wants(services, requirements)):
        notices.append(f"systemd will also start these stopped units, which are wanted: {wanted}")
    affected = sorted(service.key for service in requirements)
    programs = {program for service in requirements for program in service.programs}
    if protocols := {_FILE_SERVER_PROGRAMS[name] for name in programs & {*_FILE_SERVER_PROGRAMS}}:
        plan = plan.with_parameters({SHARE_PROTOCOLS: sorted(protocols)})
    return replace(
        plan.with_parameters({AFFECTED: affected, NOTICES: notices}),
        blast_radius=tuple(dict.fromkeys((*plan.blast_radius, *labels))),
        undo=undo,
        manual_undo_commands=tuple(_manual_commands(site, plan.target, undo)),
    )


def _require_readable_standbys(
    site: SiteDrivers, host: str, steps: Sequence[RestoreServiceStep]
) -> None:
    """Raise ``Rejected`` if the undo of a stop is certain to leave a primary stopped."""
    for step in steps:
        if conflict := find_role_conflict(site, step.roles):
            raise Rejected(
                f"{host}: the undo could not start {step.label} again, because {conflict}; add "
                "every member to the inventory, or run this drill with --twin"
            )


def undo_for_any_victim(
    site: SiteDrivers, host: str, workloads: RunningWorkloads
) -> tuple[UndoStep, ...]:
    """Return the undo of a fault in which the OOM killer may choose any running service.

    Raises ``DriverError``.
    """
    restart = workloads.plan_restart(site, host)
    if not site.lists_services:
        return workloads.undo, restart
    services = services_of(site, host)
    running = services.running
    roles = read_roles(site, services.host, running)
    omitted = {service.key for service in running if service.is_job or service.controller}
    steps: list[UndoStep] = []
    # The start of a dependent would also start its former primary.
    guarded = [
        service
        for primary in (service for service in running if service.key in roles)
        for service in (primary, *taken_along(services, primary))
    ]
    sidecars = [service for service in running if service.joins]
    for service, required in _find_requirements(services, [*guarded, *sidecars]).items():
        if why_not_restorable(services, service) is None:
            own = _only(restart, {service.key})
            is_killable = service.key in roles and bool(own.expected)
            steps.append(
                RestoreServiceStep(
                    step=own if is_killable else _start_step(services, service),
                    service=_reference(service),
                    requires=tuple(map(_reference, required)),
                    roles=roles.get(service.key, ()),
                    is_side_effect=not is_killable,
                )
            )
    omitted |= {service.key for service in guarded}
    start = StartKilledServicesStep(
        units=tuple(unit for unit in workloads.units if unit not in omitted),
        containers=tuple(
            container
            for container, name in workloads.containers.items()
            if service_key(name, "docker") not in omitted
        ),
    )
    restart = _only(restart, services.by_key.keys() - omitted)
    return RestoreServiceStep(step=start), RestoreServiceStep(step=restart), *steps


def _only(restart: RestartKilledServicesStep, keys: Collection[str]) -> RestartKilledServicesStep:
    expected = (entry for entry in restart.expected if key_of(entry.service, entry.kind) in keys)
    return restart.model_copy(update={"expected": tuple(expected)})


def _started_key(step: UndoStep) -> str:
    """Return the key of the service that an undo step starts, or an empty string."""
    if isinstance(step, StartUnitStep | StartMainProcessStep | StartDaemonStep):
        return step.unit
    if isinstance(step, StartContainerStep):
        return service_key(step.container, "docker")
    if isinstance(step, RestoreContainerStep):
        return step.container.key
    if isinstance(step, RestartKilledServicesStep):
        return key_of(step.expected[0].service, step.expected[0].kind)
    return ""


def _find(services: HostServices, key: str) -> HostService:
    if service := services.find(key):
        return service
    raise Rejected(f"{services.host}: {key} is not among its running services")


def _find_requirements(
    services: HostServices, affected: Sequence[HostService]
) -> dict[HostService, list[HostService]]:
    """Return the services in the order of their start, each with those that must run before it."""
    along = {service: {*taken_along(services, service)} for service in affected}

    def must_precede(first: HostService, second: HostService) -> bool:
        # systemd does not start a socket whose service is already running.
        if second.key in first.triggers or second not in along[first]:
            return False
        return first not in along[second] or first.key in (second.runner, *second.triggers)

    requirements = {
        service: [other for other in along if must_precede(other, service)] for service in along
    }
    return dict(sorted(requirements.items(), key=lambda item: len(item[1])))


def _reference(service: HostService) -> ServiceReference:
    return ServiceReference(manager=service.manager, name=service.name)


def _start_step(services: HostServices, service: HostService) -> UndoStep:
    try:
        if service.kind == "unit":
            return StartUnitStep(unit=service.name)
        return RestoreContainerStep(
            container=_reference(service), joins=service.joins, runner=service.runner or None
        )
    except ValidationError:
        raise Rejected(
            f"{services.host}: {service.name} would stop too, and the drill could not start it"
        ) from None


def _describe_limits(
    steps: Sequence[RestoreServiceStep], obstacles: Mapping[HostService, str]
) -> Iterator[str]:
    """Yield a notice for each service that the undo may leave stopped."""
    for reason in dict.fromkeys(obstacles.values()):
        labels = (
            _reference(service).label for service in obstacles if obstacles[service] == reason
        )
        yield f"the undo will not start {', '.join(labels)} ({reason})"
    for step in steps:
        if step.controller:
            yield f"the undo will not start {step.label} (controlled by {step.controller})"
        elif step.roles:
            yield (
                f"a standby may take over from {step.label}, so the undo starts it only after "
                "reading that none has; the dead-man timer never starts it"
            )


def _manual_commands(site: SiteDrivers, host: str, undo: Sequence[UndoStep]) -> Iterator[str]:
    for step in undo:
        command = manual_command(site.inventory, host, step.by_hand())
        if isinstance(step, RestoreServiceStep) and (step.roles or step.controller):
            command += "  # only if no other member has taken over"
        yield command
