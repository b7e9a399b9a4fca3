"""Turns the guests of hypervisors that were read over ssh into inventory entries."""

from collections.abc import Collection, Iterator, Mapping
from dataclasses import dataclass
from itertools import chain, count
from typing import Any

from blackstart.model.hosts.survey import SshDiscoveredGuest
from blackstart.model.hypervisors.guest_address import (
    KnownGuestAddress,
    Reserved,
    UnknownGuestAddress,
)
from blackstart.model.hypervisors.guest_tools import HypervisorKind
from blackstart.observe.discover.guests import (
    find_guest_address,
    render_guest_entry,
    render_proposed_entry,
)
from blackstart.observe.discover.hosts import (
    HostInventoryEntries,
    HostInventoryEntry,
    ssh_hypervisors,
)
from blackstart.observe.discover.naming import MOST, one_line, to_host_label


@dataclass(frozen=True, slots=True)
class SshGuestEntry:
    """A guest that was read over ssh, with its name, node and address in the inventory."""

    name: str
    node: str
    seen: SshDiscoveredGuest
    known: KnownGuestAddress
    hypervisor: HypervisorKind


@dataclass(frozen=True, slots=True)
class SshGuestEntries:
    """The guests read over ssh that can be declared, and the reasons why the others cannot."""

    placed: tuple[SshGuestEntry, ...] = ()
    left_out: tuple[str, ...] = ()
    proposed: tuple[str, ...] = ()
    """The commented entries of the guests that lack only an address."""

    @property
    def addresses(self) -> dict[str, str]:
        """The address of each guest, by name."""
        return {item.name: item.known.address for item in self.placed}


def select_ssh_guests(
    found: HostInventoryEntries, others: Mapping[str, str], reserved: Reserved
) -> SshGuestEntries:
    """Choose which guests of ssh-managed hypervisors go into the inventory, and name them.

    A guest needs a known address that no other machine has. ``others`` maps the nodes and guests
    that are already declared to their addresses. A guest that was also read as a host keeps the
    name that it got as a host.
    """
    carriers = [it for it in found.placed if not it.section and ssh_hypervisors(it.host.seen)]
    hosts = [it for it in found.placed if not it.section and it not in carriers]
    owners = {address: name for name, address in others.items()}
    owners |= {it.host.address: it.name for it in carriers}
    taken = {*others, *(it.name for it in found.placed)}
    placed: list[SshGuestEntry] = []
    left_out: list[str] = []
    proposed: list[str] = []
    for carrier in carriers:
        domains, row = carrier.host.domains, ssh_hypervisors(carrier.host.seen)[0]
        one = f"{'an' if row.id_key[0] in 'aeiou' else 'a'} {row.id_key}"
        if domains.value is None:
            left_out.append(f"the guests of {carrier.name} could not be read: {domains.error}")
        for seen in domains.value or ():
            known = find_guest_address(seen, reserved)
            other = owners.get(known.address) if isinstance(known, KnownGuestAddress) else None
            if isinstance(known, UnknownGuestAddress) or other is not None:
                why = (
                    known.why
                    if isinstance(known, UnknownGuestAddress)
                    else f"{other} has the same address"
                )
                left_out.append(f"{one_line(seen.name)} ({one} of {carrier.name}): {why}")
                if isinstance(known, UnknownGuestAddress):
                    name = _unused_guest_name(seen, carrier.name, taken)
                    body = _identifying_keys(name, carrier.name, seen, row)
                    proposed += render_proposed_entry(name, seen.facts, body)
                continue
            name = _host_name_at_address(known.address, hosts) or _unused_guest_name(
                seen, carrier.name, taken
            )
            taken.add(name)
            owners[known.address] = name
            placed.append(SshGuestEntry(name, carrier.name, seen, known, row))
    return SshGuestEntries(tuple(placed), tuple(left_out), tuple(proposed))


def render_ssh_guests(found: SshGuestEntries, hosts: HostInventoryEntries) -> Iterator[str]:
    """Yield the YAML lines below ``guests:`` for these guests."""
    for item in found.placed:
        seen = item.seen
        if item.known.decide:
            yield f"  # decide: {item.name}'s address: {one_line(item.known.decide)}"
        body = _identifying_keys(item.name, item.node, seen, item.hypervisor)
        body |= {"address": item.known.address, "mac": item.known.mac}
        yield from render_guest_entry(
            item.name, seen.facts, body, hosts.guest_entry(item.name, item.known.address)
        )
    for why in found.left_out:
        yield f"  # left out: {one_line(why)}"
    yield from found.proposed


def _identifying_keys(
    name: str, node: str, seen: SshDiscoveredGuest, hypervisor: HypervisorKind
) -> dict[str, Any]:
    body: dict[str, Any] = {} if seen.id == name else {hypervisor.id_key: seen.id}
    if len(hypervisor.tools) > 1:
        body["kind"] = seen.kind
    return {**body, "node": node}


def _host_name_at_address(address: str, hosts: Collection[HostInventoryEntry]) -> str | None:
    """Return the name of the host, if any, that was read over ssh at this guest's address."""
    return next((it.name for it in hosts if address in it.host.addresses), None)


def _unused_guest_name(seen: SshDiscoveredGuest, node: str, taken: Collection[str]) -> str:
    """Return an unused name for a guest: its own, else with its node's name or a number added."""
    plain = to_host_label(seen.name, "vm")
    ends = chain(("", f"-{node}"), (f"-{number}" for number in count(2)))
    offered = (plain[: max(MOST - len(end), 1)].rstrip("-") + end[:MOST] for end in ends)
    return next(name for name in offered if len(name) <= MOST and name not in taken)
