"""Test the name servers and gateways in a DHCP offer from the clients' network."""

from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from functools import partial
from ipaddress import IPv4Network, ip_address

from blackstart.drivers.base import DnsResolverProtocol, LocalLinkProtocol
from blackstart.drivers.names import is_refusal
from blackstart.drivers.timeouts import gather
from blackstart.errors import DriverError
from blackstart.model.network.dhcp_offer import PUBLIC_NAME, DhcpOffer, NameServerTest
from blackstart.model.site.hosting import running_hosts
from blackstart.model.site.inventory import Inventory
from blackstart.model.values.observed import Observed
from blackstart.pace import paced

MAX_ADDRESSES = 4
MAX_NAMES = 3
"""The number of declared names, and of machines in each search domain, that are queried."""
MAX_DOMAINS = 2
MAX_TIMEOUTS = 2
LOCAL_NAME = "localhost"
"""A name to which a forwarder responds even without its upstream."""
TIMEOUT_S = paced(20.0)
_DNS_PORT = 53


@dataclass
class DhcpOfferTester:
    """The ``DhcpOfferTesterProtocol`` implementation for a real site."""

    inventory: Inventory
    names: DnsResolverProtocol
    link: LocalLinkProtocol
    _refusing: set[str] = field(default_factory=set, init=False)
    """The name servers that get no further query, because fail2ban counts refused ones."""

    def test_declared(
        self, interface: str, offers: Observed[tuple[DhcpOffer, ...]]
    ) -> dict[str, DhcpOffer]:
        """Test the offers of the servers that are declared on an interface, by server name."""
        by_address = {offer.server: offer for offer in offers.value or ()}
        return {
            name: self._test(offer, offer.network, offer.options.name_servers, self._names(offer))
            for name, server in self.inventory.dhcp.items()
            if server.interface == interface and (offer := by_address.get(str(server.address)))
        }

    def test_change(self, old: DhcpOffer, new: DhcpOffer) -> DhcpOffer:
        """Return the new offer with the further tests that a comparison with the old one needs."""
        return new if old.options == new.options else self.retest(old, new)

    def retest(self, old: DhcpOffer, new: DhcpOffer) -> DhcpOffer:
        """Test the new offer again, for a comparison with the old one.

        Changed name servers must resolve the earlier names, and a public name if the former ones
        do. The clients' network is the old one, because the new subnet mask may be wrong.
        """
        servers = (*new.options.name_servers[:MAX_ADDRESSES], *old.options.name_servers)
        names = [*old.resolved_names, *self._names(new)]
        if old.options.name_servers != new.options.name_servers:
            names.append(PUBLIC_NAME)
        return self._test(new, old.network or new.network, servers, names)

    def _names(self, offer: DhcpOffer) -> list[str]:
        dns = self.inventory.dns
        declared = [
            name
            for name, entry in (dns.names.items() if dns else ())
            if any(
                address.version == 4 and not address.is_unspecified for address in entry.addresses
            )
        ]
        machines = running_hosts(self.inventory)[:MAX_NAMES]
        domains = offer.options.search_domains[:MAX_DOMAINS]
        qualified = (f"{machine}.{domain}" for domain in domains for machine in machines)
        return [*declared[:MAX_NAMES], *qualified]

    def _test(
        self,
        offer: DhcpOffer,
        network: IPv4Network | None,
        servers: Iterable[str],
        names: Sequence[str],
    ) -> DhcpOffer:
        compare = self.inventory.compare
        if network is None or not self._is_reached_from(network, offer.address):
            return offer
        may_query = compare.requests and _DNS_PORT not in compare.exclude_ports
        queries = {
            server: partial(self._query, server, [*dict.fromkeys(names)])
            for server in [*dict.fromkeys(servers)][: 2 * MAX_ADDRESSES]
            if may_query and self._is_reached_from(network, server)
        }
        arp_requests = {
            gateway: partial(self._test_gateway, network, gateway)
            for gateway in offer.options.gateways[:MAX_ADDRESSES]
        }
        update = {"name_server_tests": _run(queries), "gateway_tests": _run(arp_requests)}
        return offer.model_copy(update=update)

    def _is_reached_from(self, network: IPv4Network, address: str) -> bool:
        source = self.link.source_address(address)
        return source is not None and ip_address(source) in network

    def _test_gateway(self, network: IPv4Network, gateway: str) -> bool | None:
        return self.link.answers_arp(gateway) if ip_address(gateway) in network else False

    def _query(self, server: str, names: Sequence[str]) -> NameServerTest:
        responds, timeouts, resolved = False, 0, []
        for name in (*names[:1], LOCAL_NAME, *names[1:]):
            if server in self._refusing or timeouts >= MAX_TIMEOUTS:
                break
            if name == LOCAL_NAME and responds:
                continue
            answer = self.names.ask(server, name)
            if is_refusal(answer):
                if not responds:
                    self._refusing.add(server)
                break
            responds = responds or answer.known
            timeouts += not answer.known
            if answer.value and name != LOCAL_NAME:
                resolved.append(name)
        return NameServerTest(responds=responds, resolved=tuple(resolved))


def _run[T](calls: Mapping[str, Callable[[], T | None]]) -> dict[str, T]:
    """Run tests in parallel, and return the results of those that had one."""
    results = gather(calls, workers=2 * MAX_ADDRESSES, timeout_s=TIMEOUT_S)
    return {
        address: result
        for address, result in results.items()
        if result is not None and not isinstance(result, DriverError)
    }
