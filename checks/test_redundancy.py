"""Do redundant guests share a single point of failure (docs/boot-graph.md)?"""

from __future__ import annotations

import pytest

from blackstart.checking import expect, value_of
from blackstart.checking.graph import all_seen
from blackstart.errors import Unproven
from blackstart.graph.failures import shared
from blackstart.model.boot_graph import BootGraph
from blackstart.model.guest_ids import hypervisor_of, is_asked_about
from blackstart.model.inventory import Inventory
from blackstart.model.redundancy import Group, groups

pytestmark = pytest.mark.check


@pytest.mark.claim(
    severity="warning", breaks="redundancy", incident="2026-04-13-nas-mounts-after-power-loss"
)
def test_group_survives_any_one_loss(
    redundancy_group: str, boot_graph: BootGraph, inventory: Inventory
) -> None:
    """Redundant guests share no host, no store, no NAS, no name server.

    Notes: Judged by where they are now, not by rules. Switches are not known.
    """
    group = _guests_only(redundancy_group, inventory, boot_graph)
    (found,) = shared(boot_graph, {redundancy_group: group})
    one_is_left = all(len(item.takes) < len(group.members) for item in found.domains)
    if redundancy_group == "k3s" and found.domains and one_is_left and boot_graph.etcd is not None:
        value_of(boot_graph.etcd)  # without etcd that one would do
    lines = [
        line
        for item in found.domains
        for link in boot_graph.links
        if link.before == item.part
        for line in link.evidence
    ]
    expect(
        not found.domains,
        f"{redundancy_group} needs {group.needed} of {len(group.members)}; "
        + "; ".join(
            f"without {item.part} it loses {', '.join(item.takes)}" for item in found.domains
        ),
        evidence=tuple(dict.fromkeys(lines)),
        fix="let one of them rest on something else: "
        f"{hypervisor_of(inventory, inventory.guests[group.members[0]].node).elsewhere}, "
        "another server",
        touches=(*group.members, *(item.part.partition("/")[2] for item in found.domains)),
    )
    if not all(is_asked_about(inventory, member) for member in group.members):
        pytest.skip(
            f"{', '.join(group.members)} share no host; the inventory declares no Proxmox VE that "
            "could say which stores they are on"
        )
    if not found.starts:
        raise Unproven(f"too few of {', '.join(group.members)} would start at all")
    all_seen(boot_graph, frozenset().union(*(boot_graph.behind(it) for it in found.members)))


def _guests_only(name: str, inventory: Inventory, graph: BootGraph) -> Group:
    """The group. Raises ``Unproven`` for a member whose place is unknown."""
    group = groups(inventory, graph.etcd)[name]
    strangers = [member for member in group.members if member not in inventory.guests]
    if strangers:
        raise Unproven(
            f"where {', '.join(strangers)} of {name} runs is not known: name its guest instead"
        )
    return group
