"""The ``service-restart`` fault.

The fault has taken effect when every daemon's old process is gone. Each must then have a new one
before the undo runs, because the undo starts the units and would hide one that stayed down.
"""

from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any

from blackstart.drills.faults.base import (
    FaultConfirmation,
    FaultPlan,
    FaultReversibility,
    FinalFaultConfirmation,
    poll_until_proven,
)
from blackstart.drills.faults.daemons import (
    DaemonState,
    logged_error,
    read_daemons,
    running_maas_units,
)
from blackstart.drills.faults.service_base import ServiceFault
from blackstart.drivers.base import SiteDrivers
from blackstart.errors import Rejected
from blackstart.model.faults.changes import RestartUnitStep, StopUnitStep
from blackstart.model.faults.steps import FaultStep
from blackstart.model.hosts.service_units import (
    DHCP_SERVER_UNITS,
    LIBVIRT_UNITS,
    MAAS_AGENT,
    MAAS_DHCP,
    MAAS_SNAP,
    MAAS_UNITS,
)
from blackstart.model.hypervisors.guest_ids import libvirt_connection_of
from blackstart.model.outages.subjects import host_of_subject, subjects_of
from blackstart.pace import paced
lazy from blackstart.drills.faults.units import (
    first_active_unit,
    full_unit_names,
)
lazy from blackstart.drivers.libvirt.hooks import require_guests_survive_restart

BITE_S = paced(90.0)
"""Seconds to wait for a stop or restart: systemd's ``DefaultTimeoutStopSec``."""

END_S = 2 * BITE_S
"""Seconds to wait for old processes to end. MAAS's API server can last until systemd kills it."""
MAAS_STEADY_S = 10.0
"""Seconds for which MAAS's daemons must keep their processes; it restarts some while it starts."""
FAILED_S = paced(90.0)
"""Seconds after which a failed unit is given up; MAAS tries to start its services every minute."""
TWIN_START_S = paced(900.0)
"""Seconds to wait for a service on a twin, where budgets do not apply."""


