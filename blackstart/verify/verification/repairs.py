"""Recognise that the cause of a loss is gone: a setting kept it from starting, and has changed."""

from blackstart.observe.hoststate.changes import StateRegression
from blackstart.observe.hoststate.changes_builder import HostStateChangesBuilder
from blackstart.observe.hoststate.model import HostState, SystemdState

_RESTARTED_AT_BOOT = ("always", "unless-stopped")
_BOOT_TARGETS = frozenset(
    {"multi-user.target", "default.target", "timers.target", "sockets.target"}
)


def is_cause_gone(
    loss: StateRegression, before: HostState, after: HostState, now: HostState
) -> bool:
    """Return whether an item was not set to start in a drill's boot, and is now.

    It is false for every cause that the states do not show, because only the owner can know then.
    """
    states = (before, after, now)
    if loss.guest_names:
        return _is_guest_repaired(loss, states)
    if not HostStateChangesBuilder(before, after).rebooted:
        return False
    if loss.part == "units":
        return _is_unit_repaired(loss.subject, *(state.units.value for state in states))
    if loss.part == "user_units":
        user, _, unit = loss.subject.partition("/")
        managers = [(state.user_units.value or {}).get(user) for state in states]
        return _is_unit_repaired(unit, *managers)
    if loss.part == "containers" and loss.fix_is_preventive:
        container = (now.containers.value or {}).get(loss.subject)
        return container is not None and container.restart in _RESTARTED_AT_BOOT
    return False


def has_gained_restart_policy(name: str, before: HostState, now: HostState) -> bool:
    """Return whether Docker did not start a container together with itself, and does now."""
    policies = [
        container.restart in _RESTARTED_AT_BOOT
        for state in (before, now)
        for container in (state.containers.value or {}).values()
        if container.name == name
    ]
    return policies == [False, True]


def _is_unit_repaired(
    name: str, before: SystemdState | None, after: SystemdState | None, now: SystemdState | None
) -> bool:
    if before is None or after is None or now is None:
        return False
    was, lost, present = (units.units.get(name) for units in (before, after, now))
    if was is None or present is None or present.file != "enabled":
        return False
    if lost is not None:
        has_run = lost.active != "inactive" or lost.ended_s is not None
        return lost.file in ("disabled", "masked", "static") and not has_run
    # systemd unloads a unit that nothing wants, and may have shown a cached state of its file.
    is_wanted = not _BOOT_TARGETS.isdisjoint(present.wanted_by)
    return after.is_installed(name) and (was.file != "enabled" or is_wanted)


def _is_guest_repaired(loss: StateRegression, states: tuple[HostState, ...]) -> bool:
    before, after, now = (
        state.hypervisor.value.guests if state.hypervisor.value else {} for state in states
    )
    key = next((key for key, guest in before.items() if guest.id == loss.guest_names[0]), "")
    if loss.inner is not None:
        inside = [state.guest_states[key] for state in states if key in state.guest_states]
        return len(inside) == len(states) and is_cause_gone(loss.inner, *inside)
    if (
        key not in after
        or key not in now
        or not HostStateChangesBuilder(states[0], states[1]).rebooted
    ):
        return False
    return (after[key].status, after[key].autostart, now[key].autostart) == ("stopped", False, True)
