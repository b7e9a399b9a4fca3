"""Collect a drill's reads of each host, and compute the outages of its compared services."""

from collections import defaultdict
from collections.abc import Collection, Iterator, Mapping
from dataclasses import dataclass, field

from blackstart.drivers.base import SiteDrivers
from blackstart.drivers.timeouts import gather
from blackstart.errors import DriverError
from blackstart.model.outages.service_outages import HostOutages
from blackstart.model.outages.subjects import AT_ONCE, subject
from blackstart.observe.hoststate.changes_builder import display_name
from blackstart.observe.hoststate.diagnosing.assessment import RecoveryAssessment
from blackstart.observe.hoststate.reading.host_reader import READ_S
from blackstart.observe.hoststate.waiting.outage_times import (
    TimedHostRead,
    has_open_outage,
    time_fault,
)
lazy from blackstart.observe.hoststate.waiting.waiter import HostRecoveryWaiter, boot_budget_s

PAUSE_S = 2.0
CONFIRM_PAUSE_S = 5.0
"""The pause between the reads that watch a service resume its writes."""
QUICK_READ_S = 10.0
"""A host whose read takes longer is not read beside the probes, which the load could disturb."""


@dataclass
class ServiceOutageTimer:
    """Times the services of a site's hosts. ``read_s`` is how long each host's read takes."""

    site: SiteDrivers
    read_s: dict[str, float] = field(default_factory=dict)
    readings: dict[str, list[TimedHostRead]] = field(default_factory=lambda: defaultdict(list))

    def read_early(self, waits: Mapping[str, HostRecoveryWaiter]) -> list[RecoveryAssessment]:
        """Read the hosts whose services may still be down. These reads decide no verdict."""
        reads = {host: wait.read for host, wait in waits.items() if self._is_due(host)}
        results = []
        for host, read in gather(reads, workers=AT_ONCE, timeout_s=READ_S).items():
            if isinstance(read, DriverError):  # repeated attempts to log in could earn a ban
                self.site.runner.forget(host)
                self.read_s[host] = READ_S
            else:
                self.read_s[host] = read.at - read.began
                result = waits[host].assess(read.state)
                self.readings[host].append(TimedHostRead(read.began, read.at, result))
                results.append(result)
        return results

    def may_read(self, host: str) -> bool:
        """Return whether a host can be read while the probes run."""
        return not self.site.twin and self.read_s[host] <= QUICK_READ_S

    def _is_due(self, host: str) -> bool:
        if not self.may_read(host):
            return False
        if not self.readings[host]:
            return True
        latest = self.readings[host][-1]
        pause_s = self.site.clock.monotonic() - latest.at
        if any(loss.problem.is_unconfirmed for loss in latest.result.losses):
            return pause_s >= (PAUSE_S if has_open_outage(latest) else CONFIRM_PAUSE_S)
        return pause_s >= PAUSE_S and has_open_outage(latest)

    def outages(  # noqa: PLR0913
        self,
        targets: Collection[str],
        began_at: float,
        held_s: float,
        later_s: Mapping[str, float],
        restarted: Mapping[str, str] | None = None,
        *,
        interrupted: Mapping[str, Collection[str]] | None = None,
    ) -> Iterator[HostOutages]:
        """Yield each host's outages. ``held_s`` and its ``later_s`` were deliberate downtime.

        ``restarted`` maps a host to a unit that the drill itself restarted, which is not timed.
        ``interrupted`` maps a host to the services that the fault has stopped or killed.
        """
        inventory = self.site.inventory
        for name, readings in self.readings.items():
            budget_s = boot_budget_s(inventory, name)
            keys = (interrupted or {}).get(name, ())
            host = time_fault(
                readings, began_at, budget_s, is_target=name in targets, interrupted=keys
            )
            delay_s = later_s.get(subject("node" if name in inventory.nodes else "guest", name), 0)
            omitted = display_name((restarted or {}).get(name, ""))
            services = tuple(
                outage
                for outage in host.services
                if outage.service != omitted or outage.upper_s is None
            )
            excluded_s = round(held_s + delay_s, 3)
            yield host.model_copy(update={"excluded_s": excluded_s, "services": services})
