"""Compare the DHCP servers' offers after a drill, and keep the fault open while one is down."""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping
from dataclasses import dataclass, field

from blackstart.drills.engine.log import DrillLogWriter
from blackstart.drills.faults.base import PLAN, FaultPlan
from blackstart.drills.faults.dhcp_return import AWAITED_SERVERS, has_dhcp_service
from blackstart.drills.invariants.dhcp_offers_work import changes_by_server
from blackstart.drills.safety.open_faults import REOPENED
from blackstart.drivers.base import SiteDrivers
from blackstart.model.faults.table import kind_of
from blackstart.model.hosts.service_units import DHCP_SERVER_UNITS, DNS_SERVER_UNITS, MAAS_UNITS
from blackstart.model.network.dhcp_offer import DhcpOffer
from blackstart.model.outages.impact import impact
from blackstart.model.results import dhcp_results
from blackstart.model.results.dhcp_results import DhcpServerResult, LeaseExpiry
from blackstart.model.results.reasons import EngineVerdictReason
from blackstart.model.results.verdict import Verdict
from blackstart.model.site.hosting import hosts_renewing_after_restart, running_hosts
from blackstart.model.site.inventory import Inventory
from blackstart.model.snapshots.facts import SiteFacts
from blackstart.observe.collect.dhcp_clients import read_addresses
from blackstart.runtime.invocation import blackstart_command

_DHCP_UNITS = frozenset({*DHCP_SERVER_UNITS, *MAAS_UNITS})
_RENEWING_UNITS = frozenset({*_DHCP_UNITS, *DNS_SERVER_UNITS})


def restarts_dhcp_or_maas(plan: FaultPlan) -> bool:
    """Return whether a plan restarts the unit of a DHCP server, or MAAS."""
    return plan.fault == "service-restart" and not _DHCP_UNITS.isdisjoint(plan.stopped_units)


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
        self._pending_servers = [
            server
            for server, changes in changes_by_server(
                self.site.inventory, self.before, after
            ).items()
            if any(change.is_same_value for change in changes)
        ]
        self.is_pending = bool(self._pending_servers)
        return after


@dataclass(frozen=True, slots=True)
class DhcpServerReporter:
    """Records the result of each declared DHCP server. ``began_wall`` is the time of the fault."""

    site: SiteDrivers
    log: DrillLogWriter
    plan: FaultPlan
    before: SiteFacts
    began_wall: float

    def report(self, after: SiteFacts, renewed: Collection[str]) -> None:
        """Write the results to the journal, and reopen the fault if it has left DHCP down."""
        inventory = self.site.inventory
        changes = changes_by_server(inventory, self.before, after)
        down = [
            server
            for server in inventory.dhcp
            if has_dhcp_service(inventory, self.before, server)
            and has_dhcp_service(inventory, after, server) is False
        ]
        results = [
            DhcpServerResult(
                server=server,
                lease_s=self._lease_s(server),
                was_restarted=self._was_restarted(server),
                renewed=tuple(renewed),
                renewal_hint="" if renewed else self._renewal_hint(server),
                warnings=tuple(
                    change.describe(server)
                    for change in changes.get(server, ())
                    if change.verdict is Verdict.PASS
                ),
                expiry=self._find_expiry(server, after) if server in down else None,
            )
            for server in inventory.dhcp
        ]
        if results:
            servers = [result.model_dump(mode="json", exclude_defaults=True) for result in results]
            self.log.write(dhcp_results.STEP, servers=servers)
        self._keep_open([server for server in down if self._is_affected(server)])

    def _keep_open(self, servers: list[str]) -> None:
        """Record that ``recover`` must see an offer from these servers to close the fault."""
        if not servers or self.site.twin:
            return
        plan = self.plan.with_parameters({AWAITED_SERVERS: servers})
        self.log.write(REOPENED, plan=PLAN.dump_python(plan, mode="json"))
        if any(item.name == EngineVerdictReason.NOT_REVERTED for item in self.log.verdicts):
            return
        self.log.record_failure(
            EngineVerdictReason.NOT_REVERTED,
            plan.target,
            f"DHCP server {', '.join(servers)} still makes no offer, so the fault stays open; "
            f"repair the server, then run: {blackstart_command('recover')}",
        )

    @property
    def _hosts_down(self) -> Collection[str]:
        return impact(self.plan, self.site.inventory, self.before).hosts

    def _is_affected(self, server: str) -> bool:
        affected = (self.plan.target, *self.plan.blast_radius, *self._hosts_down)
        return self.site.inventory.dhcp[server].host in affected

    def _was_restarted(self, server: str) -> bool:
        host, plan = self.site.inventory.dhcp[server].host, self.plan
        kind = kind_of(plan.fault)
        if kind.reboots or kind.stops_guest:
            return host in self._hosts_down
        return host == plan.target and restarts_dhcp_or_maas(plan)

    def _lease_s(self, server: str) -> int | None:
        if offer := self.before.dhcp_offer_details.get(server):
            return offer.lease_s
        files = self.before.dhcp.get(self.site.inventory.dhcp[server].host or "")
        return files.lease_s.value if files else None

    def _renewal_hint(self, server: str) -> str:
        """Name the consent that makes a client renew, in the drills that have renewals."""
        inventory, plan = self.site.inventory, self.plan
        if plan.fault != "guest-reboot" and _RENEWING_UNITS.isdisjoint(plan.stopped_units):
            return ""
        clients = [*_clients_with_login(inventory, self.before, server)]
        if not clients or hosts_renewing_after_restart(inventory):
            return ""
        setting = " with `after_restart: true`" if clients[0] in inventory.nodes else ""
        return f"to test that, give {clients[0]} a consent to `lease-renewal`{setting}"

    def _find_expiry(self, server: str, after: SiteFacts) -> LeaseExpiry:
        """Return when the leases end. A client renews at half time, so that half is left."""
        lease_s = self._lease_s(server) or 0
        last_at = self.began_wall + lease_s
        # A client with a reservation has no record in the lease file, so clients are read too.
        ends = [
            (wall, client)
            for wall, client in self._known_lease_ends(server, after)
            if wall > self.began_wall
        ]
        first_at, client = min(ends, default=(self.began_wall + lease_s / 2, ""))
        return LeaseExpiry(first_at=first_at, last_at=max(first_at, last_at), client=client)

    def _known_lease_ends(self, server: str, after: SiteFacts) -> Iterator[tuple[float, str]]:
        site = self.site
        host = site.inventory.dhcp[server].host or ""
        files = self.before.dhcp.get(host)
        if files is None:
            return
        latest = after.dhcp.get(host, files).leases.value or files.leases.value or ()
        for lease in latest:
            if lease.ends is not None and lease.held_at(self.began_wall):
                yield lease.ends, lease.hostname or lease.address
        to_wall = site.clock.wall() - site.clock.monotonic()
        for client, reading in read_addresses(site).items():
            for nic in reading.addresses:
                if nic.expires_at is not None and files.assigns(nic.address, nic.mac) is not False:
                    yield nic.expires_at + to_wall, client


def _clients_with_login(inventory: Inventory, facts: SiteFacts, server: str) -> Iterator[str]:
    """Yield the machines to which a server assigns an address, guests first."""
    server_host = inventory.dhcp[server].host
    files, machines = facts.dhcp.get(server_host or ""), inventory.nodes | inventory.guests
    for host in sorted(running_hosts(inventory), key=lambda host: host in inventory.nodes):
        is_client = files is not None and files.assigns(str(machines[host].address))
        if is_client and host != server_host and inventory.ssh_of(host):
            yield host