@dataclass(frozen=True)
class ServiceRestartFault(ServiceFault):
    """Restart the service of the first of ``units`` that is active on ``target``."""

    target: str
    units: tuple[str, ...]
    name: str = "service-restart"
    reversibility: FaultReversibility = field(default=FaultReversibility.SELF_HEALING, init=False)
    _steady_daemons: dict[str, DaemonState] = field(
        default_factory=dict, init=False, repr=False, compare=False
    )
    """The processes that were seen to be steady; a drill checks again after follow-up faults."""

    def changes(self, site: SiteDrivers) -> tuple[FaultStep, ...]:
        """Return a step for each unit. Raises ``Rejected`` as ``find_service_units`` does.

        MAAS's agent and DHCP servers are only stopped, and the rack controller starts them. If
        systemd restarted dhcpd, it could read the old configuration before MAAS replaces that.
        """
        units = find_service_units(site, self.target, self.units)
        left_to_maas = (*MAAS_DHCP, MAAS_AGENT) if len(units) > 1 else ()
        return tuple(
            (StopUnitStep if it in left_to_maas else RestartUnitStep)(unit=it) for it in units
        )

    def read_prior_state(self, site: SiteDrivers) -> Mapping[str, Any]:
        """Record the service's units, and the invocation or process ids of its daemons."""
        units = find_service_units(site, self.target, self.units)
        daemons = read_daemons(site, self.target, units)
        if unknown := [name for name, it in daemons.items() if not it.ids]:
            raise Rejected(f"{self.target}: systemd reports no invocation id for {unknown[0]}")
        return {"units": [*units], "daemons": {name: [*it.ids] for name, it in daemons.items()}}

    def _read_daemons(self, site: SiteDrivers, plan: FaultPlan) -> dict[str, DaemonState]:
        now = read_daemons(site, self.target, plan.state_before["units"])
        return {name: now.get(name, DaemonState()) for name in plan.state_before["daemons"]}

    def prove_active(self, site: SiteDrivers, plan: FaultPlan) -> FaultConfirmation:
        """Confirm within 180 s that no daemon still has its old process."""
        before = plan.state_before["daemons"]

        def check_ended() -> FaultConfirmation:
            now = self._read_daemons(site, plan)
            if old := [name for name, it in now.items() if it.still_runs_as(before[name])]:
                return FaultConfirmation(False, f"the old process still runs for {', '.join(old)}")
            return FaultConfirmation(
                True, f"{self.target}: the old process has ended for {', '.join(now)}"
            )

        late = f"{self.target}: the service did not restart within {END_S:.0f} s"
        return poll_until_proven(site, check_ended, bound_s=END_S, host=self.target, otherwise=late)

    def prove_healed(self, site: SiteDrivers, plan: FaultPlan) -> FaultConfirmation:
        """Confirm that every daemon runs again, or report those that do not with their errors."""
        began_at = site.clock.monotonic()
        steady_s = MAAS_STEADY_S if len(plan.state_before["daemons"]) > 1 else 0.0
        if site.inventory.rack is None:  # the rack's stand-in starts each daemon only once
            steady_s = paced(steady_s)
        last: dict[str, DaemonState] = {}
        changed_at, failed_at = began_at, dict[str, float]()

        def check_running() -> FaultConfirmation:
            nonlocal last, changed_at
            daemons, now = self._read_daemons(site, plan), site.clock.monotonic()
            if daemons != last:
                last, changed_at = daemons, now
            # MAAS's agent fails, and is started again, until the region is ready.
            failed = {name for name, it in daemons.items() if it.state == "failed"} - {MAAS_AGENT}
            failed_since = min((failed_at.setdefault(name, now) for name in failed), default=now)
            down = [f"{name} is {it.state}" for name, it in daemons.items() if it.state != "active"]
            if down:
                return (
                    FinalFaultConfirmation if now - failed_since >= FAILED_S else FaultConfirmation
                )(False, ", ".join(down))
            if now - changed_at < steady_s and daemons != self._steady_daemons:
                return FaultConfirmation(
                    False, f"the daemons have not yet run together for {steady_s:.0f} s"
                )
            self._steady_daemons.update(daemons)
            return FaultConfirmation(
                True, f"{self.target}: a new process runs for {', '.join(daemons)}"
            )

        bound_s = self._start_timeout_s(site) + steady_s
        proof = poll_until_proven(site, check_running, bound_s=bound_s, host=self.target)
        if proof.holds:
            return proof
        waited_s = site.clock.monotonic() - began_at
        causes = self._find_causes(site, plan, last, waited_s + END_S)
        return FaultConfirmation(
            False, "; ".join([f"after {waited_s:.0f} s, {proof.detail}", *causes])
        )

    def _start_timeout_s(self, site: SiteDrivers) -> float:
        """Return the longest budget of the target and of the services on it."""
        inventory = site.inventory
        own = (
            it
            for it in subjects_of(inventory)
            if host_of_subject(inventory, it.name) == self.target
        )
        return max([TWIN_START_S if site.twin else BITE_S, *(it.budget_s for it in own)])

    def _find_causes(
        self,
        site: SiteDrivers,
        plan: FaultPlan,
        daemons: Mapping[str, DaemonState],
        within_s: float,
    ) -> list[str]:
        """Return the errors of the daemons that failed, or else of those that start the others."""
        units = plan.state_before["units"]
        states = {name: daemons.get(name, DaemonState()).state for name in units}
        broken = [name for name in units if states[name] not in ("active", "inactive")]
        controllers = [name for name in units if name in MAAS_UNITS]
        in_snap = [
            name for name, state in daemons.items() if name not in units and state.state != "active"
        ]
        causes = [logged_error(site, self.target, name, within_s) for name in in_snap]
        if not any(causes):
            suspects = broken or controllers or units
            causes = [logged_error(site, self.target, name, within_s) for name in suspects]
        maas = site.facts().maas if controllers else None
        return [*filter(None, [maas.version.error if maas else None, *causes])]


def find_service_units(site: SiteDrivers, host: str, units: tuple[str, ...]) -> tuple[str, ...]:
    """Return the first active one of ``units``, or all of MAAS's if ``MAAS_UNITS`` matched.

    Raises ``Rejected`` if none is active, if a restart would stop guests, or if MAAS was named as
    the DHCP server and runs none on this host.
    """
    unit = first_restartable_unit(site, host, units)
    if unit not in MAAS_UNITS or not {*MAAS_UNITS} <= {*units}:
        return (unit,)
    found = (unit,) if unit in MAAS_SNAP else running_maas_units(site, host)
    if {*DHCP_SERVER_UNITS} <= {*units} and {"dhcpd", *MAAS_DHCP}.isdisjoint(
        read_daemons(site, host, found)
    ):
        raise Rejected(
            f"{host}: MAAS runs no DHCP server here; run this drill on the rack controller that "
            "serves DHCP"
        )
    return found


def first_restartable_unit(site: SiteDrivers, host: str, units: tuple[str, ...]) -> str:
    """Return the first active unit. Raises ``Rejected`` if restarting it would stop guests."""
    site.assume_unit(host, units)
    unit = first_active_unit(site, host, units)
    if unit in LIBVIRT_UNITS:
        require_guests_survive_restart(
            site.runner, host, libvirt_connection_of(site.inventory, host)
        )
    return unit


def restart_service(host: str, *units: str) -> ServiceRestartFault:
    """Restart a service on a node or guest: the first of ``units`` that is active there.

    With ``*MAAS_UNITS``, every daemon of MAAS on that host is restarted.
    """
    return ServiceRestartFault(host, full_unit_names(units))
