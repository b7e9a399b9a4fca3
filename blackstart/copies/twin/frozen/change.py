"""Change a real host as a drill does: under the site lock, a journal and a dead-man timer."""

import shutil
import threading
from collections.abc import Iterator, Sequence
from contextlib import ExitStack, closing, contextmanager, suppress
from pathlib import Path
from typing import ClassVar

from blackstart.copies.twin.frozen.planning import CONSENT
from blackstart.drills.faults.base import FaultPlan, FaultReversibility, manual_command
from blackstart.drills.safety.deadman import DeadManTimerDriver, DeadManTimerRenewer
from blackstart.drills.safety.journal import DrillJournal
from blackstart.drills.safety.journal_steps import DrillBegin, FaultClosed, FaultPlanned, StoredPlan
from blackstart.drills.safety.open_drills import read_open_drills, register_open_drill
from blackstart.drills.safety.open_faults import unregister_closed_drills
from blackstart.drills.safety.site_lock import hold_site_lock
from blackstart.drills.safety.state_directory import machine_directory, user_at_host
from blackstart.drivers.base import CommandRunner
from blackstart.drivers.time import SystemClock, every
from blackstart.errors import DriverError, Refusal, Rejected, Unproven
from blackstart.model.faults.deadman import FIRED, NOT_RENEWED, DeadManTimer
from blackstart.model.faults.steps import FaultStep
from blackstart.model.site.inventory import Inventory
from blackstart.pace import paced
from blackstart.runtime.invocation import blackstart_command, inventory_file

TIMEOUT_S = paced(180.0)
"""Taking a snapshot first writes out the host's dirty pages."""


class SiteLock:
    """The site lock, shared by the snapshots that this process holds on several hosts."""

    _guard = threading.Lock()
    _held: ClassVar[dict[str, tuple[ExitStack, int]]] = {}

    @classmethod
    @contextmanager
    def share(cls, site: str) -> Iterator[None]:
        """Hold the lock. Raises ``Refusal`` if another process has it, or a fault is open."""
        with cls._guard:
            lock, users = cls._held.get(site) or (cls._acquire(site), 0)
            cls._held[site] = lock, users + 1
        try:
            yield
        finally:
            with cls._guard:
                lock, users = cls._held.pop(site)
                if users > 1:
                    cls._held[site] = lock, users - 1
                else:
                    lock.close()

    @staticmethod
    def _acquire(site: str) -> ExitStack:
        state = machine_directory()
        with ExitStack() as lock:
            lock.enter_context(hold_site_lock(site, "snapshots for twins", SystemClock(), state))
            unregister_closed_drills(state, site)
            if any(read_open_drills(state, site)):
                again = blackstart_command("recover")
                raise Refusal([f"an earlier fault is not confirmed reverted; run: {again}"])
            return lock.pop_all()


class HostChangeTransaction:
    """A host on which the planned changes may be made, and are undone whatever happens."""

    def __init__(
        self,
        runner: CommandRunner,
        inventory: Inventory,
        deadman: DeadManTimer,
        changes: Sequence[FaultStep],
    ) -> None:
        self._runner, self._inventory, self._deadman = runner, inventory, deadman
        self._deadmen = DeadManTimerDriver(runner)
        self._renewal: DeadManTimerRenewer | None = None
        undo = tuple(action for change in reversed(changes) for action in change.undo())
        self._plan = FaultPlan(
            fault=CONSENT,
            target=deadman.host,
            reversibility=FaultReversibility.REVERSIBLE,
            blast_radius=(),
            manual_undo_commands=tuple(
                manual_command(inventory, deadman.host, it.by_hand()) for it in undo
            ),
            parameters={"changes": [change.model_dump() for change in changes]},
            undo=undo,
            deadman=deadman,
        )

    @contextmanager
    def armed(self, directory: Path) -> Iterator[None]:
        """Record the undo in ``directory`` and arm the timer; undo and remove both at the end.

        Raises ``DriverError``, ``JournalError`` or ``UsageError`` if nothing may be changed, and
        ``Unproven`` if the undo is not confirmed. The journal then stays for ``recover``.
        """
        site, state, clock = self._inventory.site, machine_directory(), SystemClock()
        with closing(DrillJournal(directory, clock)) as journal:
            DrillBegin(
                scenario="snapshots for twins",
                site=site,
                targets=[self._plan.target],
                fault=CONSENT,
                budget_s=0.0,
                by=user_at_host(),
                inventory=inventory_file(),
            ).write_to(journal)
            FaultPlanned(plan=StoredPlan.of(self._plan)).write_to(journal)
            try:
                register_open_drill(state, site, journal.path, [self._plan])
                self._deadmen.arm(self._deadman, self._plan.undo)
                self._renewal = DeadManTimerRenewer(
                    self._deadmen, self._deadman, clock, lambda: False
                )
                with every(self._renewal.period_s, self._renewal.renew):
                    yield
            finally:
                self._close()
                FaultClosed(fault=CONSENT, target=self._plan.target, how="reverted").write_to(
                    journal
                )
                unregister_closed_drills(state, site)
                shutil.rmtree(directory, ignore_errors=True)
                with suppress(OSError):
                    directory.parent.rmdir()

    def trouble(self) -> str | None:
        """Return why the timer may have undone the changes, if so."""
        return self._renewal.trouble() if self._renewal else None

    def query(self, command: str) -> str:
        """Run a command and return its output. Raises ``Rejected`` if it fails."""
        result = self._runner.run(self._deadman.host, command, timeout_s=TIMEOUT_S)
        if result.exit_code == FIRED:
            raise Rejected("the dead-man timer has fired")
        if result.exit_code == NOT_RENEWED:
            raise Rejected(self._deadman.describe_unwritten_lease())
        if not result.ok:
            raise Rejected(" ".join(result.stderr.split()) or f"exit {result.exit_code}")
        return result.stdout

    def apply(self, change: FaultStep) -> None:
        """Make one change while the timer is armed. Raises ``DriverError``."""
        # A slow change may end after the timer has found nothing to undo, and removed itself.
        undo = "; ".join(action.command() for action in change.undo())
        guarded = self._deadman.guarding(change.command())
        self.query(f"({guarded}) || {{ code=$?; {undo}; exit $code; }}")

    def undo(self) -> list[str]:
        """Run every undo action, and describe those that are not confirmed. Safe to repeat."""
        errors = []
        for action in self._plan.undo:
            try:
                self.query(f"{action.command()}; {action.proof()}")
            except DriverError as error:
                errors.append(f"{action.kind}: {error}")
        return errors

    def _close(self) -> None:
        host = self._deadman.host
        errors = self.undo()
        if errors:
            self._runner.forget(host)
            errors = self.undo()
        try:
            errors = errors or list(self._deadmen.disarm(self._deadman))
        except DriverError as error:
            errors = [str(error)]
        if errors:
            raise Unproven(
                f"{host}: the removal of the snapshots and of their dead-man timer is not "
                f"confirmed: {'; '.join(errors)}",
                fix=f"run: {blackstart_command('recover')}",
            )
