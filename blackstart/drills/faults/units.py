"""Read the state and the dependencies of systemd units, for the faults that act on them."""

from collections.abc import Iterable, Mapping
from dataclasses import dataclass

from pydantic import TypeAdapter, ValidationError

from blackstart.drills.faults.on_host import LOOK_TIMEOUT_S
from blackstart.drivers.base import SiteDrivers
from blackstart.errors import Rejected, scenario_error
from blackstart.linux.systemd import listed_units, parse_blocks
from blackstart.model.faults.changes import RestartUnitStep, StopUnitStep
from blackstart.model.faults.undo import Unit, unit_argument

UNIT_TYPES = frozenset(
    {"service", "socket", "timer", "mount", "scope"}
    | {"target", "path", "device", "swap", "slice", "automount"}
)
"""The unit name suffixes defined in systemd.unit(5)."""


def first_active_unit(site: SiteDrivers, host: str, units: tuple[str, ...]) -> str:
    """Return the first of the units that is active on a host. Raises ``Rejected`` if none is."""
    for unit in units:
        active = RestartUnitStep(unit=unit).possible()
        if site.runner.run(host, active, timeout_s=LOOK_TIMEOUT_S).ok:
            return unit
    raise Rejected(f"{host}: none of these units is active: {', '.join(units)}")


def read_invocation_id(site: SiteDrivers, host: str, unit: str) -> str:
    """Return a unit's systemd invocation id. Raises ``Rejected`` if it has none."""
    command = f"systemctl show --property=InvocationID --value {unit_argument(unit)}"
    result = site.runner.run(host, command, timeout_s=LOOK_TIMEOUT_S)
    found = result.stdout.strip()
    if not result.ok or not found:
        raise Rejected(
            f"{host}: systemd reports no invocation id for {unit}: {result.describe_failure()}"
        )
    return found


def full_unit_names(units: tuple[str, ...]) -> tuple[str, ...]:
    """Return the full names of the units: as for systemctl(1), ``.service`` is the default.

    Raises ``ScenarioError`` if there is none, or for an invalid name.
    """
    if not units:
        raise scenario_error("name at least one unit, such as docker.service")
    wrong = next((unit for unit in units if type(unit) is not str), None)
    if wrong is not None:
        said = f"{wrong!r} is not a unit name such as docker.service"
        raise scenario_error(f"{said}; unpack several names with *, as in *DOCKER_UNITS")
    return tuple(map(_full_unit_name, units))


def _full_unit_name(unit: str) -> str:
    name = unit if unit.rpartition(".")[2] in UNIT_TYPES and "." in unit else f"{unit}.service"
    try:
        return _UNIT.validate_python(name)
    except ValidationError:
        raise scenario_error(
            f"{unit!r} is not the name of a service, socket, timer, mount or scope; "
            "write it as docker.service"
        ) from None


# --- Finding the units that stop with a unit, and those that would start it again.
#
# systemd stops everything that requires, is bound to or is part of a unit, but starting the unit
# does not start those again (systemd.unit(5): Requires=, BindsTo=, PartOf=). A unit that is stopped
# while its socket, timer or path unit is active is started again when that triggers (systemctl(1),
# stop).

FALLING_WITH_IT = ("RequiredBy", "RequisiteOf", "BoundBy", "ConsistsOf", "PropagatesStopTo")
"""Dependencies along which a stop propagates (systemd.unit(5), the table of inverse properties)."""
STARTING_IT = "TriggeredBy"
MADE_BY_A_COMMAND = "Transient"
_RUN_ID = "InvocationID"
RUNS = frozenset({"active", "reloading", "activating"})
STOPPED = frozenset({"inactive", "failed"})
MOST_UNITS = 40
_UNIT: TypeAdapter[str] = TypeAdapter(Unit)


@dataclass(frozen=True, slots=True)
class SystemdUnitState:
    """The state of a systemd unit, the units that stop with it, and those that trigger it.

    A ``transient`` unit was created by systemd-run(1) and disappears when it stops.
    """

    name: str
    state: str
    falling: tuple[str, ...]
    triggers: tuple[str, ...]
    transient: bool
    invocation: str = ""


@dataclass(frozen=True, slots=True)
class UnitStopChain:
    """The running units that must be stopped together with ``unit``.

    ``along`` are its dependents, and ``triggers`` the sockets, timers and paths that would restart
    it.
    """

    unit: str
    along: tuple[str, ...]
    triggers: tuple[str, ...]


def unit_state_command(units: Iterable[str]) -> str:
    """Return the command that prints the state and dependencies of units, one block each."""
    wanted = ",".join(
        ("Id", "ActiveState", *FALLING_WITH_IT, STARTING_IT, MADE_BY_A_COMMAND, _RUN_ID)
    )
    return f"systemctl show --property={wanted} -- " + " ".join(map(_quoted, units))


