"""Tell a node that has booted with another address from one that has not booted.

The drill names the node's new address if it finds a new lease. The fault stays open until the node
responds at its declared address.
"""

from collections.abc import Iterator
from dataclasses import dataclass, replace

from blackstart.drills.faults.base import FaultConfirmation, FaultPlan, FinalFaultConfirmation
from blackstart.drivers.base import SiteDrivers
from blackstart.errors import DriverError
from blackstart.model.network.moved_nodes import (
    MovedNode,
    NodeAddressBaseline,
    address_baseline,
    find_moved_node,
    has_readable_dhcp_server,
)
from blackstart.runtime.invocation import blackstart_command
lazy from blackstart.model.network.address_reservations import reservation_fix

BASELINES = "node_addresses"
"""The key in ``FaultPlan.state_before`` of each rebooted node's ``NodeAddressBaseline``."""


@dataclass(frozen=True, slots=True)
class MovedNodeReport:
    """A node at another address, and the MAAS commands that reserve its declared one, if any."""

    node: MovedNode
    fix: str

    @property
    def next_step(self) -> str:
        """The instruction that lets the fault be closed."""
        node = self.node
        return (
            f"reserve {node.declared} for {node.mac or node.name} and reboot {node.name}, or "
            f"declare its new address; then run: {blackstart_command('recover')}"
        )


def with_address_baselines(site: SiteDrivers, plan: FaultPlan) -> FaultPlan:
    """Add the addresses of the nodes that go down to a plan, if DHCP leases can be read."""
    if not has_readable_dhcp_server(site.inventory):
        return plan
    now = site.clock.wall()
    baselines = {
        node: address_baseline(site.inventory, node, now).model_dump(mode="json")
        for node in plan.nodes_down
    }
    return replace(plan, state_before={**plan.state_before, BASELINES: baselines})


def find_moved_nodes(site: SiteDrivers, plan: FaultPlan) -> Iterator[MovedNodeReport]:
    """Read the site, and yield the plan's silent nodes that have leased another address."""
    inventory, baselines = site.inventory, plan.state_before.get(BASELINES, {})
    names = [name for name in baselines if name in inventory.nodes]
    if not names:
        return
    try:
        facts = site.facts()
    except DriverError:
        return
    for name in names:
        baseline = NodeAddressBaseline.model_validate(baselines[name])
        if node := find_moved_node(inventory, facts, name, baseline):
            yield MovedNodeReport(node, reservation_fix(inventory, facts, name, node.mac))


def describe_moved_nodes(site: SiteDrivers, plan: FaultPlan) -> dict[str, str]:
    """Describe each of the plan's nodes that is at another address, with its next step."""
    return {
        report.node.name: f"{report.node}; {report.next_step}"
        for report in find_moved_nodes(site, plan)
    }


def explain_moved_target(
    site: SiteDrivers, plan: FaultPlan, proof: FaultConfirmation
) -> FaultConfirmation:
    """Replace the detail of a negative confirmation if the plan's target is at another address."""
    moved = {} if proof.holds else describe_moved_nodes(site, plan)
    if plan.target in moved and type(proof) is FaultConfirmation:  # another wait cannot help
        return FinalFaultConfirmation(False, moved[plan.target])
    return replace(proof, detail=moved.get(plan.target, proof.detail))
