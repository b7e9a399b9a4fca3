"""The outage of each compared service, as drills and observed reboots record it.

An undeclared service that returns after its host's ``boot_budget``, but before the wait ends, is
only a warning. If a slow reboot delayed it, it is part of that reboot's failure.
"""

from typing import Literal

from blackstart.model.values.durations import format_duration
from blackstart.model.values.observed import Record
lazy from blackstart.model.outages.reboot_times import RebootTimes

SERVICES = "services/"
"""The prefix of the subject that stands for all compared services of a host."""
Measure = Literal["probes", "services"]
"""What ends a recovery time: the last probe to succeed, or also the last compared service."""


class ServiceOutage(Record):
    """The outage of a unit, container or guest, in seconds since the fault or the boot began.

    Attributes:
        down_s: When it was down at the latest.
        lower_s: The last moment at which it is known to have been down.
        upper_s: When it was back; ``None`` if it did not come back.
        confirmed_s: The end of the first read that found it working again.
        source: Whether the times are its ``start`` on the host, or the ``reads`` or probes around
            its return.
    """

    service: str
    down_s: float
    lower_s: float
    upper_s: float | None
    confirmed_s: float | None = None
    source: Literal["start", "reads"] = "start"

    def describe_return(self, excluded_s: float = 0.0) -> str:
        """Format the recovery time without ``excluded_s`` of deliberate downtime."""
        if self.upper_s is None:
            return "did not recover"
        return format_range(self.lower_s - excluded_s, self.upper_s - excluded_s)

    def describe_length(self) -> str:
        """Format the shortest and the longest outage that fit the evidence."""
        shortest_s = max(self.lower_s - self.down_s, 0.0)
        if self.upper_s is None:
            return f"over {format_duration(shortest_s)}"
        return format_range(shortest_s, self.upper_s)


class HostOutages(Record):
    """The outages of one host's services, the last to return first.

    Attributes:
        excluded_s: The deliberate downtime, which a recovery time does not count.
        budget_s: The host's boot budget, which also applies to its undeclared services.
        untimed: The services that came back at an unknown time.
    """

    host: str
    budget_s: float
    excluded_s: float = 0.0
    services: tuple[ServiceOutage, ...] = ()
    untimed: tuple[str, ...] = ()

    @property
    def subject(self) -> str:
        """Return the name of these services in the history and in forecasts."""
        return SERVICES + self.host

    @property
    def recovery_s(self) -> float | None:
        """Return the last service's recovery time; ``None`` if one is down, or none was timed."""
        return self.recovery_of(self.services[0]) if self.services else None

    def recovery_of(self, outage: ServiceOutage) -> float | None:
        """Return the upper bound of a service's recovery time, if it came back."""
        if outage.upper_s is None:
            return None
        return round(max(outage.upper_s - self.excluded_s, 0.0), 3)

    def is_late(self, outage: ServiceOutage) -> bool:
        """Return whether a service came back, but certainly after the host's budget."""
        return outage.upper_s is not None and outage.lower_s - self.excluded_s > self.budget_s

    def is_late_because_of(self, outage: ServiceOutage, reboot: RebootTimes) -> bool:
        """Return whether a late service would have been in time without a reboot's delay."""
        recovery_s = outage.lower_s - self.excluded_s
        return self.is_late(outage) and reboot.explains(recovery_s, self.budget_s)

    def describe_boot(self) -> str:
        """Say when the last service was back after an observed boot, or nothing if unknown."""
        if self.recovery_s is None:
            return ""
        last = self.services[0]
        which = "the last timed service" if self.untimed else "the last service"
        return f"{which}, {last.service}, was back {last.describe_return()} into the boot"


class DnsResolverOutage(Record):
    """What the probe of an undeclared resolver has measured.

    Attributes:
        result: ``lost`` if only the probe has found it down, and ``untimed`` if its samples prove
            nothing.
        away_s: The bounds of its longest outage.
        back_s: Its recovery time, without deliberate downtime.
    """

    machine: str
    address: str
    result: Literal["steady", "back", "lost", "untimed"]
    away_s: tuple[float, float] | None = None
    back_s: float | None = None


def format_range(lower_s: float, upper_s: float) -> str:
    """Format two bounds of a duration, as one value if they look the same."""
    return " to ".join(dict.fromkeys(format_duration(max(it, 0.0)) for it in (lower_s, upper_s)))
