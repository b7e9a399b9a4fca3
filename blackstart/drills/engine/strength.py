"""Decide how strong a drill's fault is.

The command line comes first, then the scenario, then what the real event would require. The
target's consent limits the last two. The guard ``consent`` refuses a command line that exceeds it.
"""

from collections.abc import Mapping
from dataclasses import dataclass

from blackstart.drills.engine.reboot_length import with_reboot_requirements
from blackstart.drills.faults.base import (
    Fault,
    FaultReversibility,
    FileCorruptingFault,
    SupportsRealisticStrength,
    TunableFault,
)
from blackstart.drills.safety.guards.open_writes import NoOpenWritesGuard
from blackstart.drills.safety.options import AUTO, DrillOptions
from blackstart.drivers.base import SiteDrivers
from blackstart.errors import UsageError
from blackstart.model.faults.parameters import (
    DURATION,
    UNITS,
    FaultParameter,
    Value,
    is_at_least,
    limited_to,
    strongest,
)
from blackstart.model.faults.settings import settings_for
from blackstart.model.faults.strength import FaultStrength, RealisticFaultCriteria
from blackstart.model.faults.table import kind_of


@dataclass(frozen=True, slots=True)
class FaultBlockDuration:
    """What the source of a ``drill.fault`` block shows about its length.

    ``certain_s`` is the sum of its unconditional ``drill.hold`` calls with known arguments.
    """

    certain_s: float = 0.0
    open_ended: bool = True


@dataclass(frozen=True, slots=True)
class ParameterizedFault:
    """A fault at its final strength.

    Attributes:
        hold_s: How long the engine keeps the fault active, including the time in the block.
        unconsented: The values that the real event requires, and the consent does not allow.
        ignored: The settings of the command line that do not apply to this fault.
    """

    fault: Fault
    strength: FaultStrength
    hold_s: float
    unconsented: Mapping[str, Value]
    ignored: tuple[str, ...]


def tune(
    site: SiteDrivers, options: DrillOptions, fault: Fault, holds: FaultBlockDuration
) -> ParameterizedFault:
    """Resolve the parameters of a fault. Raises ``UsageError`` or ``DriverError``."""
    try:
        settings = settings_for(fault.name, options.settings)
    except ValueError as error:
        raise UsageError(str(error)) from None
    if (
        isinstance(fault, FileCorruptingFault)
        and NoOpenWritesGuard.name in options.waive
        and not site.twin
    ):
        fault = fault.without_certain_damage(site)
    event = (
        fault.real_event(site)
        if isinstance(fault, SupportsRealisticStrength)
        else RealisticFaultCriteria()
    )
    event = with_reboot_requirements(site, options, event)
    fault_values = dict(fault.parameter_values(site)) if isinstance(fault, TunableFault) else {}
    is_held = DURATION.name not in fault_values and (
        options.duration is not None or _stays_active(fault)
    )
    requested = dict(fault_values)
    if is_held and options.duration != AUTO and (options.duration or holds.certain_s):
        requested[DURATION.name] = max(float(options.duration or 0.0), holds.certain_s)
    if is_held and event.duration_s:
        requested.setdefault(DURATION.name, event.duration_s)

    values: dict[str, Value] = {}
    defaults: dict[str, Value] = {}
    unconsented: dict[str, Value] = {}
    # The duration comes last, because the other parameters decide which timeouts it must exceed.
    for parameter in sorted(kind_of(fault.name).parameters, key=_is_duration):
        name = parameter.name
        is_automatic = name not in requested and (name != DURATION.name or options.duration == AUTO)
        default = parameter.default if is_automatic else requested.get(name)
        if default is not None:
            wanted = (is_automatic and _required(event, name, values)) or default
            limit = wanted if site.twin else _consented(site, fault, parameter) or default
            defaults[name], values[name] = default, limited_to(wanted, limit)
            # The suggested consent must suffice once it allows the other parameters too.
            ideal = (is_automatic and _required(event, name, values | unconsented)) or default
            is_from_site = is_automatic or wanted == event.duration_s
            if is_from_site and not is_at_least(limit, ideal) and name not in settings:
                unconsented[name] = ideal if is_automatic else limited_to(ideal, DURATION.maximum)
        if name in settings and (name in values or (name == DURATION.name and is_held)):
            values[name] = settings[name]
    if is_held and holds.certain_s:
        values[DURATION.name] = strongest([values.get(DURATION.name, 0.0), holds.certain_s])

    untested = (
        requirement.tests
        for requirement in event.requirements
        if requirement.parameter in values
        and requirement.applies_to(values)
        and not is_at_least(values[requirement.parameter], requirement.value)
    )
    strength = FaultStrength(
        values=dict(sorted(values.items(), key=lambda entry: entry[0] != DURATION.name)),
        defaults=defaults,
        untested=tuple(dict.fromkeys((*untested, *event.untested))),
        context=event.context,
        open_ended=is_held and holds.open_ended,
    )
    if isinstance(fault, TunableFault) and not values.items() <= fault_values.items():
        fault = fault.with_parameters(values)
    ignored = tuple(name for name in options.settings if name not in {*values, UNITS.name})
    return ParameterizedFault(
        fault, strength, strength.duration_s if is_held else 0.0, unconsented, ignored
    )


def _required(
    event: RealisticFaultCriteria, name: str, values: Mapping[str, Value]
) -> Value | None:
    """Return what the real event requires of a parameter, given the values of the others."""
    applying = (requirement for requirement in event.requirements if requirement.applies_to(values))
    required = [requirement.value for requirement in applying if requirement.parameter == name]
    return strongest(required) if required else None


def _is_duration(parameter: FaultParameter) -> bool:
    return parameter.name == DURATION.name


def _stays_active(fault: Fault) -> bool:
    """Return whether the fault lasts until the drill reverts it."""
    ending = getattr(fault, "reversibility", FaultReversibility.REVERSIBLE)
    return ending is FaultReversibility.REVERSIBLE and kind_of(fault.name).reverted_by is None


def _consented(site: SiteDrivers, fault: Fault, parameter: FaultParameter) -> Value | None:
    """Return the lowest limit that the fault's targets have set for a parameter, if any."""
    inventory = site.inventory
    hosts = inventory.nodes if kind_of(fault.name).takes_all_down else (fault.target,)
    consents = (inventory.may_break(host).get(fault.name) for host in hosts)
    limits = (consent.limit_of(parameter) for consent in consents if consent is not None)
    return min((limit for limit in limits if limit is not None), default=None)
