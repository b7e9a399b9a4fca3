"""Compute each service's outage from the reads that followed a fault. Nothing here does I/O.

A service is back at its start, as its host recorded it. If a read found it running but not yet
working, it came back between that read and the next. Hosts report only ages, which are subtracted
from this computer's monotonic clock, so a host's time of day does not matter.

A container is the exception: its start is recorded as a time of day, so it is not timed if the
clock was set afterwards. A service that restarts regularly by itself is timed only if the fault
stopped or killed it, and it has restarted at most once since. ``verify --after`` has a recovery
time for a pod only if the pod has a readiness probe, or if a read saw it fail.
"""

import math
import re
from collections.abc import Collection, Iterator, Sequence
from dataclasses import dataclass
from typing import NamedTuple

from blackstart.model.outages.service_outages import HostOutages, ServiceOutage
from blackstart.observe.hoststate.changes import StateRegression
from blackstart.observe.hoststate.changes_builder import display_name
from blackstart.observe.hoststate.diagnosing.assessment import RecoveryAssessment
from blackstart.observe.hoststate.guests.compare import guests_of
from blackstart.observe.hoststate.guests.model import GuestState
from blackstart.observe.hoststate.model import HostState
from blackstart.observe.hoststate.subjects.answers import is_comparable
from blackstart.observe.hoststate.subjects.units import should_stay_active
from blackstart.observe.hoststate.subjects.workloads import RESTARTED
lazy from blackstart.model.hosts.units import mount_unit
lazy from blackstart.observe.hoststate.losses.grouping import group_by_cause, owner_of
lazy from blackstart.observe.hoststate.subjects.owners import may_be_stopped
lazy from blackstart.observe.hoststate.subjects.restarts import ServiceRestartCount, uptime_s

_PLUMBING = re.compile(r"(systemd-|dbus|polkit|user[@-]|blackstart-|.*getty|.*wait-online).*")
_PROCESSES = ("units", "user_units", "containers")
_SERVING = (*_PROCESSES, "podman", "answers", "databases", "daemons", "sockets")
_NOUNS = {"ports": "port", "mounts": "mount", "workloads": "workload"}
"""The other parts that show an outage, with the noun for an item that has no owner."""


@dataclass(frozen=True, slots=True)
class TimedHostRead:
    """One read of a host, which lasted from ``began`` to ``at`` on the monotonic clock."""

    began: float
    at: float
    result: RecoveryAssessment


class _RunningService(NamedTuple):
    """A running service.

    Attributes:
        age_s: Its age when the read began; ``None`` if its host gives no credible start time.
        answers: Whether a container has answered a request.
        boots: Whether it is a virtual machine of which only a read can show that it has booted.
    """

    age_s: int | None
    restarts: int = 0
    health: str = ""
    answers: bool = False
    boots: bool = False


_Processes = dict[str, _RunningService]


class _ServicesSnapshot(NamedTuple):
    """The services in one read, with times in seconds since the fault."""

    began_s: float
    ended_s: float
    running: _Processes
    failing: frozenset[str]
    is_complete: bool

    def started_s(self, name: str) -> float | None:
        """Return when a service started, if it runs and that is known."""
        age_s = self.running[name].age_s if name in self.running else None
        return None if age_s is None else self.began_s - age_s


