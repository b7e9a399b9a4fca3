"""Plan the DHCP leases of restored copies, which cannot reach the site's DHCP server."""

import re
from contextlib import suppress
from ipaddress import ip_address, ip_interface

from blackstart.copies.rehearsal.model import RestoreBatch, RestoredGuestLease, RestorePoint
from blackstart.drivers.base import SiteDrivers
from blackstart.errors import DriverError
from blackstart.linux import resolvers
from blackstart.model.hypervisors.guest_network import nic_address_config, nic_macs
from blackstart.model.site.inventory import Inventory
from blackstart.model.snapshots.facts import SiteFacts
from blackstart.observe.hoststate.reading.guest_reader import QUERY_S

NETWORK_COMMAND = f"ip address; ip -4 route; {resolvers.LIST_SERVERS}"
_BYTE = r"(?:25[0-5]|2[0-4]\d|1\d\d|[1-9]?\d)"
_IPV4 = rf"{_BYTE}(?:\.{_BYTE}){{3}}\b"


def dhcp_server_guests(inventory: Inventory) -> set[str]:
    """Return the guests that run a declared DHCP server."""
    servers = [*inventory.dhcp.values(), *filter(None, [inventory.maas])]
    return {server.host for server in servers if server.host}


def with_leases(batch: RestoreBatch, site: SiteDrivers, facts: SiteFacts) -> RestoreBatch:
    """Return the batch with its leases; none if it restores a DHCP server, which is under test."""
    if dhcp_server_guests(site.inventory) & {copy.point.guest for copy in batch.copies}:
        return batch
    copies = (
        copy.model_copy(update={"leases": _plan_leases(copy.point, site, facts)})
        for copy in batch.copies
    )
    return batch.model_copy(update={"copies": tuple(copies)})


def _plan_leases(
    point: RestorePoint, site: SiteDrivers, facts: SiteFacts
) -> dict[str, RestoredGuestLease]:
    """Return the original's IPv4 settings for each NIC that Proxmox VE does not set statically."""
    guest, original = site.inventory.guests[point.guest], facts.guests.get(point.guest)
    config = (original.config.value if original else None) or {}
    macs = {
        key: mac
        for key, card in point.cards.items()
        for mac in nic_macs({key: card})
        if nic_address_config(guest.kind, config, mac).mode != "static"
    }
    if not macs or guest.address.version != 4:
        return {}
    output = ""
    readers = {**(site.state_readers or {}), **(site.guest_readers or {})}
    with suppress(KeyError, DriverError):
        runner = readers[point.guest].runner
        output = runner.run(point.guest, NETWORK_COMMAND, timeout_s=QUERY_S).stdout
    declared = {guest.mac: str(guest.address)}
    leases = {key: parse_lease(output, mac, declared.get(mac)) for key, mac in macs.items()}
    return {key: lease for key, lease in leases.items() if lease}


def parse_lease(output: str, mac: str, declared: str | None) -> RestoredGuestLease | None:
    """Parse a NIC's lease from ``NETWORK_COMMAND``. A declared address that it lacks gets a /24."""
    links = "".join(link for link in re.split(r"(?m)^\d+: ", output) if f"ether {mac}" in link)
    addresses = re.findall(rf"inet ({_IPV4}/(?:3[0-2]|[12]?\d))\b", links)
    if declared is not None:
        addresses = [address for address in addresses if address.startswith(f"{declared}/")]
        addresses.append(f"{declared}/24")
    if not addresses:
        return None
    network = ip_interface(addresses[0]).network
    routers = re.findall(rf"(?m)^default via ({_IPV4})", output)
    if not links:  # some services do not start without a default route
        routers = [str(network[1])]
    servers = re.findall(rf"(?m)^resolver (?!127\.)({_IPV4})", output)
    return RestoredGuestLease(
        mac=mac,
        address=addresses[0],
        router=next((router for router in routers if ip_address(router) in network), None),
        name_servers=tuple(dict.fromkeys(servers)),
    )
