"""Find the lasting connections and the listeners that a service no longer has."""

import re
from collections.abc import Iterator
from dataclasses import replace
from ipaddress import ip_address

from blackstart.observe.hoststate.behaviour.model import (
    DOCUMENT_BYTES,
    OutgoingConnection,
    ServiceListener,
)
from blackstart.observe.hoststate.behaviour.servers import lost_server_sign
from blackstart.observe.hoststate.changes_builder import display_name
from blackstart.observe.hoststate.model import RANDOM_PORTS, HostState
lazy from blackstart.observe.hoststate.agent.behaviour_roles import IN_USE_S
lazy from blackstart.observe.hoststate.behaviour.exposure import was_interrupted
lazy from blackstart.observe.hoststate.behaviour.reconnects import (
    POOLED_PORTS,
    SESSION_PORTS,
    with_reconnect_state,
)
lazy from blackstart.observe.hoststate.behaviour.signs import (
    LASTING_S,
    RECENT_S,
    EvidenceStrength,
    ServiceBeforeAfter,
    ServiceBehaviourChange,
)

_WEB_PORTS = frozenset({80, 443, 853, 8080, 8443})


def connection_signs(pair: ServiceBeforeAfter) -> Iterator[ServiceBehaviourChange]:
    """Yield a sign for each peer to which a service is no longer connected."""
    for key, was in pair.was.connections.items():
        if key in pair.now.connections or was.is_fleeting or _is_replaced(pair, was):
            continue
        if was.peer and (sign := lost_server_sign(pair, key, was)):
            yield sign
            continue
        if was.peer and was.peer not in pair.lasting and not _is_socket_activated(pair, was.peer):
            continue
        strength = _connection_strength(pair, was)
        if is_remote(was) and not pair.is_recent and was.address not in pair.comparison.rules.peers:
            strength = min(
                strength, EvidenceStrength.MODERATE if pair.restarted else EvidenceStrength.WEAK
            )
        sign = ServiceBehaviourChange(
            "connections",
            key.removeprefix("container "),
            strength,
            f"is no longer connected to {_describe_peer(pair, was)}",
            before="connected",
            holder=was.holder,
            names=(str(was.port), was.address)
            if is_remote(was)
            else (str(was.port or was.address),),
            categories=("network", "access"),
            needs=_needs(was),
            is_essential=was.port in SESSION_PORTS,
        )
        sign = with_reconnect_state(pair, was, sign)
        has_timed_out = key in pair.now.earlier_connections and _may_have_timed_out(pair, was)
        yield replace(sign, strength=EvidenceStrength.WEAK) if has_timed_out else sign


def _may_have_timed_out(pair: ServiceBeforeAfter, was: OutgoingConnection) -> bool:
    """Return whether the earlier run was too young to show that an idle connection stays open."""
    is_idle = not (was.is_busy or was.is_polling or was.port in SESSION_PORTS)
    return is_idle and pair.restarted and pair.earlier_age_s < min(pair.age_s, LASTING_S)


def _is_socket_activated(pair: ServiceBeforeAfter, unit: str) -> bool:
    units = pair.comparison.before.units.value
    return units is not None and units.triggers.get(unit, "").endswith(".socket")


def is_remote(connection: OutgoingConnection) -> bool:
    """Return whether a connection leads to another machine."""
    if connection.peer or not connection.port:
        return False
    return not ip_address(connection.address).is_loopback


def _describe_peer(pair: ServiceBeforeAfter, connection: OutgoingConnection) -> str:
    address, port, peers = connection.address, connection.port, pair.comparison.rules.peers
    endpoint = f"{address} port {port}" if port else address
    name = peers.get(f"{address}:{port}") or peers.get(address)
    name = display_name(connection.peer) if connection.peer else name
    return f"{name} ({endpoint})" if name else endpoint


def _needs(connection: OutgoingConnection) -> tuple[str, ...]:
    if not connection.peer:
        return ()
    listener = f"{connection.port}/tcp" if connection.port else f"sockets/{connection.address}"
    parts = ("answers", "databases", "behaviour", "errors")
    return connection.peer, listener, *(f"{part} of {connection.peer}" for part in parts)