def time_fault(
    readings: Sequence[TimedHostRead],
    began_at: float,
    budget_s: float,
    *,
    is_target: bool,
    interrupted: Collection[str] = (),
) -> HostOutages:
    """Return a host's outages after a fault that began at ``began_at``. Needs at least one read.

    On a host that is no target and did not reboot, a restart counts only if the service crashed
    or a read found it down. ``interrupted`` has the keys of the services that the fault itself has
    stopped or killed. They are timed even if earlier drills have restarted them often.
    """
    last = readings[-1]
    before = _steady(last.result.before)
    targets = {key.replace("podman ", "container ") for key in interrupted}
    views = [_view(reading, began_at, targets) for reading in readings]
    lost = {_service_of(loss.problem) for loss in last.result.confirmed_losses} - {""}
    lost |= {_service_of(problem) for problem in _problems(last)} & before.keys()
    unproven = {_service_of(it) for it in last.result.unread if it.part == "guests"} - lost
    failed = {name for view in views for name in view.failing}
    rebooted, booted_at = last.result.changes.rebooted, _booted_at(readings)
    booted_s = booted_at - began_at if rebooted and booted_at is not None else math.inf
    final = views[-1].running
    # A second restart hides the time of the one that the fault caused.
    before |= {
        name: service
        for name, service in _running(last.result.before, targets=targets)
        if name in targets and name in final and final[name].restarts <= service.restarts + 1
    }
    outages, untimed = [], []
    for name in sorted(lost | failed | ((before.keys() | targets) & final.keys())):
        outage = _lasting_outage(name, views) if name in lost else _ended_outage(name, views)
        if outage is not None and not (rebooted or name in lost or name in failed):
            has_crashed = name in before and final[name].restarts > before[name].restarts
            has_restarted = has_crashed or (
                name in targets and _has_new_start(name, before, views[-1])
            )
            if has_restarted and outage.lower_s <= 0:
                outage = outage.model_copy(update={"upper_s": _latest_start_s(name, views)})
            is_after_fault = outage.upper_s if has_restarted else outage.lower_s
            if not (name in before and is_after_fault and (is_target or has_restarted)):
                outage = None
        if outage is None or name in unproven:
            if rebooted or name in failed or name in targets:
                untimed.append(display_name(name))
            continue
        seen_down_s = (view.ended_s for view in views if name in view.failing)
        down_s = _rounded(min(booted_s, outage.lower_s, *seen_down_s))
        outages.append(outage.model_copy(update={"down_s": down_s}))
    outages.sort(key=lambda outage: -math.inf if outage.upper_s is None else -outage.upper_s)
    return HostOutages(
        host=last.result.host, budget_s=budget_s, services=tuple(outages), untimed=tuple(untimed)
    )


def time_boot(readings: Sequence[TimedHostRead], budget_s: float) -> HostOutages | None:
    """Return a host's outages since its boot began; ``None`` if that moment is unknown.

    The first read may come days later. A start after ``budget_s`` is then not attributed to the
    boot, because anything may have restarted the service.
    """
    booted_at = _booted_at(readings)
    if booted_at is None:
        return None
    host = time_fault(readings, booted_at, budget_s, is_target=True)
    # A guest with a login is timed from its own boot, which began later.
    guests = guests_of(readings[-1].result.before).values()
    apart = (_in_guest(guest.declared_as or guest.name) for guest in guests if guest.has_reader)
    host = host.model_copy(update={"untimed": (*host.untimed, *apart)})
    if readings[0].began - booted_at <= budget_s:
        return host
    timed = tuple(it for it in host.services if it.upper_s is None or it.upper_s <= budget_s)
    late = (it.service for it in host.services if it not in timed)
    return host.model_copy(update={"services": timed, "untimed": (*host.untimed, *late)})


def has_open_outage(reading: TimedHostRead) -> bool:
    """Return whether a read found a service down, so that the next one may time its return."""
    return bool(_view(reading, 0.0).failing)


def _has_new_start(name: str, before: _Processes, view: _ServicesSnapshot) -> bool:
    """Return whether a service's start is later than any that its age before the fault allows."""
    age_s = before[name].age_s if name in before else None
    started_s = view.started_s(name)
    return age_s is not None and started_s is not None and started_s > 1 - age_s


def _booted_at(readings: Sequence[TimedHostRead]) -> float | None:
    starts = (it.began - units.age_s for it in readings if (units := it.result.after.units.value))
    return max(starts, default=None)


def _rounded(seconds: float) -> float:
    return round(max(seconds, 0.0), 1)


def _lasting_outage(name: str, views: Sequence[_ServicesSnapshot]) -> ServiceOutage:
    lower_s = _rounded(views[-1].began_s)
    return ServiceOutage(
        service=display_name(name), down_s=lower_s, lower_s=lower_s, upper_s=None, source="reads"
    )


