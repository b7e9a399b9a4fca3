"""Give a recovered site the inventory's ``settle`` time to return to its earlier state.

All reads share one deadline, and each round repeats those that are still pending.
"""

from collections.abc import Callable, Collection, Mapping, Sequence
from dataclasses import dataclass, field

from blackstart.drills.engine.ipv6_records import Ipv6RecordPoller
from blackstart.drills.engine.undeclared import wait_for_undeclared, with_undeclared_guests_after
from blackstart.drills.invariants.dhcp_offers_work import changes_by_server
from blackstart.drills.invariants.nothing_else_changed import comparable_facts, is_start_of_guest
from blackstart.drivers.base import SiteDrivers
from blackstart.drivers.time import Deadline, poll_until
from blackstart.model.network.dhcp_offer import DhcpOffer
from blackstart.model.snapshots.differences import FactDifference, compare
from blackstart.model.snapshots.facts import SiteFacts
from blackstart.model.values.durations import format_time_left
from blackstart.model.values.text import join_first
from blackstart.observe.collect.maas_names import MaasNamePoller

POLL_S = 2.0
MAX_LISTED = 6


@dataclass
class DhcpOfferPoller:
    """Checks the name servers and routers in each DHCP offer, until they respond as before."""

    site: SiteDrivers
    before: SiteFacts
    _received: Mapping[str, DhcpOffer] | None = None
    _tested: dict[str, DhcpOffer] = field(default_factory=dict)
    _pending_servers: list[str] = field(default_factory=list)

    @property
    def is_pending(self) -> bool:
        """Whether an offered name server or router has not responded again yet."""
        return bool(self._pending_servers)

    def poll(self, after: SiteFacts) -> SiteFacts:
        """Check the new and the pending offers, and return ``after`` with the results."""
        tester = self.site.offer_tester
        if tester is None:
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
        return after


Poller = Ipv6RecordPoller | MaasNamePoller | DhcpOfferPoller
POLLERS: tuple[type[Poller], ...] = (Ipv6RecordPoller, MaasNamePoller, DhcpOfferPoller)
"""The queries that ``site.facts()`` does not make."""


@dataclass
class SettleWaiter:
    """Waits until the values that recover gradually match the facts ``before`` the fault.

    The comparison of the hosts has already waited for the ``compared_guests``, and for the failed
    units of the ``compared_hosts``. The ``lost_hosts`` will not return.
    """

    site: SiteDrivers
    before: SiteFacts
    report_waiting_for: Callable[[str], None]
    compared_guests: Collection[str] = ()
    compared_hosts: Collection[str] = ()
    poller_types: Sequence[type[Poller]] = POLLERS
    lost_hosts: Collection[str] = ()
    snapshot: SiteFacts | None = None
    """The last snapshot, without the pollers' facts."""
    _unsettled_paths: list[str] = field(default_factory=list)
    _pollers: list[Poller] = field(default_factory=list)

    def run(self) -> SiteFacts:
        """Wait for the undeclared guests and then for the site to settle; return its last facts."""
        wait_for_undeclared(self.site, self.before, self.report_waiting_for, self.compared_guests)
        deadline = Deadline.after(self.site.clock, self.site.inventory.settle)

        def is_settled(_: SiteFacts) -> bool:
            if self._unsettled_paths:
                self.report_waiting_for(
                    f"{join_first(self._unsettled_paths, MAX_LISTED)} to return to the state "
                    f"before the fault ({format_time_left(deadline.remaining_s())})"
                )
            return not self._unsettled_paths and not any(
                poller.is_pending for poller in self._pollers
            )

        return poll_until(deadline, self._read_round, is_settled, poll_s=POLL_S)

    def _read_round(self) -> SiteFacts:
        after = self.snapshot
        if after is None or self._unsettled_paths:
            after = with_undeclared_guests_after(self.site, self.before, self.site.facts())
            self._unsettled_paths = self._find_unsettled_paths(after)
            # Start again once the snapshot has settled: a server may have refused while starting.
            if self.snapshot is None or not self._unsettled_paths:
                self._pollers = [create(self.site, self.before) for create in self.poller_types]
            self.snapshot = after
        for poller in self._pollers:
            after = poller.poll(after)
        return after

    def _find_unsettled_paths(self, after: SiteFacts) -> list[str]:
        inventory = self.site.inventory
        differences = compare(
            comparable_facts(inventory, self.before), comparable_facts(inventory, after)
        )
        return [difference.path for difference in differences if self._may_settle(difference)]

    def _may_settle(self, difference: FactDifference) -> bool:
        was_awaited = is_start_of_guest(difference.path, self.compared_guests) or any(
            (difference.path, difference.after) == (f"hosts/{host}/system_state", "degraded")
            for host in self.compared_hosts
        )
        is_lost = any(
            difference.path.startswith((f"hosts/{host}/", f"guests/{host}/"))
            for host in self.lost_hosts
        )
        return difference.klass == "converging" and not (was_awaited or is_lost)
