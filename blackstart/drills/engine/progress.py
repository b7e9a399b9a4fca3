"""Driver wrappers that report long calls to the drill's clock as progress.

Without them, a guest that takes three minutes to reboot would look like a hung drill, and the
dead-man timer would fire.
"""

from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from dataclasses import dataclass, replace

from blackstart.drills.engine.clock import InterruptibleClock
from blackstart.drivers.base import CommandResult, CommandRunner, GuestControl, SiteDrivers
from blackstart.drivers.connection_groups import connection_group
from blackstart.model.snapshots.facts import GuestFacts
from blackstart.model.snapshots.precondition_facts import GuestRuntimeStatus


@contextmanager
def _counting_as_progress(clock: InterruptibleClock, timeout_s: float) -> Iterator[None]:
    clock.mark_progress(timeout_s)
    try:
        yield
    finally:
        clock.mark_progress()


@dataclass(frozen=True)
class ProgressReportingRunner:
    """A ``CommandRunner`` that reports each command to the drill's clock as progress."""

    inner: CommandRunner
    clock: InterruptibleClock

    def run(
        self, host: str, command: str, *, timeout_s: float, stdin: str | None = None
    ) -> CommandResult:
        """Run a command, extending the hang deadline by its timeout."""
        if connection_group():  # a workload continues even if the drill hangs
            return self.inner.run(host, command, timeout_s=timeout_s, stdin=stdin)
        with _counting_as_progress(self.clock, timeout_s):
            return self.inner.run(host, command, timeout_s=timeout_s, stdin=stdin)

    def forget(self, host: str) -> None:
        """Drop the cached connection to a host."""
        self.inner.forget(host)


@dataclass(frozen=True)
class ProgressGuestControl:
    """A ``GuestControl`` that reports a reboot, its only long call, as progress."""

    inner: GuestControl
    clock: InterruptibleClock

    def reboot(self, guest: str, *, timeout_s: float) -> str:
        """Reboot a guest, extending the hang deadline by the timeout."""
        with _counting_as_progress(self.clock, timeout_s):
            return self.inner.reboot(guest, timeout_s=timeout_s)

    def observe(self) -> Mapping[str, GuestFacts]:
        """Return the facts of all guests from the wrapped driver."""
        return self.inner.observe()

    def status(self, guest: str) -> str:
        """Return a guest's status from the wrapped driver."""
        return self.inner.status(guest)

    def uptime_and_memory(self, guest: str) -> GuestRuntimeStatus:
        """Return a guest's uptime and memory use from the wrapped driver."""
        return self.inner.uptime_and_memory(guest)

    def has_finished_autostart(self, node: str, since_wall: float) -> bool:
        """Return whether a node has finished starting its guests, from the wrapped driver."""
        return self.inner.has_finished_autostart(node, since_wall)


def with_progress_marks(site: SiteDrivers, clock: InterruptibleClock) -> SiteDrivers:
    """Return a copy of the site that uses the drill's clock and reports long calls to it."""
    runner, guests = (
        ProgressReportingRunner(site.runner, clock),
        ProgressGuestControl(site.guests, clock),
    )
    return replace(site, clock=clock, runner=runner, guests=guests)