def _is_replaced(pair: ServiceBeforeAfter, was: OutgoingConnection) -> bool:
    """Return whether a connection to another peer may serve the same purpose."""

    def is_public(connection: OutgoingConnection) -> bool:
        return is_remote(connection) and ip_address(connection.address).is_global

    for key, now in pair.now.connections.items():
        is_alike = now.port == was.port and bool(was.port or now.address == was.address)
        if is_public(was) and is_public(now) and is_alike:
            return True
        if (is_alike or _share_range(now.port, was.port)) and key not in pair.was.connections:
            return True
    # Between the members of a cluster, either may connect to the other.
    old, new = pair.old.services.get(was.peer), pair.new.services.get(was.peer)
    return bool(old and new and pair.owner in new.connections.keys() - old.connections)


def _share_range(first: int, second: int) -> bool:
    """Return whether two ports may be of daemons that each take the next free one of a range."""
    return min(first, second) > 1024 and abs(first - second) < 100


def _connection_strength(pair: ServiceBeforeAfter, was: OutgoingConnection) -> EvidenceStrength:
    if _is_on_demand(pair, was):
        return EvidenceStrength.WEAK
    is_unprompted = was.precedes_clients or (was.count == 1 and not was.follows_client)
    is_long_held = pair.is_long_held(was.held_s)
    is_in_use = was.idle_s <= IN_USE_S and was.segments * IN_USE_S >= was.held_s
    if was.port in SESSION_PORTS and is_in_use and (is_unprompted or is_long_held or was.recurs):
        return EvidenceStrength.STRONG
    if not (is_long_held and pair.is_of_first_process(was)):
        return EvidenceStrength.WEAK
    return _strength_of_lasting(pair, was, is_unprompted=is_unprompted, is_in_use=is_in_use)


def _strength_of_lasting(
    pair: ServiceBeforeAfter, was: OutgoingConnection, *, is_unprompted: bool, is_in_use: bool
) -> EvidenceStrength:
    """Weigh a connection that one of the service's first processes held for most of its run."""
    is_old = was.held_s >= LASTING_S
    is_active = is_in_use and (was.is_busy or was.is_polling or is_old)
    if not is_unprompted:
        is_own = is_active and was.count == 1 and was.port not in POOLED_PORTS
        # A connected client may be what keeps it in use.
        if is_own and (is_old or was.is_polling):
            return EvidenceStrength.MODERATE if pair.was.clients else EvidenceStrength.STRONG
        return EvidenceStrength.WEAK
    if not (pair.restarted or is_active):
        if was.first_listener is None and was.count == 1 and was_interrupted(pair, was):
            # No client can prompt it. If it has closed the dead socket, it has noticed the loss.
            has_noticed = pair.now.sockets is not None and was.id not in pair.now.sockets
            if has_noticed or (is_in_use and was.port not in POOLED_PORTS):
                return EvidenceStrength.STRONG
            return EvidenceStrength.MODERATE
        # A pool notices only at its next query that the server has closed a connection.
        may_wait = was.first_listener is not None or not is_in_use or was.port in POOLED_PORTS
        return EvidenceStrength.WEAK if may_wait else EvidenceStrength.STRONG
    # In a long run, a later connection can fill any gap among the descriptors.
    is_certain = (was.precedes_clients and not is_old) or (is_active and not _may_be_pool(was))
    return (
        EvidenceStrength.STRONG
        if is_certain or _dates_from_start(pair, was)
        else EvidenceStrength.MODERATE
    )


def _may_be_pool(connection: OutgoingConnection) -> bool:
    return connection.port in POOLED_PORTS and not connection.precedes_clients


def _dates_from_start(pair: ServiceBeforeAfter, connection: OutgoingConnection) -> bool:
    """Return whether both its descriptor and its age place a connection at the start."""
    return connection.precedes_clients and pair.earlier_age_s - connection.held_s < LASTING_S


def _is_on_demand(pair: ServiceBeforeAfter, was: OutgoingConnection) -> bool:
    """Return whether a connection is a transfer, a proxied request, or one of changing peers."""
    if was.port in SESSION_PORTS:
        return False
    is_download = was.port in _WEB_PORTS and was.received > DOCUMENT_BYTES
    is_stream = was.held_s >= LASTING_S and was.is_busy and _dates_from_start(pair, was)
    if (was.is_bulk and not is_stream) or (is_download and was.held_s < LASTING_S):
        return True
    target = f":{was.port}" if was.port else was.address
    if any(target in upstream for upstream in _upstreams(pair.comparison.before, pair.owner)):
        return True
    is_symmetric = f"{was.port}/tcp" in pair.was.listeners and was.port not in _WEB_PORTS
    return is_symmetric or (is_remote(was) and _is_of_swarm(pair, was))


