"""The behaviour of services, which ``observe.hoststate.behaviour`` judges."""

from blackstart.observe.hoststate.behaviour.judge import PART, judge_services
from blackstart.observe.hoststate.behaviour.model import HostServiceBehaviour
from blackstart.observe.hoststate.behaviour.parse import parse_behaviour
from blackstart.observe.hoststate.changes_builder import HostStateChangesBuilder
from blackstart.observe.hoststate.model import HostState
from blackstart.observe.hoststate.subject_base import (
    HostStateTopic,
    HostStateTopicFlag,
    HostStateTopicGroup,
)
from blackstart.observe.hoststate.subjects.answers import SERVER_ERROR
from blackstart.observe.hoststate.subjects.ports import lasting_listeners
lazy from blackstart.observe.hoststate.behaviour.blame import blame, databases_behind
lazy from blackstart.observe.hoststate.behaviour.signs import ServiceBeforeAfter
lazy from blackstart.observe.hoststate.subjects.owners import may_be_stopped


def _compare_behaviour(
    comparison: HostStateChangesBuilder, old: HostServiceBehaviour, new: HostServiceBehaviour
) -> None:
    # For an answer that fails behind a proxy, suggest the log of the service at fault.
    for index, problem in enumerate(comparison.lost):
        if chain := blame(problem, comparison.before, comparison.after).chain:
            fix = comparison.log_command(chain[-1])
            comparison.lost[index] = problem.model_copy(update={"fix": fix})
    for index, problem in enumerate(comparison.lost):
        if (problem.part, problem.kind) == ("answers", SERVER_ERROR):
            needs = problem.needs + databases_behind(problem, comparison.before, comparison.after)
            comparison.lost[index] = problem.model_copy(update={"needs": needs})
    judge_services(comparison, service_pairs(comparison, old, new))


def service_pairs(
    comparison: HostStateChangesBuilder, old: HostServiceBehaviour, new: HostServiceBehaviour
) -> list[ServiceBeforeAfter]:
    """Return the services that run in both states. Other subjects report those that do not."""
    peers = {end.peer for service in old.services.values() for end in service.connections.values()}
    lasting = {owner for owner in (*old.services, *peers) if _is_lasting(comparison.before, owner)}
    ports = lasting_listeners(comparison.before)
    return [
        ServiceBeforeAfter(comparison, owner, old, new, lasting, ports)
        for owner in sorted(lasting & old.services.keys() & new.services.keys())
    ]


def _is_lasting(state: HostState, owner: str) -> bool:
    """Return whether an owner is a service, rather than a job that was running."""
    unit = state.units.value.units.get(owner) if state.units.value else None
    if unit is not None:
        return unit.is_up and not may_be_stopped(state, owner)
    of_users = (units.units.get(owner) for units in (state.user_units.value or {}).values())
    if any(own and own.is_up and own.file in ("enabled", "generated") for own in of_users):
        return True
    return owner.startswith("container ") and not may_be_stopped(state, owner)


BEHAVIOUR = HostStateTopic(
    PART,
    "behaviour of services",
    _compare_behaviour,
    parse_behaviour,
    category=HostStateTopicGroup.SERVICES,
    traits=HostStateTopicFlag.SECONDARY,
)
