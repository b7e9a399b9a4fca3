"""What the high availability of Proxmox VE does when a node goes down (ha-manager(1)).

Checks and guards share these rules.
"""

from collections.abc import Collection, Mapping
from typing import Literal

from blackstart.model.results.fixes import chain
from blackstart.model.snapshots.precondition_facts import (
    MOVES_NO_GUEST,
    HaManagedGuest,
    HaManagerState,
)
lazy from blackstart.model.repairs.proxmox import migrate_ha_guest

Stop = Literal["reboot", "power-off", "crash"]
STAYS = frozenset({"stopped", "disabled", "ignored", "error"})
"""The states in which HA does not start a managed guest on another node."""
_WITHOUT_FAILOVER: Mapping[Stop, tuple[str, ...]] = {
    "reboot": ("conditional", "freeze", "migrate"),
    "power-off": ("freeze", "migrate"),
    "crash": (),
}
"""The shutdown policies under which guests wait for their node, or are migrated in time."""


def active_ha_guests(ha: HaManagerState, nodes: Collection[str]) -> tuple[HaManagedGuest, ...]:
    """Return the guests on these nodes that HA keeps running."""
    return tuple(guest for guest in ha.managed if guest.node in nodes and guest.state not in STAYS)


def guests_failing_over(
    ha: HaManagerState, nodes: Collection[str], stop: Stop, policy: str
) -> tuple[HaManagedGuest, ...]:
    """Return the guests that HA would start elsewhere without migrating them.

    An unknown ``policy`` counts as one that lets them fail over.
    """
    if ha.disarmed or policy in _WITHOUT_FAILOVER[stop]:
        return ()
    # A node in maintenance mode migrates its guests before it shuts down, whatever the policy.
    return active_ha_guests(ha, nodes if stop == "crash" else {*nodes} - {*ha.maintenance})


def replica_failover_harm_and_fix(targets: Mapping[str, str]) -> tuple[str, str]:
    """Return the harm of a failover and how to avoid it, given each guest's replication target."""
    names = ", ".join(targets)
    migrations = chain(*(migrate_ha_guest(sid, node) for sid, node in targets.items()))
    return (
        f"high availability would start {names} from a replica on another node, and all writes "
        "since the last sync would be lost",
        migrations.as_advice("migrate first"),
    )


def why_survivors_would_not_fence(
    ha: HaManagerState, survivors: Collection[str], policy: str
) -> str:
    """Return why these nodes would not reset themselves without quorum; empty if they might."""
    if not ha.managed:
        return "manages no guest"
    if ha.disarmed:
        return "is disarmed"
    if survivors and ha.are_idle(survivors) and policy in MOVES_NO_GUEST:
        return f"is idle on {', '.join(sorted(survivors))}"
    return ""


def place_guests_by_memory(
    sizes: Mapping[str, int], free: Mapping[str, int]
) -> list[tuple[str, str | None, int]]:
    """Place guests largest first on the emptiest node, which is the best that HA could do.

    Returns each guest that does not fit, with the emptiest node and the bytes left on it.
    """
    left, unplaced = dict(free), []
    for guest in sorted(sizes, key=lambda name: -sizes[name]):
        best = max(left, key=left.__getitem__, default=None)
        if best is None or left[best] < sizes[guest]:
            unplaced.append((guest, best, 0 if best is None else left[best]))
        else:
            left[best] -= sizes[guest]
    return unplaced