def _is_of_swarm(pair: ServiceBeforeAfter, was: OutgoingConnection) -> bool:
    """Return whether a remote peer is one of several that come and go."""
    peers = [other for other in pair.was.connections.values() if is_remote(other)]
    alike = [other for other in peers if other.port == was.port]
    public = {other.port for other in peers if ip_address(other.address).is_global}
    own = (int(key[:-4]) for key in pair.was.listeners if re.fullmatch(r"\d+/tcp", key))
    return (
        was.port >= RANDOM_PORTS
        or (len(peers) > 2 and any(_share_range(port, was.port) for port in own))
        or any(other.is_fleeting for other in alike)
        or (len(alike) > 2 and was.held_s < RECENT_S)
        or (len(public) > 2 and ip_address(was.address).is_global)
    )


def _upstreams(state: HostState, owner: str) -> Iterator[str]:
    for exchange in (state.answers.value or {}).values():
        if exchange.question.owner == owner:
            yield from exchange.question.upstreams


def listener_signs(pair: ServiceBeforeAfter) -> Iterator[ServiceBehaviourChange]:
    """Yield a sign for each lost listener that the host's list of ports does not decide.

    These are the ports in the kernel's range, those inside containers, and Unix sockets.
    """
    for key, was in pair.was.listeners.items():
        now, port = pair.now.listeners.get(key), key.partition("/")[0]
        if was.is_fleeting or (now is not None and now.is_local <= was.is_local):
            continue
        if port and _is_host_port(pair, key):
            continue
        is_fixed = not port or _is_fixed(pair, key, was)
        if not is_fixed and (key.endswith("/udp") or _has_moved(pair, was)):
            continue
        is_lasting = pair.is_of_first_process(was) and pair.is_long_held(was.held_s)
        if not port:
            strength = (
                EvidenceStrength.MODERATE
                if is_lasting and "*" not in key and "tmp" not in key
                else EvidenceStrength.WEAK
            )
        elif was.is_configured or (is_lasting and (is_fixed or not was.is_local)):
            strength = (
                EvidenceStrength.STRONG if is_fixed or pair.restarted else EvidenceStrength.WEAK
            )
        else:
            strength = EvidenceStrength.WEAK
        what = f"port {key}" if port else key
        yield ServiceBehaviourChange(
            "listeners",
            key,
            strength,
            f"now offers {what} on loopback only" if now else f"no longer listens on {what}",
            before="listens",
            holder=was.holder,
            names=(port or key,),
            categories=("network", "access"),
            is_essential=is_fixed and not was.is_local,
        )


def _is_host_port(pair: ServiceBeforeAfter, key: str) -> bool:
    """Return whether the comparison of the host's ports decides about a listener."""
    listener = pair.host_ports.get(key)
    if pair.owner.startswith("container "):  # it may share the host's network
        return listener is not None and listener.unit.startswith(("docker-", "libpod-"))
    return listener is not None or int(key.partition("/")[0]) < RANDOM_PORTS


def _is_fixed(pair: ServiceBeforeAfter, key: str, listener: ServiceListener) -> bool:
    """Return whether there is evidence that a port's number was not chosen at random."""
    port, _, transport = key.partition("/")
    before = pair.comparison.before
    container = (before.engines.value or {}).get(pair.owner.removeprefix("container "))
    if listener.is_configured or listener.recurs or (container and key in container.published):
        return True
    if int(port) < RANDOM_PORTS:
        return transport == "tcp" and int(port) < 1024
    chains = before.firewall.value.chains.values() if before.firewall.value else ()
    rules = (rule for chain in chains for rule in chain if transport in rule)
    return any(re.search(rf"(?<![\w:-]){port}(?![\w:-])", rule) for rule in rules)


def _has_moved(pair: ServiceBeforeAfter, was: ServiceListener) -> bool:
    """Return whether the service listens on a new TCP port instead."""
    return any(
        key.endswith("/tcp") and key not in pair.was.listeners and now.is_local <= was.is_local
        for key, now in pair.now.listeners.items()
    )
