"""Wait for the victims of a node's OOM killer to return, before the undo starts them.

A service must return by itself, and so must a guest that high availability manages. A hypervisor
restarts no other guest, so the drill reports that guest, starts it, and tests its recovery.
"""

from collections.abc import Callable, Sequence
from dataclasses import dataclass

from blackstart.drills.faults.base import (
    FaultConfirmation,
    FaultPlan,
    UnobservedFaultResult,
    poll_until_proven,
)
from blackstart.drills.faults.oom_victims import StartKilledServicesStep
from blackstart.drills.faults.planned_undo import PROOF_TIMEOUT_S, run_undo_actions, undo_host
from blackstart.drills.faults.restore.steps import RestoreServiceStep, unwrap
from blackstart.drivers.base import SiteDrivers
from blackstart.model.faults.undo import StartGuestStep
from blackstart.model.hypervisors.guest_ids import name_of_oom_killed_guest
from blackstart.pace import paced

POLL_S = 2.0
SUPERVISED_S = paced(120.0)
UNSUPERVISED_S = 20.0
"""Seconds for a guest without high availability; Incus or a script may restart it at once."""
_Start = StartGuestStep | RestoreServiceStep


@dataclass(frozen=True, slots=True)
class UnsupervisedGuestsResult(FaultConfirmation):
    """A positive ``FaultConfirmation`` with the guests that only the undo will start."""

    guests: tuple[str, ...]

    @property
    def advice(self) -> str:
        """The consequence of a real OOM kill."""
        return (
            f"{', '.join(self.guests)} did not return by itself, and has no high availability; "
            "after a real OOM kill it stays down until you start it"
        )


def prove_victims_returned(site: SiteDrivers, plan: FaultPlan) -> FaultConfirmation:
    """Free the memory, and wait for all that the undo would start."""
    host = undo_host(plan)
    down = [step for step in plan.undo if isinstance(step, _Start)]
    recovered = FaultConfirmation(True, f"{host}: everything runs without help from the drill")

    def check_running() -> FaultConfirmation:
        down[:] = [step for step in down if not _is_running(site, host, step)]
        return FaultConfirmation(not down, ", ".join(_label(site, host, step) for step in down))

    def free_memory() -> FaultConfirmation:
        run_undo_actions(site, plan, (step for step in plan.undo if not isinstance(step, _Start)))
        check_running()
        return FaultConfirmation(True, "")

    def wait(check: Callable[[], FaultConfirmation], timeout_s: float) -> FaultConfirmation:
        return poll_until_proven(site, check, bound_s=timeout_s, host=host, poll_s=POLL_S)

    freed = wait(free_memory, SUPERVISED_S)
    if not freed.holds:
        return UnobservedFaultResult(False, f"{host} could not be read: {freed.detail}")
    if wait(check_running, UNSUPERVISED_S).holds:
        return recovered
    supervised = _supervised(site, down)
    guests = tuple(_label(site, host, step) for step in down if step not in supervised)
    down[:] = supervised
    if not wait(check_running, SUPERVISED_S).holds:
        labels = ", ".join(dict.fromkeys(_label(site, host, step) for step in down))
        waited_s = UNSUPERVISED_S + SUPERVISED_S
        return FaultConfirmation(False, f"{host}: still down after {waited_s:.0f} s: {labels}")
    if guests:
        return UnsupervisedGuestsResult(True, f"{host}: still down: {', '.join(guests)}", guests)
    return recovered


def _is_running(site: SiteDrivers, host: str, step: _Start) -> bool:
    test = step.proof()
    start = unwrap(step)
    if isinstance(start, StartKilledServicesStep):  # a container may also have finished its work
        test = f'[ -z "$({start.list_crashed_command()})" ]'
    return site.runner.run(host, test, timeout_s=PROOF_TIMEOUT_S).ok


def _supervised(site: SiteDrivers, steps: Sequence[_Start]) -> list[_Start]:
    """Return the steps for services, and for the guests that high availability keeps running."""
    manager = site.cluster.high_availability().value
    managed = manager.managed if manager else ()
    vmids = {guest.vmid for guest in managed if not guest.blocking_ha_state}
    return [step for step in steps if isinstance(step, RestoreServiceStep) or step.vmid in vmids]


def _label(site: SiteDrivers, host: str, step: _Start) -> str:
    if isinstance(step, RestoreServiceStep):
        return step.label
    return name_of_oom_killed_guest(site.inventory, host, step.vmid)
