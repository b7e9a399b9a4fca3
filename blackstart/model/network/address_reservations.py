"""Choose the MAAS commands that make a machine's address or a DNS name last.

MAAS writes each reservation to ``dhcpd.conf`` before it adds the entry to the running dhcpd, so the
entry survives a restart although it also appears in the lease file.
"""

from collections.abc import Mapping, Sequence
from ipaddress import ip_address, ip_network

from blackstart.model.network.dhcp_facts import DhcpAddressRange
from blackstart.model.network.maas_facts import MaasFacts, MaasSubnet
from blackstart.model.network.node_nics import node_nic
from blackstart.model.repairs import maas as repairs
from blackstart.model.results.fixes import Fix, chain, join_fixes
from blackstart.model.site.census import is_undeclared
from blackstart.model.site.inventory import Inventory
from blackstart.model.snapshots.facts import SiteFacts
from blackstart.model.values.text import join_first

_WITHOUT_RESERVED_IPS = ("3.4", "3.5")
_MAX_LISTED = 3


def reservation_fix(inventory: Inventory, facts: SiteFacts, name: str, mac: str) -> str:
    """Return the commands that reserve a machine's declared address for its MAC address.

    The result is empty if MAAS would reject them, or if the facts do not show that it would not.
    """
    maas = facts.maas
    address = str((inventory.nodes.get(name) or inventory.guests[name]).address)
    if inventory.maas is None or maas is None or not mac or not _is_free(maas, address, mac):
        return ""
    subnet = _subnet_of(maas, address)
    fix = _reserve(inventory, maas, name, mac, subnet, address) if subnet else None
    if fix is None:
        return ""
    if at_risk := _other_dynamic_addresses(inventory, facts, mac):
        fix = fix.with_note(
            "MAAS may then restart dhcpd, which drops the dynamic host entries of "
            f"{join_first(at_risk, _MAX_LISTED)}, so reserve those too"
        )
    return _on_maas_host(inventory, fix)


def _reserve(  # noqa: PLR0913, PLR0917
    inventory: Inventory, maas: MaasFacts, name: str, mac: str, subnet: MaasSubnet, address: str
) -> Fix | None:
    if maas.nodes.value is None:
        return None
    for machine in maas.nodes.value:
        interface = next((nic.name for nic in machine.interfaces if nic.mac == mac), None)
        if interface is None:
            continue
        if machine.kind == "device":
            return repairs.link_address(machine.system_id, interface, subnet.id, address)
        # MAAS refuses to change the links of a deployed machine.
        version = maas.version.value
        if version is None or version.series in _WITHOUT_RESERVED_IPS:
            return None
        return repairs.create_reserved_ip(mac, subnet.id, address)
    if _is_hostname_taken(maas, name, address):
        return None
    return repairs.create_device(name, _domain_of(inventory, maas, name), mac, subnet.id, address)


def _is_free(maas: MaasFacts, address: str, mac: str) -> bool:
    """Return whether the address is outside the dynamic ranges, and neither has a reservation."""
    reservations = maas.reservations.value
    return (
        reservations is not None
        and not any(held.ip == address or held.mac == mac for held in reservations)
        and maas.dynamic_ranges.known
        and not _is_dynamic(maas, address)
    )


def _is_dynamic(maas: MaasFacts, address: str) -> bool:
    pools = maas.dynamic_ranges.value or ()
    return any(address in DhcpAddressRange(first=pool.first, last=pool.last) for pool in pools)


def _subnet_of(maas: MaasFacts, address: str) -> MaasSubnet | None:
    """Return the smallest subnet that contains an address, preferring one with DHCP."""
    subnets = maas.subnets.value or ()
    return max(
        (subnet for subnet in subnets if ip_address(address) in ip_network(subnet.cidr)),
        key=lambda subnet: (subnet.dhcp_on, ip_network(subnet.cidr).prefixlen),
        default=None,
    )


