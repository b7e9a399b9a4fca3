"""Observe the DHCP clients while a fault keeps their server stopped."""

from dataclasses import dataclass, field

from blackstart.drills.engine.measurements.base import Measurement
from blackstart.drills.faults.base import FaultPlan
from blackstart.drills.invariants.base import DrillEvidence
from blackstart.errors import DriverError
from blackstart.model.hosts.service_units import DHCP_SERVER_UNITS, MAAS_SNAP
from blackstart.model.network.dhcp_clients import DhcpClientRecord, HostAddresses
from blackstart.model.results.verdict import Judgement
from blackstart.model.site.hosting import dhcp_hosts, running_hosts
from blackstart.model.site.inventory import Inventory
from blackstart.model.snapshots.facts import NEIGHBOURS
from blackstart.observe.collect.dhcp_clients import read_addresses, read_lease_losses
lazy from blackstart.drills.invariants.addresses_return import judge_clients

_DHCP_UNITS = frozenset({*DHCP_SERVER_UNITS, *MAAS_SNAP, "maas-rackd.service"})
"""The units whose stop ends DHCP. MAAS's DHCP server is bound to its rack controller."""


def stops_dhcp(inventory: Inventory, plan: FaultPlan) -> bool:
    """Return whether a plan keeps a declared DHCP server stopped."""
    return (
        plan.fault == "service-stop"
        and plan.target in dhcp_hosts(inventory)
        and ("dhcp" in plan.served_protocols or not _DHCP_UNITS.isdisjoint(plan.stopped_units))
    )


@dataclass
class DhcpLeaseObserver(Measurement):
    """Collects the evidence for ``addresses-return``; does nothing unless the plan stops DHCP."""

    is_judged_first = True
    _at_start: dict[str, HostAddresses] = field(default_factory=dict)
    _without_address: dict[str, str] = field(default_factory=dict)

    @property
    def _stops_dhcp(self) -> bool:
        return stops_dhcp(self.site.inventory, self.drill.plan)

    def on_fault_active(self) -> None:
        """Record when each lease expires."""
        if self._stops_dhcp:
            self._at_start = read_addresses(self.site)

    def on_hold_end(self) -> None:
        """Record the guests whose agents report no declared address."""
        guests = self.site.inventory.guests
        if not self._stops_dhcp or not guests:
            return
        try:
            observed = self.site.guests.observe()
        except DriverError:
            return
        for name, facts in observed.items():
            nics = facts.interfaces
            if facts.booted.value and nics.value is not None and NEIGHBOURS not in nics.source:
                addresses = {cidr.partition("/")[0] for nic in nics.value.values() for cidr in nic}
                if str(guests[name].address) not in addresses:
                    self._without_address[name] = nics.source

    def judge(self, evidence: DrillEvidence) -> tuple[Judgement, ...]:
        """Read the hosts again after the recovery, and judge what happened to their addresses."""
        if not self._stops_dhcp:
            return ()
        after = read_addresses(self.site)
        losses = read_lease_losses(self.site, after)
        records = {
            host: DhcpClientRecord(
                self._at_start.get(host),
                after.get(host),
                losses.get(host, ()),
                self._without_address.get(host, ""),
            )
            for host in running_hosts(self.site.inventory)
        }
        return judge_clients(evidence, records)
