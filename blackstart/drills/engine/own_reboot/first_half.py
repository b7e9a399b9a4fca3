"""The first half: save the baseline, arrange for the second half, and reboot this machine."""

from collections.abc import Iterator, Sequence
from contextlib import suppress
from datetime import datetime
from functools import partial

from blackstart.drills.engine.block_tracking import FaultContextState, FaultContextTracker
from blackstart.drills.engine.clock import DrillAborted
from blackstart.drills.engine.measurements.suites import DrillTestSuiteRunner
from blackstart.drills.engine.own_reboot.boot_clock import read_clock_sources, read_uptime_s
from blackstart.drills.engine.own_reboot.checkpoint import FallbackContact, RebootCheckpoint
from blackstart.drills.engine.own_reboot.logins import read_recent_logins
from blackstart.drills.engine.own_reboot.units import RebootUnits
from blackstart.drills.engine.rollback import FaultRollbackRunner
from blackstart.drills.engine.run import DrillExecutor
from blackstart.drills.faults.base import FaultPlan
from blackstart.drills.faults.boot_state import BITE_WINDOW_S, try_read_boot
from blackstart.drills.invariants.base import Invariant
from blackstart.drills.safety.journal_steps import DrillRebooting, FaultInjecting
from blackstart.drills.safety.open_drills import CHECKPOINT, second_half_unit
from blackstart.drills.safety.options import DrillObserver, RebootHandOver
from blackstart.drivers.time import wait_for
from blackstart.errors import DriverError
from blackstart.model.results.reasons import EngineVerdictReason
from blackstart.observe.collect.local_machine import local_nodes
from blackstart.pace import paced, timeout_factor
from blackstart.runtime.invocation import blackstart_command
from blackstart.runtime.permissions import sync_directory

SHUTDOWN_WAIT_S = 2 * BITE_WINDOW_S
"""How long a reboot command may take to reach systemd."""
REPORT_S = paced(180.0)
"""The time that judging and reporting may add to the drill's budget."""


class FirstHalfExecutor(DrillExecutor):
    """Replaces all phases of an admitted drill. It never reaches the scenario's block."""

    def run(
        self, blocks: FaultContextTracker, block: FaultContextState, invariants: Sequence[Invariant]
    ) -> Iterator[FaultPlan]:
        """Reboot, and end the run without a verdict. If the machine stays up, leave nothing."""
        del blocks, block, invariants  # the second half has the default invariants
        hand_over = self.drill.options.hand_over
        assert hand_over is not None
        units = RebootUnits(
            self.site.runner, self.drill.plan.target, second_half_unit(self.site.inventory.site)
        )
        try:
            self._save_checkpoint(hand_over, units.name)
            self._arm()
            self._prepare(hand_over, units)
            self._reboot(units)
        except BaseException as error:
            self._cancel(units, error)
            raise
        self._needs_rollback = False
        self.log.observer = DrillObserver()  # the second half writes and shows the result
        self._fault_context.close()
        hand_over.end_run()

    def _save_checkpoint(self, hand_over: RebootHandOver, unit: str) -> None:
        drill, inventory = self.drill, self.site.inventory
        runners = (item for item in self._measurements if isinstance(item, DrillTestSuiteRunner))
        state = RebootCheckpoint(
            node=drill.plan.target,
            unit=unit,
            is_local=drill.plan.target in local_nodes(inventory),
            run=hand_over.settings,
            timeout_factors={
                host: timeout_factor(host) for host in (*inventory.nodes, *inventory.guests)
            },
            hosts=drill.hosts.export(),
            suites=[result for runner in runners for result in runner.baselines.items()],
            logins=tuple(read_recent_logins(self.site.runner, drill.plan.target)),
        )
        self.log.save(CHECKPOINT, state.model_dump_json())
        sync_directory(self.log.directory.parent)

    def _prepare(self, hand_over: RebootHandOver, units: RebootUnits) -> None:
        """Install the units, and say where and by when the result will appear."""
        drill, inventory = self.drill, self.site.inventory
        boot_budget_s = inventory.nodes[units.node].boot_budget
        longest_s = drill.options.budget_s + inventory.hold + inventory.settle + REPORT_S
        due = datetime.fromtimestamp(self._clock.wall() + longest_s).astimezone()
        run = hand_over.settings
        contact = FallbackContact(
            site=inventory.site,
            node=units.node,
            to=inventory.notify.to if inventory.notify and run.is_published else (),
            directory=run.directory,
            command=blackstart_command("verify", inventory=run.inventory),
        )
        units.install(self.log.directory.absolute(), boot_budget_s, contact)
        self.log.notice(
            f"{units.node} reboots now, and blackstart continues after the boot. By "
            f"{due:%H:%M %Z}, the result is in {run.reports}. To see it, log in again and run: "
            f"{blackstart_command('status --wait')}"
        )
        for error in hand_over.announce(units.node, due):
            self.log.notice(error)
        drill.probes.stop()
        self._clock.raise_if_aborted()

    def _reboot(self, units: RebootUnits) -> None:
        """Return once the shutdown is certain. Raises ``DriverError`` or ``DrillAborted``."""
        drill, plan = self.drill, self.drill.plan
        with self.log.phase("inject", f"{plan.fault} {plan.target}"):
            sources = read_clock_sources()
            FaultInjecting(fault=plan.fault, target=plan.target).write_to(self.log)
            DrillRebooting(uptime_s=read_uptime_s(), clock_sources=sources).write_to(self.log)
        try:
            try:
                drill.fault.inject(self.site, plan)
            except DriverError:  # the shutdown may have ended the command
                if not self._is_going_down(units):
                    raise
            if not wait_for(
                self._clock.inner, partial(self._is_going_down, units), bound_s=SHUTDOWN_WAIT_S
            ):
                reason = (
                    f"{plan.target} was not shutting down {SHUTDOWN_WAIT_S:.0f} s after the reboot"
                )
                raise DrillAborted(EngineVerdictReason.NO_EFFECT, plan.target, reason)
        except KeyboardInterrupt:  # the shutdown sends SIGTERM
            return

    def _is_going_down(self, units: RebootUnits) -> bool | None:
        boot = try_read_boot(self.site, self.drill.plan.target)
        with suppress(DriverError):  # the shutdown may end the command
            return boot is None or boot.state == "stopping" or units.is_shutdown_delayed() or None
        return True

    def _cancel(self, units: RebootUnits, error: BaseException) -> None:
        """Remove the units and close the drill, because the machine has not begun to reboot."""
        self._needs_rollback = False
        self.log.rolling_back = True
        self.record_error(error)
        try:
            units.remove()
        except DriverError as removal_error:  # the checkpoint lets the next command try again
            self.record_error(removal_error)
        else:
            (self.log.directory / CHECKPOINT).unlink(missing_ok=True)
        rollback = FaultRollbackRunner(self.site, self.log, self.log.note)
        rollback.disarm_and_close(self.drill.plan, "untouched")
        self._close()
