"""Run the steps of one copy's upgrade as generators that yield whenever they wait."""

from collections.abc import Callable, Generator, Iterator
from contextlib import contextmanager
from typing import Protocol

from blackstart.copies.rehearsal.copy_inspection import RestoredGuestMonitor
from blackstart.copies.rehearsal.copy_shell import RestoredGuestShell, UnmarkedGuestError
from blackstart.copies.rehearsal.faults import RestoreRehearsalFault
from blackstart.copies.rehearsal.model import PlannedGuestCopy
from blackstart.copies.rehearsal.upgrade_model import (
    step_label,
)
from blackstart.drivers.base import SiteDrivers
from blackstart.errors import DriverError
from blackstart.pace import paced
from blackstart.predict.upgrades.job_log import NO_ROOM, join_last_lines
from blackstart.predict.upgrades.jobs import SHELL

SILENCE_S = paced(120.0)
"""How long a guest agent may be unresponsive, because an upgrade restarts it."""
type Waiting[T] = Generator[None, None, T]


class UpgradeAbortedError(Exception):
    """Raised to end a copy's upgrade early: as a failure if ``proven``, otherwise as unproven."""

    def __init__(self, *reasons: str, proven: bool) -> None:
        self.reasons, self.proven = reasons, proven


class UpgradeBatchProtocol(Protocol):
    """What the upgrade of one copy needs of its batch; see ``RestoredGuestUpgrader``."""

    site: SiteDrivers
    rehearsal: RestoreRehearsalFault
    before: RestoredGuestMonitor
    started_at: float
    note: Callable[..., None]

    @property
    def is_booting(self) -> bool:
        """Return whether the restored copies may still be starting."""

    def may_upgrade(self, copy: PlannedGuestCopy) -> bool:
        """Return whether the copies that depend on this one have been read."""

    def may_reboot(self, copy: PlannedGuestCopy) -> bool:
        """Return whether the copies that this one needs have been upgraded."""

    def unrecovered_dependencies(self, copy: PlannedGuestCopy) -> list[str]:
        """Return the copies that this one needs and that did not recover."""


class GuestUpgradeSession:
    """Runs scripts in one copy, and keeps the progress of its upgrade.

    Attributes:
        took: The seconds of each step.
        awaited: What the copy has yet to do, as an infinitive.
        failed: The failures so far.
    """

    def __init__(self, batch: UpgradeBatchProtocol, copy: PlannedGuestCopy) -> None:
        self.batch, self.copy, self.guest = batch, copy, copy.point.guest
        self.now = batch.site.clock.monotonic
        self.took: dict[str, float] = {}
        self.awaited = ""
        self.failed: list[str] = []

    @property
    def shell(self) -> RestoredGuestShell:
        """Return the access to the copy, through the batch's present runner."""
        rehearsal, copy = self.batch.rehearsal, self.copy
        return RestoredGuestShell(
            self.batch.site.runner, rehearsal.target, copy, rehearsal.mark_of(copy)
        )

    def run_script_part(
        self, part: str, *arguments: str, data: bytes | None = None, within_s: float = 0.0
    ) -> Waiting[str]:
        """Run a part of the script and return its output; retry while the copy is unreachable."""
        result = yield from self.retry_until_result(
            lambda: self.shell.run(script_with_prologue(part), *arguments, data=data),
            max(within_s, SILENCE_S),
        )
        if result.ok:
            return result.stdout
        words = join_last_lines(result.stderr.splitlines()) or f"exit {result.exit_code}"
        if NO_ROOM.search(words):
            raise UpgradeAbortedError(
                f"the copy has no disk space for the upgrade files: {words}", proven=False
            )
        raise UpgradeAbortedError(f"the step '{part}' failed in the copy: {words}", proven=False)

    def retry_until_result[T](self, call: Callable[[], T | None], within_s: float) -> Waiting[T]:
        """Repeat a call until it returns something other than ``None``, or time out."""
        deadline, why = self.now() + within_s, "timed out"
        while True:
            late = self.now() >= deadline
            try:
                if (answer := call()) is not None:
                    return answer
            except UnmarkedGuestError:
                raise
            except DriverError as error:
                why = str(error)
            if late:
                raise UpgradeAbortedError(f"the copy stopped responding: {why}", proven=False)
            yield

    def wait_until(self, condition: Callable[[], bool]) -> Waiting[None]:
        """Let the other copies proceed until a condition holds."""
        while not condition():
            yield

    def pause(self, seconds: float) -> Waiting[None]:
        """Let the other copies proceed for some time."""
        end = self.now() + seconds
        yield from self.wait_until(lambda: self.now() >= end)

    @contextmanager
    def timed_step(self, name: str) -> Iterator[None]:
        """Record the duration of the block as a step."""
        began = self.now()
        if name != "fetch":  # the download happens before the copy exists
            self.awaited = f"to finish the step '{step_label(name)}'"
        try:
            yield
        finally:
            self.took[name] = round(self.now() - began, 1)

    def report_progress(self, text: str) -> None:
        """Show what the copy is doing."""
        self.batch.note(f"copy of {self.guest} {text}")


def script_with_prologue(part: str) -> str:
    """Return a part of ``predict/upgrades/jobs.sh`` as a complete script."""
    return SHELL("prologue") + SHELL(part)
