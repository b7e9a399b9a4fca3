"""The ``rehearsal`` fault: restore guests next to the running site, start them, and destroy them.

The copies of one batch are restored on one host, on an isolated network, and started in the planned
order. A start is refused unless the copy is complete and shares nothing with the running site. The
undo destroys only guests that carry the rehearsal's mark.
"""

import secrets
from dataclasses import dataclass, field

from blackstart.copies.rehearsal.model import PlannedGuestCopy, RestoreBatch
from blackstart.copies.rehearsal.steps import (
    RESTORE_BOUND_S,
    IsolateNetworkStep,
    RestoreGuestStep,
    StartRestoredGuestStep,
    failure_log_command,
)
from blackstart.drills.faults.base import RESTORED_GUESTS, FaultConfirmation, FaultPlan
from blackstart.drills.faults.on_host import CHANGE_TIMEOUT_S, LOOK_TIMEOUT_S, HostFault
from blackstart.drills.faults.registry import changes_of
from blackstart.drivers.base import SiteDrivers
from blackstart.drivers.time import wait_for
from blackstart.errors import TimedOut
from blackstart.model.faults.steps import FaultStep

RESTORE_POLL_S = 2.0
START_S = round(CHANGE_TIMEOUT_S) - 10
"""The timeout for starting one copy, so that a hanging start does not abort the whole batch."""


@dataclass(frozen=True)
class RestoreRehearsalFault(HostFault):
    """The fault that restores and starts one batch of copies.

    ``run`` is a random id that makes the name of their bridge and their ownership marks unique.
    """

    target: str
    batch: RestoreBatch
    run: str = field(default_factory=lambda: secrets.token_hex(4))
    name: str = field(default="rehearsal", init=False)

    @property
    def bridge(self) -> str:
        """Return the name of the bridge that the copies are attached to."""
        return f"bsr{self.run}"

    @property
    def restored_guests(self) -> tuple[str, ...]:
        """The names of the guests in this batch, in start order."""
        return tuple(copy.point.guest for copy in self.batch.copies)

    def mark_of(self, copy: PlannedGuestCopy) -> str:
        """Return the marker that identifies a copy in its configuration."""
        return f"blackstart-copy-{self.run}-{copy.vmid}"

    def changes(self, site: SiteDrivers) -> tuple[FaultStep, ...]:
        """Return the steps: create the network, restore every copy, then start every copy."""
        bridge = self.bridge
        ids = tuple(copy.vmid for copy in self.batch.copies)
        leases = {
            f"{'tap' if copy.tool == 'qm' else 'veth'}{copy.vmid}i{key.removeprefix('net')}": lease
            for copy in self.batch.copies
            for key, lease in copy.leases.items()
        }
        restored: list[FaultStep] = [
            IsolateNetworkStep(bridge=bridge, copies=ids, mtu=self.batch.mtu, leases=leases)
        ]
        started: list[FaultStep] = []
        for copy in self.batch.copies:
            point, mark, tool = copy.point, self.mark_of(copy), copy.tool
            restored.append(
                RestoreGuestStep(
                    tool=tool,
                    vmid=copy.vmid,
                    mark=mark,
                    archive=point.archive,
                    store=copy.store,
                    bridge=bridge,
                    cards=point.cards,
                )
            )
            started.append(
                StartRestoredGuestStep(
                    tool=tool,
                    vmid=copy.vmid,
                    mark=mark,
                    bridge=bridge,
                    left_out=point.left_out,
                    within_s=START_S,
                )
            )
        return (*restored, *started)

    def plan(self, site: SiteDrivers) -> FaultPlan:
        """Return the plan, with the names of the guests for the guards."""
        return super().plan(site).with_parameters({RESTORED_GUESTS: [*self.restored_guests]})

    def blast_radius(self, site: SiteDrivers) -> tuple[str, ...]:
        """Return nothing, because a rehearsal must not affect the running site."""
        return ()

    def inject(self, site: SiteDrivers, plan: FaultPlan) -> None:
        """Restore all copies in parallel, wait for the restores, and start the copies in order.

        Each step runs only while the dead-man timer is armed. If one backup cannot be restored, the
        other copies still start. Raises ``Rejected`` with the reason if a start is refused.
        """
        steps = changes_of(plan)
        for change in steps:
            if isinstance(change, StartRestoredGuestStep):
                self._wait_for_restores(site, steps)
                if self._has_failed(site, change):
                    continue
            self.apply(site, plan, change)

    def _has_failed(self, site: SiteDrivers, copy: StartRestoredGuestStep) -> bool:
        """Return whether a copy's restore or start has failed with a logged reason."""
        line = failure_log_command(copy.mark)
        return site.runner.run(self.target, line, timeout_s=LOOK_TIMEOUT_S).ok

    def _wait_for_restores(self, site: SiteDrivers, steps: tuple[FaultStep, ...]) -> None:
        """Wait until all restores have ended. Raises ``TimedOut`` after 12 hours."""
        waiting = [step for step in steps if isinstance(step, RestoreGuestStep)]

        def all_restores_ended() -> bool | None:
            while waiting:
                if site.runner.run(
                    self.target, waiting[0].under_way(), timeout_s=LOOK_TIMEOUT_S
                ).ok:
                    return None
                del waiting[0]
            return True

        if (
            wait_for(site.clock, all_restores_ended, bound_s=RESTORE_BOUND_S, poll_s=RESTORE_POLL_S)
            is None
        ):
            raise TimedOut(f"{self.target}: timed out while restoring the copy {waiting[0].vmid}")

    def prove_active(self, site: SiteDrivers, plan: FaultPlan) -> FaultConfirmation:
        """Check that copies are running or have failed for a logged reason."""
        steps = changes_of(plan)
        started = [step for step in steps if isinstance(step, StartRestoredGuestStep)]
        off = [
            step
            for step in started
            if not site.runner.run(self.target, step.active(), timeout_s=LOOK_TIMEOUT_S).ok
        ]
        lost = [str(step.vmid) for step in off if not self._has_failed(site, step)]
        running = len(started) - len(off)
        if not started or (lost and not running):
            problem = f"copies not running: {', '.join(lost)}" if lost else "no copy was started"
            return FaultConfirmation(False, f"{self.target}: {problem}")
        others = f"; not running: {', '.join(str(step.vmid) for step in off)}" if off else ""
        copies = "1 copy is" if running == 1 else f"{running} copies are"
        return FaultConfirmation(
            True, f"{self.target}: {copies} running, isolated from the site{others}"
        )


def restore_and_start_guests(batch: RestoreBatch) -> RestoreRehearsalFault:
    """Restore and start one batch of a rehearsal plan on its host."""
    return RestoreRehearsalFault(batch.host, batch)