def _ended_outage(name: str, views: Sequence[_ServicesSnapshot]) -> ServiceOutage | None:
    """Return when a service came back for good; ``None`` if nothing shows that.

    A restart after a read has found the service working is ignored, unless it followed a crash.
    """
    failures = [index for index, view in enumerate(views) if name in view.failing]
    down = views[failures[-1]] if failures else None
    later = views[failures[-1] + 1 :] if failures else views
    if (final := views[-1].running.get(name)) is not None:
        later = [
            it for it in later if name in it.running and it.running[name].restarts == final.restarts
        ]
    if not later:
        return None
    good = next((view for view in later if view.is_complete), later[-1])
    started_s = _start_time(name, later)
    is_start = started_s is not None and (
        down is None or name not in down.running or started_s > down.began_s
    )
    if started_s is not None and is_start:
        is_start = not later[0].running[name].boots
        lower_s = max(started_s, down.began_s if down else 0.0)
        upper_s = lower_s if is_start else good.ended_s
    elif down is not None:
        lower_s, upper_s = down.began_s, good.ended_s
    else:
        return None
    return ServiceOutage(
        service=display_name(name),
        down_s=_rounded(lower_s),
        lower_s=_rounded(lower_s),
        upper_s=_rounded(upper_s),
        confirmed_s=_rounded(good.ended_s),
        source="start" if is_start else "reads",
    )


def _start_time(name: str, views: Sequence[_ServicesSnapshot]) -> float | None:
    """Return the start that the first read saw, as the read with the least delay reports it."""
    first_s = views[0].started_s(name)
    if first_s is None:
        return None
    latest_s = first_s + (views[0].ended_s - views[0].began_s)
    starts = (view.started_s(name) for view in views)
    return max(at for at in starts if at is not None and at <= latest_s)


def _latest_start_s(name: str, views: Sequence[_ServicesSnapshot]) -> float:
    """Return the latest possible start: a host may measure a service's age at the end of a read."""
    restarts = views[-1].running[name].restarts
    starts = (
        view.ended_s - service.age_s
        for view in views
        if (service := view.running.get(name)) and service.restarts == restarts
        if service.age_s is not None
    )
    return _rounded(min(starts, default=0.0))


def _view(reading: TimedHostRead, zero: float, targets: Collection[str] = ()) -> _ServicesSnapshot:
    before = _steady(reading.result.before)
    running = dict(_running(reading.result.after, reading.at - reading.began, targets))
    problems = [it for it in _problems(reading) if _shows_outage(it, before, running)]
    unread = [problem for problem in reading.result.unread if not problem.final]
    # A proxy that waits for its backend has no outage of its own.
    causes = group_by_cause(problems, reading.result.before)
    return _ServicesSnapshot(
        began_s=reading.began - zero,
        ended_s=reading.at - zero,
        running=running,
        failing=frozenset(_service_of(cause.problem) for cause in causes) - {""},
        is_complete=not unread,
    )


def _problems(reading: TimedHostRead) -> Iterator[StateRegression]:
    for loss in reading.result.confirmed_losses:
        yield from (loss.problem, *loss.consequences)


def _service_of(problem: StateRegression) -> str:
    """Return the service that a problem belongs to; nothing if it is about the whole host."""
    if problem.part == "guests":
        inner = _service_of(problem.inner) if problem.inner else ""
        return _in_guest(problem.subject.partition("/")[0], inner)
    noun = _NOUNS.get(problem.part)
    return owner_of(problem) or (f"{noun} {problem.subject}" if noun else "")


def _in_guest(guest: str, service: str = "") -> str:
    return f"{display_name(service)} in {guest}" if service else f"guest {guest}"


def _shows_outage(problem: StateRegression, before: _Processes, running: _Processes) -> bool:
    """Return whether a problem means that a service is down, not that it has yet to prove stable.

    A container's first health check may run long after it has begun to serve, so it counts only
    if the container gets no request.
    """
    name, own = _service_of(problem), problem.inner or problem
    if own.part == "guests":
        return name in before
    if own.part == "behaviour":  # an error in a log stays a sign for a while after its end
        return own.kind in ("connections", "listeners") and not own.is_unconfirmed
    if own.part not in _PROCESSES:
        return own.part in (*_SERVING, *_NOUNS) and own.kind != RESTARTED
    if name not in before or not own.subject:
        return False
    if name not in running:
        return True
    health = running[name].health
    return health == "unhealthy" or (health == "starting" and not before[name].answers)


