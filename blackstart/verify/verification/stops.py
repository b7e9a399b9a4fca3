"""Find what the owner has stopped or removed on purpose, on a host or in its guests."""

import glob
from collections.abc import Collection, Iterable, Iterator
from contextlib import suppress
from datetime import date

from blackstart.drivers.base import CommandRunner
from blackstart.errors import DriverError
from blackstart.model.repairs.containers import control_containers
from blackstart.model.repairs.units import (
    MASKED_BY_ACCIDENT,
    as_user,
    console_advice,
    start_units,
    unmask_units,
)
from blackstart.model.results.finding import LEFT_STOPPED, Finding, FindingImpact, Severity
from blackstart.model.results.fixes import chain
from blackstart.model.results.verdict import Verdict
from blackstart.model.site.inventory import Tolerance
from blackstart.observe.hoststate.changes import STOPPED, StateRegression, join_first_names
from blackstart.observe.hoststate.comparing.lost_needs import without_unsafe_start
from blackstart.observe.hoststate.diagnosing.assessment import RecoveryAssessment
from blackstart.observe.hoststate.guests.commands import on_its_node, run_inside
from blackstart.observe.hoststate.guests.compare import guests_of
from blackstart.observe.hoststate.guests.model import GuestState
from blackstart.observe.hoststate.model import HostState
from blackstart.observe.hoststate.reading.guest_reader import guest_runner
from blackstart.observe.hoststate.service_fixes import is_ordinary_in
from blackstart.verify.verification.losses import path_of_key
from blackstart.verify.verification.previous_boot import read_previous_boot
from blackstart.verify.verification.stored_states import PreRebootBaseline


def read_stops_in_guests(
    runner: CommandRunner,
    result: RecoveryAssessment,
    lost: Collection[StateRegression],
    settled_at: float,
) -> Iterator[str]:
    """Yield the keys of the losses inside guests that the guests' journals show to be stops."""
    present = guests_of(result.after)
    for key, guest in guests_of(result.before).items():
        inner = {
            loss.key: loss.inner for loss in lost if loss.inner and loss.guest_names[0] == guest.id
        }
        if inner and (before := result.before.guest_states.get(key)):
            with suppress(DriverError):  # without evidence, they remain losses
                inside = guest_runner(runner, result.host, present.get(key, guest))
                previous = read_previous_boot(inside, guest.id, before, inner.values(), settled_at)
                yield from (key for key, loss in inner.items() if previous.excuses(loss, before))


def excuse(host: str, keys: Iterable[str]) -> Iterator[Tolerance]:
    """Yield tolerances for deliberate stops, which also cover their ports, answers and data."""
    for key in keys:
        path = glob.escape(path_of_key(host, key))
        yield Tolerance(path=path, reason="stopped on purpose", until=date.max)


def deliberate_stops(
    result: RecoveryAssessment, baseline: PreRebootBaseline
) -> list[StateRegression]:
    """Return what the owner has stopped, with the command that starts it, or has removed."""
    stops = [problem for problem in result.warnings if problem.kind == STOPPED]
    for problem, _ in result.tolerated:
        inner = problem.inner or problem
        if problem.key not in baseline.stopped or inner.part == "podman":  # its unit is reported
            continue
        if problem.key in baseline.packages:
            continue
        name = f"container {inner.subject}" if inner.part == "containers" else inner.subject
        if guest := _guest_of(problem, result.after):
            name = f"in {guest.label}, {name}"
            start = _start_command(inner, result.after.guest_states[guest.key])
            fix = on_its_node(guest, run_inside(guest, start))
        else:
            fix = _start_command(inner, result.after, result.before)
        what = "stopped on purpose, and is still off" if fix else "removed on purpose"
        stop = problem.model_copy(update={"text": f"{name} was {what}", "fix": fix})
        stops.append(without_unsafe_start(stop))
    return [*stops, *_removed_packages(baseline)]


def _removed_packages(baseline: PreRebootBaseline) -> Iterator[StateRegression]:
    """Yield each package that the owner has removed, with the units and ports that went with it."""
    items: dict[str, list[str]] = {}
    for key, package in sorted(baseline.packages.items()):
        if key in baseline.stopped:
            items.setdefault(package, []).append(
                key.removeprefix("units/").replace("ports/", "port ")
            )
    for package, names in items.items():
        text = f"the package {package} was removed on purpose, with {join_first_names(names)}"
        yield StateRegression(part="packages", text=text, subject=f"the package {package}")


def _guest_of(problem: StateRegression, state: HostState) -> GuestState | None:
    entered = (guest for key, guest in guests_of(state).items() if key in state.guest_states)
    return next((guest for guest in entered if guest.id in problem.guest_names[:1]), None)


def _start_command(problem: StateRegression, state: HostState, *earlier: HostState) -> str:
    """Return the command that starts a unit or container; nothing if it no longer exists."""
    units = state.units.value
    if problem.part == "containers":
        container = (state.containers.value or {}).get(problem.subject)
        return control_containers("start", container.name) if container else ""
    user, _, name = problem.subject.rpartition("/")
    start = start_units(name)
    if user:
        return as_user(user, start)
    if units is None or not units.is_installed(name):
        return ""
    if not is_ordinary_in(name, state, *earlier):
        return console_advice("start", name)
    if name in units.units and units.units[name].file == "masked":
        return chain(unmask_units(name), start).as_advice(MASKED_BY_ACCIDENT)
    return start


def stop_findings(result: RecoveryAssessment, baseline: PreRebootBaseline) -> Iterator[Finding]:
    """Yield a warning for everything that the owner has stopped and may want to start again."""
    for problem in deliberate_stops(result, baseline):
        if problem.fix:
            yield Finding(
                check=LEFT_STOPPED,
                target=result.host,
                verdict=Verdict.FAIL,
                severity=Severity.WARNING,
                breaks=FindingImpact.BOOT,
                claim="What was stopped for the maintenance of a host runs again.",
                problem=problem.text,
                fix=problem.fix,
                items=(problem.subject,),
                touches=(baseline.beside.host,) if baseline.beside else (),
            )
