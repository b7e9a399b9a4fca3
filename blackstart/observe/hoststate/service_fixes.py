"""Choose between a command and advice for a service, by what two states show about it."""

from __future__ import annotations

import re

from blackstart.model.repairs.drop_ins import retry_start
from blackstart.model.repairs.units import (
    MASKED_BY_ACCIDENT,
    RUNS_AT_EVERY_BOOT,
    as_user,
    console_advice,
    cycle_advice,
    enable_units,
    install_section_advice,
    is_ordinary,
    restart_units,
    unmask_units,
)
from blackstart.model.results.fixes import Fix, chain, is_repair
from blackstart.observe.hoststate.comparison import HostStateChangesBuilder
from blackstart.observe.hoststate.model import HostState, SystemdUnit

_IMMINENT_S = 60


def system_units(state: HostState) -> dict[str, SystemdUnit]:
    """Return the loaded units of the system; none if they could not be read."""
    return state.units.value.units if state.units.value else {}


def has_boot_settled(state: HostState) -> bool:
    """Return whether no script, queued unit or imminent job may still complete a boot's setup."""
    upcoming = state.behaviour.value.upcoming if state.behaviour.value else None
    if upcoming and (upcoming.scripts or upcoming.next_job_s < _IMMINENT_S):
        return False
    units = system_units(state)
    return not any(
        unit.queued or (unit.local and _is_first_run_imminent(unit, units))
        for unit in units.values()
    )


def _is_first_run_imminent(timer: SystemdUnit, units: dict[str, SystemdUnit]) -> bool:
    has_run = any(name in units and units[name].ended_s is not None for name in timer.triggers)
    return timer.next_s is not None and timer.next_s < 5 * _IMMINENT_S and not has_run


def _template_of(unit: str) -> str:
    return re.sub(r"@.*\.", "@.", unit)


def is_ordinary_in(name: str, *states: HostState) -> bool:
    """Return whether a unit, and each that it triggers, is an ordinary service in all states."""
    names, setup_units = {name}, set[str]()
    for systemd in filter(None, (state.units.value for state in states)):
        setup_units.update(systemd.setup_units)
        if name in systemd.units:
            names.update(systemd.units[name].triggers)
    templates = set(map(_template_of, names))
    return all(map(is_ordinary, names)) and setup_units.isdisjoint(names | templates)


def is_server(owner: str, state: HostState) -> bool:
    """Return whether a unit or ``container KEY`` listens for clients, and so is not a job."""
    behaviour = state.behaviour.value.services.get(owner) if state.behaviour.value else None
    if owner.endswith(".socket") or (behaviour and behaviour.listeners):
        return True
    if owner.startswith("container "):
        container = (state.engines.value or {}).get(owner.removeprefix("container "))
        return bool(container and container.published)
    listeners = state.ports.value.listeners.values() if state.ports.value else ()
    return any(listener.unit == owner for listener in listeners)


def is_serving_container(name: str, state: HostState) -> bool:
    """Return whether the Docker container with this name listens for clients."""
    containers = (state.containers.value or {}).items()
    keys = (key for key, container in containers if container.name == name)
    return any(is_server(f"container {key}", state) for key in keys)


def retry_has_side_effects(service: str, state: HostState) -> bool:
    """Return whether anything could depend on how often a service starts, or on its failure."""
    systemd = state.units.value
    if systemd is None or service not in systemd.units:
        return True
    unit, units = systemd.units[service], systemd.units
    is_scheduled = any(
        service in other.triggers and not name.endswith(".socket") for name, other in units.items()
    )
    # Each restart starts the inactive units that the service pulls in.
    repeats_job = any(
        service in other.wanted_by and other.type == "oneshot" and not other.is_up
        for other in units.values()
    )
    has_hook = not {service, _template_of(service)}.isdisjoint(systemd.pre_start_units)
    return unit.has_side_effects or is_scheduled or repeats_job or has_hook


def enable_fix(
    comparison: HostStateChangesBuilder, name: str, was: SystemdUnit | None, file_state: str = ""
) -> Fix:
    """Return the fix that starts a unit now and at boot, given its present ``UnitFileState``.

    It is advice unless the unit was enabled, is part of a package, or was seen to serve.
    """
    before = comparison.before
    if file_state == "static":
        is_system_unit = name in system_units(before)
        return install_section_advice(
            name, "multi-user.target" if is_system_unit else "default.target"
        )
    if not is_ordinary_in(name, before, comparison.after):
        return console_advice("unmask and enable" if file_state == "masked" else "enable", name)
    was_enabled = was is not None and was.file == "enabled"
    if was and was.starts_last and not was_enabled:
        return cycle_advice(name)
    fix = chain(unmask_units(name) if file_state == "masked" else "", enable_units(name, now=True))
    if was_enabled or not is_repair(fix):
        return fix
    if was and was.file == "masked":
        return fix.as_advice(MASKED_BY_ACCIDENT)
    is_service = was is not None and (_is_packaged(name, before) or is_server(name, before))
    return fix if is_service else fix.as_advice(RUNS_AT_EVERY_BOOT)


def _is_packaged(name: str, state: HostState) -> bool:
    """Return whether a unit's file is part of a package. Only dpkg's file lists are read."""
    systemd = state.units.value
    if systemd is None or name not in systemd.units or systemd.units[name].local:
        return False
    return not systemd.packages or not {name, _template_of(name)}.isdisjoint(systemd.packages)


def restart_fix(owner: str, before: HostState, after: HostState) -> Fix:
    """Return the fix that restarts a unit of the system or of a user, or ``container KEY``."""
    comparison = HostStateChangesBuilder(before, after)
    if owner.startswith("container "):
        return comparison.container_command(owner, "restart")
    if comparison.is_user_unit(owner):
        managers = before.user_units.value or {}
        users = [user for user, manager in managers.items() if owner in manager.units]
        if len(users) == 1:
            return as_user(users[0], restart_units(owner))
        return Fix.advice(f"the user who runs {owner} must restart it")
    if not is_ordinary_in(owner, before, after):
        return console_advice("restart", owner)
    return restart_units(owner)


def retry_fix(service: str, before: HostState, after: HostState) -> Fix:
    """Return the fix that makes a daemon retry its start, or advice for any other service."""
    old, new = system_units(before).get(service), system_units(after).get(service)
    if old is None or new is None or not is_ordinary_in(service, before, after):
        return retry_start(service)
    is_daemon = old.sub == "running" and new.type != "oneshot"
    is_safe = is_daemon and not retry_has_side_effects(service, after)
    return retry_start(service, policy=new.restart, is_daemon=is_safe)
