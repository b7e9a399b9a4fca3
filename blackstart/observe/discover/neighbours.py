"""Find guests without an agent in the hosts' neighbour tables, and the resolvers among them.

Entries expire, so they enter an inventory only as suggestions for the user to confirm.
"""

from dataclasses import replace

from blackstart.model.hosts.survey import SshDiscoveredGuest
from blackstart.model.hypervisors.guest_network import nic_macs
from blackstart.model.hypervisors.proxmox_survey import DiscoveredCluster, DiscoveredGuest
from blackstart.model.network.address_map import MachineAddressIndex, guest_nics, observed_entries
from blackstart.model.network.site_network import GuestNics, HostNetwork
from blackstart.observe.discover.hosts import DiscoveredHosts


def _networks(hosts: DiscoveredHosts) -> dict[str, HostNetwork]:
    return {host.name: host.seen.network.value for host in hosts.found if host.seen.network.value}


def _with_neighbour_addresses[Guest: (DiscoveredGuest, SshDiscoveredGuest)](
    guests: tuple[Guest, ...], hosts: DiscoveredHosts
) -> tuple[Guest, ...]:
    """Add to each guest the IPv4 addresses at which any of the hosts has seen its NICs."""
    macs = [nic_macs(guest.facts.config.value or {}) for guest in guests]
    nics = {mac: GuestNics(macs=(mac,)) for own in macs for mac in own}
    by_mac = MachineAddressIndex(observed_entries(_networks(hosts), nics))
    completed = []
    for guest, own in zip(guests, macs, strict=True):
        outside = dict(guest.outside)
        for mac in own:
            # An IPv6 neighbour usually has a temporary address.
            addresses = sorted(address for address in by_mac.addresses_of(mac) if "." in address)
            if addresses and not outside.get(mac):
                outside[mac] = tuple(addresses)
        completed.append(guest.model_copy(update={"outside": outside}))
    return tuple(completed)


def with_arp_addresses(survey: DiscoveredCluster, hosts: DiscoveredHosts) -> DiscoveredCluster:
    """Add the addresses from the hosts' neighbour tables to a cluster's guests."""
    return survey.model_copy(update={"guests": _with_neighbour_addresses(survey.guests, hosts)})


def hosts_with_arp_addresses(hosts: DiscoveredHosts) -> DiscoveredHosts:
    """Add the addresses from the hosts' neighbour tables to the guests that were read over ssh."""
    found = []
    for host in hosts.found:
        cluster, domains = host.cluster, host.domains
        if cluster is not None and cluster.value is not None:
            cluster = cluster.model_copy(update={"value": with_arp_addresses(cluster.value, hosts)})
        if domains.value:
            guests = _with_neighbour_addresses(domains.value, hosts)
            domains = domains.model_copy(update={"value": guests})
        found.append(replace(host, cluster=cluster, domains=domains))
    return replace(hosts, found=tuple(found))


def resolvers_in_guests(hosts: DiscoveredHosts, cluster: DiscoveredCluster | None) -> list[str]:
    """Return the addresses of the hosts' resolvers that are guests without a login."""
    placed: list[tuple[str, int | None, DiscoveredGuest | SshDiscoveredGuest]] = [
        *((guest.node, guest.vmid, guest) for guest in (cluster.guests if cluster else ())),
        *((host.name, None, guest) for host in hosts.found for guest in host.domains.value or ()),
    ]
    guests = {
        f"{node}/{vmid or guest.name}": guest_nics(guest.kind, guest.facts).model_copy(
            update={"node": node, "vmid": vmid}
        )
        for node, vmid, guest in placed
    }
    networks = _networks(hosts)
    machines = MachineAddressIndex(observed_entries(networks, guests))
    used = {address for network in networks.values() for address in network.resolvers}
    return sorted(
        address for address in used if machines.machine_at(address) in guests and "%" not in address
    )
