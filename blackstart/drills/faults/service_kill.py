"""The ``service-kill`` fault: kill a service's main process, as a crash does.

The undo starts the service, which would hide whether it restarts by itself. So the drill first
waits for that (``prove_healed``), and fails if it does not happen.
"""

from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any, Literal

from blackstart.drills.faults.base import (
    Fault,
    FaultConfirmation,
    FaultPlan,
    FaultReversibility,
    poll_until_proven,
)
from blackstart.drills.faults.service import first_restartable_unit
from blackstart.drills.faults.service_base import ServiceFault
from blackstart.drills.faults.service_daemon import (
    EFFECT_S,
    DaemonKillFault,
    find_unit_without_main_process,
)
from blackstart.drills.faults.unit_steps import SystemdUnitFaultStep, kill_command
from blackstart.drivers.base import SiteDrivers
from blackstart.errors import scenario_error
from blackstart.model.faults.steps import FaultStep, SimulatedHostProtocol
from blackstart.model.faults.undo import unit_argument
from blackstart.pace import paced
lazy from blackstart.drills.faults.units import (
    find_dependent_units,
    full_unit_names,
    read_invocation_id,
    read_unit_states,
)


class KillMainProcessStep(SystemdUnitFaultStep):
    """Send SIGKILL to the main process of a unit."""

    kind: Literal["kill-main-process"] = "kill-main-process"

    def possible(self) -> str:
        """Return a test that the unit has a main process."""
        return (
            f'[ "$(systemctl show --property=MainPID --value {unit_argument(self.unit)})" -gt 0 ]'
        )

    def command(self) -> str:
        return kill_command(self.unit)

    def simulate(self, host: SimulatedHostProtocol) -> None:
        host.restart(self.unit)


@dataclass(frozen=True)
class ServiceKillFault(ServiceFault):
    """Kill the first active one of ``units`` on ``target``; it must restart within ``within_s``."""

    target: str
    units: tuple[str, ...]
    within_s: float
    name: str = "service-kill"
    reversibility: FaultReversibility = field(default=FaultReversibility.SELF_HEALING, init=False)

    def adapt_to_target(self, site: SiteDrivers) -> Fault:
        """Return the fault that kills the daemon instead, if the unit has no main process."""
        if not site.lists_services:
            return self
        unit = find_unit_without_main_process(site, self.target, self.units)
        return self._daemon_fault(unit) if unit else self

    def _daemon_fault(self, unit: str) -> Fault:
        return DaemonKillFault(self.target, (unit,), self.within_s)

    def changes(self, site: SiteDrivers) -> tuple[FaultStep, ...]:
        """Return the kill step. Raises ``Rejected`` if the unit could not be stopped safely."""
        chain = find_dependent_units(
            site, self.target, first_restartable_unit(site, self.target, self.units)
        )
        return (KillMainProcessStep(unit=chain.unit, along=chain.along),)

    def read_prior_state(self, site: SiteDrivers) -> Mapping[str, Any]:
        """Record the active unit and its invocation id."""
        unit = first_restartable_unit(site, self.target, self.units)
        return {"unit": unit, "invocation": read_invocation_id(site, self.target, unit)}

    def prove_active(self, site: SiteDrivers, plan: FaultPlan) -> FaultConfirmation:
        """Confirm within 30 s that the unit is down or has a new invocation id."""
        unit, before = str(plan.state_before["unit"]), str(plan.state_before["invocation"])

        def check_process_died() -> FaultConfirmation:
            state = read_unit_states(site, self.target, [unit])[unit].state
            if state not in ("active", "reloading"):
                return FaultConfirmation(True, f"{self.target}: {unit} was killed, and is {state}")
            if read_invocation_id(site, self.target, unit) != before:
                return FaultConfirmation(
                    True, f"{self.target}: {unit} was killed and has already restarted"
                )
            return FaultConfirmation(
                False, f"{unit} is still running with the same invocation id, {before}"
            )

        late = f"{self.target}: the service was not killed within {EFFECT_S:.0f} s"
        return poll_until_proven(
            site, check_process_died, bound_s=EFFECT_S, host=self.target, otherwise=late
        )

    def prove_healed(self, site: SiteDrivers, plan: FaultPlan) -> FaultConfirmation:
        """Confirm that the unit and its dependents are active again before the undo runs."""
        (change,) = plan.parameters["changes"]
        units = [change["unit"], *change["along"]]

        def check_active_again() -> FaultConfirmation:
            states = read_unit_states(site, self.target, units).values()
            if down := [f"{it.name} is {it.state}" for it in states if it.state != "active"]:
                return FaultConfirmation(
                    False, f"{', '.join(down)}; see Restart= in systemd.service(5)"
                )
            return FaultConfirmation(True, f"{self.target}: {units[0]} came back by itself")

        bound_s = paced(self.within_s)
        late = f"{self.target}, {bound_s:.0f} s after the service was killed"
        return poll_until_proven(
            site, check_active_again, bound_s=bound_s, host=self.target, otherwise=late
        )


def kill_service(host: str, *units: str, within_s: float = 60) -> ServiceKillFault:
    """Kill the main process of the first active one of ``units``; it must restart by itself.

    ``within_s`` is the time allowed for that. Raises ``ScenarioError`` unless it is positive.
    """
    check_time_allowed(within_s)
    return ServiceKillFault(host, full_unit_names(units), within_s)


def check_time_allowed(within_s: float) -> None:
    """Raise ``ScenarioError`` unless ``within_s`` is a positive number."""
    if type(within_s) not in (int, float) or not within_s > 0:
        raise scenario_error(f"within_s={within_s!r}: write a number of seconds, such as 60")


CHANGES = (KillMainProcessStep(unit="example.service"),)
