"""Stop a service and keep it down: what works without it, and do its clients recover?

systemd does not undo a stop by the unit's own ``Restart=`` (systemd.service(5)), but other programs
may: MAAS watches its DHCP server and starts it again. So at the end of the time the fault checks
once more that the service is down.
"""

from __future__ import annotations

from dataclasses import dataclass

from blackstart.drivers.base import Site
from blackstart.faults.base import Plan, Proof, until
from blackstart.faults.on_host import HostFault
from blackstart.faults.service import BITE_S, STOPPED, look_at_units, named, restartable, stops
from blackstart.model.steps import Change


@dataclass(frozen=True)
class ServiceStop(HostFault):
    """Stop the first of ``units`` that is active on ``target``, and all that would start it."""

    target: str
    units: tuple[str, ...]
    name: str = "service-stop"

    def changes(self, site: Site) -> tuple[Change, ...]:
        """A stop for each affected unit. Raises ``Rejected`` when none of the units is active."""
        return stops(site, self.target, restartable(site, self.target, self.units))

    def blast_radius(self, site: Site) -> tuple[str, ...]:
        """What the target serves; the target itself stays up."""
        return (self.target,)

    def prove_active(self, site: Site, plan: Plan) -> Proof:
        """systemd reports all of the units as stopped, within 90 s."""

        def all_stopped() -> Proof:
            running, states = self._now(site, plan)
            if running:
                return Proof(False, f"still running: {', '.join(running)}")
            return Proof(True, f"{self.target}: {states}")

        late = f"{self.target}: the service did not stop within {BITE_S:.0f} s"
        return until(site, all_stopped, bound_s=BITE_S, host=self.target, otherwise=late)

    def prove_lasting(self, site: Site, plan: Plan) -> Proof:
        """One reading: none of the units was started meanwhile."""
        running, stopped = self._now(site, plan)
        if running:
            return Proof(False, f"{self.target}: something else restarted {', '.join(running)}")
        return Proof(True, f"{self.target}: {stopped}")

    def _now(self, site: Site, plan: Plan) -> tuple[list[str], str]:
        """Units that are not stopped, and the state of all in words. Raises ``DriverError``."""
        units = [str(change["unit"]) for change in plan.parameters["changes"]]
        seen = look_at_units(site, self.target, units)
        running = [name for name, state in seen.items() if state.state not in STOPPED]
        said = ", ".join(f"{name} is {state.state}" for name, state in seen.items())
        return running, said


def stop_service(host: str, *units: str) -> ServiceStop:
    """Stop a service on a node or guest: the first of ``units`` that is active there."""
    return ServiceStop(host, named(units))
