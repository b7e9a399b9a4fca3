"""Find the local processes that a service used, and that are gone."""

from collections.abc import Iterator
from dataclasses import replace

from blackstart.observe.hoststate.behaviour.model import OutgoingConnection
from blackstart.observe.hoststate.model import HostState
lazy from blackstart.observe.hoststate.agent.behaviour_processes import SESSION, UNMANAGED
lazy from blackstart.observe.hoststate.agent.behaviour_roles import ON_DEMAND
lazy from blackstart.observe.hoststate.behaviour.signs import (
    EvidenceStrength,
    ServiceBeforeAfter,
    ServiceBehaviourChange,
)


def lost_server_sign(
    pair: ServiceBeforeAfter, key: str, was: OutgoingConnection
) -> ServiceBehaviourChange | None:
    """Return a strong sign if the process behind a lost connection is gone, and unreplaced.

    Nothing else reports such a process if it is not a service itself.
    """
    program = _lost_server(pair, was)
    if not program:
        return None
    endpoint = f"{was.address} port {was.port}" if was.port else was.address
    use = f"was connected to {program} ({endpoint})"
    return replace(
        _stopped_server_sign(key.removeprefix("container "), use, program, was.peer),
        before="connected",
        holder=was.holder,
        needs=(was.peer, f"{was.port}/tcp", f"behaviour of {was.peer}"),
        is_essential=was.peer not in pair.lasting,
    )


def named_socket_signs(pair: ServiceBeforeAfter) -> Iterator[ServiceBehaviourChange]:
    """Yield a sign for each socket that a service names, and that a login had provided.

    The service may connect only for a single request, which no read would show.
    """
    for path, peer in pair.was.named_sockets.items():
        is_unserved = pair.now.named_sockets.get(path) == "" and path not in pair.was.connections
        if is_unserved and UNMANAGED.fullmatch(peer):
            program = (pair.old.unix_listeners or {}).get(path, "a program")
            use = f"is configured to use {program} ({path})"
            sign = _stopped_server_sign(path, use, program, peer)
            yield replace(sign, before="listening", is_essential=True)


def _stopped_server_sign(item: str, use: str, program: str, peer: str) -> ServiceBehaviourChange:
    """Return the sign for a missing program; it is final if a login session had started it."""
    is_by_hand = SESSION.fullmatch(peer) is not None
    origin = "was started by a login session, and " if is_by_hand else ""
    return ServiceBehaviourChange(
        "connections",
        item,
        EvidenceStrength.STRONG,
        f"{use}, which {origin}is not running",
        is_final=is_by_hand,
        fix=f"start {program} from a systemd unit" if is_by_hand else "",
    )


def _lost_server(pair: ServiceBeforeAfter, was: OutgoingConnection) -> str:
    before, after = pair.comparison.before, pair.comparison.after
    if was.peer.startswith("container "):
        details = (before.engines.value or {}).get(was.peer.removeprefix("container "))
        is_one_off = was.peer not in pair.lasting and not (details and details.on_demand)
        return was.peer if is_one_off and was.peer not in pair.new.services else ""
    program = _listener_at(before, was)
    if not program or _listener_at(after, was) != "":
        return ""
    if UNMANAGED.fullmatch(was.peer):
        has_moved = any(
            now.peer == was.peer and key not in pair.was.connections
            for key, now in pair.now.connections.items()
        )
        return "" if has_moved else program
    if was.peer not in pair.lasting:
        return "" if _starts_on_demand(after, before, was.peer) else program
    return _lost_child(pair, was)


def _listener_at(state: HostState, connection: OutgoingConnection) -> str | None:
    """Return the program that listens at a connection's target, or ``None`` if that is unknown."""
    if not connection.port:
        sockets = state.behaviour.value.unix_listeners if state.behaviour.value else None
        return None if sockets is None else sockets.get(connection.address, "")
    if state.ports.value is None:
        return None
    listener = state.ports.value.listeners.get(f"{connection.port}/tcp")
    return (listener.program or "a program") if listener else ""


def _starts_on_demand(after: HostState, before: HostState, name: str) -> bool:
    unit = before.units.value.units.get(name) if before.units.value else None
    is_triggered = after.units.value is not None and name in after.units.value.triggers
    return is_triggered or (unit is not None and unit.type == "dbus")


def _lost_child(pair: ServiceBeforeAfter, was: OutgoingConnection) -> str:
    """Return the program that listened for a running service, if that no longer runs it."""
    old, new = pair.old.services.get(was.peer), pair.new.services.get(was.peer)
    listener = old.listeners.get(f"{was.port}/tcp" if was.port else was.address) if old else None
    if old is None or new is None or listener is None or listener.holder in new.processes:
        return ""
    program = old.processes.get(listener.holder)
    is_lasting = program is not None and not program.is_fleeting and program.role != ON_DEMAND
    return listener.holder if is_lasting and "processes" not in new.gaps else ""
