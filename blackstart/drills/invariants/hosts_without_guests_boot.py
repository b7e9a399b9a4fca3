"""The ``hosts-return`` invariant: every plain host finishes booting within its boot budget.

A hypervisor is checked through its guests and a NAS through its mounts. A plain host has neither,
so it needs a check of its own.
"""

from collections.abc import Mapping
from dataclasses import dataclass

from blackstart.drills.invariants.base import DrillEvidence
from blackstart.drills.invariants.findings import PerTargetInvariant, TargetFindingCollector
from blackstart.drills.invariants.recovering import check_recovery_budget, describe_slowest_recovery
from blackstart.linux.systemd import NO_SYSTEMD
from blackstart.model.outages.subjects import subject
from blackstart.model.site.inventory import Inventory, Node

UP = frozenset({"running", "degraded", NO_SYSTEMD})
"""The systemd states that mean the boot has finished. A failed unit is reported as a change."""


def plain_hosts(inventory: Inventory) -> dict[str, Node]:
    """Return the nodes that have no running declared guest and serve no declared mount."""
    judged = {guest.node for guest in inventory.guests.values() if guest.running}
    judged |= {mount.server for mount in inventory.mounts.values()}
    return {name: node for name, node in inventory.nodes.items() if name not in judged}


@dataclass(frozen=True, slots=True)
class HostsBootInvariant(PerTargetInvariant[Node]):
    """Checks that every host without guests or exports boots again within its budget."""

    name: str = "hosts-return"
    kind = "host without guests or exports"

    def targets(self, inventory: Inventory) -> Mapping[str, Node]:
        """Return the nodes without guests or exports."""
        return plain_hosts(inventory)

    def examine(
        self, findings: TargetFindingCollector, evidence: DrillEvidence, name: str, node: Node
    ) -> str:
        """Check the host's probe against its boot budget, and that systemd finished booting."""
        if evidence.inventory.ssh_of(name) is not None:
            facts = evidence.after.hosts.get(name)
            state = findings.after(
                facts.system_state if facts else None, f"the systemd state of {name}"
            )
            if state is not None and state not in UP:
                findings.failed(f"{name} has not finished booting: systemd reports {state}")
        seen = check_recovery_budget(findings, evidence, subject("node", name), node.boot_budget)
        return describe_slowest_recovery(seen)


def hosts_without_guests_boot() -> HostsBootInvariant:
    """Require that every host without declared guests is back within its boot budget."""
    return HostsBootInvariant()
