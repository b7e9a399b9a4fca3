"""The ``Invariant`` protocol and the evidence that it is given.

As in Jepsen, an invariant is a pure function of the recorded history with three possible results.
It reads nothing and waits for nothing, so it can be run again on an old drill's files.
"""

from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field
from typing import Protocol, runtime_checkable

from blackstart.model.outages.reboot_times import RebootTimes
from blackstart.model.outages.samples import ProbeSeries
from blackstart.model.results.host_comparison import HostStateDiff
from blackstart.model.results.monitor_results import AlertingResult
from blackstart.model.results.verdict import Judgement
from blackstart.model.site.inventory import Inventory
from blackstart.model.snapshots.facts import SiteFacts


@dataclass(frozen=True, slots=True)
class DrillEvidence:
    """Everything recorded about a drill. Times are seconds on the drill's monotonic clock."""

    inventory: Inventory
    """The site's inventory."""
    fault: str
    """The name of the fault."""
    target: str
    """The node, guest or site that the fault was applied to."""
    blast_radius: tuple[str, ...]
    """The names of everything that was expected to go down."""
    before: SiteFacts
    """The site's facts before the fault."""
    probe_series: tuple[ProbeSeries, ...]
    """The samples of every probe, from before the fault until the end of the drill."""
    after: SiteFacts
    """The site's facts after recovery."""
    began_at: float
    """When the fault was injected."""
    recovery_wait_ended_at: float
    """When the wait for recovery ended."""
    min_healthy_s: float
    """The hold time: how long probes must keep succeeding to count as recovered."""
    fault_duration_s: float = 0.0
    """How long the fault was deliberately kept active; budgets do not count this time."""
    extra_downtime_s: Mapping[str, float] = field(default_factory=dict)
    """Extra time that budgets do not count, for individual subjects such as ``node/nas1``."""
    rebooted_by_follow_ups: frozenset[str] = frozenset()
    """The nodes that follow-up faults rebooted."""
    ran_on_twins: bool = False
    """Whether the drill ran on twins, whose recovery times say nothing about the real site."""
    compared_hosts: frozenset[str] = frozenset()
    """The hosts whose whole state ``came-back`` compares."""
    compared_guests: frozenset[str] = frozenset()
    """The guests whose start and boot ``came-back`` judges, each as ``NODE/ID``."""
    migrated_guests: frozenset[str] = frozenset()
    """The declared guests that kept their memory, as in a live migration to another node and back.
    """
    alerting: AlertingResult | None = None
    """Whether and when the outage raised an alert, if the site has a monitor."""
    reboot: RebootTimes | None = None
    """How long the target took to shut down and to boot, if the fault rebooted a node."""


class Invariant(Protocol):
    """A condition that must hold after a drill.

    Missing targets, facts or samples make the result ``unproven``, never a pass.
    """

    @property
    def name(self) -> str:
        """The invariant's name in terminal output and reports."""

    def judge(self, evidence: DrillEvidence) -> Iterable[Judgement]:
        """Evaluate the evidence and return or yield one judgement per target, and at least one."""


@runtime_checkable
class StateComparingInvariant(Protocol):
    """An invariant that compares host states itself."""

    @property
    def comparisons(self) -> list[HostStateDiff]:
        """The tables of differences for the drill's reports."""