def _steady(state: HostState) -> _Processes:
    """Return the running services, without those that restart regularly by design."""
    return {
        name: process
        for name, process in _running(state)
        if not ServiceRestartCount(process.restarts, process.age_s, uptime_s(state)).is_habit
    }


def _running(
    state: HostState, read_s: float = 0.0, targets: Collection[str] = ()
) -> Iterator[tuple[str, _RunningService]]:
    """Yield the services that run and are meant to keep running, from a read of ``read_s``.

    A running unit in ``targets`` counts even if it is part of systemd, or starts on demand.
    """
    compared_mounts = set(map(mount_unit, state.mounts.value or ()))
    for manager in filter(None, (*(state.user_units.value or {}).values(), state.units.value)):
        triggered = manager.triggers
        for name, unit in manager.units.items():
            is_service = name.endswith(".service") and not _PLUMBING.fullmatch(name)
            is_service = is_service or name in compared_mounts
            is_lasting = unit.is_up and (name not in triggered or unit.file == "enabled")
            is_steady = is_service and is_lasting and should_stay_active(name, manager.units)
            if is_steady or (unit.is_up and name in targets):
                yield name, _RunningService(unit.age_s, unit.restarts)
    exchanges = (state.answers.value or {}).values()
    answering = {it.question.owner for it in exchanges if is_comparable(it.answer)}
    for key, container in (state.containers.value or {}).items():
        name, age_s = f"container {key}", _credible_age_s(container.age_s, state)
        if container.status == "running" and not may_be_stopped(state, name):
            yield (
                name,
                _RunningService(age_s, container.restarts, container.health, name in answering),
            )
    for key, details in (state.engines.value or {}).items():
        if details.engine == "podman" and not may_be_stopped(state, name := f"container {key}"):
            yield name, _RunningService(_process_age_s(name, state))
    for _, pod in state.kubernetes.value.local_pods() if state.kubernetes.value else ():
        if pod.is_ready:
            # Without a readiness probe, only a read can show when it began to serve.
            ready_s = min(pod.ready_s or 0, pod.age_s or 0) if pod.is_probed else None
            yield f"container {pod.main_key}", _RunningService(_credible_age_s(ready_s, state))
    guests = guests_of(state).values()
    names = [guest.declared_as or guest.name or guest.id for guest in guests]
    for name, guest in zip(names, guests, strict=True):
        if guest.is_seen_running and not (guest.is_temporary or guest.has_reader):
            yield from _running_in(
                guest, guest.id if names.count(name) > 1 else name, state, read_s
            )


def _running_in(
    guest: GuestState, name: str, host: HostState, read_s: float
) -> Iterator[tuple[str, _RunningService]]:
    """Yield a guest and its services."""
    inside = host.guest_states.get(guest.key, HostState())
    yield (
        _in_guest(name),
        _RunningService(guest.age_s, boots=guest.is_vm and not inside.units.known),
    )
    # A guest is read after its host. If their clocks differ, the error stays within the read.
    delay_s = min(max(inside.taken_at - host.taken_at, 0), int(read_s))
    for service, process in _running(inside):
        age_s = None if process.age_s is None else process.age_s - delay_s
        yield _in_guest(name, service), process._replace(age_s=age_s)


def _process_age_s(name: str, state: HostState) -> int | None:
    """Return the age of a service's oldest process when the read began, if that was recorded."""
    behaviour = state.behaviour.value
    if behaviour is None or name not in behaviour.services or not behaviour.taken_at:
        return None
    started_at = int(behaviour.unix_time(behaviour.services[name].start))
    return _credible_age_s(max(state.taken_at - started_at, 0), state)


def _credible_age_s(age_s: int | None, state: HostState) -> int | None:
    """Reject an age from the time of day if the clock has been set since, as NTP does at boot."""
    oldest_s = state.units.value.age_s if state.units.value else math.inf
    return age_s if age_s is not None and 0 <= age_s <= oldest_s + 1 else None
