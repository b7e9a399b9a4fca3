"""The ``reservations-kept`` invariant: DHCP would still give every client its fixed address.

A client keeps a lost address until its lease ends, which may be long after the drill. This compares
the server's side, so it also covers clients that are undeclared or did not renew.
"""

from collections.abc import Mapping
from dataclasses import dataclass

from blackstart.drills.invariants.base import DrillEvidence
from blackstart.drills.invariants.findings import PerTargetInvariant, TargetFindingCollector
from blackstart.model.network.address_rows import non_maas_dhcp_servers
from blackstart.model.network.dhcp_assignments import fixed_addresses, lost_addresses
from blackstart.model.site.inventory import Inventory
from blackstart.model.snapshots.differences import tolerated_paths


@dataclass(frozen=True, slots=True)
class DhcpReservationInvariant(PerTargetInvariant[str]):
    """Checks the fixed addresses of every DHCP server whose files blackstart reads."""

    name: str = "reservations-kept"
    kind = "DHCP server on a host with a login"

    def targets(self, inventory: Inventory) -> Mapping[str, str]:
        """Return each host of a DHCP server, with the place where its reservations belong."""
        places = dict.fromkeys(non_maas_dhcp_servers(inventory), "the server's configuration")
        if inventory.maas is not None and inventory.maas.host is not None:
            places[inventory.maas.host] = "MAAS, which rewrites dhcpd's files when it starts"
        return {host: it for host, it in places.items() if inventory.ssh_of(host) is not None}

    def examine(
        self, findings: TargetFindingCollector, evidence: DrillEvidence, host: str, place: str
    ) -> str:
        """Report each client that would no longer get its address from this host."""
        inventory, before, after = evidence.inventory, evidence.before, evidence.after
        was, now = (
            fixed_addresses(it.dhcp[host]) if host in it.dhcp else None for it in (before, after)
        )
        clients = findings.before(was, f"the DHCP reservations on {host}")
        findings.after(now, f"the DHCP reservations on {host}")
        names = {str(it.address): name for name, it in (inventory.nodes | inventory.guests).items()}
        tolerated, paths = 0, tolerated_paths(inventory, before, after)
        for loss in lost_addresses(before, after, host):
            if f"dhcp/{host}/addresses/{loss.client}" in paths:
                tolerated += 1
                continue
            name = names.get(loss.lost[0], "")
            findings.failed(f"{loss.describe(name)}; reserve the address in {place}")
        kept = f"clients that would get the same fixed address: {len(clients or ()) - tolerated}"
        return f"{kept}; tolerated losses: {tolerated}" if tolerated else kept


def reservations_kept() -> DhcpReservationInvariant:
    """Require that DHCP would give every client the same fixed address as before the fault."""
    return DhcpReservationInvariant()
