"""Proposes the ``dns:`` and ``dhcp:`` entries for the servers that MAAS runs."""

from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass, field
from ipaddress import ip_address, ip_network

from blackstart.drivers.base import DnsResolverProtocol
from blackstart.model.network.maas_facts import MaasFacts
from blackstart.model.values.ip_addresses import family
from blackstart.observe.discover.naming import dump_yaml

MOST_NAMES = 20
BUDGET = "5m"
"""The budget for MAAS's DHCP server, which is the last of its daemons to start."""


@dataclass(frozen=True, slots=True)
class DiscoveredMaasDnsDhcp:
    """What MAAS serves at ``address``.

    ``names`` are its lasting A records that its DNS server was seen to resolve. ``interface`` is
    this machine's interface in MAAS's network, if it has one.
    """

    address: str = ""
    names: Mapping[str, tuple[str, ...]] = field(default_factory=dict)
    serves_dhcp: bool = False
    interface: str | None = None


NO_SERVICES = DiscoveredMaasDnsDhcp()


def find_maas_services(
    facts: MaasFacts,
    address: str,
    lookup: DnsResolverProtocol,
    interface_to: Callable[[str], str | None],
) -> DiscoveredMaasDnsDhcp:
    """Find out whether MAAS serves DNS and DHCP at the IPv4 address of its API."""
    subnets = [
        it
        for it in facts.subnets.value or ()
        if family(address) == 4 and ip_address(address) in ip_network(it.cidr)
    ]
    if not subnets:  # a proxy, a tunnel or a name, whose other ports say nothing about MAAS
        return NO_SERVICES
    records: dict[str, set[str]] = {}
    for record in facts.dns_records.value or ():
        if record.rrtype == "A":
            records.setdefault(record.fqdn.rstrip(".").lower(), set()).add(record.value)
    fixed = {address, *(it.ip for it in facts.reservations.value or ())}
    names = {}
    for name in [name for name, addresses in records.items() if addresses <= fixed][:MOST_NAMES]:
        answer = lookup.ask(address, name).value
        if answer is None:
            break
        if {*answer} == records[name]:
            names[name] = answer
    return DiscoveredMaasDnsDhcp(
        address, names, any(it.dhcp_on for it in subnets), interface_to(address)
    )


def render_dhcp_section(
    maas: DiscoveredMaasDnsDhcp, host: str | None, *, is_seen: bool
) -> Iterator[str]:
    """Yield the ``dhcp:`` section, as a comment unless this machine can probe the server.

    ``is_seen`` says that the DHCP server was seen running on ``host``.
    """
    if not maas.serves_dhcp:
        return
    body = {"address": maas.address, "interface": maas.interface or "INTERFACE", "budget": BUDGET}
    text = dump_yaml({"dhcp": {host or "maas": body | ({"host": host} if host else {})}})
    if maas.interface and is_seen:
        yield "# decide: probing DHCP needs permission to bind UDP port 68 (docs/how-to/dhcp.md)."
        yield text
        return
    yield "# decide: MAAS serves DHCP. Uncomment this with the address of its rack controller, and"
    yield "#   the interface of this machine in that network (docs/how-to/dhcp.md)."
    yield from (f"# {line}" for line in text.splitlines())
