"""The records that ``verify`` exchanges with the pytest child which observes the hosts."""

from datetime import UTC, datetime
from pathlib import Path
from typing import Any

from pydantic import AwareDatetime, Field

from blackstart.model.outages.operation import PlannedOperation
from blackstart.model.results.coverage import ComparisonCoverage
from blackstart.model.results.finding import CAME_BACK, Finding, FindingImpact, Severity
from blackstart.model.results.verdict import Verdict
from blackstart.model.snapshots.cluster import Cluster, MachineClusterReport
from blackstart.model.values.observed import Record
from blackstart.observe.hoststate.diagnosing.resolver_losses import DnsRegression
from blackstart.observe.hoststate.model import HostState
from blackstart.observe.monitors.baseline import MonitoringBaseline
from blackstart.reports.findings.tracked_finding import TrackedFinding
from blackstart.verify.verification.stored_states import StoredHostRecord


class HostObservationRequest(Record):
    """The hosts to observe.

    Attributes:
        awaited: The nodes of ``--after``, and then their guests.
        accepted: The paths of the losses that ``--accept`` names.
        planned: The nodes of ``--before``.
        began: The start of the run, which is the time of every state that it stores.
        expected: The open findings of the ``drills``, whose items are read again.
        operation: The operation of ``--before``.
        upgraded: For ``--after upgrade``, the monitors' baseline of each host.
    """

    memories: dict[str, StoredHostRecord] = Field(default_factory=dict)
    awaited: tuple[str, ...] = ()
    is_unattended: bool = False
    accepted: tuple[str, ...] = ()
    planned: tuple[str, ...] = ()
    began: AwareDatetime = Field(default_factory=lambda: datetime.now(UTC))
    expected: tuple[TrackedFinding, ...] = ()
    drills: Path = Path()
    operation: PlannedOperation | None = None
    upgraded: tuple[MonitoringBaseline, ...] = ()
    open_monitor_findings: tuple[Finding, ...] = ()


class DrillRegressionStatus(Record):
    """The present state of what a drill has lost."""

    works: bool
    is_cause_gone: bool = False


class HostObservation(Record):
    """A host's present state, its updated memory, and the findings about its reboots.

    ``accepted`` has the names of the units, containers and other items that this run accepted.
    """

    state: HostState
    memory: StoredHostRecord
    findings: tuple[Finding, ...] = ()
    accepted: tuple[str, ...] = ()
    beside: dict[str, ComparisonCoverage] = Field(default_factory=dict)
    """What came back on this host, by the neighbour whose reboot it was compared for."""
    moves: dict[str, tuple[str, ...]] = Field(default_factory=dict)
    """What has moved away from this host, by the same neighbours."""
    dns_losses: tuple[DnsRegression, ...] = ()
    lost_subjects: tuple[str, ...] = ()
    """The declared services that are down until one of this host's losses is repaired."""
    changed_at: dict[str, AwareDatetime] | None = None
    """When its kernel, packages, units and images last changed."""


class HostObservations(Record):
    """The hosts that were read, the errors of the others, and the remaining findings."""

    hosts: dict[str, HostObservation] = Field(default_factory=dict)
    errors: dict[str, str] = Field(default_factory=dict)
    findings: tuple[Finding, ...] = ()
    items: dict[str, DrillRegressionStatus] = Field(default_factory=dict)
    """The items of the expected findings, by ID."""
    views: dict[str, MachineClusterReport] | None = Field(default=None, exclude=True)
    """What each machine reports about its clusters, if that was read."""
    known_clusters: tuple[Cluster, ...] = Field(default=(), exclude=True)
    """The clusters of an earlier run that have a member on a host which cannot be read now."""


def came_back_finding(host: str, verdict: Verdict, problem: str = "", **more: Any) -> Finding:
    """Return a result of the check that a host came back."""
    return Finding(
        check=CAME_BACK,
        target=host,
        verdict=verdict,
        severity=more.pop("severity", Severity.CRITICAL),
        breaks=FindingImpact.BOOT,
        claim="After a reboot, the host runs, answers, keeps and filters what it did before.",
        problem=problem,
        **more,
    )