def _quoted(unit: str) -> str:
    return "'" + unit.replace("'", "") + "'"


def read_unit_states(
    site: SiteDrivers, host: str, units: Iterable[str]
) -> Mapping[str, SystemdUnitState]:
    """Read the state and dependencies of units, keyed by the given name. Raises ``DriverError``."""
    return _read_states(site, host, tuple(_require_supported_unit(host, unit) for unit in units))


def _read_states(
    site: SiteDrivers, host: str, asked: tuple[str, ...]
) -> Mapping[str, SystemdUnitState]:
    result = site.runner.run(host, unit_state_command(asked), timeout_s=LOOK_TIMEOUT_S)
    blocks = parse_blocks(result.stdout.splitlines())
    if not result.ok or len(blocks) != len(asked):
        said = result.stderr.strip() or f"systemctl described {len(blocks)} of {len(asked)} units"
        raise Rejected(f"{host}: the state of {', '.join(asked)} could not be read: {said}")
    return {
        unit: _parse_unit_state(host, unit, block)
        for unit, block in zip(asked, blocks, strict=True)
    }


def find_dependent_units(site: SiteDrivers, host: str, unit: str) -> UnitStopChain:
    """Find the running units that would stop with ``unit``, directly or indirectly.

    Raises ``Rejected`` if the undo could not restart one of them: a target, or a transient unit.
    """
    seen = _read_stop_propagation(site, host, unit)
    stopped = [name for name, state in seen.items() if name == unit or state.state in RUNS]
    named = dict.fromkeys(trigger for name in stopped for trigger in seen[name].triggers)
    fresh = [name for name in named if name not in seen]
    seen |= _read_states(site, host, tuple(fresh)) if fresh else {}
    triggers = tuple(name for name in named if seen[name].state in RUNS)
    _require_startable(host, (seen[name] for name in (*stopped, *triggers)))
    along = (name for name in stopped if name != unit and name not in triggers)
    return UnitStopChain(unit=unit, along=tuple(along), triggers=triggers)


def find_units_stopping_with(site: SiteDrivers, host: str, unit: str) -> tuple[str, ...]:
    """Return the running dependents of a unit. Raises ``Rejected`` if one cannot be started."""
    seen = _read_stop_propagation(site, host, unit)
    along = [state for name, state in seen.items() if name != unit and state.state in RUNS]
    _require_startable(host, (seen[unit], *along))
    return tuple(state.name for state in along)


def _read_stop_propagation(site: SiteDrivers, host: str, unit: str) -> dict[str, SystemdUnitState]:
    """Read a unit and every unit to which its stop propagates, whether running or not."""
    seen: dict[str, SystemdUnitState] = {}
    waiting = [_require_supported_unit(host, unit)]
    while waiting:
        found = _read_states(site, host, tuple(waiting))
        seen |= found
        if len(seen) > MOST_UNITS:
            raise Rejected(f"{host}: more than {MOST_UNITS} units would stop with {unit}")
        further = (name for state in found.values() for name in state.falling)
        waiting = [name for name in dict.fromkeys(further) if name not in seen]
    return seen


def _require_startable(host: str, units: Iterable[SystemdUnitState]) -> None:
    for unit in units:
        _require_supported_unit(host, unit.name)
        if unit.transient:
            raise Rejected(
                f"{host}: {unit.name} is a transient unit (systemd-run) and could not be started "
                "again"
            )


def stop_steps_for_unit(site: SiteDrivers, host: str, unit: str) -> tuple[StopUnitStep, ...]:
    """Return the steps that stop ``unit``, its dependents, and the units that trigger it.

    Each gets its own step so that the undo starts it again. The undo runs in reverse, triggers
    first, because systemd will not start a socket whose service is already running. Raises
    ``Rejected`` if a unit could not be started again.
    """
    chain = find_dependent_units(site, host, unit)
    return tuple(StopUnitStep(unit=name) for name in (*chain.along, chain.unit, *chain.triggers))


def _parse_unit_state(host: str, unit: str, properties: Mapping[str, str]) -> SystemdUnitState:
    if not properties.get("ActiveState"):
        raise Rejected(f"{host}: systemd reports no state for {unit}")
    return SystemdUnitState(
        name=unit,
        state=properties["ActiveState"],
        falling=listed_units(properties, *FALLING_WITH_IT),
        triggers=listed_units(properties, STARTING_IT),
        transient=properties.get(MADE_BY_A_COMMAND) == "yes",
        invocation=properties.get(_RUN_ID, ""),
    )


def _require_supported_unit(host: str, unit: str) -> str:
    """Return a unit's name. Raises ``Rejected`` if the undo does not support that kind of unit."""
    try:
        return _UNIT.validate_python(unit)
    except ValidationError:
        raise Rejected(
            f"{host}: {unit} would stop too, and the drill cannot restart a unit of that type"
        ) from None
