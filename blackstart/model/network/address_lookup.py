"""Resolves names to addresses using every source that was read."""

from collections.abc import Iterator, Mapping
from ipaddress import IPv4Address, IPv6Address

from blackstart.model.hosts.boot import HostBootFacts
from blackstart.model.hypervisors.guest_ids import find_declared_guest
from blackstart.model.hypervisors.proxmox_facts import ProxmoxFacts
from blackstart.model.network.address_map import (
    AddressEvidenceKind,
    MachineAddressEntry,
    address_map,
    configured_addresses,
    parse_ip_address,
)
from blackstart.model.site.inventory import Guest, Inventory, Node
from blackstart.model.snapshots.facts import SiteFacts

Address = IPv4Address | IPv6Address


def possible_addresses_of_name(
    name: str, inventory: Inventory, facts: SiteFacts, host_boot_facts: Mapping[str, HostBootFacts]
) -> dict[Address, str]:
    """Return every address that a name or address may resolve to, with the source of each.

    The sources are the ``/etc/hosts`` files in ``host_boot_facts``, the inventory, and the
    answers of DNS servers.
    """
    own = parse_ip_address(name)
    if own is not None:
        return {own: "a literal address"}
    wanted = _short_host_name(name, inventory)
    found: dict[Address, str] = {}
    for text, source in _addresses_of_name(wanted, inventory, facts, host_boot_facts):
        meant = parse_ip_address(text)
        if meant is not None:
            found.setdefault(meant, source)
    return found


def _addresses_of_name(
    wanted: str, inventory: Inventory, facts: SiteFacts, boots: Mapping[str, HostBootFacts]
) -> Iterator[tuple[str, str]]:
    """Yield each address that any source gives for a short name, with that source."""
    for host, boot in boots.items():
        for line in boot.hosts_file.value or ():
            if wanted in {_short_host_name(it, inventory) for it in line.names}:
                yield line.address, f"ssh {host}: {line.where}"
    machines: dict[str, Mapping[str, Node | Guest]] = {
        "nodes": inventory.nodes,
        "guests": inventory.guests,
    }
    for kind, declared in machines.items():
        for key, item in declared.items():
            names = item.names if isinstance(item, Guest) else ()
            if wanted in {key, *(_short_host_name(it, inventory) for it in names)}:
                yield str(item.address), f"inventory: {kind}.{key}"
    for fqdn, known in (inventory.dns.names if inventory.dns else {}).items():
        if _short_host_name(fqdn, inventory) == wanted:
            yield from ((str(it), f"inventory: dns.names.{fqdn}") for it in known.addresses)
    for asked, answer in facts.dns_answers.items():
        if _short_host_name(asked.partition("/")[2], inventory) == wanted:
            yield from ((text, answer.source) for text in answer.value or ())


def _short_host_name(name: str, inventory: Inventory) -> str:
    return name.rstrip(".").lower().removesuffix(f".{inventory.domain}")


def cluster_address_owners(
    inventory: Inventory, facts: SiteFacts, proxmox: ProxmoxFacts
) -> Mapping[Address, tuple[str, ...]]:
    """Map each known address to the cluster nodes and guests that have it."""
    votes = proxmox.votes.value
    entries = [
        MachineAddressEntry(link, member, AddressEvidenceKind.REPORTED)
        for member, links in (votes.links if votes else {}).items()
        for link in links
    ]
    for row in proxmox.guests.value or ():  # these include the guests that are off
        plan = proxmox.next_start_configs.get(row.path)
        config = (plan.config.value if plan else None) or {}
        name = find_declared_guest(inventory, row.node, row.vmid) or row.path
        addresses = configured_addresses("lxc" if row.kind == "lxc" else "qemu", config)
        entries += (
            MachineAddressEntry(address, name, AddressEvidenceKind.CONFIGURED)
            for address in addresses
        )
    machines = address_map(inventory, facts).extended(entries)
    outside = inventory.nodes.keys() - (votes.nodes if votes else ())
    owners = {
        address: tuple(
            name for name in machines.owners(str(address)) if machines.node_of(name) not in outside
        )
        for address in machines.addresses
        if not address.is_loopback
    }
    return {address: names for address, names in owners.items() if names}
