"""The ``service-restart`` fault, and the unit names of well-known services.

A restart is confirmed by the unit's invocation id, which changes at every start (systemd.exec(5)).
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any

from blackstart.drivers.base import Site
from blackstart.drivers.libvirt.hooks import require_guests_survive_restart
from blackstart.faults.base import Plan, Proof, Reversibility, poll_until_proven
from blackstart.faults.on_host import HostFault
from blackstart.faults.units import (
    first_active_unit,
    full_unit_names,
    read_invocation_id,
    stop_steps_for_unit,
)
from blackstart.model.changes import RestartUnit
from blackstart.model.guest_ids import connection_of
from blackstart.model.steps import Change
from blackstart.pace import paced

DHCP = (
    "maas-dhcpd.service",
    "isc-dhcp-server.service",
    "kea-dhcp4-server.service",
    "dnsmasq.service",
)
DNS = ("named.service", "bind9.service", "unbound.service", "dnsmasq.service")
MAAS = ("snap.maas.pebble.service", "snap.maas.supervisor.service", "maas-regiond.service")
DOCKER = ("docker.service", "snap.docker.dockerd.service")
COROSYNC = ("corosync.service",)
LIBVIRT = ("virtqemud.service", "libvirtd.service")
"""Alternative unit names of each service across products and releases, newest first. From MAAS 3
on, the snap has one unit for everything, including DHCP and DNS (``snap.maas.pebble``).
"""

BITE_S = paced(90.0)
"""Seconds to wait for a stop or restart: systemd's ``DefaultTimeoutStopSec``."""


@dataclass(frozen=True)
class ServiceRestart(HostFault):
    """Restart the first of ``units`` that is active on ``target``."""

    target: str
    units: tuple[str, ...]
    name: str = "service-restart"
    reversibility: Reversibility = field(default=Reversibility.SELF_HEALING, init=False)

    def changes(self, site: Site) -> tuple[Change, ...]:
        """Return the restart step.

        Raises ``Rejected`` if none of the units is active, or the restart would stop guests.
        """
        return (RestartUnit(unit=first_restartable_unit(site, self.target, self.units)),)

    def blast_radius(self, site: Site) -> tuple[str, ...]:
        """Return only the target, which stays up although its services may fail."""
        return (self.target,)

    def read_prior_state(self, site: Site) -> Mapping[str, Any]:
        """Record the active unit and its invocation id."""
        unit = first_active_unit(site, self.target, self.units)
        return {"unit": unit, "invocation": read_invocation_id(site, self.target, unit)}

    def prove_active(self, site: Site, plan: Plan) -> Proof:
        """Confirm within 90 s that the unit has a new invocation id."""
        unit, before = str(plan.prior["unit"]), str(plan.prior["invocation"])

        def check_restarted() -> Proof:
            now = read_invocation_id(site, self.target, unit)
            if now == before:
                return Proof(
                    False, f"{unit} has not restarted (its invocation id is still {before})"
                )
            return Proof(
                True, f"{unit} was restarted (its invocation id changed from {before} to {now})"
            )

        late = f"{self.target}: the service did not restart within {BITE_S:.0f} s"
        return poll_until_proven(
            site, check_restarted, bound_s=BITE_S, host=self.target, otherwise=late
        )


def first_restartable_unit(site: Site, host: str, units: tuple[str, ...]) -> str:
    """Return the first active unit. Raises ``Rejected`` if restarting it would stop guests."""
    unit = first_active_unit(site, host, units)
    if unit in LIBVIRT:
        require_guests_survive_restart(site.runner, host, connection_of(site.inventory, host))
    return unit


def restart_service(host: str, *units: str) -> ServiceRestart:
    """Restart a service on a node or guest: the first of ``units`` that is active there."""
    return ServiceRestart(host, full_unit_names(units))


# Earlier names, which copies of released checks and scenarios import.
first_active = first_active_unit
restartable = first_restartable_unit
invocation = read_invocation_id
named = full_unit_names
stops = stop_steps_for_unit
