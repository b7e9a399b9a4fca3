"""Select and format the outages of a drill's compared services, for all of its reports."""

import math
from typing import NamedTuple

from blackstart.model.outages.service_outages import HostOutages, ServiceOutage
from blackstart.model.values.durations import format_duration
from blackstart.reports.drill.summary import DrillSummary

TITLE = "Outage of each service"
COLUMNS = ("host", "service", "recovered after", "outage", "evidence")


class ServiceOutageWithHost(NamedTuple):
    """A service's outage, with the record of its host."""

    host: HostOutages
    outage: ServiceOutage

    def __str__(self) -> str:
        return f"{self.outage.service} on {self.host.host}"

    @property
    def recovery_s(self) -> float:
        """Return the recovery time; infinity if the service did not come back."""
        seconds = self.host.recovery_of(self.outage)
        return math.inf if seconds is None else seconds

    @property
    def is_lost(self) -> bool:
        """Return whether the service did not come back."""
        return self.outage.upper_s is None

    @property
    def is_late(self) -> bool:
        """Return whether the service came back after its host's budget."""
        return self.host.is_late(self.outage)

    def describe_return(self) -> str:
        """Format the recovery time, without the deliberate downtime."""
        return self.outage.describe_return(self.host.excluded_s)


def slowest_first(summary: DrillSummary) -> list[ServiceOutageWithHost]:
    """Return the services that went down: those that stayed down, then the slowest."""
    services = (
        ServiceOutageWithHost(host, it) for host in summary.services for it in host.services
    )
    return sorted(services, key=lambda service: -service.recovery_s)


def describe_last(summary: DrillSummary, took_s: float) -> str:
    """Name the service whose return ended a recovery of ``took_s``; nothing if a probe did."""
    services = slowest_first(summary)
    return str(services[0]) if services and services[0].recovery_s >= took_s else ""


def table_rows(summary: DrillSummary) -> list[tuple[str, ...]]:
    """Return the cells of each service's row, in the order of ``COLUMNS``."""
    timed = [
        (
            service.host.host,
            service.outage.service,
            service.describe_return() + (_describe_excess(service) if service.is_late else ""),
            service.outage.describe_length(),
            _describe_evidence(service),
        )
        for service in slowest_first(summary)
    ]
    untimed = [
        (host.host, name, "unknown", "unknown", "no start time")
        for host in summary.services
        for name in host.untimed
    ]
    return [*timed, *untimed]


def _describe_excess(service: ServiceOutageWithHost) -> str:
    return f", over its host's budget of {format_duration(service.host.budget_s)}"


def _describe_evidence(service: ServiceOutageWithHost) -> str:
    outage = service.outage
    if outage.confirmed_s is None:
        return "the last read"
    if outage.source == "reads":
        return "the reads before and after its return"
    confirmed_s = max(outage.confirmed_s - service.host.excluded_s, 0.0)
    return f"its start time; seen working after {format_duration(confirmed_s)}"
