"""Compare the ports on which the discovered hosts listen with the declared services."""

from collections.abc import Iterator

from blackstart.model.site.hosting import endpoint_of
from blackstart.model.site.inventory import Inventory
from blackstart.model.values.ip_addresses import bracket_ipv6, family
from blackstart.observe.discover.hosts import DiscoveredHost, DiscoveredHosts
from blackstart.observe.discover.services import service_ports


def undeclared_ports(name: str, host: DiscoveredHost, declared: Inventory) -> list[int]:
    """Return the ports of the host ``name`` that no declared service uses."""
    used = set()
    for service in declared.services.values():
        address, port = endpoint_of(service)
        if service.host == name or address in host.addresses:
            used.add(port)
    return [port for port in service_ports(host) if port not in used]


def describe_closed_services(hosts: DiscoveredHosts, declared: Inventory) -> Iterator[str]:
    """Yield a comment for each declared service whose host was read, and lacks its port."""
    machines = declared.nodes | declared.guests
    for name, service in declared.services.items():
        address, port = endpoint_of(service)
        if not family(address) and service.host in machines:
            address = str(machines[service.host].address)
        for host in hosts.found:
            listeners = host.seen.listeners.value
            if listeners is None or address not in host.addresses:
                continue
            if not any(item.port == port and item.address in ("", address) for item in listeners):
                yield f"#   services.{name}: nothing listens on {bracket_ipv6(address)}:{port}"
                break
