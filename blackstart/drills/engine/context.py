"""The state that the phases and the measurements of one drill share."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from enum import Enum, auto
from functools import cached_property

from blackstart.drills.engine.clock import DrillAborted, InterruptibleClock
from blackstart.drills.engine.follow_ups import FollowUpFaultInjector
from blackstart.drills.engine.forecasting import RecoveryForecaster
from blackstart.drills.engine.host_states import DrillHostStates
from blackstart.drills.engine.last_reads import PreviousDrillFactsCache
from blackstart.drills.engine.log import DrillLogWriter
from blackstart.drills.engine.site_lease import SiteLease
from blackstart.drills.engine.steady_state import ProbeRecording
from blackstart.drills.engine.strength import FaultBlockDuration
from blackstart.drills.faults.base import Fault, FaultPlan
from blackstart.drills.safety.halt import halt_reason
from blackstart.drills.safety.options import DrillOptions
from blackstart.drills.workloads.definitions import Workload
from blackstart.drivers.base import SiteDrivers
from blackstart.model.results.reasons import EngineVerdictReason
from blackstart.model.site.site_kind import SiteKind
from blackstart.model.snapshots.facts import SiteFacts
from blackstart.observe.suites.model import PytestSuite


class FaultEnding(Enum):
    """How a fault ended, which decides how much of the site is judged."""

    NOT_INJECTED = auto()
    """The drill ended before the injection, so nothing is judged."""
    COMPLETED = auto()
    """The fault ran as planned, so everything is judged."""
    ASSERTION_FAILED = auto()
    """The block failed. The site is judged, but of the scenario's invariants only OOM kills."""
    ABORTED = auto()
    """Anything else went wrong, so no recovery is awaited. Except after Ctrl-C, harm is judged."""
    ABANDONED = auto()
    """A second interrupt left the fault active, so nothing is judged or cleaned up on the site."""

    @property
    def awaits_recovery(self) -> bool:
        """Whether the drill waits for the site to recover."""
        return self in (FaultEnding.COMPLETED, FaultEnding.ASSERTION_FAILED)


@dataclass(repr=False)
class DrillContext:
    """The inputs of one drill, and what has happened so far. Times are on ``clock``."""

    site: SiteDrivers
    options: DrillOptions
    log: DrillLogWriter
    clock: InterruptibleClock
    lease: SiteLease
    faults: Sequence[Fault]
    """The first fault, and then the follow-up faults. ``plans`` has the same order."""
    block_duration: FaultBlockDuration
    workloads: Sequence[Workload] = ()
    suites: Sequence[PytestSuite] = ()
    forecaster: RecoveryForecaster | None = None

    plans: Sequence[FaultPlan] = ()
    before: SiteFacts = field(init=False)
    """The site's facts before the fault."""
    min_duration_s: float = 0.0
    """How long the fault must stay active, even if the scenario's block is shorter."""
    began_at: float = 0.0
    began_wall: float = 0.0
    """The time of the injection, like ``began_at``, but in seconds since the epoch."""
    downtime_s: float = 0.0
    """The deliberate downtime, which budgets do not count: planned at first, and then measured."""
    reboot_delay_s: float = 0.0
    """The time of a slow shutdown or boot. Budgets count it, but the waits are extended by it."""
    reverted_at: float = 0.0
    subject_deadlines: Mapping[str, float] = field(default_factory=dict)
    """An earlier deadline for each subject that has used up its budget during the fault."""
    ending: FaultEnding = FaultEnding.NOT_INJECTED
    recovery_ended_at: float = 0.0
    """When the wait for the probes ended. ``unrecovered`` are the subjects that it gave up on."""
    unrecovered: tuple[str, ...] = ()
    lost_hosts: Mapping[str, str] = field(default_factory=dict)
    """Why each host will not return: it was not started, or has another address."""
    snapshot_after: SiteFacts | None = None

    @property
    def fault(self) -> Fault:
        """The first fault."""
        return self.faults[0]

    @property
    def plan(self) -> FaultPlan:
        """The plan of the first fault."""
        return self.plans[0]

    @property
    def is_injected(self) -> bool:
        """Whether the injection has begun."""
        return self.ending is not FaultEnding.NOT_INJECTED

    @property
    def reboots_own_machine(self) -> bool:
        """Whether the drill runs in two halves; see ``own_reboot``."""
        is_real = self.site.kind is SiteKind.REAL
        return is_real and self.plan.strength.from_inside and self.options.hand_over is not None

    @property
    def blast_radius(self) -> tuple[str, ...]:
        """Everything that the faults are expected to take down."""
        return tuple(name for plan in self.plans for name in plan.blast_radius)

    @cached_property
    def follow_ups(self) -> FollowUpFaultInjector:
        """The follow-up faults."""
        planned = tuple(zip(self.faults[1:], self.plans[1:], strict=True))
        return FollowUpFaultInjector(
            self.site, self.log, planned, self.plan.internet_cut is not None
        )

    @cached_property
    def probes(self) -> ProbeRecording:
        """The probes of everything that the inventory declares."""
        return ProbeRecording(self.site.probes(), self.log)

    @cached_property
    def hosts(self) -> DrillHostStates:
        """The state of each host before and after the fault."""
        return DrillHostStates(self.site, self.log, self.options.known_failures())

    def abort_if_halted(self) -> DrillAborted | None:
        """Return an error if someone has halted the site, or the drill has lost its lease."""
        name = self.site.qualified_name
        if reason := halt_reason(self.options.leases, name):
            return DrillAborted(EngineVerdictReason.HALTED, name, reason)
        return self.lease.abort_if_halted_or_lost()

    def abort_if_output_lost(self) -> DrillAborted | None:
        """Return an error if some of the drill's output could not be saved or displayed."""
        if reason := self.log.describe_lost_output():
            return DrillAborted(EngineVerdictReason.NOT_RECORDED, self.site.qualified_name, reason)
        return None

    def share_last_reads(self, cache: PreviousDrillFactsCache) -> None:
        """Give the next drill those of the last reads that can be its baseline."""
        if self.workloads:  # their effects would count as normal activity
            return
        cache.hosts = self.hosts.recovered
        # A suite runs after the hosts' last read, and may start a service or trigger a mount.
        if not self.log.has_problem and not self.suites:
            cache.facts = self.snapshot_after


@dataclass
class DrillComponent:
    """The base of the classes that work on one drill."""

    drill: DrillContext

    @property
    def site(self) -> SiteDrivers:
        """The site's drivers. Each sleep on their clock may raise ``DrillAborted``."""
        return self.drill.site

    @property
    def log(self) -> DrillLogWriter:
        """The drill's journal, files and progress messages."""
        return self.drill.log
