"""List the items of a verdict's rows that did not work in the earlier state.

A comparison ignores them, because they cannot be lost. The rows name them, so that a count such as
"3 of 3" does not hide them. What the owner has switched off is not listed.

A guest is listed if it is stopped or paused although it should start at boot, or if the HA manager
has given up on it. A DNS client is listed if it resolved nothing, and a DNS server if it answered
only ``SERVFAIL``. A container or enabled service is listed if it had failed, kept restarting, or
answered only with HTTP 502 to 504. So are an unhealthy container and a Kubernetes workload without
a ready pod.

The listed storage failures are an unreadable share, a file system that refused writes, and a failed
mount unit.
"""

from collections import defaultdict
from collections.abc import Iterable, Iterator

from blackstart.model.results.questions import PriorFailure, UnrecoveredItem, VerdictCategory
from blackstart.observe.hoststate.changes_builder import display_name
from blackstart.observe.hoststate.clients.without_dns import find_clients_without_dns
from blackstart.observe.hoststate.diagnosing.verdict_rows import lookups_of
from blackstart.observe.hoststate.guests.compare import guests_of
from blackstart.observe.hoststate.model import HostState, ServiceProbeReply
from blackstart.observe.hoststate.storage.failures import has_failed
from blackstart.observe.hoststate.subjects.owners import may_be_stopped
from blackstart.observe.hoststate.subjects.restarts import ServiceRestartCount
from blackstart.observe.hoststate.subjects.units import broken_units

_UNAVAILABLE = (502, 503, 504)
"""The HTTP statuses of a service that is down. Some healthy ones answer a probe with 500."""


def prior_failures(
    state: HostState, missing: Iterable[UnrecoveredItem] = ()
) -> tuple[PriorFailure, ...]:
    """Return what did not work on a host and in its guests, except what is ``missing`` now."""
    reported = {(item.question, item.name, item.guest) for item in missing}
    failures: dict[tuple[VerdictCategory, str, str], PriorFailure] = {}
    for failure in _failures_with_guests(state):
        failures.setdefault((failure.question, failure.name, failure.guest), failure)
    return tuple(failure for key, failure in failures.items() if key not in reported)


def _failures_with_guests(state: HostState) -> Iterator[PriorFailure]:
    for find in (_guests, _dns_clients, _containers, _mounts, _units, _servers):
        yield from find(state)
    for key, guest in guests_of(state).items():
        if key in state.guest_states and not guest.has_reader:
            name = guest.declared_as or guest.name or guest.id
            for failure in _failures_with_guests(state.guest_states[key]):
                yield failure.model_copy(update={"guest": name})


def _guests(state: HostState) -> Iterator[PriorFailure]:
    for guest in guests_of(state).values():
        should_run = (guest.autostart or guest.has_ha_error) and not guest.is_temporary
        if should_run and guest.status in ("stopped", "paused") and not guest.node:
            name = guest.declared_as or guest.name or guest.id
            yield PriorFailure(question=VerdictCategory.GUESTS, name=name)


def _dns_clients(state: HostState) -> Iterator[PriorFailure]:
    for client in find_clients_without_dns(state):
        yield PriorFailure(question=VerdictCategory.DNS, name=lookups_of(client.key))


def _containers(state: HostState) -> Iterator[PriorFailure]:
    question = VerdictCategory.CONTAINERS
    for key, container in (state.containers.value or {}).items():
        is_running = container.status == "running"
        if is_running:
            is_looping = ServiceRestartCount(container.restarts, container.age_s, 0).is_loop
            is_broken = is_looping or container.health == "unhealthy"
        else:
            could_not_start = container.has_start_error and container.restart not in ("", "no")
            is_broken = container.status == "restarting" or bool(could_not_start)
        if is_broken and not may_be_stopped(state, f"container {key}"):
            yield PriorFailure(question=question, name=key, is_counted=is_running)
    for key, details in (state.engines.value or {}).items():
        if details.engine == "podman" and details.health == "unhealthy":
            yield PriorFailure(question=question, name=key, is_counted=True)
    for key, (ready, wanted) in (state.workloads.value or {}).items():
        if wanted and not ready:
            yield PriorFailure(question=question, name=key)


def _mounts(state: HostState) -> Iterator[PriorFailure]:
    shares = state.network_mounts.value or {}
    for point, mount in (state.mounts.value or {}).items():
        if (point in shares and shares[point].error) or (mount.writable and has_failed(mount)):
            yield PriorFailure(question=VerdictCategory.MOUNTS, name=point, is_counted=True)


def _units(state: HostState) -> Iterator[PriorFailure]:
    managers = {"": state.units.value, **(state.user_units.value or {})}
    for user, manager in managers.items():
        for name, unit in broken_units(manager).items() if manager else ():
            if name.endswith(".mount"):
                yield PriorFailure(question=VerdictCategory.MOUNTS, name=name)
            else:
                label = display_name(name) + (f" of {user}" if user else "")
                yield PriorFailure(
                    question=VerdictCategory.OTHER, name=label, is_counted=unit.is_up
                )


def _servers(state: HostState) -> Iterator[PriorFailure]:
    """Yield the services that run, but answered each of their requests with a server error."""
    replies: dict[tuple[str, bool], list[ServiceProbeReply]] = defaultdict(list)
    for exchange in (state.answers.value or {}).values():
        if not (exchange.answer.skipped or exchange.answer.error):
            is_dns = exchange.question.protocol == "dns"
            replies[exchange.question.owner, is_dns].append(exchange.answer)
    for (owner, is_dns), answers in replies.items():
        if not owner or may_be_stopped(state, owner):
            continue
        if is_dns and all(answer.result == "SERVFAIL" for answer in answers):
            yield PriorFailure(question=VerdictCategory.DNS, name=display_name(owner))
        elif all(answer.final in _UNAVAILABLE for answer in answers):
            is_container = owner.startswith("container ")
            yield PriorFailure(
                question=VerdictCategory.CONTAINERS if is_container else VerdictCategory.OTHER,
                name=display_name(owner).removeprefix("container "),
                is_counted=True,
            )
