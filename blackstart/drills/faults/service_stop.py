"""The ``service-stop`` fault: stop a service and keep it down.

``Restart=`` does not undo an explicit stop (systemd.service(5)), but other programs may: MAAS
starts its DNS server again within seconds. So the unit is held down, and at the end the fault
checks that it has stayed down.

If the unit cannot be held down and a supervisor starts it again, the drill is unproven.
"""

from dataclasses import dataclass

from blackstart.drills.faults.base import FaultConfirmation, FaultPlan, poll_until_proven
from blackstart.drills.faults.service import BITE_S, find_service_units
from blackstart.drills.faults.service_base import ServiceFault
from blackstart.drivers.base import SiteDrivers
from blackstart.model.faults.steps import FaultStep
from blackstart.observe.hoststate.changes import join_first_names
lazy from blackstart.drills.faults.unit_hold import (
    LIST_EDITED_UNITS,
    AllowUnitStartStep,
    BlockUnitStartStep,
)
lazy from blackstart.drills.faults.units import (
    STOPPED,
    full_unit_names,
    read_unit_states,
    stop_steps_for_unit,
)


@dataclass(frozen=True)
class ServiceStopFault(ServiceFault):
    """Stop the first active one of ``units`` on ``target``, and the units that trigger it."""

    target: str
    units: tuple[str, ...]
    name: str = "service-stop"

    def changes(self, site: SiteDrivers) -> tuple[FaultStep, ...]:
        """Return a stop step for each affected unit, and a hold for the service's main units.

        A hold needs a reload of systemd, so there is none if that would apply someone's edits.
        Raises ``Rejected`` if no unit is active.
        """
        # MAAS's controllers go first, or they would start its other units again.
        units = find_service_units(site, self.target, self.units)[::-1]
        stops = (step for unit in units for step in stop_steps_for_unit(site, self.target, unit))
        main = [unit for unit in units if unit in self.units]
        held = [] if self._edited_units(site) else main
        return (*dict.fromkeys(stops), *(BlockUnitStartStep(unit=unit) for unit in held))

    def stopped_units(self, site: SiteDrivers) -> tuple[str, ...]:
        """Return the units of the service; a simulated host has no dependents to judge."""
        return find_service_units(site, self.target, self.units) if site.lists_services else ()

    def _edited_units(self, site: SiteDrivers) -> list[str]:
        return self.read(site, LIST_EDITED_UNITS).split()

    def plan(self, site: SiteDrivers) -> FaultPlan:
        """Plan the stop, with a notice if the service cannot be held down."""
        plan = super().plan(site)
        if any(isinstance(action, AllowUnitStartStep) for action in plan.undo):
            return plan
        notice = (
            "the service is not protected from being started again, because that would load the "
            f"changed unit files of {join_first_names(self._edited_units(site), 3)}; review them, "
            f"then run on {self.target}: systemctl daemon-reload"
        )
        return plan.with_notice(notice)

    def prove_active(self, site: SiteDrivers, plan: FaultPlan) -> FaultConfirmation:
        """Confirm within 90 s that systemd reports all the units as stopped."""

        def all_stopped() -> FaultConfirmation:
            running, states = self._read_unit_states(site, plan)
            if running:
                return FaultConfirmation(False, f"still running: {', '.join(running)}")
            return FaultConfirmation(True, f"{self.target}: {states}")

        late = f"{self.target}: the service did not stop within {BITE_S:.0f} s"
        return poll_until_proven(
            site, all_stopped, bound_s=BITE_S, host=self.target, otherwise=late
        )

    def prove_lasting(self, site: SiteDrivers, plan: FaultPlan) -> FaultConfirmation:
        """Confirm that none of the units has been started again."""
        running, stopped = self._read_unit_states(site, plan)
        if running:
            restarted = f"{self.target}: something else restarted {', '.join(running)}"
            return FaultConfirmation(False, "; ".join([restarted, *plan.notices]))
        return FaultConfirmation(True, f"{self.target}: {stopped}")

    def _read_unit_states(self, site: SiteDrivers, plan: FaultPlan) -> tuple[list[str], str]:
        """Return the units that are not stopped, and a description of all units' states.

        Raises ``DriverError``.
        """
        units = dict.fromkeys(str(change["unit"]) for change in plan.parameters["changes"])
        seen = read_unit_states(site, self.target, units)
        running = [name for name, state in seen.items() if state.state not in STOPPED]
        said = ", ".join(f"{name} is {state.state}" for name, state in seen.items())
        return running, said


def stop_service(host: str, *units: str) -> ServiceStopFault:
    """Stop a service on a node or guest: the first of ``units`` that is active there."""
    return ServiceStopFault(host, full_unit_names(units))
