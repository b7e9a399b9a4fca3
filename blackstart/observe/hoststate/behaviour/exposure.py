"""Decide whether a service used what a drill's fault took away."""

import re
from collections.abc import Iterator

from blackstart.linux.mounts import is_remote
from blackstart.observe.hoststate.agent.behaviour_processes import generalise
from blackstart.observe.hoststate.behaviour.model import LoggedError, OutgoingConnection
from blackstart.observe.hoststate.behaviour.signs import ServiceBeforeAfter
from blackstart.observe.hoststate.fault_window import FaultWindow
from blackstart.observe.hoststate.model import HostState, MountedFilesystemState
from blackstart.observe.hoststate.storage.users import mount_point_of, users_of
lazy from blackstart.observe.hoststate.behaviour.templates import digest


def fault_of(pair: ServiceBeforeAfter) -> FaultWindow | None:
    """Return the fault that a service's host lived through without a reboot."""
    return None if pair.comparison.rebooted else pair.comparison.rules.fault


def was_interrupted(pair: ServiceBeforeAfter, connection: OutgoingConnection) -> bool:
    """Return whether the fault took away the other end of a connection."""
    fault = fault_of(pair)
    return fault is not None and (
        connection.address in fault.machines or connection.peer in _stopped_peers(pair, fault)
    )


def uses_interrupted_mount(pair: ServiceBeforeAfter) -> bool:
    """Return whether a service uses a share that the fault took away, or an image on one."""
    fault, before = fault_of(pair), pair.comparison.before
    return fault is not None and pair.owner in users_of(_interrupted_mounts(before, fault), before)


def was_exposed(pair: ServiceBeforeAfter, error: LoggedError) -> bool:
    """Return whether a service used what the fault took away, or names it in an error."""
    fault = fault_of(pair)
    if fault is None:
        return False
    units = pair.comparison.before.units.value
    unit = units.units.get(pair.owner) if units else None
    return (
        any(was_interrupted(pair, connection) for connection in pair.was.connections.values())
        or (unit is not None and not _stopped_peers(pair, fault).isdisjoint(unit.requires))
        or names_interruption(pair, error)
        or uses_interrupted_mount(pair)
    )


def names_interruption(pair: ServiceBeforeAfter, error: LoggedError) -> bool:
    """Return whether an error names an address, port or path that the fault took away."""
    fault = fault_of(pair)
    names = _interrupted_names(pair, fault) if fault is not None else ()
    return any(digest(name) in error.mentions for name in names)


def _stopped_peers(pair: ServiceBeforeAfter, fault: FaultWindow) -> set[str]:
    """Return the other services of this host that the fault stopped, directly or not."""
    restarted = {
        owner
        for owner, was in pair.old.services.items()
        if owner in pair.lasting and owner in pair.new.services
        if not pair.new.services[owner].is_same_run(was)
    }
    return (restarted | fault.units) - {pair.owner}


def _interrupted_names(pair: ServiceBeforeAfter, fault: FaultWindow) -> Iterator[str]:
    """Yield the addresses, ports and paths by which an error can refer to what was away."""
    yield from fault.machines
    yield from map(generalise, _interrupted_mounts(pair.comparison.before, fault))
    for owner in _stopped_peers(pair, fault) & pair.old.services.keys():
        for key in pair.old.services[owner].listeners:
            yield key if key.startswith("/") else key.partition("/")[0]


def _interrupted_mounts(state: HostState, fault: FaultWindow) -> set[str]:
    mounts = state.mounts.value or {}
    shares = {point for point, mount in mounts.items() if _is_interrupted(mount, fault)}
    images = (
        point
        for point, mount in mounts.items()
        if mount.backing_file and mount_point_of(mount.backing_file, state) in shares
    )
    return {*shares, *images}


def _is_interrupted(mount: MountedFilesystemState, fault: FaultWindow) -> bool:
    if mount.type == "autofs":  # an idle automount does not show its server
        return bool(fault.machines) or (fault.is_local and not fault.units)
    if not is_remote(mount.type):
        return False
    # A fault on the client, such as a packet filter, may have cut off any server.
    names = {mount.server, *re.findall(r"^(?://|\S+@)?([^:/]+)", mount.source)}
    return fault.is_local or not fault.machines.isdisjoint(names)
