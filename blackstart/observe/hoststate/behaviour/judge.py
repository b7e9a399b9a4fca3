"""Weigh the signs of each service: a loss needs a strong sign, or independent signs that agree."""

from collections.abc import Sequence
from dataclasses import replace
from itertools import combinations
from typing import Any

from blackstart.model.results.fixes import Fix
from blackstart.model.results.host_comparison import NOT_RECONNECTED
from blackstart.observe.hoststate.behaviour.activity import idle_signs
from blackstart.observe.hoststate.behaviour.connections import (
    connection_signs,
    is_remote,
    listener_signs,
)
from blackstart.observe.hoststate.behaviour.errors import error_signs, may_repeat, new_errors
from blackstart.observe.hoststate.behaviour.resources import (
    account_signs,
    blocked_signs,
    file_signs,
    mount_signs,
    prerequisite_signs,
    process_signs,
)
from blackstart.observe.hoststate.behaviour.servers import named_socket_signs
from blackstart.observe.hoststate.behaviour.silence import silence_signs
from blackstart.observe.hoststate.changes_builder import HostStateChangesBuilder, display_name
from blackstart.observe.hoststate.model import YOUNG_S
lazy from blackstart.observe.hoststate.agent.behaviour_processes import generalise
lazy from blackstart.observe.hoststate.behaviour.signs import (
    START_S,
    EvidenceStrength,
    ServiceBeforeAfter,
    ServiceBehaviourChange,
)
lazy from blackstart.observe.hoststate.behaviour.templates import digest

PART = "behaviour"
_PROVE_RECONNECT = Fix.advice(
    "use it now, and restart it if that fails; to settle this in a drill, add a workload that uses "
    "it (docs/how-to/workloads.md), or a `tolerate:` entry if you know that it reconnects"
)
_FINDERS = (
    ("mounts", mount_signs),
    ("processes", account_signs),
    ("configured_devices", prerequisite_signs),
    ("processes", process_signs),
    ("processes", blocked_signs),
    ("listeners", listener_signs),
    ("connections", connection_signs),
    ("connections", named_socket_signs),
    ("files", file_signs),
    ("processes", silence_signs),
    ("errors", error_signs),
    ("processes", idle_signs),
)
"""Each with the field that it needs in full. Causes come before their effects."""


def find_signs(pair: ServiceBeforeAfter) -> list[ServiceBehaviourChange]:
    """Return the signs of a service, weakened where a new version may explain them."""
    signs = [sign for field, find in _FINDERS if field not in pair.now.gaps for sign in find(pair)]
    if not pair.has_new_version:
        return signs
    return [
        sign
        if sign.is_essential
        else replace(sign, strength=EvidenceStrength(max(sign.strength - 1, 1)))
        for sign in signs
    ]


def decisive_signs(signs: Sequence[ServiceBehaviourChange]) -> list[ServiceBehaviourChange]:
    """Return the signs that show a loss, alone or together."""
    ended = {sign.holder for sign in signs if sign.kind == "processes"}
    decisive = {id(sign) for sign in signs if sign.strength is EvidenceStrength.STRONG}
    for first, second in combinations(signs, 2):
        # A job that ends takes its files and connections with it, which is one sign.
        is_independent = first.kind != second.kind and not {first.holder, second.holder} <= ended
        if is_independent and _agree(first, second):
            decisive |= {id(first), id(second)}
    # A program that has ended is the reason why what it held is gone.
    holders = {sign.holder for sign in signs if id(sign) in decisive}
    return [
        sign
        for sign in signs
        if id(sign) in decisive or (sign.kind == "processes" and sign.holder in holders)
    ]


def _agree(first: ServiceBehaviourChange, second: ServiceBehaviourChange) -> bool:
    """Return whether two signs point to the same loss. An error is always the second."""
    error = second.error
    if min(first.strength, second.strength) >= EvidenceStrength.MODERATE:
        if error is not None and first.kind in ("mounts", "users", "groups"):
            # These persist even if they are harmless, as for a service that awaits its mount.
            return error.category in first.categories and not _was_retried(second)
        return True
    if error is None or _was_retried(second):
        return False
    is_named = any(digest(name) in error.mentions for name in first.names)
    if first.strength is EvidenceStrength.WEAK:
        return is_named and second.strength >= EvidenceStrength.MODERATE
    return is_named or (first.kind == "connections" and error.category in first.categories)


