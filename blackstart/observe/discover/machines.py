"""Turns the machines in MAAS into nodes and guests, for a site without Proxmox VE."""

from collections import Counter
from collections.abc import Iterable, Iterator, Sequence, Set
from dataclasses import dataclass
from typing import Any

from blackstart.model.network.maas_facts import MaasNode
from blackstart.model.values.ip_addresses import family
from blackstart.model.values.observed import Observed
from blackstart.observe.discover.guests import has_entries
from blackstart.observe.discover.hosts import NO_HOSTS, HostInventoryEntries, leased_address_comment
from blackstart.observe.discover.naming import dump_yaml, one_line, to_host_label
lazy from blackstart.observe.discover.members import DECIDE_BMC

VIRTUAL = frozenset({"virsh", "lxd", "proxmox", "vmware"})
"""MAAS power types of virtual machines."""
LOWEST_VMID = 100


@dataclass(frozen=True, slots=True)
class MaasMachine:
    """A MAAS machine with its address and MAC; ``node`` is the host of a virtual machine."""

    name: str
    address: str
    mac: str | None
    node: str = ""
    decide: str = ""
    is_leased: bool = False


@dataclass(frozen=True, slots=True)
class DiscoveredMaasMachines:
    """The MAAS machines that can be declared as nodes and guests, and why the others cannot."""

    nodes: tuple[MaasMachine, ...]
    guests: tuple[MaasMachine, ...]
    left_out: tuple[str, ...]


def classify_maas_machines(
    machines: Iterable[MaasNode], declared: Set[str] = frozenset()
) -> DiscoveredMaasMachines:
    """Sort MAAS machines into nodes (physical ones) and guests (virtual ones).

    ``declared`` has the MAC and IP addresses of machines that another source has found. Those are
    never reported as left out.
    """
    nodes: dict[str, MaasMachine] = {}
    guests: dict[str, MaasMachine] = {}
    left_out: list[str] = []
    taken: set[str] = set()
    # Physical machines first: guests refer to them.
    for item in sorted(machines, key=_is_virtual):
        name = to_host_label(item.hostname, item.system_id)
        address, mac, others = _choose_address(item)
        why = ""
        if item.kind == "device":
            where = f"at {address}" if address is not None else "without an address"
            why = (
                f"MAAS lists it as a device {where}; declare it as a guest, a node, or a "
                "name in `dns:`"
            )
        elif address is None:
            why = "MAAS has no address for it yet"
        elif name in taken or address in taken:
            why = f"another machine has the same name or the address {address}"
        elif _is_virtual(item) and mac is None:
            why = "its NIC has no MAC address"
        elif _is_virtual(item) and _node_hosting_vm(item, nodes) is None:
            host = item.pod or "its host"
            why = f"a virtual machine at {address} ({mac}), but {host} is not a known node"
        if why or address is None:
            if declared.isdisjoint({address, *(nic.mac for nic in item.interfaces)}):
                left_out.append(f"{name}: {why}")
            continue
        taken |= {name, address}
        decide = (
            f"it also has {others}; declare the address that must stay the same" if others else ""
        )
        is_leased = any(
            link.mode == "dhcp" and link.address == address
            for nic in item.interfaces
            for link in nic.links
        )
        if _is_virtual(item):
            guests[name] = MaasMachine(
                name, address, mac, str(_node_hosting_vm(item, nodes)), decide, is_leased
            )
        else:
            nodes[name] = MaasMachine(name, address, mac, decide=decide, is_leased=is_leased)
    return DiscoveredMaasMachines(tuple(nodes.values()), tuple(guests.values()), tuple(left_out))


def most_common_domain(machines: Iterable[MaasNode]) -> Observed[str]:
    """Return the DNS domain that most MAAS machines are in."""
    domains = Counter(item.fqdn.partition(".")[2] for item in machines)
    domain = next((name for name, _ in domains.most_common(1)), "")
    if "." not in domain:
        return Observed(source="maas", error=f"the machines' domain in MAAS is {domain!r}")
    return Observed(source="maas", value=domain)


def render_maas_machines(
    found: DiscoveredMaasMachines,
    hosts: HostInventoryEntries = NO_HOSTS,
    more: Iterable[str] = (),
    more_guests: Sequence[str] = (),
) -> Iterator[str]:
    """Yield the ``nodes:`` and ``guests:`` sections; ``more`` are the lines of further nodes."""
    yield "# decide: add `role: nas` to each storage server."
    yield DECIDE_BMC
    yield "nodes:"
    for node in found.nodes:
        yield from _address_question_comment(node)
        yield dump_yaml(
            {node.name: {"address": node.address, **hosts.ssh_entry_or_disabled(node.name)}}, 2
        )
    yield from more
    yield ""
    yield "# `vmid` is the guest's id in Proxmox VE; otherwise any unique number from 100 up."
    yield "guests:" if found.guests or has_entries(more_guests) else "guests: {}"
    for vmid, guest in enumerate(found.guests, LOWEST_VMID):
        yield from _address_question_comment(guest)
        body: dict[str, Any] = {"vmid": vmid, "kind": "qemu", "node": guest.node}
        body |= {"address": guest.address, "mac": guest.mac, **hosts.ssh_override_entry(guest.name)}
        yield dump_yaml({guest.name: body}, 2)
    yield from more_guests
    for why in found.left_out:
        yield f"  # left out: {one_line(why)}"


def _address_question_comment(machine: MaasMachine) -> Iterator[str]:
    if machine.decide:
        yield f"  # decide: {machine.name}'s address: {one_line(machine.decide)}"
    if machine.is_leased:
        yield leased_address_comment(machine.name)


def _is_virtual(item: MaasNode) -> bool:
    return item.pod is not None or item.power in VIRTUAL


def _node_hosting_vm(item: MaasNode, nodes: dict[str, MaasMachine]) -> str | None:
    """Return the node that hosts a virtual machine; MAAS names a VM host after its machine."""
    named = to_host_label(item.pod or "", "")
    return named if named in nodes else next(iter(nodes)) if len(nodes) == 1 else None


def _choose_address(item: MaasNode) -> tuple[str | None, str | None, str]:
    """Choose a MAAS machine's address, preferring IPv4.

    Returns that address, its MAC address, and the machine's other addresses of that IP version.
    """
    held = [
        (link.address, card.mac)
        for card in item.interfaces
        for link in card.links
        if link.address is not None
    ]
    held.sort(key=lambda one: family(one[0]) or 0)
    if not held:
        return None, None, ""
    address, mac = held[0]
    others = [other for other, _ in held[1:] if family(other) == family(address)]
    return address, mac, ", ".join(others)
