"""Turns the guests of a Proxmox VE cluster into inventory entries, or says why it cannot."""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from blackstart.model.hosts.survey import SshDiscoveredGuest
from blackstart.model.hypervisors.guest_address import (
    KnownGuestAddress,
    Reserved,
    UnknownGuestAddress,
    address_of,
    is_agent_disabled,
)
from blackstart.model.hypervisors.guest_network import nic_macs
from blackstart.model.hypervisors.proxmox_survey import DiscoveredCluster, DiscoveredGuest
from blackstart.model.snapshots.facts import GuestFacts
from blackstart.model.values.observed import Observed
from blackstart.observe.discover.hosts import NO_HOSTS, HostInventoryEntries
from blackstart.observe.discover.naming import dump_yaml, guest_names, one_line

OUTSIDE = (
    "no guest agent confirms this address; check that it is static and reachable from "
    "outside its host"
)
_ADDRESS_QUESTION = "  # decide: what is the address of "
_ELSEWHERE = UnknownGuestAddress("its node is left out of the inventory")


@dataclass(frozen=True, slots=True)
class GuestInventoryEntry:
    """A discovered guest, with its name and address in the inventory."""

    name: str
    guest: DiscoveredGuest
    known: KnownGuestAddress


@dataclass(frozen=True, slots=True)
class GuestInventoryEntries:
    """The discovered guests that can be declared, and the reasons why the others cannot."""

    placed: tuple[GuestInventoryEntry, ...]
    left_out: tuple[str, ...]
    proposed: tuple[str, ...] = ()
    """The commented entries of the guests that lack only an address."""


def find_guest_address(
    guest: DiscoveredGuest | SshDiscoveredGuest, reserved: Reserved
) -> KnownGuestAddress | UnknownGuestAddress:
    """Return a guest's address from ``address_of``, or else one that a host has seen it use."""
    known = address_of(guest, reserved)
    if isinstance(known, KnownGuestAddress):
        return known
    for mac in nic_macs(guest.facts.config.value or {}):
        for address in guest.outside.get(mac, ()):
            if not address.lower().startswith(("fe80:", "169.254.")):
                return KnownGuestAddress(address, mac, OUTSIDE)
    return known


def select_cluster_guests(
    survey: DiscoveredCluster, nodes: Mapping[str, str], reserved: Reserved
) -> GuestInventoryEntries:
    """Select and name the guests that are on a declared node and have a known, unique address."""
    placed: list[GuestInventoryEntry] = []
    left_out: list[str] = []
    proposed: list[str] = []
    names = guest_names(survey.guests, set(nodes))
    owners = {address: f"node {name}" for name, address in nodes.items()}
    for guest in survey.guests:
        name = names[guest.vmid]
        known = find_guest_address(guest, reserved) if guest.node in nodes else _ELSEWHERE
        if isinstance(known, KnownGuestAddress):
            other = owners.get(known.address) or owners.get(known.mac)
            if other is None:
                owners |= dict.fromkeys((known.address, known.mac), f"guest {name}")
                placed.append(GuestInventoryEntry(name, guest, known))
                continue
            known = UnknownGuestAddress(
                f"{other} has the same address or MAC: {known.address} ({known.mac})"
            )
        elif guest.node in nodes:
            body = {"vmid": guest.vmid, "kind": guest.kind, "node": guest.node}
            proposed += render_proposed_entry(name, guest.facts, body)
        left_out.append(f"{name} ({guest.kind} {guest.vmid} on {guest.node}): {known.why}")
    return GuestInventoryEntries(tuple(placed), tuple(left_out), tuple(proposed))


