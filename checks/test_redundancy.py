"""Check that redundant guests share no single point of failure (docs/how-to/forecast.md)."""

import pytest

from blackstart.checking import Unproven, expect, value_of
from blackstart.facts import BootGraph, Cluster, Inventory
from blackstart.helpers.boot import require_graph_parts_known, shared_failure_domains
from blackstart.helpers.clusters import declared_guest_clusters
from blackstart.helpers.guests import has_queryable_hypervisor, hypervisor_of

pytestmark = pytest.mark.check


@pytest.mark.claim(
    severity="warning", breaks="redundancy", incident="2026-04-13-nas-mounts-after-power-loss"
)
def test_group_survives_any_one_loss(
    redundancy_group: str, boot_graph: BootGraph, inventory: Inventory
) -> None:
    """Redundant guests do not share a host, a storage, a NAS or a DNS server.

    Notes: Uses the guests' current placement, not affinity rules. Not checked: network switches.
    """
    group = _require_group_of_guests(redundancy_group, inventory, boot_graph)
    (found,) = shared_failure_domains(boot_graph, {redundancy_group: group})
    one_is_left = all(len(item.takes) < len(group.hosts) for item in found.domains)
    if redundancy_group == "k3s" and found.domains and one_is_left and boot_graph.etcd is not None:
        value_of(boot_graph.etcd)  # without etcd, one remaining server would be enough
    lines = [
        line
        for item in found.domains
        for link in boot_graph.links
        if link.before == item.part
        for line in link.evidence
    ]
    expect(
        not found.domains,
        f"group {redundancy_group} has a single point of failure: it needs {group.needed} of "
        f"{len(group.hosts)} members; "
        + "; ".join(
            f"without {item.part} it loses {', '.join(item.takes)}" for item in found.domains
        ),
        evidence=tuple(dict.fromkeys(lines)),
        fix="move one guest of the group so that it does not share that dependency: "
        f"{hypervisor_of(inventory, inventory.guests[group.hosts[0]].node).elsewhere}, another "
        "server",
        touches=(*group.hosts, *(item.part.partition("/")[2] for item in found.domains)),
    )
    if not all(has_queryable_hypervisor(inventory, member) for member in group.hosts):
        pytest.skip(
            f"the redundant guests {', '.join(group.hosts)} share no host, and their "
            "storage is unknown because the "
            "inventory does not declare Proxmox VE"
        )
    if not found.starts:
        raise Unproven(
            f"too few of the redundant guests {', '.join(group.hosts)} would start at "
            "all, even without a failure"
        )
    require_graph_parts_known(
        boot_graph, frozenset().union(*(boot_graph.behind(it) for it in found.members))
    )


def _require_group_of_guests(name: str, inventory: Inventory, graph: BootGraph) -> Cluster:
    """Return the named redundancy group. Raises ``Unproven`` if a member is not a guest."""
    group = declared_guest_clusters(inventory, graph.etcd)[name]
    undeclared = [member for member in group.hosts if member not in inventory.guests]
    if undeclared:
        raise Unproven(
            f"cannot tell where member {', '.join(undeclared)} of group {name} runs; list the "
            "guest that it runs on in "
            "the inventory instead"
        )
    return group
