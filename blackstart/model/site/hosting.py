"""Which hosts run a service. A host is a node or a guest.

The inventory says so in two ways: with ``host:`` in an entry that blackstart probes (a DNS server,
a Compose project), and with ``runs:`` on the host, for a service that has no such entry.
"""

from collections.abc import Iterable
from urllib.parse import urlsplit

from blackstart.model.faults.table import kind_of
from blackstart.model.values.ip_addresses import canonical_address
lazy from blackstart.model.site.consent_entry import Consent
lazy from blackstart.model.site.inventory import HostService, Inventory, NameServer, Service


def running_hosts(inventory: Inventory) -> list[str]:
    """Return the nodes, and the guests that are meant to be running."""
    return [*inventory.nodes, *(name for name, it in inventory.guests.items() if it.running)]


def hosts_renewing_after_restart(inventory: Inventory) -> list[str]:
    """Return the running guests that consent to ``lease-renewal``, and the nodes that also set
    ``after_restart``.
    """
    return [
        host
        for host in running_hosts(inventory)
        if (consent := inventory.may_break(host).get("lease-renewal")) is not None
        and (host in inventory.guests or consent.after_restart)
    ]


def has_guests(inventory: Inventory, host: str) -> bool:
    """Return whether a host is a node with a hypervisor API or a declared guest."""
    node = inventory.nodes.get(host)
    return node is not None and (node.api is not None or bool(inventory.guests_of(host)))


def maas_hosts(inventory: Inventory) -> list[str]:
    """Return the hosts that run a region or rack controller of MAAS."""
    return _sorted_names([_main_maas_host(inventory), *_declared_to_run(inventory, "maas")])


def _main_maas_host(inventory: Inventory) -> str | None:
    return inventory.maas.host if inventory.maas is not None else None


def dns_hosts(inventory: Inventory) -> list[str]:
    """Return the hosts that run a DNS server."""
    servers = inventory.dns.servers.values() if inventory.dns else ()
    return _sorted_names([*(it.host for it in servers), *_declared_to_run(inventory, "dns")])


def other_name_servers(inventory: Inventory, host: str) -> dict[str, NameServer]:
    """Return the DNS servers on other hosts, which ``dns_stays_available`` judges."""
    dns = inventory.dns
    servers = dns.servers if dns is not None and dns.names else {}
    return {name: server for name, server in servers.items() if server.host != host}


def dhcp_hosts(inventory: Inventory) -> list[str]:
    """Return the hosts that run a DHCP server, including that of MAAS."""
    named = (server.host for server in inventory.dhcp.values())
    return _sorted_names([*named, _main_maas_host(inventory), *_declared_to_run(inventory, "dhcp")])


def server_addresses(inventory: Inventory, protocol: str, host: str) -> list[str]:
    """Return the addresses of the ``dns`` or ``dhcp`` servers that are declared for a host."""
    name_servers = inventory.dns.servers if inventory.dns else {}
    servers = name_servers if protocol == "dns" else inventory.dhcp
    return [str(server.address) for server in servers.values() if server.host == host]


def compose_hosts(inventory: Inventory) -> list[str]:
    """Return the hosts that run a declared Compose project."""
    return _sorted_names(project.host for project in inventory.compose.values())


def docker_hosts(inventory: Inventory) -> list[str]:
    """Return the hosts that run Docker, with or without a declared Compose project."""
    return _sorted_names([*compose_hosts(inventory), *_declared_to_run(inventory, "docker")])


def nas_hosts(inventory: Inventory) -> list[str]:
    """Return the hosts that have ``role: nas``, or serve a declared mount."""
    hosts = inventory.nodes | inventory.guests
    by_role = (name for name, host in hosts.items() if host.role == "nas")
    return _sorted_names([*by_role, *(mount.server for mount in inventory.mounts.values())])


def nas_hosts_without_mounts(inventory: Inventory) -> list[str]:
    """Return the hosts with ``role: nas`` whose clients a drill must find in their connections."""
    if len(running_hosts(inventory)) < 2:
        return []
    servers = {mount.server for mount in inventory.mounts.values()}
    return [name for name in nas_hosts(inventory) if name not in servers and inventory.ssh_of(name)]


def nas_outage_consents(inventory: Inventory, host: str) -> list[Consent]:
    """Return a host's consents to the faults that make its file servers unavailable."""
    consents = inventory.may_break(host).items()
    return [consent for fault, consent in consents if kind_of(fault).interrupts_shares == "server"]


def consents_for_pods(inventory: Inventory, host: str) -> bool:
    """Return whether a host's consent allows cutting its pods off from their shares."""
    return any(consent.pods for consent in inventory.may_break(host).values())


def _declared_to_run(inventory: Inventory, service: HostService) -> list[str]:
    hosts = inventory.nodes | inventory.guests
    return [name for name, host in hosts.items() if service in host.runs]


def _sorted_names(names: Iterable[str | None]) -> list[str]:
    return sorted({name for name in names if name is not None})


def node_of(inventory: Inventory, machine: str) -> str:
    """Return the node that a guest runs on, and any other name unchanged."""
    return inventory.guests[machine].node if machine in inventory.guests else machine


def endpoint_of(service: Service) -> tuple[str, int]:
    """Return the address or name, and the port, at which a service is probed."""
    url = urlsplit(service.http or f"//{service.tcp}")
    return canonical_address(url.hostname or ""), url.port or (443 if url.scheme == "https" else 80)
