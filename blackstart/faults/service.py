"""Restart a service of a node or guest: do its clients recover?

The proof is the unit's invocation id (systemd.exec(5): new at every start), which a command without
effect leaves unchanged.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field
from typing import Any

from pydantic import TypeAdapter, ValidationError

from blackstart.drivers.base import Site
from blackstart.drivers.libvirt.hooks import must_survive_a_restart
from blackstart.errors import Rejected, scenario_error
from blackstart.faults.base import Plan, Proof, Reversibility, until
from blackstart.faults.on_host import LOOK_TIMEOUT_S, HostFault
from blackstart.model.changes import RestartUnit, StopUnit
from blackstart.model.guest_ids import connection_of
from blackstart.model.steps import Change
from blackstart.model.undo import Unit
from blackstart.pace import paced

DHCP = ("maas-dhcpd.service", "isc-dhcp-server.service", "kea-dhcp4-server.service")
DNS = ("named.service", "bind9.service")
MAAS = ("snap.maas.pebble.service", "snap.maas.supervisor.service", "maas-regiond.service")
DOCKER = ("docker.service", "snap.docker.dockerd.service")
COROSYNC = ("corosync.service",)
LIBVIRT = ("virtqemud.service", "libvirtd.service")
"""Names of one service in different products and releases, the newest first. From MAAS 3 on a snap
has one unit for all of MAAS, its DHCP and DNS parts included (``snap.maas.pebble``)."""

UNIT_TYPES = frozenset(
    {"service", "socket", "timer", "mount", "scope"}
    | {"target", "path", "device", "swap", "slice", "automount"}
)
"""The suffixes of systemd.unit(5)."""

BITE_S = paced(90.0)
"""A stop may take as long as ``DefaultTimeoutStopSec`` (systemd-system.conf(5))."""


@dataclass(frozen=True)
class ServiceRestart(HostFault):
    """Restart the first of ``units`` that is active on ``target``."""

    target: str
    units: tuple[str, ...]
    name: str = "service-restart"
    reversibility: Reversibility = field(default=Reversibility.SELF_HEALING, init=False)

    def changes(self, site: Site) -> tuple[Change, ...]:
        """One restart. Raises ``Rejected`` when none of the units is active, or guests would end
        with it."""
        return (RestartUnit(unit=restartable(site, self.target, self.units)),)

    def blast_radius(self, site: Site) -> tuple[str, ...]:
        """What the target serves; the target itself stays up."""
        return (self.target,)

    def prior(self, site: Site) -> Mapping[str, Any]:
        """The unit and its invocation."""
        unit = first_active(site, self.target, self.units)
        return {"unit": unit, "invocation": invocation(site, self.target, unit)}

    def prove_active(self, site: Site, plan: Plan) -> Proof:
        """Another invocation id, within 90 s."""
        unit, before = str(plan.prior["unit"]), str(plan.prior["invocation"])

        def restarted() -> Proof:
            now = invocation(site, self.target, unit)
            if now == before:
                return Proof(
                    False, f"{unit} has not restarted (its invocation id is still {before})"
                )
            return Proof(
                True, f"{unit} was restarted (its invocation id changed from {before} to {now})"
            )

        late = f"{self.target}: the service did not restart within {BITE_S:.0f} s"
        return until(site, restarted, bound_s=BITE_S, host=self.target, otherwise=late)


def first_active(site: Site, host: str, units: tuple[str, ...]) -> str:
    """The first unit that is active on a host. Raises ``Rejected`` when none is."""
    for unit in units:
        active = RestartUnit(unit=unit).possible()
        if site.runner.run(host, active, timeout_s=LOOK_TIMEOUT_S).ok:
            return unit
    raise Rejected(f"{host}: none of these units is active: {', '.join(units)}")


def restartable(site: Site, host: str, units: tuple[str, ...]) -> str:
    """The same, unless its next start would end the guests of its host."""
    unit = first_active(site, host, units)
    if unit in LIBVIRT:
        must_survive_a_restart(site.runner, host, connection_of(site.inventory, host))
    return unit


def invocation(site: Site, host: str, unit: str) -> str:
    """The id of a unit's last start. Raises ``Rejected`` while it has none."""
    command = f"systemctl show --property=InvocationID --value '{unit}'"
    result = site.runner.run(host, command, timeout_s=LOOK_TIMEOUT_S)
    found = result.stdout.strip()
    if not result.ok or not found:
        raise Rejected(
            f"{host}: systemd reports no invocation id for {unit}: {result.stderr.strip()}"
        )
    return found


def named(units: tuple[str, ...]) -> tuple[str, ...]:
    """Return the full names of the units: as for systemctl(1), ``.service`` is the default.

    Raises ``ScenarioError`` if there is none, or for an invalid name.
    """
    if not units:
        raise scenario_error("name at least one unit, such as docker.service")
    wrong = next((unit for unit in units if type(unit) is not str), None)
    if wrong is not None:
        said = f"{wrong!r} is not a unit name such as docker.service"
        raise scenario_error(f"{said}; unpack several names with *, as in *DOCKER")
    return tuple(map(_full_name, units))


def _full_name(unit: str) -> str:
    name = unit if unit.rpartition(".")[2] in UNIT_TYPES and "." in unit else f"{unit}.service"
    try:
        return _UNIT.validate_python(name)
    except ValidationError:
        raise scenario_error(
            f"{unit!r} is not the name of a service, socket, timer, mount or scope; "
            "write it as docker.service"
        ) from None


