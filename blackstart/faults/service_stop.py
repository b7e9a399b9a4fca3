"""The ``service-stop`` fault: stop a service and keep it down.

``Restart=`` does not undo an explicit stop (systemd.service(5)), but other programs may: MAAS
watches its DHCP server and starts it again. So at the end of the hold the fault checks that the
service is still down.
"""

from __future__ import annotations

from dataclasses import dataclass

from blackstart.drivers.base import Site
from blackstart.faults.base import Plan, Proof, poll_until_proven
from blackstart.faults.on_host import HostFault
from blackstart.faults.service import BITE_S, first_restartable_unit
from blackstart.faults.units import STOPPED, full_unit_names, read_unit_states, stop_steps_for_unit
from blackstart.model.steps import Change


@dataclass(frozen=True)
class ServiceStop(HostFault):
    """Stop the first active one of ``units`` on ``target``, and the units that trigger it."""

    target: str
    units: tuple[str, ...]
    name: str = "service-stop"

    def changes(self, site: Site) -> tuple[Change, ...]:
        """Return a stop step for each affected unit. Raises ``Rejected`` if no unit is active."""
        return stop_steps_for_unit(
            site, self.target, first_restartable_unit(site, self.target, self.units)
        )

    def blast_radius(self, site: Site) -> tuple[str, ...]:
        """Return only the target, which stays up although its services may fail."""
        return (self.target,)

    def prove_active(self, site: Site, plan: Plan) -> Proof:
        """Confirm within 90 s that systemd reports all the units as stopped."""

        def all_stopped() -> Proof:
            running, states = self._read_unit_states(site, plan)
            if running:
                return Proof(False, f"still running: {', '.join(running)}")
            return Proof(True, f"{self.target}: {states}")

        late = f"{self.target}: the service did not stop within {BITE_S:.0f} s"
        return poll_until_proven(
            site, all_stopped, bound_s=BITE_S, host=self.target, otherwise=late
        )

    def prove_lasting(self, site: Site, plan: Plan) -> Proof:
        """Confirm that none of the units has been started again."""
        running, stopped = self._read_unit_states(site, plan)
        if running:
            return Proof(False, f"{self.target}: something else restarted {', '.join(running)}")
        return Proof(True, f"{self.target}: {stopped}")

    def _read_unit_states(self, site: Site, plan: Plan) -> tuple[list[str], str]:
        """Return the units that are not stopped, and a description of all units' states.

        Raises ``DriverError``.
        """
        units = [str(change["unit"]) for change in plan.parameters["changes"]]
        seen = read_unit_states(site, self.target, units)
        running = [name for name, state in seen.items() if state.state not in STOPPED]
        said = ", ".join(f"{name} is {state.state}" for name, state in seen.items())
        return running, said


def stop_service(host: str, *units: str) -> ServiceStop:
    """Stop a service on a node or guest: the first of ``units`` that is active there."""
    return ServiceStop(host, full_unit_names(units))