def _is_hostname_taken(maas: MaasFacts, name: str, address: str) -> bool:
    """Return whether a new device would clash with a machine, or add an address to a DNS name."""
    if any(machine.hostname == name for machine in maas.nodes.value or ()):
        return True
    return maas.dns_records.value is None or any(
        record.fqdn.lower().startswith(f"{name}.")
        and record.rrtype in ("A", "CNAME")
        and record.value != address
        and not _is_dynamic(maas, record.value)
        for record in maas.dns_records.value
    )


def _domain_of(inventory: Inventory, maas: MaasFacts, name: str) -> str:
    """Return the MAAS domain that a machine's name belongs in; empty for MAAS's default."""
    domains = maas.is_authoritative_by_domain.value or {}
    declared = inventory.dns.names if inventory.dns is not None else {}
    candidates = [domain for domain in domains if f"{name}.{domain}" in declared]
    return next(iter(candidates), inventory.domain if inventory.domain in domains else "")


def _other_dynamic_addresses(inventory: Inventory, facts: SiteFacts, mac: str) -> list[str]:
    """Return the addresses of other clients that only a dynamic host entry holds."""
    server = facts.dhcp.get(inventory.maas.host or "") if inventory.maas is not None else None
    if server is None:
        return []
    lasting = {mac, *(entry.mac for entry in server.configured_host_entries.value or ())}
    return [
        address
        for entry in server.lease_file_host_entries.value or ()
        if entry.mac not in lasting and not entry.deleted
        for address in entry.addresses
    ]


def _on_maas_host(inventory: Inventory, fix: Fix) -> Fix:
    host = inventory.maas.host if inventory.maas is not None else None
    return fix.on(host) if host else fix


def add_maas_names_fix(
    inventory: Inventory, facts: SiteFacts, names: Mapping[str, Sequence[str]]
) -> str:
    """Return the fix that makes MAAS keep these DNS names with their addresses.

    A machine's address is first reserved for its MAC address, which also gives a new device its
    name. A name for which no command is safe gets an instruction.
    """
    return join_fixes(
        _add_name(inventory, facts, fqdn, addresses)
        or Fix.advice(
            f"in MAAS, add a DNS record for {fqdn} with {' '.join(addresses)}, after reserving "
            "each address of a machine for its MAC address"
        )
        for fqdn, addresses in names.items()
    )


def _add_name(
    inventory: Inventory, facts: SiteFacts, fqdn: str, addresses: Sequence[str]
) -> Fix | None:
    maas = facts.maas
    if maas is None or maas.reservations.value is None:
        return None
    if any(record.fqdn.rstrip(".").lower() == fqdn for record in maas.dns_records.value or ()):
        return None
    record = _on_maas_host(inventory, repairs.create_dns_record(fqdn, addresses))
    if {*addresses} <= {held.ip for held in maas.reservations.value}:
        return record
    name, mac = _machine_at(inventory, facts, addresses[0]) if len(addresses) == 1 else ("", "")
    reserve = reservation_fix(inventory, facts, name, mac) if name else ""
    if not isinstance(reserve, Fix) or repairs.CREATE_RESERVED_IP.name in reserve.data.kinds:
        return None
    is_new_device = repairs.CREATE_DEVICE.name in reserve.data.kinds
    device_names = [f"{name}.{_domain_of(inventory, maas, name)}"] if is_new_device else []
    device_names += (
        machine.fqdn.lower()
        for machine in maas.nodes.value or ()
        if any(nic.mac == mac for nic in machine.interfaces)
    )
    return reserve if fqdn in device_names else chain(reserve, record)


def _machine_at(inventory: Inventory, facts: SiteFacts, address: str) -> tuple[str, str]:
    """Return the name and MAC address of the machine that is declared at an address, if any."""
    for name, guest in inventory.guests.items():
        if str(guest.address) == address and not is_undeclared(guest):
            return name, guest.mac
    for name, node in inventory.nodes.items():
        if str(node.address) == address:
            return name, node_nic(inventory, name, facts).mac
    return "", ""
