"""Find the hosts that will not return, so that a drill does not wait for their budgets."""

import math
from collections.abc import Iterator
from contextlib import suppress
from dataclasses import dataclass, field

from blackstart.drills.engine.context import DrillContext
from blackstart.drills.engine.measurements.leases import stops_dhcp
from blackstart.drills.engine.steady_state import find_guests_left_stopped
from blackstart.errors import DriverError
from blackstart.model.network.moved_nodes import address_baseline, find_moved_node, other_address
from blackstart.model.outages.subjects import subject

LEASE_POLL_S = 30.0
"""The interval between two reads of the DHCP leases, each of which reads the whole site."""


@dataclass
class LostHostFinder:
    """Finds the guests that their hypervisor did not start, and the hosts that DHCP has moved."""

    drill: DrillContext
    _moved_nodes: dict[str, str] = field(default_factory=dict)
    _leases_read_at: float = -math.inf

    def __call__(self) -> dict[str, str]:
        """Return the reason for each such host."""
        drill, site = self.drill, self.drill.site
        lost = find_guests_left_stopped(site, drill.plan.nodes_down, drill.began_wall)
        if drill.follow_ups.dhcp_clients or stops_dhcp(site.inventory, drill.plan):
            with suppress(DriverError):
                lost.update(self._find_moved_guests())
            with suppress(DriverError):
                lost.update(self._find_moved_nodes())
        return lost

    def _is_silent(self, name: str) -> bool:
        probes = self.drill.probes.session
        return name in probes.subjects() and probes.held(name) is None

    def _find_moved_guests(self) -> Iterator[tuple[str, str]]:
        site = self.drill.site
        silent = [name for name in site.inventory.guests if self._is_silent(subject("guest", name))]
        observed = site.guests.observe() if silent else {}
        for name in filter(observed.__contains__, silent):
            guest, before = site.inventory.guests[name], self.drill.before.guests.get(name)
            if address := other_address(observed[name], guest.mac, str(guest.address), before):
                yield name, f"{name} has moved from {guest.address} to {address}"

    def _find_moved_nodes(self) -> Iterator[tuple[str, str]]:
        drill, inventory = self.drill, self.drill.site.inventory
        # A node that reboots is left out, because its firmware may take a lease of its own.
        baselines = {
            name: address_baseline(inventory, name, drill.before.taken_at)
            for name in inventory.nodes
            if name not in drill.plan.nodes_down and self._is_silent(subject("node", name))
        }
        is_due = drill.clock.monotonic() - self._leases_read_at >= LEASE_POLL_S
        if is_due and any(baseline.is_leased for baseline in baselines.values()):
            facts = drill.site.facts()
            self._leases_read_at = drill.clock.monotonic()
            self._moved_nodes = {
                name: f"{name} has moved from {node.declared} to {node.address}"
                for name, baseline in baselines.items()
                if (node := find_moved_node(inventory, facts, name, baseline))
            }
        return ((name, reason) for name, reason in self._moved_nodes.items() if name in baselines)
