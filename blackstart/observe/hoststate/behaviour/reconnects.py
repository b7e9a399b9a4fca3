"""Find a service that has not reconnected to its database or broker.

From outside, a pool that reconnects at its next query looks like a client that never does. So this
is only a doubt, unless the connection's own history or a logged error shows a loss.
"""

from dataclasses import replace

from blackstart.linux.databases import is_database
from blackstart.observe.hoststate.behaviour.exposure import fault_of, was_interrupted
from blackstart.observe.hoststate.behaviour.model import OutgoingConnection
from blackstart.observe.hoststate.behaviour.signs import (
    START_S,
    EvidenceStrength,
    ServiceBeforeAfter,
    ServiceBehaviourChange,
)

SESSION_PORTS = frozenset({1883, 8883, 5671, 5672, 4222, 5222, 5223, 6667, 6697, 3493, 61613})
"""MQTT, AMQP, NATS, XMPP, IRC, the UPS protocol and STOMP, whose clients stay connected."""
POOLED_PORTS = frozenset({389, 636, 1433, 3306, 5432, 6379, 6432, 9200, 11211, 27017})
"""Databases and directories, whose clients often connect at the first query."""
RECONNECT_S = 60
"""For how long after its server's return a client is awaited."""


def with_reconnect_state(
    pair: ServiceBeforeAfter, was: OutgoingConnection, sign: ServiceBehaviourChange
) -> ServiceBehaviourChange:
    """Mark the sign of a lost connection if only a request can show that the service works."""
    if not _leads_to_data_server(pair, was):
        return sign
    returned_s = _seconds_since_return(pair, was)
    is_suspect = sign.strength > EvidenceStrength.WEAK
    if returned_s is not None and (is_suspect or not pair.restarted):
        due_s = max(RECONNECT_S - returned_s, 0)
        return replace(sign, needs_request=True, has_ended=True, due_s=due_s and due_s + 1)
    if pair.restarted:
        return replace(sign, needs_request=is_suspect and pair.age_s >= START_S)
    return replace(sign, needs_request=is_suspect or _may_have_restarted_unseen(pair, was))


def _may_have_restarted_unseen(pair: ServiceBeforeAfter, was: OutgoingConnection) -> bool:
    """Return whether another machine has ended a connection too old for an idle timeout."""
    is_watched = pair.is_recent or was.address in pair.comparison.rules.peers
    is_lasting = pair.is_long_held(was.held_s) and pair.is_of_first_process(was)
    return not was.peer and fault_of(pair) is None and is_watched and is_lasting


def _leads_to_data_server(pair: ServiceBeforeAfter, was: OutgoingConnection) -> bool:
    """Return whether the other end is a database or a broker, by its ports or its programs."""
    ports = SESSION_PORTS | POOLED_PORTS
    server = pair.old.services.get(was.peer)
    if was.port in ports or server is None:
        return was.port in ports
    exchanges = (pair.comparison.before.answers.value or {}).values()
    questions = (exchange.question for exchange in exchanges if exchange.question.owner == was.peer)
    if any((question.port, question.protocol) == (was.port, "http") for question in questions):
        return False  # an HTTP client connects again by design
    has_port = not was.port and any(f"{port}/tcp" in server.listeners for port in ports)
    return has_port or any(map(is_database, server.processes))


def _seconds_since_return(pair: ServiceBeforeAfter, was: OutgoingConnection) -> float | None:
    """Return how long ago the server came back, if it was away while this client was running."""
    old, new = pair.old.services.get(was.peer), pair.new.services.get(was.peer)
    if pair.comparison.rebooted:
        return None
    if old and new and not new.is_same_run(old):
        return pair.new.now - new.start if new.start > pair.now.start else None
    fault = fault_of(pair)
    return pair.new.taken_at - fault.ended_at if fault and was_interrupted(pair, was) else None