def render_guests_section(
    found: GuestInventoryEntries,
    templates: tuple[int, ...],
    hosts: HostInventoryEntries = NO_HOSTS,
    more: Sequence[str] = (),
) -> Iterator[str]:
    """Yield the inventory's ``guests:`` section; ``more`` are the lines of further guests."""
    yield "# decide: which of these guests must recover, and how quickly? `budget:` is the time"
    yield "# allowed from the fault until the guest is healthy again (default: 5 minutes)."
    if found.placed or has_entries(more):
        yield "guests:"
    else:
        yield "# Remove the `{}` when you add a guest."
        yield "guests: {}"
    for item in found.placed:
        yield from _render_guest(item, hosts.guest_entry(item.name, item.known.address))
    yield from more
    for why in found.left_out:
        yield f"  # left out: {one_line(why)}"
    yield from found.proposed
    if templates:
        yield f"  # left out because they are templates: {', '.join(map(str, templates))}"


def has_entries(lines: Iterable[str]) -> bool:
    """Return whether any of these YAML lines is not a comment."""
    return any(not line.lstrip().startswith("#") for line in lines)


def render_hidden_path_comments(seen: Observed[dict[str, str]]) -> Iterator[str]:
    """Yield comments on the paths that the API token cannot see, and how to grant access."""
    if seen.value is None:
        error = one_line(str(seen.error))
        yield f"  # decide: guests may be hidden from the token; its rights were not read: {error}"
    for path, fix in (seen.value or {}).items():
        yield f"  # decide: {one_line(path)} is hidden from the token, so left out. To show it:"
        yield f"  #   {one_line(fix)}"


def _render_guest(item: GuestInventoryEntry, more: Mapping[str, Any]) -> Iterator[str]:
    guest = item.guest
    if guest.name != item.name:
        original = f"is called {one_line(guest.name)}" if one_line(guest.name) else "has no name"
        yield f"  # {item.name} {original} in Proxmox VE."
    if item.known.decide:
        yield f"  # decide: {item.name}'s address: {one_line(item.known.decide)}"
    body: dict[str, Any] = {
        "vmid": guest.vmid,
        "kind": guest.kind,
        "node": guest.node,
        "address": item.known.address,
        "mac": item.known.mac,
    }
    yield from render_guest_entry(item.name, guest.facts, body, more)


def render_guest_entry(
    name: str, facts: GuestFacts, body: Mapping[str, Any], more: Mapping[str, Any]
) -> Iterator[str]:
    """Yield a guest's YAML entry.

    A guest that is off gets ``running: false``, unless it is set to start at boot and so may have
    failed.
    """
    off: dict[str, bool] = {}
    if facts.status.value is None:
        error = one_line(str(facts.status.error))
        yield f"  # decide: could not read whether {name} is running: {error}"
    elif facts.status.value != "running" and facts.onboot.value:
        yield f"  # decide: {name} is off, but starts at boot; if intended, add `running: false`."
    elif facts.status.value != "running":
        yield f"  # decide: {name} was off; if it should be running, remove `running: false`."
        off["running"] = False
    if is_agent_disabled(facts):
        off["agent"] = False
    elif body.get("kind") != "lxc" and (facts.status.value, facts.booted.value) == (
        "running",
        False,
    ):
        yield f"  # decide: {name}'s guest agent is silent; if it has one, remove `agent: false`."
        off["agent"] = False
    yield dump_yaml({name: {**body, **off, **more}}, 2)


def render_proposed_entry(name: str, facts: GuestFacts, body: Mapping[str, Any]) -> Iterator[str]:
    """Yield a commented entry for a guest that should run, but whose address is unknown."""
    macs = nic_macs(facts.config.value or {})
    if not macs or not (facts.status.value == "running" or facts.onboot.value):
        return
    entry = {**body, "address": "ADDRESS", "mac": macs[0]}
    if is_agent_disabled(facts):
        entry["agent"] = False
    yield f"{_ADDRESS_QUESTION}{name}? Its boot is checked without one. To probe"
    yield "  # it or drill it, fill in the address and uncomment this entry."
    for line in dump_yaml({name: entry}).splitlines():
        yield f"  # {line}"


def proposed_guests(inventory_text: str) -> Iterator[str]:
    """Yield the names of the guests that ``render_proposed_entry`` wrote into an inventory."""
    for line in inventory_text.splitlines():
        if line.startswith(_ADDRESS_QUESTION):
            yield line.removeprefix(_ADDRESS_QUESTION).partition("?")[0]
