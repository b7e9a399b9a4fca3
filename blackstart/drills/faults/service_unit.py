"""Restart, stop or kill one systemd unit that ``units:`` allows."""

from contextlib import suppress
from dataclasses import dataclass

from blackstart.drills.faults.base import Fault, FaultConfirmation, FaultPlan, poll_until_proven
from blackstart.drills.faults.service import ServiceRestartFault, first_restartable_unit
from blackstart.drills.faults.service_base import SingleServiceFault
from blackstart.drills.faults.service_daemon import EFFECT_S, DaemonKillFault
from blackstart.drills.faults.service_kill import ServiceKillFault
from blackstart.drills.faults.service_stop import ServiceStopFault
from blackstart.drills.faults.unit_steps import (
    KillUnitStep,
    RestartUnitChainStep,
    StartMainProcessStep,
)
from blackstart.drivers.base import SiteDrivers
from blackstart.errors import DriverError
from blackstart.model.faults.changes import StopUnitStep
from blackstart.model.faults.service_target import ServiceTarget
from blackstart.model.faults.steps import FaultStep
from blackstart.model.faults.undo import unit_argument
from blackstart.pace import paced
lazy from blackstart.drills.faults.units import (
    find_dependent_units,
    find_units_stopping_with,
    read_unit_states,
)


class _UnitFault(SingleServiceFault):
    units: tuple[str, ...]

    @property
    def service(self) -> ServiceTarget:
        """The unit to break."""
        return ServiceTarget(self.target, self.units[0], "unit")


def _dependents(site: SiteDrivers, host: str, units: tuple[str, ...]) -> tuple[str, ...]:
    return find_units_stopping_with(site, host, first_restartable_unit(site, host, units))


def _inactive_dependents(site: SiteDrivers, plan: FaultPlan) -> list[str]:
    along = plan.parameters["changes"][0]["along"]
    states = read_unit_states(site, plan.target, along).values() if along else ()
    return [f"{unit.name} is {unit.state}" for unit in states if unit.state != "active"]


@dataclass(frozen=True)
class UnitRestartFault(_UnitFault, ServiceRestartFault):
    """Restart a unit. It and its dependents must be active again before the undo."""

    def changes(self, site: SiteDrivers) -> tuple[FaultStep, ...]:
        """Return the restart. Raises ``Rejected`` if a dependent could not be started again."""
        along = _dependents(site, self.target, self.units)
        return (RestartUnitChainStep(unit=self.units[0], along=along),)

    def prove_healed(self, site: SiteDrivers, plan: FaultPlan) -> FaultConfirmation:
        """Confirm that the unit runs again, and then that its dependents do."""
        proof = super().prove_healed(site, plan)
        if not proof.holds:
            return proof

        def check_dependents() -> FaultConfirmation:
            down = _inactive_dependents(site, plan)
            return FaultConfirmation(False, ", ".join(down)) if down else proof

        late = f"{self.units[0]} has restarted, but what stopped with it has not"
        timeout_s = self._start_timeout_s(site)
        return poll_until_proven(
            site, check_dependents, bound_s=timeout_s, host=self.target, otherwise=late
        )


@dataclass(frozen=True)
class UnitStopFault(_UnitFault, ServiceStopFault):
    """Stop a unit, its dependents and its triggers, and keep it down."""

    def changes(self, site: SiteDrivers) -> tuple[FaultStep, ...]:
        """Return the steps of a stop, first those for the units that need one of its sockets."""
        changes = super().changes(site)
        triggers = find_dependent_units(site, self.target, self.units[0]).triggers
        stops = (
            StopUnitStep(unit=unit)
            for trigger in triggers
            for unit in find_units_stopping_with(site, self.target, trigger)
        )
        return (*(stop for stop in dict.fromkeys(stops) if stop not in changes), *changes)


@dataclass(frozen=True)
class UnitDaemonKillFault(_UnitFault, DaemonKillFault):
    """Kill the daemon of a unit that has no main process."""


@dataclass(frozen=True)
class UnitKillFault(_UnitFault, ServiceKillFault):
    """Kill a unit's main process. A new one must run, also if the unit stays active without."""

    def changes(self, site: SiteDrivers) -> tuple[FaultStep, ...]:
        """Return the kill. Raises ``Rejected`` if a dependent could not be started again."""
        return (KillUnitStep(unit=self.units[0], along=_dependents(site, self.target, self.units)),)

    def _daemon_fault(self, unit: str) -> Fault:
        return UnitDaemonKillFault(self.target, (unit,), self.within_s)

    def _has_process(self, site: SiteDrivers) -> bool:
        return self.command_succeeds(site, StartMainProcessStep(unit=self.units[0]).proof())

    def prove_active(self, site: SiteDrivers, plan: FaultPlan) -> FaultConfirmation:
        """Confirm within 30 s that the unit has lost its main process, or has been restarted."""
        unit = self.units[0]

        def check_died() -> FaultConfirmation:
            invocation = read_unit_states(site, self.target, [unit])[unit].invocation
            if invocation == plan.state_before["invocation"] and self._has_process(site):
                return FaultConfirmation(False, f"{self.target}: {unit} still has its main process")
            return FaultConfirmation(True, f"{self.target}: the main process of {unit} was killed")

        return poll_until_proven(site, check_died, bound_s=EFFECT_S, host=self.target)

    def prove_healed(self, site: SiteDrivers, plan: FaultPlan) -> FaultConfirmation:
        """Confirm that the unit has a main process again, and that its dependents are active."""
        unit = self.units[0]

        def check_returned() -> FaultConfirmation:
            if not self._has_process(site):
                return FaultConfirmation(False, f"{unit} has no main process{self._advise(site)}")
            if down := _inactive_dependents(site, plan):
                return FaultConfirmation(False, f"{unit} came back, but {', '.join(down)}")
            return FaultConfirmation(True, f"{self.target}: {unit} came back by itself")

        timeout_s = paced(self.within_s)
        late = f"{self.target}, {timeout_s:.0f} s after the kill"
        return poll_until_proven(
            site, check_returned, bound_s=timeout_s, host=self.target, otherwise=late
        )

    def _advise(self, site: SiteDrivers) -> str:
        """Return the fix that fits the unit's restart policy, after a separator."""
        unit = unit_argument(self.units[0])
        with suppress(DriverError):
            policy = self.read(site, f"systemctl show --property=Restart --value {unit}").strip()
            if policy in ("no", "on-success", "on-watchdog"):
                return f" and Restart={policy}; set Restart=always with: systemctl edit {unit}"
        return f"; see: systemctl status {unit}"
