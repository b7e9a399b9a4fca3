"""Report a certain loss while a drill still waits for its probes, and end the wait for its effects.

These reads decide no verdict: each host is compared again when the probes have stopped.
"""

from collections.abc import Collection, Mapping
from dataclasses import dataclass, field
from math import inf

from blackstart.drivers.base import SiteDrivers
from blackstart.drivers.timeouts import gather
from blackstart.errors import DriverError
from blackstart.model.outages.subjects import AT_ONCE, host_of_subject
from blackstart.observe.hoststate.diagnosing.assessment import RecoveryAssessment
from blackstart.observe.hoststate.reading.host_reader import READ_S
lazy from blackstart.observe.hoststate.waiting.blocked_services import lost_subjects, needs_repair
lazy from blackstart.observe.hoststate.waiting.early_stop import host_idle_s
lazy from blackstart.observe.hoststate.waiting.wait_policy import LONGEST_POLL_S
lazy from blackstart.observe.hoststate.waiting.waiter import HostRecoveryWaiter

# A dataclass evaluates its annotations. This alias keeps the import lazy.
type _Waiters = Mapping[str, HostRecoveryWaiter]


@dataclass
class EarlyLossFinder:
    """Finds the losses that nothing on their host will repair before ``deadline``."""

    site: SiteDrivers
    waits: _Waiters
    deadline: float
    _due_at: dict[str, float] = field(default_factory=dict)
    _lost_since: dict[str, dict[str, float]] = field(default_factory=dict)
    _given_up: dict[str, set[str]] = field(default_factory=dict)

    def find_lost(self, silent: Collection[str]) -> set[str]:
        """Read the hosts of these subjects, and return those that were lost for the settle time."""
        inventory, now = self.site.inventory, self.site.clock.monotonic()
        hosts = {host_of_subject(inventory, name) for name in silent}
        reads = {
            host: wait.read
            for host, wait in self.waits.items()
            if host in hosts and now >= self._due_at.get(host, now)
        }
        for host, read in gather(reads, workers=AT_ONCE, timeout_s=READ_S).items():
            if isinstance(read, DriverError):  # repeated attempts to log in could earn a ban
                self.site.runner.forget(host)
                self._due_at[host] = inf
                continue
            self._due_at[host] = read.at + LONGEST_POLL_S
            result, earlier = self.waits[host].assess(read.state), self._lost_since.get(host, {})
            lost = lost_subjects(inventory, result) if self.announce(result) else ()
            since = self._lost_since[host] = {name: earlier.get(name, read.at) for name in lost}
            self._given_up[host] = {
                name for name, at in since.items() if read.began - at >= inventory.settle
            }
        return {name for names in self._given_up.values() for name in names if name in silent}

    def announce(self, result: RecoveryAssessment) -> bool:
        """Announce the certain losses of a comparison, and return whether it has any."""
        keys = {loss.problem.key for loss in result.losses if needs_repair(loss, result)}
        left_s = max(self.deadline - self.site.clock.monotonic(), 0.0)
        if not keys or host_idle_s(result.before, result.after) <= left_s:
            return False
        self.waits[result.host].announce_losses(result, keys)
        return True