def _was_retried(sign: ServiceBehaviourChange) -> bool:
    """Return whether an error was repeated for a while, and has ended."""
    return bool(sign.error and sign.has_ended and sign.error.times[-1] - sign.error.times[0] > 0.9)


def judge_services(
    comparison: HostStateChangesBuilder, pairs: Sequence[ServiceBeforeAfter]
) -> None:
    """Add the losses, doubts, warnings and gaps of these services to a comparison."""
    cut_off = _cut_off(pairs) if comparison.rules.isolated else set()
    for pair in pairs:
        _add_gaps(pair)
        signs = find_signs(pair)
        if pair.owner in cut_off:
            kept = [sign for sign in signs if sign.is_final]
            if len(kept) < len(signs):
                reason = "the copy lacks the other machines or the devices that it uses"
                comparison.add_gap(pair.owner, "its behaviour", reason)
            signs = kept
        elif comparison.rules.isolated and pair.owner not in comparison.rules.self_contained:
            # Other hardware and a missing network cause errors of every kind.
            signs = [replace(s, strength=EvidenceStrength.WEAK) if s.error else s for s in signs]
        _report(pair, signs)


def _cut_off(pairs: Sequence[ServiceBeforeAfter]) -> set[str]:
    """Return the services that need what an isolated copy lacks, and their clients."""
    owners = {
        pair.owner
        for pair in pairs
        if any(map(is_remote, pair.was.connections.values()))
        or any(file.kind == "device" or file.is_remote for file in pair.was.files.values())
        or _may_miss_network(pair)
    }
    while clients := {
        pair.owner
        for pair in pairs
        if pair.owner not in owners
        if any(connection.peer in owners for connection in pair.was.connections.values())
    }:
        owners |= clients
    return owners


def _may_miss_network(pair: ServiceBeforeAfter) -> bool:
    if pair.owner in pair.comparison.rules.self_contained:
        return False
    errors = new_errors(pair.old, pair.new, pair.owner).values()
    return any(error.category == "network" for error in errors)


def _add_gaps(pair: ServiceBeforeAfter) -> None:
    for field, reason in (pair.was.gaps | pair.now.gaps).items():
        pair.comparison.add_gap(pair.owner, f"its {field}", reason)
    log = pair.was.logs.get("output")
    if pair.restarted and log and not log.has_start and new_errors(pair.old, pair.new, pair.owner):
        reason = "the log of its previous start is gone or too long"
        pair.comparison.add_gap(pair.owner, "the errors of its start", reason)


def _report(pair: ServiceBeforeAfter, signs: Sequence[ServiceBehaviourChange]) -> None:
    comparison, name = pair.comparison, display_name(pair.owner)
    decisive = decisive_signs(signs)
    # A backup may predate the setting that made the service do something.
    if decisive and not (comparison.rules.older or _has_retired_peer(pair)):
        # Its signs have one cause, so whatever explains one of them explains all.
        needs = (
            *(need for sign in decisive for need in sign.needs),
            *_named_by_errors(pair, decisive),
        )
        # The finding quotes the error that agrees with another sign.
        reported = [sign for sign in decisive if not sign.error] or decisive
        for sign in (replace(sign, needs=needs) for sign in reported):
            final = sign.is_final and sign.strength is EvidenceStrength.STRONG
            comparison.add_missing(PART, f"{name} {sign.text}", final=final, **_fields(pair, sign))
        return
    undecided = max(signs, key=lambda sign: sign.due_s, default=None)
    if undecided is not None and undecided.due_s:
        text, fields = f"{name} {undecided.text}", _fields(pair, undecided)
        # An error that may still repeat is a symptom. A write that is yet to be seen is none.
        fields["is_unconfirmed"] = all(sign.has_ended for sign in signs if sign.due_s)
        comparison.add_pending(PART, text, due_s=undecided.due_s, is_recovering=True, **fields)
        return
    is_copy = comparison.rules.isolated or comparison.rules.older
    for sign in signs if pair.restarted and not is_copy else ():
        if sign.error and may_repeat(pair, sign.error):
            comparison.add_pending(
                PART, f"{name} {sign.text}", due_s=YOUNG_S, **_fields(pair, sign)
            )
            return
    for sign in decisive or [sign for sign in signs if _deserves_warning(pair, sign)]:
        text, fields = f"{name} {sign.text}", _fields(pair, sign)
        if sign.needs_request:
            text += "; it may reconnect at its next request, or never"
            fields |= {"after": NOT_RECONNECTED, "fix": _PROVE_RECONNECT}
        # Healthy services also log new errors, and close files and sockets.
        is_doubt = sign.needs_request or sign.kind == "writes"
        add = comparison.add_doubt if is_doubt and not decisive else comparison.add_warning
        add(PART, text, **fields)


