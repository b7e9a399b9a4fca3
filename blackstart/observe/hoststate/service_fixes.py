"""Choose between a command and advice for a service, by what two states show about it."""

import re

from blackstart.model.repairs.drop_ins import retry_start
from blackstart.model.repairs.units import (
    MASKED_BY_ACCIDENT,
    as_user,
    console_advice,
    cycle_advice,
    enable_units,
    install_section_advice,
    is_ordinary,
    restart_units,
    unmask_units,
)
from blackstart.model.results.fixes import Fix, chain
from blackstart.observe.hoststate.changes_builder import HostStateChangesBuilder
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
    """Return the fix that starts a unit now and at boot, given its present ``UnitFileState``."""
    before = comparison.before
    if file_state == "static":
        is_system_unit = name in system_units(before)
        return install_section_advice(
            name, "multi-user.target" if is_system_unit else "default.target"
        )
    if not is_ordinary_in(name, before, comparison.after):
        return console_advice("unmask and enable" if file_state == "masked" else "enable", name)
    if was and was.starts_last and was.file != "enabled":
        return cycle_advice(name)
    fix = chain(unmask_units(name) if file_state == "masked" else "", enable_units(name, now=True))
    return fix.as_advice(MASKED_BY_ACCIDENT) if was and was.file == "masked" else fix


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
