"""Choose between a command and advice for a unit that does not start at boot."""

from blackstart.model.hosts.boot import HostBootFacts
from blackstart.model.hosts.units import LoadedSystemdUnit, units_ordered_before
from blackstart.model.repairs.units import (
    console_advice,
    cycle_advice,
    enable_units,
    install_section_advice,
    is_ordinary,
)
from blackstart.model.results.fixes import Fix

_ENABLED_BY_INSTALL_SECTION = ("disabled", "generated")
_MULTI_USER = "multi-user.target"


def start_at_boot_fix(unit: LoadedSystemdUnit, facts: HostBootFacts) -> Fix:
    """Return the command that enables a unit, or advice for a job or for the host's setup."""
    if unit.file.startswith("/run/systemd/system/") or unit.enabled == "linked-runtime":
        return Fix.advice(f"copy {unit.file} to /etc/systemd/system, and enable the unit there")
    if not _is_ordinary_unit(unit, facts):
        return console_advice("enable", unit.name)
    if unit.enabled not in _ENABLED_BY_INSTALL_SECTION:
        return install_section_advice(unit.name)
    # systemd omits the target's wait for a unit only if that is ordered directly after it.
    predecessors = units_ordered_before(facts.units.value or (), unit.name)
    if _MULTI_USER in predecessors and _MULTI_USER not in unit.after:
        return cycle_advice(unit.name)
    return enable_units(unit.name)


def _is_ordinary_unit(unit: LoadedSystemdUnit, facts: HostBootFacts) -> bool:
    """Judge a unit, and any that it triggers, by its name, its commands and its place in a boot."""
    units = facts.units.value or ()
    for started in (unit, *(other for other in units if unit.name in other.triggered_by)):
        commands = (
            " ".join((command.program, *command.words))
            for command in facts.boot_commands.value or ()
            if command.file == started.file or f"/{started.name}.d/" in command.file
        )
        successors = (other.name for other in units if started.name in other.after)
        if not is_ordinary(started.name, commands, successors):
            return False
    return True
