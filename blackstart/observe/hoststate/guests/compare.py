"""Compare the guests in two states of a hypervisor. This is a pure function of the states."""

from collections import Counter

from blackstart.observe.hoststate.changes_builder import HostStateChangesBuilder
from blackstart.observe.hoststate.guests.model import GuestState, HypervisorState, guest_of_process
from blackstart.observe.hoststate.model import HostState, StateReadErrorKind
lazy from blackstart.observe.hoststate.guests.boot import compare_boot
lazy from blackstart.observe.hoststate.guests.inside import Compare, compare_inside
lazy from blackstart.observe.hoststate.guests.pair import PART, GuestBeforeAfter
lazy from blackstart.observe.hoststate.guests.stopped import compare_stopped


def guests_of(state: HostState) -> dict[str, GuestState]:
    """Return a state's guests by key, with those of which only a process is known."""
    guests = dict(state.hypervisor.value.guests) if state.hypervisor.value else {}
    own = {guest.process_key for guest in guests.values() if guest.process}
    for key in state.guests.value or ():
        if key not in own and (key not in guests or guests[key].status == "absent"):
            guests[key] = guest_of_process(key)
    return guests


def compared_ids(before: HostState | None, after: HostState | None) -> list[str]:
    """Return the ids of the guests whose start and boot a comparison of two states judges."""
    if before is None or after is None or not (before.hypervisor.value and after.hypervisor.value):
        return []
    present = after.hypervisor.value.guests
    moved = {key for key, guest in present.items() if guest.node and not guest.is_followed}
    return [
        guest.id
        for key, guest in before.hypervisor.value.guests.items()
        if guest.runs_here and not guest.is_temporary and key not in moved
    ]


def compare_guests(comparison: HostStateChangesBuilder, compare: Compare) -> None:
    """Record what became of each guest that ran. ``compare`` compares two states of a host."""
    before, after = comparison.before, comparison.after
    if PART in comparison.rules.omit or not (before.guests.known and after.guests.known):
        return
    earlier, present = guests_of(before), guests_of(after)
    names = Counter(
        _name(guest)
        for guest in (present | earlier).values()
        if guest.manager and guest.status != "absent"
    )
    compared = set()
    for old in earlier.values():
        if old.is_temporary or old.node:
            continue
        if old.status != "running":
            comparison.uncompared.append(f"guest {_name(old)}: it was {old.status} before")
            continue
        new = _find(old, present, after)
        name = _name(old if old.manager else new)
        _compare_guest(
            GuestBeforeAfter(comparison, old.id if names[name] > 1 else name, old, new), compare
        )
        compared.add(new.key)
    if not before.hypervisor.known:
        comparison.uncompared += [
            f"guest {_name(guest)}: the earlier state does not list it"
            for guest in present.values()
            if guest.runs_here and guest.manager and guest.key not in compared
        ]


def _name(guest: GuestState) -> str:
    return guest.declared_as or guest.name or guest.id


def _find(old: GuestState, present: dict[str, GuestState], after: HostState) -> GuestState:
    """Return the present record of a guest, also if it was renamed or is not listed."""
    new = present.get(old.key)
    if new is not None and new.status != "absent":
        return new
    for guest in present.values():
        if guest.process and (
            guest.process_key == old.key or (old.uuid and guest.uuid == old.uuid)
        ):
            return guest
    if new is not None and (old.manager or new.event):
        return new
    if old.key in (after.guests.value or ()):
        return guest_of_process(old.key)
    return old.model_copy(update={"status": "stopped", "autostart": None, "event": None})


def _compare_guest(pair: GuestBeforeAfter, compare: Compare) -> None:
    comparison, new = pair.comparison, pair.new
    observed = comparison.after.hypervisor
    hypervisor = observed.value or HypervisorState()
    if new.is_vm and comparison.rules.isolated and not new.runs_here:
        pair.add_gap("the start", "a copy of a host cannot run it")
        return
    comparison.counts["guest"] += 1
    error = observed.error or hypervisor.errors.get(pair.old.manager, "")
    if new.node:
        comparison.moves.append(f"guest {pair.name} moved to {new.node}")
    if not new.is_seen_running:
        compare_stopped(pair, hypervisor)
    elif comparison.rules.isolated or observed.error_kind is StateReadErrorKind.NOT_READ:
        return  # see ``copies.twin.guests``
    elif error:
        _report_unread(
            pair, error, is_lasting=observed.error_kind is StateReadErrorKind.UNAVAILABLE
        )
    elif not new.manager:
        pair.add_unjudged_boot("its manager is not supported")
    else:
        if new.age_s is not None:
            comparison.ages[f"{PART}/{pair.name}"] = new.age_s
        if not new.is_vm or compare_boot(pair):
            compare_inside(pair, compare)


def _report_unread(pair: GuestBeforeAfter, reason: str, *, is_lasting: bool) -> None:
    """Record a running guest whose hypervisor could not be queried."""
    if is_lasting and not (pair.new.is_vm and pair.has_restarted):
        pair.add_gap("the inside", f"on its host, {reason}")
    else:
        text = f"runs, but its boot was not seen: on its host, {reason}"
        pair.comparison.unread.append(pair.problem(text, "boot", final=is_lasting))
