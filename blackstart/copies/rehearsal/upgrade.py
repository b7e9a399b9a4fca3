"""Upgrade the copies of a rehearsal, reboot them, and check them again.

Each copy's upgrade is a generator that yields whenever it waits, so the copies of a batch proceed
concurrently in the drill's single thread. All changes happen inside a copy, so the rehearsal's undo
covers them.
"""

import math
from collections.abc import Callable
from dataclasses import dataclass, replace
from typing import Protocol, Self

from blackstart.copies.rehearsal.copy_inspection import RestoredGuestMonitor
from blackstart.copies.rehearsal.faults import RestoreRehearsalFault
from blackstart.copies.rehearsal.model import PlannedGuestCopy, RestoreBatch
from blackstart.copies.rehearsal.upgrade_install import GuestUpgradeRunner
from blackstart.copies.rehearsal.upgrade_model import (
    RestoredGuestUpgradeResult,
)
from blackstart.copies.rehearsal.upgrade_session import (
    SILENCE_S,
    Waiting,
)
from blackstart.drills.faults.base import FaultConfirmation, FaultPlan
from blackstart.drivers.base import CommandRunner, SiteDrivers
from blackstart.errors import BlackstartError, Unproven
from blackstart.pace import paced

SLOWEST_BYTES_PER_S = 50_000 / paced(1.0)


class UpgradeRehearsalDrillProtocol(Protocol):
    """The part of ``Drill`` that an upgrade rehearsal uses."""

    @property
    def site(self) -> SiteDrivers:
        """Return the site's drivers."""

    @property
    def runner(self) -> CommandRunner:
        """Return the runner whose commands count as the drill's progress."""

    def note(self, text: str, /, **data: object) -> None:
        """Show a message, and record it in the journal together with ``data``."""


@dataclass(frozen=True)
class UpgradeRehearsalFault(RestoreRehearsalFault):
    """A rehearsal in which the copies are rebooted, and so may be off at times."""

    def prove_lasting(self, site: SiteDrivers, plan: FaultPlan) -> FaultConfirmation:
        """Always succeed: a copy that stays off is reported as a failure of its upgrade instead."""
        return FaultConfirmation(
            True, f"{self.target}: copies may be off here; each gets its own verdict"
        )


class RestoredGuestUpgrader:
    """A context manager that upgrades every copy in a batch that has a pending upgrade.

    Entering it downloads the packages and images. ``rehearsal`` is the fault to inject, ``before``
    has the copies' state before the upgrade, and ``trials`` the result of each upgrade, by guest.
    """

    def __init__(self, drill: UpgradeRehearsalDrillProtocol, batch: RestoreBatch) -> None:
        self._drill, self.site = drill, drill.site
        self.note: Callable[..., None] = drill.note
        self.rehearsal: RestoreRehearsalFault = UpgradeRehearsalFault(batch.host, batch)
        self.before = RestoredGuestMonitor(drill.site, self.rehearsal, guarded=True)
        self.trials: dict[str, RestoredGuestUpgradeResult] = {}
        self._upgrades = {
            copy.point.guest: GuestUpgradeRunner(self, copy, copy.upgrade)
            for copy in batch.copies
            if copy.upgrade is not None
        }
        self._running: dict[str, Waiting[RestoredGuestUpgradeResult]] = {}
        self.started_at = math.inf

    def __enter__(self) -> Self:
        """Download the upgrades of all copies. Raises ``Unproven`` if every download fails."""
        for guest, upgrade in self._upgrades.items():
            try:
                upgrade.files.download()
            except (BlackstartError, OSError) as error:
                room = (
                    "; set TMPDIR to a directory with more space"
                    if isinstance(error, OSError)
                    else ""
                )
                why = f"could not download the upgrade: {error}{room}"
                self.trials[guest] = RestoredGuestUpgradeResult(unproven=(why,))
            else:
                self._running[guest] = upgrade.run()
        if not self._running:
            self.__exit__()
            reasons = [f"{guest}: {it.unproven[0]}" for guest, it in self.trials.items()]
            raise Unproven("; ".join(reasons) or "no guest in this batch has a pending upgrade")
        return self

    def __exit__(self, *_: object) -> None:
        for upgrade in self._upgrades.values():
            for parcel in upgrade.files.parcels.values():
                parcel.close()

    @property
    def timeout_s(self) -> float:
        """Return an overall timeout in seconds that lets the copies upgrade one after another.

        Each step also has a timeout of its own.
        """
        limits, hold = self.site.inventory.rehearse, self.site.inventory.hold
        size = sum(
            it.size for upgrade in self._upgrades.values() for it in upgrade.files.parcels.values()
        )
        each = 2 * limits.upgrade_budget + 6 * (limits.boot_budget + hold + SILENCE_S)
        return len(self._upgrades) * each + size / SLOWEST_BYTES_PER_S

    def settled(self) -> bool:
        """Advance every upgrade; return whether all have finished or the isolation has failed."""
        self.site = self.before.site = replace(self.site, runner=self._drill.runner)
        self.started_at = min(self.started_at, self.site.clock.monotonic())
        if not self.before.is_cut_off():
            return True
        asked = not self.is_booting or self.before.poll_all()
        for guest, upgrade in list(self._running.items()):
            try:
                next(upgrade)
            except StopIteration as end:
                trial = self.trials[guest] = end.value
                del self._running[guest]
                self.note(
                    f"finished testing the copy of {guest}", guest=guest, trial=trial.model_dump()
                )
        return asked and not self._running

    def waiting_for(self) -> str:
        """Describe what each unfinished copy has yet to do."""
        steps = (
            f"the copy of {it} {self._upgrades[it].describe_pending_step()}" for it in self._running
        )
        return "; ".join(steps) or self.before.waiting_for()

    @property
    def is_booting(self) -> bool:
        """Return whether the restored copies are still within their boot budget or hold time."""
        ends_at = self.started_at + self.site.inventory.rehearse.boot_budget
        return self.site.clock.monotonic() < ends_at or self.before.is_any_in_hold_time()

    def may_upgrade(self, copy: PlannedGuestCopy) -> bool:
        """Return whether this copy may be upgraded now.

        It may once the pre-upgrade state of every copy that depends on it has been recorded.
        """
        guest = copy.point.guest
        needing = (it for it in self.rehearsal.batch.copies if guest in it.needs)
        return all(map(self._is_baseline_read, needing))

    def _is_baseline_read(self, copy: PlannedGuestCopy) -> bool:
        if copy.point.guest in self._running:
            return self._upgrades[copy.point.guest].was_read
        return self.before.is_done_polling(copy) or not self.is_booting

    def may_reboot(self, copy: PlannedGuestCopy) -> bool:
        """Return whether the copies that this one needs have finished their own upgrades."""
        return not self._running.keys() & {*copy.needs}

    def unrecovered_dependencies(self, copy: PlannedGuestCopy) -> list[str]:
        """Return the copies that this one needs and that their own upgrade may have broken."""
        changed = [it for it in copy.needs if it in self._upgrades and self._upgrades[it].was_read]
        return [it for it in changed if not self.trials[it].came_back]
