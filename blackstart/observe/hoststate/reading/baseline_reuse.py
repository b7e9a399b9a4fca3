"""Decide when a drill's last read can replace the reads of the next drill's baseline.

A baseline takes two reads, to learn what varies by itself. A difference that a fault has caused
must never be mistaken for that, because the next comparison would ignore the item.
"""

from collections.abc import Iterator, Mapping

from blackstart.observe.hoststate.behaviour.history import ASPECTS
from blackstart.observe.hoststate.behaviour.model import ServiceBehaviour, ServiceRuntimeResource
from blackstart.observe.hoststate.clients.without_dns import find_clients_without_dns
from blackstart.observe.hoststate.comparing.compare import compare
from blackstart.observe.hoststate.model import HostState

_ONLY_IN_BASELINES = ("edited", "edit_times", "killed", "unsaved_changes", "varying")
_LEARNED_FROM_TWO_READS = {"is_fleeting", "is_busy"}


def is_steady(baseline: HostState) -> bool:
    """Return whether the two reads of a baseline agreed, so that nothing is excused as varying."""
    items = (item for service in _services(baseline).values() for _, _, item in _items(service))
    if baseline.varying or any(item.is_fleeting for item in items):
        return False
    return all(map(is_steady, baseline.guest_states.values()))


def renew_baseline(baseline: HostState, latest: HostState) -> HostState | None:
    """Return ``latest`` as a baseline, with what the two reads of ``baseline`` have shown.

    Returns ``None`` if that knowledge may not apply: anything has restarted, appeared or gone.
    """
    if latest.unread or latest.failures:
        return None
    if any(find_clients_without_dns(baseline)):  # a later read does not repeat failed lookups
        return None
    latest = _with_baseline_parts(baseline, latest)
    for changes in (compare(baseline, latest), compare(latest, baseline)):
        if changes.rebooted or changes.lost or changes.pending or changes.warnings:
            return None
    old, new = _services(baseline), _services(latest)
    if old.keys() != new.keys() or baseline.guest_states.keys() != latest.guest_states.keys():
        return None
    services = {owner: _renew_service(old[owner], new[owner]) for owner in new}
    guests = {
        key: renew_baseline(baseline.guest_states[key], state)
        for key, state in latest.guest_states.items()
    }
    if None in (*services.values(), *guests.values()):
        return None
    behaviour = latest.behaviour
    if behaviour.value is not None:
        value = behaviour.value.model_copy(update={"services": services})
        behaviour = behaviour.model_copy(update={"value": value})
    return latest.model_copy(update={"behaviour": behaviour, "guest_states": guests})


def _with_baseline_parts(baseline: HostState, latest: HostState) -> HostState:
    """Add what a later read omits: it repeats only the requests that were answered."""
    update = {part: getattr(baseline, part) for part in _ONLY_IN_BASELINES}
    update["gaps"] = baseline.gaps | latest.gaps
    if baseline.answers.value and latest.answers.value is not None:
        exchanges = baseline.answers.value | latest.answers.value
        update["answers"] = latest.answers.model_copy(update={"value": exchanges})
    return latest.model_copy(update=update)


def _renew_service(was: ServiceBehaviour, now: ServiceBehaviour) -> ServiceBehaviour | None:
    if not now.is_same_run(was):
        return None
    aspects: dict[str, dict[str, ServiceRuntimeResource]] = {aspect: {} for aspect in ASPECTS}
    for aspect, key, item in _items(now):
        earlier: ServiceRuntimeResource | None = getattr(was, aspect).get(key)
        if earlier is None or not (earlier.is_fleeting or earlier.id == item.id):
            return None
        learned = earlier.model_dump(include=_LEARNED_FROM_TWO_READS)
        aspects[aspect][key] = item.model_copy(update=learned)
    return now.model_copy(update=aspects)


def _services(state: HostState) -> Mapping[str, ServiceBehaviour]:
    return state.behaviour.value.services if state.behaviour.value else {}


def _items(service: ServiceBehaviour) -> Iterator[tuple[str, str, ServiceRuntimeResource]]:
    for aspect in ASPECTS:
        for key, item in getattr(service, aspect).items():
            yield aspect, key, item
