"""A ``service-stop`` of a DHCP server that lasts until every lease has expired."""

from dataclasses import dataclass

from blackstart.drills.faults.service_container import ContainerStopFault
from blackstart.drills.faults.service_stop import ServiceStopFault
from blackstart.drills.faults.service_unit import UnitStopFault
from blackstart.drivers.base import SiteDrivers
from blackstart.errors import Rejected
from blackstart.model.faults.parameters import DURATION
from blackstart.model.faults.strength import FaultParameterRequirement, RealisticFaultCriteria
from blackstart.model.values.durations import format_duration
lazy from blackstart.drills.faults.units import full_unit_names
lazy from blackstart.model.network.lease_time import lease_to_outlast_s

MARGIN_S = 30.0
"""Extra seconds, so that even a freshly renewed lease expires and its client notices."""


class _OutlastsLeases:
    """Makes a stop last longer than the leases that ``target`` grants."""

    target: str

    def real_event(self, site: SiteDrivers) -> RealisticFaultCriteria:
        """Derive the duration from the lease time. Raises ``Rejected`` if that is unusable."""
        try:
            lease_s = lease_to_outlast_s(site.facts(), self.target)
        except ValueError as error:
            raise Rejected(f"the outage cannot be made longer than a lease: {error}") from None
        expiry = f"the expiry of every lease; a lease lasts up to {format_duration(lease_s)}"
        return RealisticFaultCriteria(
            (FaultParameterRequirement(DURATION.name, float(lease_s), expiry),),
            duration_s=lease_s + MARGIN_S,
        )


@dataclass(frozen=True)
class DhcpOutageFault(_OutlastsLeases, ServiceStopFault):
    """Stop the first active one of ``units`` until all leases expire."""


@dataclass(frozen=True)
class UnitDhcpOutageFault(_OutlastsLeases, UnitStopFault):
    """Stop a unit that ``units:`` allows until all leases expire."""


@dataclass(frozen=True)
class ContainerDhcpOutageFault(_OutlastsLeases, ContainerStopFault):
    """Stop a Docker container until all leases expire."""


def stop_dhcp_until_leases_expire(host: str, *units: str) -> DhcpOutageFault:
    """Stop a host's DHCP server, the first active one of ``units``, until all leases expire.

    The outage lasts for the longest lease time plus 30 s, or for the consent's ``max_duration``.
    """
    return DhcpOutageFault(host, full_unit_names(units))
