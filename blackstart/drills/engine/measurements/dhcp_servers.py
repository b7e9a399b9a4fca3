"""Compare the DHCP servers' offers after a drill, and keep the fault open while one is down."""

from collections.abc import Collection, Iterator

from blackstart.drills.engine.context import FaultEnding
from blackstart.drills.engine.measurements.base import Measurement
from blackstart.drills.faults.base import FaultPlan
from blackstart.drills.faults.dhcp_return import AWAITED_SERVERS, has_dhcp_service
from blackstart.drills.faults.router_clients import is_dhcp_appliance
from blackstart.drills.invariants.base import DrillEvidence
from blackstart.drills.invariants.dhcp_offers_work import changes_by_server, judge_offers
from blackstart.drills.safety.journal_steps import DhcpObserved, FaultReopened, StoredPlan
from blackstart.model.faults.table import kind_of
from blackstart.model.hosts.service_units import DHCP_SERVER_UNITS, DNS_SERVER_UNITS, MAAS_UNITS
from blackstart.model.outages.impact import impact
from blackstart.model.outages.subjects import subject, subjects_at
from blackstart.model.results.dhcp_results import DhcpServerResult, LeaseExpiry
from blackstart.model.results.reasons import EngineVerdictReason
from blackstart.model.results.verdict import Judgement, Verdict
from blackstart.model.site.hosting import hosts_renewing_after_restart, running_hosts
from blackstart.model.site.inventory import Inventory
from blackstart.model.snapshots.facts import SiteFacts
from blackstart.observe.collect.dhcp_clients import read_addresses
from blackstart.runtime.invocation import blackstart_command

_DHCP_UNITS = frozenset({*DHCP_SERVER_UNITS, *MAAS_UNITS})
_RENEWING_UNITS = frozenset({*_DHCP_UNITS, *DNS_SERVER_UNITS})
_APPLIANCE_HINT = (
    "to test that, give a client a consent to `lease-renewal`, on a node with `after_restart: true`"
)


def restarts_dhcp_or_maas(plan: FaultPlan) -> bool:
    """Return whether a plan restarts a DHCP server, or MAAS."""
    is_dhcp = "dhcp" in plan.served_protocols or not _DHCP_UNITS.isdisjoint(plan.stopped_units)
    return plan.fault == "service-restart" and is_dhcp


