"""What a plan knows about a host that loses the internet."""

from collections.abc import Iterable
from ipaddress import ip_address, ip_network

from blackstart.model.values.observed import Record

ALWAYS_LOCAL = (
    *("10.0.0.0/8", "172.16.0.0/12", "192.168.0.0/16", "fc00::/7"),
    *("127.0.0.0/8", "::1/128", "169.254.0.0/16", "fe80::/10"),
    *("224.0.0.0/4", "ff00::/8", "255.255.255.255/32"),
    *("0.0.0.0/32", "::/128"),  # the source of a DHCP client that has no address yet
    "100.100.100.100/32",  # Tailscale's resolver, which runs on the host itself
)
"""The networks of every site. ``ipaddress`` calls many more private, such as 203.0.113.0/24."""


class InternetCut(Record):
    """The extent of a cut.

    Attributes:
        networks: The networks that stay reachable.
        tunnels: The target's interfaces that carry their traffic over the internet.
        login_problem: Why the cut would end blackstart's own login, if it would.
        remote_mounts: The mount points whose server may be outside the site.
        remote_writes: A description of each file that is open for writing on those.
        uncut_containers: The containers whose packets bypass the host's firewall.
    """

    networks: tuple[str, ...] = ALWAYS_LOCAL
    tunnels: tuple[str, ...] = ()
    login_problem: str = ""
    remote_mounts: tuple[str, ...] = ()
    remote_writes: tuple[str, ...] = ()
    uncut_containers: tuple[str, ...] = ()

    def sparing(self, networks: Iterable[str]) -> InternetCut:
        """Return this cut with further reachable networks or addresses."""
        spared = dict.fromkeys((*self.networks, *(str(ip_network(text)) for text in networks)))
        return self.model_copy(update={"networks": tuple(spared)})

    def allows(self, address: str) -> bool:
        """Return whether the cut lets packets to an IP address pass."""
        parsed = ip_address(address.partition("%")[0])
        parsed = getattr(parsed, "ipv4_mapped", None) or parsed
        return any(parsed in ip_network(network) for network in self.networks)
