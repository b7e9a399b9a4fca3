"""The settings that a DHCP server offers to a new client, and whether they work."""

from collections.abc import Iterable
from ipaddress import IPv4Network

from pydantic import Field

from blackstart.model.values.observed import Record

DEFAULT_ROUTE = "0.0.0.0/0"
ON_LINK = "0.0.0.0"  # noqa: S104 - the gateway of a route without one (RFC 3442)
PUBLIC_NAME = "example.com"
"""The name that shows whether a name server resolves names on the internet."""


class DhcpOfferOptions(Record):
    """The options of an offer that decide whether a client can use the network.

    Attributes:
        search_domains: The search list (option 119), or else the domain name (option 15).
        routes: The gateway of each classless static route (option 121), by destination.
    """

    name_servers: tuple[str, ...] = ()
    routers: tuple[str, ...] = ()
    mask: str = ""
    search_domains: tuple[str, ...] = ()
    routes: dict[str, str] = Field(default_factory=dict)

    @property
    def default_gateways(self) -> tuple[str, ...]:
        """The gateways that a client uses; static routes replace the routers (RFC 3442)."""
        if not self.routes:
            return self.routers
        return (self.routes[DEFAULT_ROUTE],) if DEFAULT_ROUTE in self.routes else ()

    @property
    def gateways(self) -> tuple[str, ...]:
        """The gateways of all routes."""
        addresses = dict.fromkeys((*self.default_gateways, *self.routes.values()))
        return tuple(address for address in addresses if address != ON_LINK)


class NameServerTest(Record):
    """Whether a name server accepted a query, and the names for which it returned an address."""

    responds: bool
    resolved: tuple[str, ...] = ()


class DhcpOffer(Record):
    """One server's offer, with tests of its name servers and gateways.

    An address has no test if this computer does not reach it from the clients' network.

    Attributes:
        gateway_tests: Whether each gateway answers ARP requests.
    """

    server: str
    address: str
    lease_s: int
    options: DhcpOfferOptions = DhcpOfferOptions()
    name_server_tests: dict[str, NameServerTest] = Field(default_factory=dict)
    gateway_tests: dict[str, bool] = Field(default_factory=dict)

    @property
    def network(self) -> IPv4Network | None:
        """The clients' network, or ``None`` without a valid subnet mask."""
        try:
            return IPv4Network(f"{self.address}/{self.options.mask}", strict=False)
        except ValueError:
            return None

    @property
    def resolved_names(self) -> tuple[str, ...]:
        """The names that a client resolves. It uses the first name server that works."""
        return next(filter(None, map(self._resolved_by, self.options.name_servers)), ())

    @property
    def has_only_silent_name_servers(self) -> bool:
        """Whether it has name servers, and each of them was queried and did not respond."""
        servers = self.options.name_servers
        return 0 < len(servers) == len(self.silent_name_servers(servers))

    def silent_name_servers(self, addresses: Iterable[str]) -> list[str]:
        """Return those of the name servers that were queried and did not respond."""
        tests = self.name_server_tests
        return [server for server in addresses if server in tests and not tests[server].responds]

    def _resolved_by(self, server: str) -> tuple[str, ...]:
        test = self.name_server_tests.get(server)
        return test.resolved if test else ()