def _has_retired_peer(pair: ServiceBeforeAfter) -> bool:
    """Return whether a peer has stopped, and the comparison does not count that as a loss."""
    comparison = pair.comparison
    stopped = pair.old.services.keys() - pair.new.services.keys()
    lost = {problem.subject for problem in (*comparison.lost, *comparison.pending)}
    return any(
        connection.peer in stopped and connection.peer.removeprefix("container ") not in lost
        for connection in pair.was.connections.values()
        if connection.peer in pair.lasting
    )


def _named_by_errors(
    pair: ServiceBeforeAfter, signs: Sequence[ServiceBehaviourChange]
) -> list[str]:
    """Return the ports, mounts and containers that the errors among these signs name."""
    mentions = {name for sign in signs if sign.error for name in sign.error.mentions}
    state = pair.comparison.before
    ports = state.ports.value.listeners if state.ports.value else ()
    names = [(key.partition("/")[0], key) for key in ports]
    names += [(generalise(point), f"path {point}") for point in state.mounts.value or ()]
    for key, container in (state.engines.value or {}).items():
        names += [(address, f"container {key}") for address in container.addresses]
    return [need for name, need in names if digest(name) in mentions]


def _deserves_warning(pair: ServiceBeforeAfter, sign: ServiceBehaviourChange) -> bool:
    if sign.needs_request or sign.strength is EvidenceStrength.WEAK:
        return sign.needs_request
    if sign.error:
        is_usual = sign.item in pair.was.earlier_errors or _was_retried(sign)
        has_reason = bool(sign.error.category) or sign.error.gives_up
        return not sign.has_ended or (has_reason and not is_usual)
    lost = (problem for problem in pair.comparison.lost if problem.owner == pair.owner)
    if sign.kind == "listeners" and any(problem.part == "ports" for problem in lost):
        return False  # its lost port is reported, or tolerated
    # Nothing waits for a warning, and a service that has just started may still open the item.
    return sign.kind in ("users", "groups", "mounts", "processes") or pair.age_s >= START_S


def _fields(pair: ServiceBeforeAfter, sign: ServiceBehaviourChange) -> dict[str, Any]:
    """Return the fields of a sign's ``StateRegression``."""
    owner = pair.owner
    return {
        "subject": f"{owner.removeprefix('container ')}/{sign.kind}/{sign.item.strip('/')}",
        "fix": sign.fix or _fix(pair, sign),
        "owner": owner,
        "program": sign.holder,
        "kind": sign.kind,
        "before": sign.before,
        "after": sign.after,
        "needs": sign.needs,
    }


def _fix(pair: ServiceBeforeAfter, sign: ServiceBehaviourChange) -> str:
    comparison, owner = pair.comparison, pair.owner
    is_system_unit = not (owner.startswith("container ") or comparison.is_user_unit(owner))
    if sign.kind == "mounts" and is_system_unit:
        return f"order {owner} after the unit that mounts {sign.item}, with After= in a drop-in"
    return comparison.log_command(owner)