class DhcpServerReporter(Measurement):
    """Judges the offers of the declared DHCP servers, and records the result of each."""

    judged_endings = (FaultEnding.COMPLETED, FaultEnding.ASSERTION_FAILED)
    is_judged_first = True

    def judge(self, evidence: DrillEvidence) -> Iterator[Judgement]:
        """Yield the judgements of the offers, and then journal the servers' results."""
        yield from judge_offers(evidence)
        self._report(evidence.after)

    def _report(self, after: SiteFacts) -> None:
        """Write the results to the journal, and reopen the fault if it has left DHCP down."""
        renewed = self.drill.follow_ups.renewed_clients
        inventory = self.site.inventory
        changes = changes_by_server(inventory, self.drill.before, after)
        down = [
            server
            for server in inventory.dhcp
            if has_dhcp_service(inventory, self.drill.before, server)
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
            DhcpObserved(servers=results).write_to(self.log)
        self._keep_open([server for server in down if self._is_affected(server)])

    def _keep_open(self, servers: list[str]) -> None:
        """Record that ``recover`` must see an offer from these servers to close the fault."""
        if not servers or self.site.twin:
            return
        plan = self.drill.plan.with_parameters({AWAITED_SERVERS: servers})
        FaultReopened(plan=StoredPlan.of(plan)).write_to(self.log)
        if any(
            judgement.name == EngineVerdictReason.NOT_REVERTED for judgement in self.log.verdicts
        ):
            return
        self.log.record_failure(
            EngineVerdictReason.NOT_REVERTED,
            plan.target,
            f"DHCP server {', '.join(servers)} still makes no offer, so the fault stays open; "
            f"repair the server, then run: {blackstart_command('recover')}",
        )

    @property
    def _hosts_down(self) -> Collection[str]:
        return impact(self.drill.plan, self.site.inventory, self.drill.before).hosts

    def _is_affected(self, server: str) -> bool:
        affected = (self.drill.plan.target, *self.drill.plan.blast_radius, *self._hosts_down)
        return self.site.inventory.dhcp[server].host in affected or self._went_down(server)

    def _went_down(self, server: str) -> bool:
        """Return whether the machine that a server names, or whose address it has, went down."""
        name = subject("dhcp", server)
        return any(name in subjects_at(self.site.inventory, host) for host in self._hosts_down)

    def _was_restarted(self, server: str) -> bool:
        host = self.site.inventory.dhcp[server].host
        plan = self.drill.plan
        kind = kind_of(plan.fault)
        if kind.reboots or kind.stops_guest:
            return self._went_down(server)
        return host == plan.target and restarts_dhcp_or_maas(plan)

    def _lease_s(self, server: str) -> int | None:
        if offer := self.drill.before.dhcp_offer_details.get(server):
            return offer.lease_s
        files = self.drill.before.dhcp.get(self.site.inventory.dhcp[server].host or "")
        return files.lease_s.value if files else None

    def _renewal_hint(self, server: str) -> str:
        """Name the consent that makes a client renew, in the drills that have renewals."""
        inventory = self.site.inventory
        plan = self.drill.plan
        if is_dhcp_appliance(inventory, plan.target):
            return "" if hosts_renewing_after_restart(inventory) else _APPLIANCE_HINT
        is_server = plan.served_protocols or not _RENEWING_UNITS.isdisjoint(plan.stopped_units)
        if plan.fault != "guest-reboot" and not is_server:
            return ""
        clients = [*_clients_with_login(inventory, self.drill.before, server)]
        if not clients or hosts_renewing_after_restart(inventory):
            return ""
        setting = " with `after_restart: true`" if clients[0] in inventory.nodes else ""
        return f"to test that, give {clients[0]} a consent to `lease-renewal`{setting}"

    def _find_expiry(self, server: str, after: SiteFacts) -> LeaseExpiry:
        """Return when the leases end. A client renews at half time, so that half is left."""
        lease_s = self._lease_s(server) or 0
        last_at = self.drill.began_wall + lease_s
        # A client with a reservation has no record in the lease file, so clients are read too.
        ends = [
            (wall, client)
            for wall, client in self._known_lease_ends(server, after)
            if wall > self.drill.began_wall
        ]
        first_at, client = min(ends, default=(self.drill.began_wall + lease_s / 2, ""))
        return LeaseExpiry(first_at=first_at, last_at=max(first_at, last_at), client=client)

    def _known_lease_ends(self, server: str, after: SiteFacts) -> Iterator[tuple[float, str]]:
        site = self.site
        host = site.inventory.dhcp[server].host or ""
        files = self.drill.before.dhcp.get(host)
        if files is None:
            return
        latest = after.dhcp.get(host, files).leases.value or files.leases.value or ()
        for lease in latest:
            if lease.ends is not None and lease.held_at(self.drill.began_wall):
                yield lease.ends, lease.hostname or lease.address
        to_wall = site.clock.wall() - site.clock.monotonic()
        for client, reading in read_addresses(site).items():
            for nic in reading.addresses:
                if nic.expires_at is not None and files.assigns(nic.address, nic.mac) is not False:
                    yield nic.expires_at + to_wall, client


def _clients_with_login(inventory: Inventory, facts: SiteFacts, server: str) -> Iterator[str]:
    """Yield the machines to which a server assigns an address, guests first."""
    server_host = inventory.dhcp[server].host
    files = facts.dhcp.get(server_host or "")
    machines = inventory.nodes | inventory.guests
    for host in sorted(running_hosts(inventory), key=lambda host: host in inventory.nodes):
        is_client = files is not None and files.assigns(str(machines[host].address))
        if is_client and host != server_host and inventory.ssh_of(host):
            yield host
