"""Judge the reservations of a DHCP server without a login, by its replies to its clients' renewals.

dnsmasq broadcasts the DHCPNAK for a lost reservation. systemd-networkd does not receive a broadcast
while it renews, and keeps the address for now, so the client itself shows no loss.
"""

from collections.abc import Iterator
from contextlib import ExitStack, closing
from dataclasses import dataclass, field

from blackstart.drills.engine.measurements.base import Measurement
from blackstart.drills.faults.router_clients import is_dhcp_appliance
from blackstart.drills.invariants.base import DrillEvidence
from blackstart.drills.invariants.findings import TargetFindingCollector
from blackstart.drivers.dhcp.client import DhcpMessage
from blackstart.drivers.dhcp.refusals import DhcpRefusalListener
from blackstart.model.network.dhcp_clients import HostAddresses
from blackstart.model.results.verdict import Judgement
from blackstart.model.values.printable import printable
from blackstart.observe.collect.dhcp_clients import read_addresses

UNKNOWN_LEASE = "lease not found"
"""How a dnsmasq that is not authoritative refuses a lease that it has forgotten, even if the
address is still reserved."""


@dataclass
class RefusedRenewalObserver(Measurement):
    """Listens for refused renewals; does nothing unless clients renew after a router's reboot."""

    _clients: dict[str, HostAddresses] = field(default_factory=dict)
    _listeners: list[DhcpRefusalListener] = field(default_factory=list)
    _refusals: list[DhcpMessage] = field(default_factory=list)
    _resources: ExitStack = field(default_factory=ExitStack)

    def start(self) -> None:
        """Read the clients' addresses, and start listening."""
        site = self.site
        renewing = self.drill.follow_ups.dhcp_clients
        if site.dhcp_refusals is None or not renewing:
            return
        if not is_dhcp_appliance(site.inventory, self.drill.plan.target):
            return
        readings = read_addresses(site)
        self._clients = {host: readings[host] for host in renewing if host in readings}
        for interface in {server.interface for server in site.inventory.dhcp.values()}:
            listener = self._resources.enter_context(closing(site.dhcp_refusals(interface)))
            self._listeners.append(listener)
        self._resources.enter_context(site.every(1.0, self._collect))

    def _collect(self) -> None:
        for listener in self._listeners:
            self._refusals += listener.read()

    def judge(self, evidence: DrillEvidence) -> Iterator[Judgement]:
        """Fail for each client that was refused and got no lease; pass if all have renewed."""
        self.close()
        findings = TargetFindingCollector("reservations-kept", evidence.target)
        renewed = self.drill.follow_ups.renewed_clients
        refused = {client: text for client in self._clients if (text := self._refusal_of(client))}
        lost = [client for client in refused if client not in renewed]
        for client in lost:
            findings.failed(refused[client])
        has_passed = self._clients and not refused and set(self._clients) <= set(renewed)
        if lost or has_passed:
            yield findings.judgement(f"no renewal was refused: {', '.join(renewed)}")

    def _refusal_of(self, client: str) -> str | None:
        """Describe the refusal of a client's address, if one was heard."""
        leases = {nic.mac: nic.address for nic in self._clients[client].addresses if nic.is_leased}
        for refusal in self._refusals:
            if refusal.mac in leases and refusal.text != UNKNOWN_LEASE:
                return (
                    f"DHCP server {refusal.server} refused to renew {leases[refusal.mac]} for "
                    f"{client} ({printable(refusal.text) or 'DHCPNAK'}), which loses it by the end "
                    f"of its lease; reserve that address for {refusal.mac} again"
                )
        return None

    def close(self) -> None:
        """Stop listening. Later calls do nothing."""
        self._resources.close()
