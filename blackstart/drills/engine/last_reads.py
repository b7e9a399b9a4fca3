"""Share recent reads within a drill and with the next one, so that hosts are not read twice."""

from dataclasses import dataclass, field
from typing import NamedTuple

from blackstart.drivers.base import SiteDrivers
from blackstart.model.snapshots.facts import SiteFacts
from blackstart.observe.hoststate.model import HostState
from blackstart.observe.services.model import HostServices
from blackstart.pace import paced
lazy from blackstart.observe.hoststate.waiting.waiter import TimestampedHostState
lazy from blackstart.observe.services.collect import read_services

RECENT_S = paced(60.0)
"""The age beyond which a host's state is not reused."""
FRESH_S = paced(30.0)
"""The same for the site's facts and a host's services, on which the guards decide."""


# These aliases keep the imports lazy, because a simulated drill reads no host's state.
type _State = HostState
type _TimestampedState = TimestampedHostState


class RecoveredHost(NamedTuple):
    """The baseline of a host that came back, and the read that showed it."""

    baseline: _State
    read: _TimestampedState


@dataclass
class PreviousDrillFactsCache:
    """The last reads of the previous drill.

    Attributes:
        is_exclusive: Whether only drills change the site during this run. A user's scenario or
            fixture may change a host between two drills, so each host is then read again.
        facts: The site after the previous drill, if that passed.
    """

    is_exclusive: bool = False
    hosts: dict[str, RecoveredHost] = field(default_factory=dict)
    facts: SiteFacts | None = None

    def take(self) -> PreviousDrillFactsCache:
        """Return the contents and clear them, because the caller's fault will outdate them."""
        taken = PreviousDrillFactsCache(self.is_exclusive, self.hosts, self.facts)
        self.hosts, self.facts = {}, None
        return taken

    @property
    def is_current(self) -> bool:
        """Return whether the previous drill passed, and nothing has changed the site since."""
        return self.is_exclusive and self.facts is not None


@dataclass
class CachedFactsSource:
    """A ``FactsSource`` that repeats its last snapshot while that is recent.

    Planning and the guards use it, so that they share one read.
    """

    site: SiteDrivers
    latest: SiteFacts | None = None

    def __call__(self) -> SiteFacts:
        """Return the last snapshot, or else a new one."""
        if self.latest is None or not 0 <= self.site.clock.wall() - self.latest.taken_at <= FRESH_S:
            self.latest = self.site.facts()
        return self.latest


@dataclass
class CachedServicesSource:
    """Reads each host's services once for the plans and the guards, while that read is recent."""

    site: SiteDrivers
    _reads: dict[str, tuple[float, HostServices]] = field(default_factory=dict)

    def __call__(self, host: str) -> HostServices:
        """Return the host's last listing, or else a new one. Raises ``DriverError``."""
        clock = self.site.clock
        if host not in self._reads or clock.monotonic() - self._reads[host][0] > FRESH_S:
            services = read_services(self.site.runner, host)
            self._reads[host] = clock.monotonic(), services
        return self._reads[host][1]
