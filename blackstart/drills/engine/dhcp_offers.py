"""Test the DHCP servers' offers after a fault, so that they can be compared with earlier ones."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field

from blackstart.drills.invariants.dhcp_offers_work import changes_by_server
from blackstart.drivers.base import SiteDrivers
from blackstart.model.network.dhcp_offer import DhcpOffer
from blackstart.model.snapshots.facts import SiteFacts


@dataclass
class DhcpOfferPoller:
    """Tests changed offers, and repeats the test of a name server or router that fell silent."""

    site: SiteDrivers
    before: SiteFacts
    is_pending: bool = True
    _received: Mapping[str, DhcpOffer] | None = None
    _tested: dict[str, DhcpOffer] = field(default_factory=dict)
    _pending_servers: list[str] = field(default_factory=list)

    def poll(self, after: SiteFacts) -> SiteFacts:
        """Run the tests that are due, and return ``after`` with the tested offers."""
        tester = self.site.offer_tester
        if tester is None:
            self.is_pending = False
            return after
        earlier = self.before.dhcp_offer_details
        if after.dhcp_offer_details != self._received:
            self._received = after.dhcp_offer_details
            self._tested = {
                server: tester.test_change(earlier.get(server, offer), offer)
                for server, offer in self._received.items()
            }
        else:
            for server in self._pending_servers:
                self._tested[server] = tester.retest(earlier[server], self._tested[server])
        after = after.model_copy(update={"dhcp_offer_details": dict(self._tested)})
        changes = changes_by_server(self.site.inventory, self.before, after)
        self._pending_servers = [
            server for server in changes if any(change.is_same_value for change in changes[server])
        ]
        self.is_pending = bool(self._pending_servers)
        return after
