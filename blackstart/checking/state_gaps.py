"""Handle the host states that a check needs, and that were not read or only in part."""

from collections.abc import Mapping

from blackstart.errors import Unproven
from blackstart.model.hosts.boot import HostBootFacts
from blackstart.model.results.cause import FindingRootCause, needs_root_cause
from blackstart.observe.hoststate.guests.compare import guests_of
from blackstart.observe.hoststate.guests.scope import ENTERING_DISABLED
from blackstart.observe.hoststate.model import HostState

STATES_DISABLED: Mapping[str, HostState] = frozendict()
"""The value of ``host_states`` with ``--no-state``. Checks recognise it by its identity."""
_NO_STATE = FindingRootCause(
    "--no-state",
    "pods, DNS lookups and unsaved changes of running services were not examined (--no-state)",
    "leave out --no-state, and unset BLACKSTART_NO_STATE",
)


def missing_state_error(
    host: str, facts: HostBootFacts, host_states: Mapping[str, HostState], *, blocks: bool = True
) -> Unproven:
    """Return the error for a host without a state. It does not block if the owner chose that."""
    cause = facts.units.because  # an unreachable host has one
    if cause is None and host_states is STATES_DISABLED:
        cause, blocks = _NO_STATE, False
    elif cause is None and any(fact.because == needs_root_cause(host) for _, fact in facts):
        cause = needs_root_cause(host)
    problem = f"the running services of {host} were not examined"
    fix = "log in as root or with sudo; if you do, run verify again"
    cause = cause or FindingRootCause(f"state of {host}", problem, fix)
    return Unproven(problem, because=cause, blocks=blocks)


def unavailable_part_error(host: str, reason: str | None) -> Unproven:
    """Return the error for a part of its state that a host cannot provide, as without Python."""
    problem = f"the running services of {host} were not examined: {reason}"
    cause = FindingRootCause(f"state of {host}", problem)
    needs_root = "requires root" in (reason or "")
    return Unproven(problem, because=needs_root_cause(host) if needs_root else cause, blocks=False)


def with_declared_guests(state: HostState, host_states: Mapping[str, HostState]) -> HostState:
    """Add to a state those of its guests without a login, which an upgrade reads separately."""
    separate = {
        key: host_states[guest.declared_as]
        for key, guest in guests_of(state).items()
        if guest.declared_as in host_states and not guest.has_login
    }
    return state.model_copy(update={"guest_states": separate | state.guest_states})


def require_guest_states(host: str, state: HostState, *, without_agent: bool = False) -> None:
    """Raise a non-blocking ``Unproven`` if reading a host's guests has failed or is disabled.

    With ``without_agent``, a guest that can never be entered counts too.
    """
    gaps = [
        f"{guest.label}: {guest.not_entered}"
        for guest in guests_of(state).values()
        if guest.is_seen_running and not (guest.has_login or guest.is_temporary)
        if guest.read_failed
        or guest.not_entered == ENTERING_DISABLED
        or (without_agent and guest.not_entered and guest.key not in state.guest_states)
    ]
    if reason := state.unread.get("hypervisor") or "; ".join(gaps):
        problem = f"pods and DNS lookups in the guests of {host} were not examined ({reason})"
        cause = FindingRootCause(f"guests of {host}", problem)
        raise Unproven(problem, because=cause, blocks=False)
