"""The records of the table: a row for each service, and a column for each fault."""

from datetime import datetime
from enum import StrEnum
from typing import Any, NamedTuple

from blackstart.model.faults.strength import FaultStrength
from blackstart.model.values.observed import Record

MEMORY, OOM_KILL = "memory", "oom-kill"
"""The two columns of the fault ``memory``: filling a host's memory, and killing one service."""
NOT_TRIED = "not tried"


class ServiceId(NamedTuple):
    """A unit, ``container KEY``, ``guest NAME`` or a declared subject such as ``dns/ns1``.

    ``host NAME`` and ``site NAME`` stand for the target of a fault that is not on one service.
    """

    host: str
    name: str


class ServiceOutcome(StrEnum):
    """What became of a service in one drill, from worst to best.

    A service has ``SURVIVED`` if it worked afterwards, but its outage was not measured. A
    ``TOLERATED`` one lost something that the inventory's ``tolerate:`` covers. It is ``UNPROVEN``
    if the drill was unproven, ended early, or had a failure that may have been this service's, or
    if it has not reconnected to its database or broker.
    """

    FAILED = "fail"
    TOLERATED = "tolerated"
    UNPROVEN = "unproven"
    RECOVERED = "recovered"
    SURVIVED = "survived"
    STAYED_UP = "stayed up"


class FailureState(StrEnum):
    """The state of the findings of a service's failure, from worst to best."""

    OPEN = "open"
    ACCEPTED = "accepted"
    REPAIRED = "repaired"
    CLOSED = "closed"


class ServiceDrillResult(Record):
    """The result of one drill for one service.

    Attributes:
        recovery_s: The recovery time, without the time for which the fault was held.
        target: What the fault was applied to, unless that is the service or its host.
        notes: What else distinguishes the drill, such as its later faults.
        changed: What has changed in the service since, which makes the result old.
        is_target: Whether the fault was applied to this very service.
        is_boot: Whether the fault took the service's host down.
        cause: Why a target has failed, or why the result is unproven.
        finding: The state of a failure's findings.
    """

    outcome: ServiceOutcome
    drill: str
    scenario: str
    started: datetime
    strength: FaultStrength = FaultStrength()
    recovery_s: float | None = None
    target: str = ""
    notes: tuple[str, ...] = ()
    changed: str = ""
    is_target: bool = False
    is_boot: bool = False
    cause: str = ""
    finding: FailureState | None = None

    def as_json(self) -> dict[str, Any]:
        """Return the result as plain data, with the strength in seconds, percent or names."""
        values = self.model_dump(mode="json")
        return values | {"strength": values["strength"]["values"], "old": bool(self.changed)}


def importance(result: ServiceDrillResult) -> tuple[float, ...]:
    """Return a sort key: failures first, then current results, direct ones, and recent ones."""
    return (
        result.outcome is not ServiceOutcome.FAILED,
        result.outcome is not ServiceOutcome.TOLERATED,
        bool(result.changed),
        bool(result.target),
        -result.started.timestamp(),
    )


class ServiceSurvivalRow(Record):
    """A service with its results by fault, the most important first.

    Attributes:
        provider: For a declared subject, the unit or container that listens on its port.
        subjects: In a combined row, the declared subjects whose results it includes.
        local_name: The name by which its host knows it, if it is a unit or container.
    """

    host: str
    service: str
    results: dict[str, tuple[ServiceDrillResult, ...]]
    provider: ServiceId | None = None
    subjects: tuple[str, ...] = ()
    local_name: str = ""

    @property
    def reboots(self) -> tuple[ServiceDrillResult, ...]:
        """The results of the drills that took the service's host down."""
        return tuple(result for cell in self.results.values() for result in cell if result.is_boot)

    @property
    def has_failure(self) -> bool:
        """Whether the service has failed a drill, and not passed it since."""
        return any(results[0].outcome is ServiceOutcome.FAILED for results in self.results.values())


class ServiceSurvivalTable(Record):
    """What the services of a site have survived. ``faults`` are the columns.

    ``unlisted`` has the results that the table omits, such as those of the operating system.
    """

    site: str
    faults: tuple[str, ...] = ()
    rows: tuple[ServiceSurvivalRow, ...] = ()
    unlisted: tuple[ServiceSurvivalRow, ...] = ()

    @property
    def is_empty(self) -> bool:
        """Whether no service is known, or no fault was drilled or consented to."""
        return not (self.rows and self.faults)

    def as_json(self) -> dict[str, Any]:
        """Return the table as plain data. A fault that was not tried has an empty list."""
        services = [
            {
                "host": row.host,
                "service": row.service,
                "provider": row.provider
                and {"host": row.provider.host, "service": row.provider.name},
                "results": {
                    fault: [result.as_json() for result in row.results.get(fault, ())]
                    for fault in self.faults
                },
            }
            for row in self.rows
        ]
        return {"faults": list(self.faults), "services": services}
