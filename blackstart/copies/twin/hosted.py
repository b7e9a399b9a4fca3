"""Name and tolerate the losses of a hypervisor's guests as the other methods do."""

from collections import Counter
from collections.abc import Iterable
from dataclasses import replace
from datetime import UTC, datetime

from blackstart.copies.twin.comparison import MachineBaseline
from blackstart.copies.twin.loss import TwinRegression
from blackstart.observe.hoststate.changes import StateRegression
from blackstart.observe.hoststate.comparing.tolerances import find_tolerance, path_of
from blackstart.observe.hoststate.guests.compare import guests_of
from blackstart.observe.hoststate.guests.model import GuestState
from blackstart.observe.hoststate.guests.pair import PART
from blackstart.observe.hoststate.model import HostState


def running_guests(state: HostState) -> dict[str, GuestState]:
    """Return the guests that must come back, by their names in ``tolerate:`` paths."""
    named = [
        (guest.declared_as or guest.name or guest.id, guest) for guest in guests_of(state).values()
    ]
    uses = Counter(name for name, guest in named if guest.manager and guest.status != "absent")
    return {
        guest.id if uses[name] > 1 else name: guest
        for name, guest in named
        if guest.runs_here and not guest.is_temporary
    }


def guest_problem(loss: TwinRegression, baseline: MachineBaseline) -> StateRegression | None:
    """Return a loss from ``guests/`` as a problem of the hypervisor; ``None`` for others."""
    if loss.host == baseline.name:
        return None
    for name, guest in running_guests(baseline.state).items():
        if guest.id == loss.subject or (
            not guest.is_vm and loss.subject.startswith(f"{guest.id}/")
        ):
            return StateRegression(
                part=PART,
                text=loss.text,
                subject=f"{name}/{loss.problem.key}" if loss.problem else name,
                guest_names=tuple(filter(None, (guest.id, guest.declared_as))),
                inner=loss.problem,
            )
    return None


def split_tolerated(
    losses: Iterable[TwinRegression], baseline: MachineBaseline
) -> tuple[list[TwinRegression], list[TwinRegression]]:
    """Return the losses to report, those of guests with item and path, and the tolerated ones."""
    today = datetime.now(UTC).date()
    reported, tolerated = [], []
    for loss in losses:
        problem = guest_problem(loss, baseline)
        if problem is None or (loss.lack is not None and loss.lack.minor):
            reported.append(loss)
            continue
        entry = find_tolerance(baseline.name, problem, baseline.inventory.tolerate, today)
        if entry is not None and today <= entry.until:
            tolerated.append(loss)
        else:
            named = _with_path(loss, problem, baseline.name)
            reported.append(replace(named, services=(), expired=entry or loss.expired))
    return reported, tolerated


def _with_path(loss: TwinRegression, problem: StateRegression, host: str) -> TwinRegression:
    if loss.path is not None and problem.inner is None:  # its path as a host is narrower
        return replace(loss, item=f"{problem.subject}/{loss.item}")
    path = path_of(host, problem)
    evidence = tuple(line.replace(loss.path or path, path) for line in loss.evidence)
    return replace(loss, item=problem.subject, path=path, evidence=evidence)
