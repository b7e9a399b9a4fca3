"""Add to a read what the previous read of the same host has shown."""

from typing import Any

from blackstart.observe.hoststate.behaviour.model import (
    OutgoingConnection,
    ServiceBehaviour,
    ServiceRuntimeResource,
    WriteCallCount,
)
from blackstart.observe.hoststate.changes_builder import HostStateChangesBuilder
from blackstart.observe.hoststate.model import HostState

MOST_ERRORS = 400
MOST_PERIODS = 80
MAX_EARLIER_COUNTS = 4
ASPECTS = ("processes", "connections", "files", "listeners")


def groups_by_owner(baseline: HostState | None) -> dict[str, dict[str, int]]:
    """Return the groups of each service, so that the agent can find what a lost one was for."""
    behaviour = baseline.behaviour.value if baseline else None
    services = behaviour.services if behaviour else {}
    return {owner: service.groups for owner, service in services.items()}


def with_history(
    state: HostState,
    previous: HostState | None,
    *,
    is_second_read: bool = False,
    has_watched_writes: bool = False,
) -> HostState:
    """Return a state with the errors, requests and recurring items of the previous one.

    The second read of a baseline also learns which items are fleeting, and which are in use.
    """
    old, new = previous.behaviour.value if previous else None, state.behaviour.value
    if previous is None or old is None or new is None:
        return state
    rebooted = HostStateChangesBuilder(previous, state).rebooted
    services = dict(new.services)
    for owner in services.keys() & old.services.keys():
        was, now = old.services[owner], services[owner]
        restarted = rebooted or not now.is_same_run(was)
        services[owner] = _merge(was, now, restarted=restarted, is_second_read=is_second_read)
        if was.writes is not None and now.writes is not None:
            writes = now.writes if restarted else _merge_writes(was.writes, now.writes, old.now)
            steady = now.writes.steady if has_watched_writes else was.writes.steady
            writes = writes.model_copy(update={"steady": steady})
            services[owner] = services[owner].model_copy(update={"writes": writes})
    requests = new.requests if rebooted else (*old.requests, *new.requests)[-MOST_PERIODS:]
    merged = new.model_copy(update={"services": services, "requests": requests})
    part = state.behaviour.model_copy(update={"value": merged})
    return state.model_copy(update={"behaviour": part})


def _merge_writes(was: WriteCallCount, now: WriteCallCount, was_read_at: float) -> WriteCallCount:
    if was.count == now.count:
        return was.model_copy(update={"confirmed_at": now.seen_at})
    earlier = (*was.earlier, was.period)[-MAX_EARLIER_COUNTS:]
    return now.model_copy(update={"last_after": was_read_at, "earlier": earlier})


def _merge(
    was: ServiceBehaviour, now: ServiceBehaviour, *, restarted: bool, is_second_read: bool
) -> ServiceBehaviour:
    def merge_item(
        old: ServiceRuntimeResource | None, new: ServiceRuntimeResource
    ) -> ServiceRuntimeResource:
        update = {"recurs": old is not None and (restarted or old.recurs)}
        if is_second_read:
            update["is_fleeting"] = old is None or old.id != new.id
            if isinstance(old, OutgoingConnection) and isinstance(new, OutgoingConnection):
                update["is_busy"] = new.segments > old.segments
        return new.model_copy(update=update)

    update: dict[str, Any] = {
        aspect: {
            key: merge_item(getattr(was, aspect).get(key), item)
            for key, item in getattr(now, aspect).items()
        }
        for aspect in ASPECTS
    }
    if not restarted:
        update["earlier_connections"] = was.earlier_connections.union(was.connections)
        # The errors of this run's start outlive the rotation of its logs.
        update["errors"] = dict([*was.errors.items()][: MOST_ERRORS // 4]) | now.errors
        update["logs"] = {
            source: log.model_copy(update={"has_start": True})
            if source in was.logs and was.logs[source].has_start
            else log
            for source, log in now.logs.items()
        }
    digests = dict.fromkeys(
        (*(was.errors if restarted else ()), *now.earlier_errors, *was.earlier_errors)
    )
    update["earlier_errors"] = tuple(digests)[:MOST_ERRORS]
    return now.model_copy(update=update)
