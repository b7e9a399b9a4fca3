"""Every plain host answers again and has ended its boot, within its boot budget (RTO).

A hypervisor is judged by its guests and a NAS by its mounts. Hosts without either have nothing else
that shows whether they came back.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass

from blackstart.invariants.base import Evidence
from blackstart.invariants.findings import Findings, ForEachDeclared
from blackstart.invariants.recovering import summary, within_budget
from blackstart.model.inventory import Inventory, Node
from blackstart.model.subjects import subject

UP = frozenset({"running", "degraded"})
"""States of systemd after a boot (systemctl(1)). A failed unit is judged as a change."""


def plain_hosts(inventory: Inventory) -> dict[str, Node]:
    """The nodes on which no declared guest runs, and from which nothing declared is mounted."""
    judged = {guest.node for guest in inventory.guests.values() if guest.running}
    judged |= {mount.server for mount in inventory.mounts.values()}
    return {name: node for name, node in inventory.nodes.items() if name not in judged}


@dataclass(frozen=True, slots=True)
class HostsReturn(ForEachDeclared[Node]):
    """For every plain host."""

    name: str = "hosts-return"
    kind = "host without guests or exports"

    def targets(self, inventory: Inventory) -> Mapping[str, Node]:
        """The plain hosts."""
        return plain_hosts(inventory)

    def examine(self, findings: Findings, evidence: Evidence, name: str, node: Node) -> str:
        """Its probe counts, and what systemd on it says."""
        if evidence.inventory.ssh_of(name) is not None:
            facts = evidence.after.hosts.get(name)
            state = findings.after(
                facts.system_state if facts else None, f"the systemd state of {name}"
            )
            if state is not None and state not in UP:
                findings.failed(f"{name} has not finished booting: systemd reports {state}")
        seen = within_budget(findings, evidence, subject("node", name), node.boot_budget)
        return summary(seen, node.boot_budget)


def hosts_return() -> HostsReturn:
    """Every host without declared guests is back in its boot budget."""
    return HostsReturn()
