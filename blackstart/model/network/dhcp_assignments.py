"""Derives the fixed address that a DHCP server would give each client, and compares two states.

A host entry may be in the configuration, in the lease file or in both: MAAS writes a new
reservation to ``dhcpd.conf`` and also adds it over OMAPI. Only the resulting address matters.
"""

from collections.abc import Iterable, Iterator
from dataclasses import dataclass

from blackstart.model.network.dhcp_facts import DhcpFacts, DhcpHostEntry
from blackstart.model.snapshots.facts import SiteFacts
from blackstart.model.values.observed import Observed, propagate_unknown

Assignments = dict[str, tuple[str, ...]]
"""The fixed addresses of each client, by its MAC address or else the name of its host entry."""


def _by_client(entries: Iterable[DhcpHostEntry]) -> Assignments:
    found: Assignments = {}
    for entry in entries:
        if entry.addresses and not entry.deleted:
            client = entry.mac or entry.name
            found[client] = tuple(sorted({*found.get(client, ()), *entry.addresses}))
    return found


def fixed_addresses(server: DhcpFacts) -> Observed[Assignments]:
    """Return the addresses that each client would get; the lease file overrides the rest."""
    declared, recorded = server.configured_host_entries.value, server.lease_file_host_entries.value
    if declared is None or recorded is None:
        return propagate_unknown(
            server.configured_host_entries if declared is None else server.lease_file_host_entries
        )
    # Deleting a dynamic entry leaves a configured one of the same name in place.
    deleted = {entry.name for entry in recorded if entry.deleted and not entry.dynamic}
    found = _by_client(entry for entry in declared if entry.name not in deleted)
    for client, addresses in _by_client(recorded).items():
        if not {*addresses} <= {*found.get(client, ())}:
            found[client] = addresses
    return Observed(source=server.configured_host_entries.source, value=found)


@dataclass(frozen=True, slots=True)
class LostDhcpReservation:
    """Addresses that a server no longer gives a client; ``origin`` says what had fixed them."""

    client: str
    lost: tuple[str, ...]
    instead: tuple[str, ...]
    origin: str

    def describe(self, name: str = "", moved_to: str = "") -> str:
        """Explain the loss; ``name`` is the client's name in the inventory, if it has one."""
        who = f"{name} ({self.client})" if name else self.client
        if moved_to:
            lost = ", ".join(self.lost)
            return f"{who} moved from {lost} to {moved_to}, because {self.origin} is gone"
        instead = f"gives it {', '.join(self.instead)}" if self.instead else "reserves none for it"
        return (
            f"{who} loses the address {', '.join(self.lost)} when its lease ends: DHCP now "
            f"{instead}, because {self.origin} is gone"
        )


def lost_addresses(before: SiteFacts, after: SiteFacts, host: str) -> Iterator[LostDhcpReservation]:
    """Yield the fixed addresses that a host's DHCP server lost; none if it is unreadable."""
    if host not in before.dhcp or host not in after.dhcp:
        return
    was, now = (fixed_addresses(it.dhcp[host]).value for it in (before, after))
    if was is None or now is None:
        return
    for client, addresses in was.items():
        kept = now.get(client, ())
        if lost := tuple(it for it in addresses if it not in kept):
            yield LostDhcpReservation(
                client, lost, kept, _origin(before.dhcp[host], client, lost[0])
            )


def _origin(server: DhcpFacts, client: str, address: str) -> str:
    for entry in server.configured_host_entries.value or ():
        if (entry.mac or entry.name) == client and address in entry.addresses:
            place = entry.where(server.configured_host_entries.source)
            return f"its host entry in the configuration ({place})"
    return "its host entry, which was added over OMAPI and existed only in the lease file,"
