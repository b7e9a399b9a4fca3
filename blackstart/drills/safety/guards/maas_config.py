"""The ``maas-config`` guard: MAAS's DHCP and DNS servers could start again after the fault."""

from blackstart.drills.safety.guards.base import (
    GuardResult,
    SafetyGuardApproval,
    SafetyGuardContext,
)
from blackstart.model.faults.table import kind_of
from blackstart.model.hosts.service_units import MAAS_DHCP, MAAS_SNAP, MAAS_UNITS
from blackstart.model.site.hosting import maas_hosts

_TESTED_UNITS = (*MAAS_SNAP, *MAAS_DHCP, "named.service")
_STOPPED_UNITS = frozenset({*MAAS_UNITS, *_TESTED_UNITS})


class MaasConfigurationGuard:
    """Requires that dhcpd and named accept their configurations before MAAS is restarted."""

    name = "maas-config"

    def refuse(self, request: SafetyGuardContext) -> GuardResult:
        """Refuse if a daemon rejects its configuration on a MAAS host that the fault restarts."""
        site = request.site
        hosts = [
            host
            for host in maas_hosts(site.inventory)
            if site.inventory.ssh_of(host) or host == request.plan.undo_host
            if _restarts_maas(request, host)
        ]
        if not hosts or site.rejected_configs is None:
            return SafetyGuardApproval("this fault restarts no real MAAS")
        errors = [
            f"{message} ({unit} on {host})"
            for host in hosts
            for unit, message in site.rejected_configs(host, _TESTED_UNITS).items()
        ]
        if not errors:
            return None
        return (
            "a server of MAAS would not start again, because it rejects its configuration: "
            f"{'; '.join(errors)}; correct that in MAAS, for example in a DHCP snippet"
        )


def _restarts_maas(request: SafetyGuardContext, host: str) -> bool:
    plan, kind = request.plan, kind_of(request.plan.fault)
    if kind.reboots or kind.stops_guest:
        return host in request.expected_down
    return host == plan.target and not _STOPPED_UNITS.isdisjoint(plan.stopped_units)