def restart_service(host: str, *units: str) -> ServiceRestart:
    """Restart a service on a node or guest: the first of ``units`` that is active there."""
    return ServiceRestart(host, named(units))


# --- Which units stop with a unit, and which would start it again.
#
# systemd stops everything that requires, is bound to or is a part of a unit, and a start of the
# unit starts none of it (systemd.unit(5): Requires=, BindsTo=, PartOf=). A unit that is stopped
# while its socket, timer or path is active is started again by the next connection (systemctl(1),
# stop).

FALLING_WITH_IT = ("RequiredBy", "RequisiteOf", "BoundBy", "ConsistsOf", "PropagatesStopTo")
"""Dependencies along which a stop propagates (systemd.unit(5), the table of inverse properties)."""
STARTING_IT = "TriggeredBy"
MADE_BY_A_COMMAND = "Transient"
RUNS = frozenset({"active", "reloading", "activating"})
STOPPED = frozenset({"inactive", "failed"})
MOST_UNITS = 40
_UNIT: TypeAdapter[str] = TypeAdapter(Unit)


@dataclass(frozen=True, slots=True)
class UnitState:
    """One unit in systemd: its state, which units stop with it, which start it.

    A ``transient`` one was made by systemd-run(1) and disappears when it stops.
    """

    name: str
    state: str
    falling: tuple[str, ...]
    triggers: tuple[str, ...]
    transient: bool


@dataclass(frozen=True, slots=True)
class Chain:
    """The running units to stop with ``unit``:

    ``along``, and ``triggers``, which would start it.
    """

    unit: str
    along: tuple[str, ...]
    triggers: tuple[str, ...]


def question(units: Iterable[str]) -> str:
    """The command for the state and the dependencies of units, one block each."""
    wanted = ",".join(("Id", "ActiveState", *FALLING_WITH_IT, STARTING_IT, MADE_BY_A_COMMAND))
    return f"systemctl show --property={wanted} -- " + " ".join(f"'{unit}'" for unit in units)


def look_at_units(site: Site, host: str, units: Iterable[str]) -> Mapping[str, UnitState]:
    """The units by the requested name. Raises ``DriverError``."""
    asked = tuple(_known(host, unit) for unit in units)
    result = site.runner.run(host, question(asked), timeout_s=LOOK_TIMEOUT_S)
    blocks = [block for block in re.split(r"\n\s*\n", result.stdout.strip()) if block]
    if not result.ok or len(blocks) != len(asked):
        said = result.stderr.strip() or f"systemctl described {len(blocks)} of {len(asked)} units"
        raise Rejected(f"{host}: the state of {', '.join(asked)} could not be read: {said}")
    return {unit: _state(host, unit, block) for unit, block in zip(asked, blocks, strict=True)}


def look_at_chain(site: Site, host: str, unit: str) -> Chain:
    """The running units that would stop with ``unit``, directly or indirectly.

    Raises ``Rejected`` for a unit that could not be started again by itself: a target, or one made
    by systemd-run(1).
    """
    seen: dict[str, UnitState] = {}
    waiting = [unit]
    while waiting:
        found = look_at_units(site, host, waiting)
        seen |= found
        if len(seen) > MOST_UNITS:
            raise Rejected(f"{host}: more than {MOST_UNITS} units would stop with {unit}")
        further = (name for state in found.values() for name in state.falling)
        waiting = [name for name in dict.fromkeys(further) if name not in seen]
    stopped = [name for name, state in seen.items() if name == unit or state.state in RUNS]
    named = dict.fromkeys(trigger for name in stopped for trigger in seen[name].triggers)
    fresh = [name for name in named if name not in seen]
    seen |= look_at_units(site, host, fresh) if fresh else {}
    triggers = tuple(name for name in named if seen[name].state in RUNS)
    for name in (*stopped, *triggers):
        if seen[name].transient:
            raise Rejected(
                f"{host}: {name} is a transient unit (systemd-run) and could not be started again"
            )
    along = (name for name in stopped if name != unit and name not in triggers)
    return Chain(unit=unit, along=tuple(along), triggers=triggers)


def stops(site: Site, host: str, unit: str) -> tuple[StopUnit, ...]:
    """A stop for each running unit that stops with ``unit``, so that the undo starts each again.

    The undo runs in reverse order, triggers first: systemd starts no socket of a service that is
    running. Raises ``Rejected`` as ``look_at_chain``.
    """
    chain = look_at_chain(site, host, unit)
    return tuple(StopUnit(unit=name) for name in (*chain.along, chain.unit, *chain.triggers))


def _state(host: str, unit: str, block: str) -> UnitState:
    found = dict(line.partition("=")[::2] for line in block.splitlines())
    if not found.get("ActiveState"):
        raise Rejected(f"{host}: systemd reports no state for {unit}")
    falling = [name for kind in FALLING_WITH_IT for name in found.get(kind, "").split()]
    return UnitState(
        name=unit,
        state=found["ActiveState"],
        falling=tuple(dict.fromkeys(falling)),
        triggers=tuple(found.get(STARTING_IT, "").split()),
        transient=found.get(MADE_BY_A_COMMAND) == "yes",
    )


def _known(host: str, unit: str) -> str:
    """Raises ``Rejected`` for a unit that our undo could not name."""
    try:
        return _UNIT.validate_python(unit)
    except ValidationError:
        raise Rejected(
            f"{host}: {unit} would stop too, and the drill cannot restart a unit of that type"
        ) from None
