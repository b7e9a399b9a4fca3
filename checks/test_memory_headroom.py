"""Is there memory for all guests at once, and for those that fail over from a lost node?

Reads each node's ``status`` and the guests' configurations from the API, and ZFS' ``arcstats`` over
ssh.
"""

from __future__ import annotations

import pytest

from blackstart.checking import expect, value_of
from blackstart.checking.guests import config_of, managed, node_facts, shown
from blackstart.errors import Unproven
from blackstart.model.guest_volumes import memory_mib
from blackstart.model.inventory import Inventory
from blackstart.model.proxmox_facts import GuestRow, ProxmoxFacts
from blackstart.model.readiness import Readiness

pytestmark = pytest.mark.check

MIB, GIB = 1 << 20, 1 << 30
OWN_SHARE, OWN_LEAST, OWN_MOST = 0.1, GIB // 2, 4 * GIB
"""What a hypervisor keeps for itself: a tenth, from half a GiB to 4. The host of July 2025 gave 16
of its 16 GiB away, and its kernel killed the guest that served DHCP."""


@pytest.mark.claim(severity="critical", breaks="boot", incident="2025-07-29-maas-killed")
def test_guests_fit_their_host(
    hypervisor: str, proxmox: ProxmoxFacts, readiness: Readiness
) -> None:
    """The node has enough memory for all guests that start with it, plus the host and the ZFS
    cache.

    Notes: A virtual machine counts with its ballooning minimum, a container with its current usage,
    and ZFS with its minimum cache size (unproven without ssh). The host reserves a tenth, between
    0.5 and 4 GiB. KSM savings do not count, because pages must be merged again after a boot. Not
    checked: huge pages, because fragmentation shows only when a guest starts.
    """
    starting = [row for row in _of(proxmox, hypervisor) if _starts(proxmox, row)]
    memory = node_facts(proxmox, hypervisor).memory
    room = _room(proxmox, readiness, hypervisor)
    needed = sum(_least(proxmox, row) for row in starting)
    merged = value_of(memory).merged
    expect(
        needed <= room,
        f"the guests that start with {hypervisor} ({len(starting)}) need {_gib(needed)} of "
        f"memory, but only {_gib(room)} is available"
        + (f" (KSM saves {_gib(merged)} now, but nothing right after a boot)" if merged else ""),
        evidence=(memory.source, proxmox.guests.source),
        fix="give the guests less memory (qm set VMID --memory MIB), or move a guest to another "
        "node",
    )
    shown(proxmox, "/vms")


@pytest.mark.claim(severity="warning", breaks="redundancy", incident="2025-07-29-maas-killed")
def test_guests_of_a_lost_node_fit_elsewhere(
    hypervisor: str, proxmox: ProxmoxFacts, readiness: Readiness, inventory: Inventory
) -> None:
    """The remaining nodes have memory for the guests that fail over when this node is lost.

    Notes: Not checked: affinity rules.
    """
    moving = [row for row in _of(proxmox, hypervisor) if managed(proxmox, row)]
    if not moving:
        pytest.skip(
            f"high availability manages no guest on {hypervisor} "
            f"({proxmox.high_availability.source})"
        )
    others = [node for node in value_of(proxmox.online) if node != hypervisor]
    left = {
        node: _room(proxmox, readiness, node)
        - sum(
            _least(proxmox, row)
            for row in _of(proxmox, node)
            if row.running or _starts(proxmox, row)
        )
        for node in others
    }
    homeless = []
    for row in sorted(moving, key=lambda row: -_least(proxmox, row)):
        best = max(left, key=lambda node: left[node], default=None)
        if best is None or left[best] < _least(proxmox, row):
            homeless.append(f"{row.path} ({_gib(_least(proxmox, row))})")
        else:
            left[best] -= _least(proxmox, row)
    names = {(guest.kind, guest.vmid): name for name, guest in inventory.guests.items()}
    expect(
        not homeless,
        f"if {hypervisor} is lost, no other node has enough memory for {', '.join(homeless)}",
        evidence=(proxmox.guests.source, proxmox.high_availability.source),
        fix="add memory to another node, or remove a guest from high availability",
        touches=tuple(names[key] for row in moving if (key := (row.kind, row.vmid)) in names),
    )
    shown(proxmox, "/vms")


def _of(proxmox: ProxmoxFacts, node: str) -> list[GuestRow]:
    rows = value_of(proxmox.guests)
    return [row for row in rows if row.node == node and not row.template]


def _starts(proxmox: ProxmoxFacts, row: GuestRow) -> bool:
    """Whether it starts with its node. What runs now and does not waits for a person."""
    return config_of(proxmox, row).get("onboot") == "1" or managed(proxmox, row)


def _least(proxmox: ProxmoxFacts, row: GuestRow) -> int:
    """Bytes to which ballooning shrinks it when its host runs short (qm(1), Memory).

    A container's memory is only a limit: it takes what it uses (pct(1), Memory).
    """
    least = memory_mib(row.kind, config_of(proxmox, row))[0] * MIB
    if row.kind == "lxc" and row.running and row.used is not None:
        return min(row.used, least)
    return least


def _room(proxmox: ProxmoxFacts, readiness: Readiness, node: str) -> int:
    """Bytes of a node that guests may use: all but its own reserve and ZFS' cache."""
    total = value_of(node_facts(proxmox, node).memory).total
    own = min(max(int(total * OWN_SHARE), OWN_LEAST), OWN_MOST)
    return total - own - _cache(proxmox, readiness, node)


def _cache(proxmox: ProxmoxFacts, readiness: Readiness, node: str) -> int:
    """The size to which ZFS' cache shrinks. Raises ``Unproven`` when there is ZFS and no ssh."""
    if node in readiness.files and readiness.files[node].value is not None:
        return value_of(readiness.files[node]).arc_least
    pools = node_facts(proxmox, node).pools
    if value_of(pools):
        raise Unproven(
            f"{node} uses ZFS ({pools.source}), but the size of its cache could not be read"
        )
    return 0


def _gib(size: int) -> str:
    return f"{size / GIB:.1f} GiB"
