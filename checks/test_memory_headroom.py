"""Check that nodes have enough memory for all guests at once, including after a failover.

Reads each node's ``status`` and the guests' configurations from the API, and ZFS's ``arcstats``
over ssh.
"""

import pytest

from blackstart.checking import Unproven, expect, value_of
from blackstart.facts import HypervisorAndBmcFacts, Inventory, ProxmoxFacts, ProxmoxGuest
from blackstart.helpers.clusters import place_guests_by_memory
from blackstart.helpers.guests import (
    guest_next_start_config,
    is_ha_managed,
    memory_range_mib,
    node_facts,
    require_visible_to_token,
)

pytestmark = pytest.mark.check

MIB, GIB = 1 << 20, 1 << 30
RESERVE_SHARE, RESERVE_MIN, RESERVE_MAX = 0.1, GIB // 2, 4 * GIB
"""The memory that a hypervisor reserves for itself: a tenth, but between 0.5 and 4 GiB.

Without a reserve, the kernel kills a guest when memory runs out.
"""


@pytest.mark.claim(severity="critical", breaks="boot", incident="2025-07-29-maas-killed")
def test_guests_fit_their_host(
    hypervisor: str, proxmox: ProxmoxFacts, hypervisor_and_bmc_facts: HypervisorAndBmcFacts
) -> None:
    """The node has enough memory for all guests that start with it, plus the host and the ZFS
    cache.

    Notes: A virtual machine counts with its ballooning minimum, a container with its current usage,
    and ZFS with its minimum cache size (unproven without ssh). The host reserves a tenth, between
    0.5 and 4 GiB. KSM savings do not count, because pages must be merged again after a boot. Not
    checked: huge pages, because fragmentation shows only when a guest starts.
    """
    starting = [
        row for row in _guests_on_node(proxmox, hypervisor) if _starts_with_node(proxmox, row)
    ]
    memory = node_facts(proxmox, hypervisor).memory
    room = _memory_available_for_guests(proxmox, hypervisor_and_bmc_facts, hypervisor)
    needed = sum(_minimum_memory_bytes(proxmox, row) for row in starting)
    merged = value_of(memory).merged
    expect(
        needed <= room,
        f"the guests that start with {hypervisor} ({len(starting)} in total) need "
        f"{_format_gib(needed)} of memory, but only {_format_gib(room)} is available"
        + (
            f" (KSM saves {_format_gib(merged)} now, but nothing right after a boot)"
            if merged
            else ""
        ),
        evidence=(memory.source, proxmox.guests.source),
        fix="give the guests less memory, or move a guest to another node",
    )
    require_visible_to_token(proxmox, "/vms")


@pytest.mark.claim(severity="warning", breaks="redundancy", incident="2025-07-29-maas-killed")
def test_guests_of_a_lost_node_fit_elsewhere(
    hypervisor: str,
    proxmox: ProxmoxFacts,
    hypervisor_and_bmc_facts: HypervisorAndBmcFacts,
    inventory: Inventory,
) -> None:
    """The remaining nodes have memory for the guests that fail over when this node is lost.

    Notes: Not checked: affinity rules.
    """
    moving = [row for row in _guests_on_node(proxmox, hypervisor) if is_ha_managed(proxmox, row)]
    if not moving:
        pytest.skip(
            f"high availability manages no guest on {hypervisor} "
            f"({proxmox.high_availability.source})"
        )
    others = [node for node in value_of(proxmox.online) if node != hypervisor]
    left = {
        node: _memory_available_for_guests(proxmox, hypervisor_and_bmc_facts, node)
        - sum(
            _minimum_memory_bytes(proxmox, row)
            for row in _guests_on_node(proxmox, node)
            if row.running or _starts_with_node(proxmox, row)
        )
        for node in others
    }
    sizes = {row.path: _minimum_memory_bytes(proxmox, row) for row in moving}
    unplaced = [
        f"{path} ({_format_gib(sizes[path])})" for path, *_ in place_guests_by_memory(sizes, left)
    ]
    names = {(guest.kind, guest.vmid): name for name, guest in inventory.guests.items()}
    expect(
        not unplaced,
        f"if {hypervisor} is lost, no other node has enough memory for {', '.join(unplaced)}",
        evidence=(proxmox.guests.source, proxmox.high_availability.source),
        fix="add memory to another node, or remove a guest from high availability",
        touches=tuple(names[key] for row in moving if (key := (row.kind, row.vmid)) in names),
    )
    require_visible_to_token(proxmox, "/vms")


def _guests_on_node(proxmox: ProxmoxFacts, node: str) -> list[ProxmoxGuest]:
    rows = value_of(proxmox.guests)
    return [row for row in rows if row.node == node and not row.template]


def _starts_with_node(proxmox: ProxmoxFacts, row: ProxmoxGuest) -> bool:
    """Return whether the guest starts automatically with its node."""
    return guest_next_start_config(proxmox, row).get("onboot") == "1" or is_ha_managed(proxmox, row)


def _minimum_memory_bytes(proxmox: ProxmoxFacts, row: ProxmoxGuest) -> int:
    """Return the minimum memory, in bytes, that a guest needs when its host is short of memory.

    A VM shrinks to its ballooning minimum (qm(1), Memory). A container's setting is only a limit,
    so its current usage counts (pct(1), Memory).
    """
    least = memory_range_mib(row.kind, guest_next_start_config(proxmox, row))[0] * MIB
    if row.kind == "lxc" and row.running and row.used is not None:
        return min(row.used, least)
    return least


def _memory_available_for_guests(
    proxmox: ProxmoxFacts, hypervisor_and_bmc_facts: HypervisorAndBmcFacts, node: str
) -> int:
    """Return the bytes of a node's memory left for guests after its reserve and the ZFS cache."""
    total = value_of(node_facts(proxmox, node).memory).total
    own = min(max(int(total * RESERVE_SHARE), RESERVE_MIN), RESERVE_MAX)
    return total - own - _minimum_zfs_cache_bytes(proxmox, hypervisor_and_bmc_facts, node)


def _minimum_zfs_cache_bytes(
    proxmox: ProxmoxFacts, hypervisor_and_bmc_facts: HypervisorAndBmcFacts, node: str
) -> int:
    """Return the minimum size of the ZFS cache. Raises ``Unproven`` if there is ZFS but no ssh."""
    if (
        node in hypervisor_and_bmc_facts.host_paths_of_guests
        and hypervisor_and_bmc_facts.host_paths_of_guests[node].value is not None
    ):
        return value_of(hypervisor_and_bmc_facts.host_paths_of_guests[node]).arc_least
    pools = node_facts(proxmox, node).zfs_pools
    if value_of(pools):
        raise Unproven(
            f"{node} uses ZFS ({pools.source}), but the size of its cache could not be read"
        )
    return 0


def _format_gib(size: int) -> str:
    return f"{size / GIB:.1f} GiB"
