"""Translate a drill's fault to the point of view, and the clock, of each host."""

from collections.abc import Mapping
from dataclasses import dataclass

from blackstart.drills.faults.base import FaultPlan, FaultReversibility
from blackstart.drills.faults.nas_clients import affected_mounts, interrupted_protocols
from blackstart.drills.safety.guards.rest import hosts_shut_down
from blackstart.model.faults.parameters import PROTOCOLS
from blackstart.model.faults.table import kind_of
from blackstart.model.site.inventory import Inventory
from blackstart.observe.hoststate.fault_window import CLOCK_ERROR_S, FaultWindow
from blackstart.observe.hoststate.model import HostState
from blackstart.observe.hoststate.storage.readers import fails_during_outage
lazy from blackstart.linux.mounts import PROTOCOL_OF_TYPE
lazy from blackstart.observe.hoststate.waiting.waiter import TimestampedHostState


def clock_offset(read: TimestampedHostState, earlier: float | None = None) -> float | None:
    """Return a host's Unix time minus the drill's monotonic time; ``None`` if it is unknown.

    A read notes the host's time first, in whole seconds. A slow login makes the estimate too high,
    so a lower ``earlier`` one is kept, unless it puts that moment outside the read: then the host's
    clock has been set.
    """
    if not read.state.taken_at:
        return earlier
    offset = read.state.taken_at + 0.5 - read.began
    if earlier is not None and 0 <= offset - earlier <= read.at - read.began + CLOCK_ERROR_S:
        return earlier
    return offset


@dataclass(frozen=True, slots=True)
class FaultPlanWithTimestamps:
    """A fault's plan, with its start and its confirmed end on the drill's monotonic clock."""

    plan: FaultPlan
    began_at: float
    ended_at: float

    def window(
        self, host: str, offset: float, inventory: Inventory, states: Mapping[str, HostState]
    ) -> FaultWindow:
        """Return the fault as ``host`` saw it. ``states`` are the baselines of all hosts."""
        plan = self.plan
        guests = (guest for node in plan.nodes_down for guest in inventory.guests_of(node))
        down = {plan.target, *plan.nodes_down, *guests} - {host}
        addresses = {address for name in down for address in _addresses(name, inventory, states)}
        is_local = plan.target == host
        return FaultWindow(
            began_at=self.began_at + offset,
            ended_at=self.ended_at + offset,
            machines=frozenset(down | (addresses - _addresses(host, inventory, states))),
            is_local=is_local,
            units=plan.stopped_units if is_local else frozenset(),
            was_held=plan.reversibility is FaultReversibility.REVERSIBLE,
            context=plan.strength.context,
            failed_shares=failing_shares(plan, host, inventory, states),
        )


def failing_shares(
    plan: FaultPlan, host: str, inventory: Inventory, states: Mapping[str, HostState]
) -> tuple[str, ...]:
    """Return a host's mount points at which a fault makes reads fail instead of wait."""
    scope, affected = kind_of(plan.fault).interrupts_shares, affected_mounts(inventory, plan)
    declared = {mount.path: mount for mount in affected if scope and mount.host == host}
    if scope == "exports":
        return tuple(declared)
    down = hosts_shut_down(plan, inventory)
    if host in down:
        return ()
    servers = [(name, protocol) for name in down for protocol in PROTOCOLS.choices]
    if scope == "server":
        servers += ((plan.target, protocol) for protocol in interrupted_protocols(inventory, plan))
    endpoints = {
        (address, protocol)
        for name, protocol in servers
        for address in _addresses(name, inventory, states)
    }
    # An idle automount, and a host that was not read, show no options.
    points = {path for path, mount in declared.items() if mount.protocol == "smb"}
    mounts = states[host].mounts.value if host in states else None
    for path, mount in (mounts or {}).items():
        is_cut = path in declared or (mount.server, PROTOCOL_OF_TYPE.get(mount.type)) in endpoints
        if is_cut and fails_during_outage(mount.type, mount.options):
            points.add(path)
    return tuple(sorted(points))


def _addresses(name: str, inventory: Inventory, states: Mapping[str, HostState]) -> set[str]:
    observed = (states[name].addresses.value or ()) if name in states else ()
    addresses = {address.partition("/")[0] for address in observed}
    if machine := inventory.nodes.get(name) or inventory.guests.get(name):
        addresses.add(str(machine.address))
    return addresses
